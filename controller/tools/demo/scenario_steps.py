"""The preparation of the scenarios of `sigward demo`.

A function that takes a `Stage` (the demo's registries and keys) pushes and signs the images of a scenario. It returns the
Pod or Deployment that the demo then submits to the webhook. The first part of an image's path, such as `shop` or `catalog`,
is a team of the demo's company and selects the policy.
"""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from controller.tools.demo import predicates
from controller.tools.demo.media_types import CYCLONEDX, OPENVEX, SPDX, VULN
from controller.tools.demo.notary import Notary
from controller.tools.demo.predicates import DemoFinding
from controller.tools.demo.setup import COMPANY, DENIED_COMPONENT, OTHER_WORKFLOW, RELEASE_WORKFLOW, Document, Stage
from controller.tools.demo.signer import Style
from controller.tools.demo.signing_keys import SigningKey
from controller.verify.formats.notation import COSE

_CRITICAL_FINDING: Final = DemoFinding("CVE-2026-4102", "CRITICAL", "openssl", "3.0.11", fixed="3.0.13")


def pod(*images: str) -> Document:
    """A Pod that runs the images."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"containers": _containers(images)},
    }


def deployment(*images: str, init: str) -> Document:
    """A Deployment with an init container."""
    spec = {"initContainers": [{"name": "init", "image": init}], "containers": _containers(images)}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"template": {"metadata": {"labels": {"app": "web"}}, "spec": spec}},
    }


def _containers(images: Sequence[str]) -> list[Document]:
    names = ["web", *(f"web-{number}" for number in range(1, len(images)))]
    return [{"name": name, "image": image} for name, image in zip(names, images, strict=True)]


def signed_by_cosign_2(stage: Stage) -> Document:
    """An image of the shop, with a signature in a `.sig` tag."""
    stage.signer.sign(stage.push_image("shop/web:1.0"), stage.release_key, style=Style.TAG)
    return pod(stage.full_name("shop/web:1.0"))


def signed_by_cosign_3(stage: Stage) -> Document:
    """An image of the shop, signed in a bundle."""
    stage.signer.sign(stage.push_image("shop/web:2.0"), stage.release_key, style=Style.BUNDLE)
    return pod(stage.full_name("shop/web:2.0"))


def signed_by_release_workflow(stage: Stage) -> Document:
    """An image of the platform, signed by its release workflow."""
    stage.sigstore.sign(stage.signer, stage.push_image("platform/agent:1.0"), RELEASE_WORKFLOW)
    return pod(stage.full_name("platform/agent:1.0"))


def signed_by_other_workflow(stage: Stage) -> Document:
    """An image of the platform, signed by another workflow."""
    stage.sigstore.sign(stage.signer, stage.push_image("platform/agent:2.0"), OTHER_WORKFLOW)
    return pod(stage.full_name("platform/agent:2.0"))


def new_signer(stage: Stage) -> Document:
    """Two images of a repository, signed by its usual workflow and by another."""
    stage.sigstore.sign(stage.signer, stage.push_image("billing/api:1.0"), RELEASE_WORKFLOW)
    stage.sigstore.sign(stage.signer, stage.push_image("billing/api:2.0"), OTHER_WORKFLOW)
    return pod(stage.full_name("billing/api:1.0"), stage.full_name("billing/api:2.0"))


def unsigned(stage: Stage) -> Document:
    """An unsigned image of the shop."""
    stage.push_image("shop/web:3.0")
    return pod(stage.full_name("shop/web:3.0"))


def signed_with_wrong_key(stage: Stage) -> Document:
    """An image of the shop, signed by an intern."""
    stage.signer.sign(stage.push_image("shop/web:4.0"), stage.intern_key, style=Style.BUNDLE)
    return pod(stage.full_name("shop/web:4.0"))


def copied_signature(stage: Stage) -> Document:
    """An image of the shop with the signature of another image."""
    good, evil = stage.push_image("shop/good:1.0"), stage.push_image("shop/evil:1.0")
    stage.signer.sign(good, stage.release_key)
    stage.signer.copy(good, evil)
    return pod(stage.full_name("shop/evil:1.0"))


def unsigned_init_container(stage: Stage) -> Document:
    """A Deployment with an unsigned init container."""
    stage.signer.sign(stage.push_image("shop/app:1.0"), stage.release_key)
    stage.push_image("shop/helper:1.0")
    return deployment(stage.full_name("shop/app:1.0"), init=stage.full_name("shop/helper:1.0"))


def signed_with_notation(stage: Stage) -> Document:
    """Two images of the tools team, signed with notation: the first as JWS, the second as COSE."""
    stage.notary.sign(stage.signer, stage.push_image("tools/lint:1.0"))
    stage.notary.sign(stage.signer, stage.push_image("tools/format:1.0"), COSE)
    return pod(stage.full_name("tools/lint:1.0"), stage.full_name("tools/format:1.0"))


def signed_under_untrusted_ca(stage: Stage) -> Document:
    """An image of the tools team, signed under an untrusted CA that has the name of the trusted CA."""
    # A new `Notary` creates a new CA, always with the same name but with a new key.
    Notary(f"{COMPANY}, CN=release").sign(stage.signer, stage.push_image("tools/lint:2.0"))
    return pod(stage.full_name("tools/lint:2.0"))


def signed_by_cosign_with_certificate(stage: Stage) -> Document:
    """An image of the tools team, signed with cosign and the company's certificate."""
    stage.notary.cosign(stage.signer, stage.push_image("tools/build:1.0"))
    return pod(stage.full_name("tools/build:1.0"))


def classical_and_post_quantum_keys(stage: Stage) -> Document:
    """An image of the vault, signed with a classical and a post-quantum key."""
    stage.signer.sign(stage.push_image("vault/server:1.0"), stage.release_key, stage.post_quantum_key, style=Style.BUNDLE)
    return pod(stage.full_name("vault/server:1.0"))


def classical_key_only(stage: Stage) -> Document:
    """An image of the vault, signed with a classical key."""
    stage.signer.sign(stage.push_image("vault/server:2.0"), stage.release_key, style=Style.BUNDLE)
    return pod(stage.full_name("vault/server:2.0"))


def signed_with_openpgp(stage: Stage) -> Document:
    """A vendor's image, signed as podman does. `stage.vendor` is None only if the OpenPGP library is not installed."""
    image = stage.push_image("vendor/agent:1.0")
    if stage.vendor is not None:
        stage.registry.add(image, stage.vendor.signature(image))
    return pod(stage.full_name("vendor/agent:1.0"))


def openpgp_signature_with_wrong_name(stage: Stage) -> Document:
    """A vendor's image, signed under another name."""
    image = stage.push_image("vendor/agent:2.0")
    if stage.vendor is not None:
        stage.registry.add(image, stage.vendor.signature(image, stage.full_name("vendor/agent:1.0")))
    return pod(stage.full_name("vendor/agent:2.0"))


def two_of_three(stage: Stage) -> Document:
    """An image of the payments team, signed by two of its three approvers."""
    stage.signer.sign(stage.push_image("payments/ledger:1.0"), stage.alice_key, stage.carol_key)
    return pod(stage.full_name("payments/ledger:1.0"))


def one_of_three(stage: Stage) -> Document:
    """An image of the payments team, signed by a single approver."""
    stage.signer.sign(stage.push_image("payments/ledger:2.0"), stage.bob_key)
    return pod(stage.full_name("payments/ledger:2.0"))


def no_sbom(stage: Stage) -> Document:
    """A signed image of the catalog without an SBOM."""
    stage.signer.sign(stage.push_image("catalog/search:1.0"), stage.release_key)
    return pod(stage.full_name("catalog/search:1.0"))


def unsigned_sbom(stage: Stage) -> Document:
    """A signed index with an unsigned SBOM."""
    index = stage.images.index("catalog/report", "1.0", attestations=[SPDX])
    stage.signer.sign(index, stage.release_key)
    return pod(stage.full_name("catalog/report:1.0"))


def copied_sbom(stage: Stage) -> Document:
    """A signed image of the catalog with the SBOM of another image."""
    image, other = stage.push_image("catalog/search:2.0"), stage.push_image("catalog/index:1.0")
    stage.signer.sign(image, stage.release_key)
    document = predicates.cyclonedx(other, datetime.now(UTC))
    stage.signer.attest(other, stage.scanner_key, predicate_type=CYCLONEDX, predicate=document)
    stage.signer.copy(other, image)
    return pod(stage.full_name("catalog/search:2.0"))


def with_sbom(stage: Stage) -> Document:
    """A signed image of the catalog with its own SBOM."""
    image = stage.push_image("catalog/search:3.0")
    stage.signer.sign(image, stage.release_key)
    document = predicates.cyclonedx(image, datetime.now(UTC))
    stage.signer.attest(image, stage.scanner_key, predicate_type=CYCLONEDX, predicate=document)
    return pod(stage.full_name("catalog/search:3.0"))


def denied_package(stage: Stage) -> Document:
    """A signed image of the catalog whose SBOM lists a denied package."""
    image = stage.push_image("catalog/search:4.0")
    stage.signer.sign(image, stage.release_key)
    document = predicates.cyclonedx(image, datetime.now(UTC), (*predicates.COMPONENTS, DENIED_COMPONENT))
    stage.signer.attest(image, stage.scanner_key, predicate_type=CYCLONEDX, predicate=document)
    return pod(stage.full_name("catalog/search:4.0"))


def moved_tag(stage: Stage) -> Document:
    """An image of the shop whose tag was pushed again after signing."""
    stage.signer.sign(stage.push_image("shop/cart:1.0"), stage.release_key)
    stage.push_image("shop/cart:1.0", content="pushed again with other content")
    return pod(stage.full_name("shop/cart:1.0"))


def unavailable_registry(stage: Stage) -> Document:
    """An image in a registry that does not respond."""
    return pod(f"{stage.stopped_registry.host}/partner/api:1.0")


def vulnerable(stage: Stage) -> Document:
    """An image with a critical vulnerability."""
    _push_vulnerable_image(stage, "edge/proxy:1.0")
    return pod(stage.full_name("edge/proxy:1.0"))


def untrusted_vex(stage: Stage) -> Document:
    """An image with a critical vulnerability, and a VEX statement by an untrusted signer."""
    _push_vulnerable_image(stage, "edge/proxy:2.0", vex_signer=stage.intern_key)
    return pod(stage.full_name("edge/proxy:2.0"))


def trusted_vex(stage: Stage) -> Document:
    """An image with a critical vulnerability, and a VEX statement by the security team."""
    _push_vulnerable_image(stage, "edge/proxy:3.0", vex_signer=stage.security_key)
    return pod(stage.full_name("edge/proxy:3.0"))


def _push_vulnerable_image(stage: Stage, name: str, vex_signer: SigningKey | None = None) -> None:
    """Push and sign an image, and attest a scan with a critical vulnerability.

    With `vex_signer`, also attest an OpenVEX statement that the image is not affected by this vulnerability.
    """
    image, now = stage.push_image(name), datetime.now(UTC)
    stage.signer.sign(image, stage.release_key)
    scan = predicates.scan(image, now, [_CRITICAL_FINDING])
    stage.signer.attest(image, stage.scanner_key, predicate_type=VULN, predicate=scan)
    if vex_signer is not None:
        vex = predicates.openvex(image, now, _CRITICAL_FINDING)
        stage.signer.attest(image, vex_signer, predicate_type=OPENVEX, predicate=vex)
