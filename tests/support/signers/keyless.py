"""Keyless signatures of a private Sigstore, in all shapes that signers store in a registry."""

import json
import secrets
from collections.abc import Callable, Mapping
from typing import Any, Final

from controller.tools.demo import payloads
from controller.tools.demo.images import Image
from controller.tools.demo.media_types import COSIGN_SIGN, DSSE, PREDICATE_TYPE, SIGSTORE_BUNDLE, SIMPLE_SIGNING, SPDX
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.evidence import statement
from tests.support.signers import rekor
from tests.support.signers.authorities import ISSUER, SUBJECT, CertifiedKey
from tests.support.signers.sigstore import Logged, PrivateSigstore

Attach = Callable[[EmbeddedRegistry, Image, PrivateSigstore, CertifiedKey], None]


def _layer(registry: EmbeddedRegistry, image: Image, by: PrivateSigstore, holder: CertifiedKey) -> None:
    claim, annotations = by.sign_layer(holder, image.digest)
    Signer(registry).append(image, "sig", SIMPLE_SIGNING, claim, annotations)


def _attestation(logged: Logged) -> Attach:
    """An `.att` layer with certificate, signed entry timestamp and timestamp as annotations."""

    def attach(registry: EmbeddedRegistry, image: Image, by: PrivateSigstore, holder: CertifiedKey) -> None:
        stored, annotations = by.attest_layer(statement(SPDX, None, image.digest), holder, logged)
        Signer(registry).append(image, "att", DSSE, stored, {**annotations, PREDICATE_TYPE: SPDX})

    return attach


def _bundle(logs: tuple[str, ...], stamps: int) -> Attach:
    def attach(registry: EmbeddedRegistry, image: Image, by: PrivateSigstore, holder: CertifiedKey) -> None:
        content = statement(COSIGN_SIGN, None, image.digest)
        document = by.sign_statement(logs, stamps=stamps, holder=holder, content=content)
        Signer(registry).refer(image, SIGSTORE_BUNDLE, payloads.encode(document), {})

    return attach


def _message(registry: EmbeddedRegistry, image: Image, by: PrivateSigstore, holder: CertifiedKey) -> None:
    stored = registry.manifest(image.path, image.digest)
    assert stored is not None
    document = by.sign_message(holder=holder, content=stored.content)
    Signer(registry).refer(image, SIGSTORE_BUNDLE, payloads.encode(document), {})


SHAPES: Final[Mapping[str, Attach]] = {
    "cosign 2, annotations": _layer,
    "bundle, Rekor 1": _bundle(("dsse",), 0),
    "bundle, Rekor 1 intoto": _bundle(("intoto",), 0),
    "bundle, Rekor 2": _bundle(("dsse 2",), 1),
    "bundle over the manifest": _message,
}
"""The shapes with a log entry. `PRIVATE_REPOSITORY` has only a timestamp."""

ATTESTATIONS: Final[Mapping[str, Attach]] = {
    "cosign 2, attestation": _attestation(rekor.dsse),
    "cosign 2, attestation logged as intoto 0.0.1": _attestation(rekor.intoto_1),
}
"""Shapes of an attested SBOM. `SHAPES` are signatures of the image."""

PRIVATE_REPOSITORY: Final = _bundle((), 1)
"""A signature as GitHub makes it for private repositories: a timestamp and no log entry."""


def github_claims(subject: str) -> dict[str, str]:
    """Return the claims that Fulcio certifies for a run of GitHub Actions."""
    commit, repository, ref = secrets.token_hex(20), "https://github.com/acme/shop", "refs/heads/main"
    return {
        "githubWorkflowTrigger": "push",
        "githubWorkflowSHA": commit,
        "githubWorkflowName": "Release",
        "githubWorkflowRepository": "acme/shop",
        "githubWorkflowRef": ref,
        "buildSignerURI": subject,
        "buildSignerDigest": commit,
        "runnerEnvironment": "github-hosted",
        "sourceRepositoryURI": repository,
        "sourceRepositoryDigest": commit,
        "sourceRepositoryRef": ref,
        "sourceRepositoryIdentifier": "123456789",
        "sourceRepositoryOwnerURI": "https://github.com/acme",
        "sourceRepositoryOwnerIdentifier": "12345678",
        "buildConfigURI": subject,
        "buildConfigDigest": commit,
        "buildTrigger": "push",
        "runInvocationURI": f"{repository}/actions/runs/{secrets.randbelow(10**11)}/attempts/1",
        "sourceRepositoryVisibilityAtSigning": "public",
    }


def trusting(**changes: Any) -> dict[str, Any]:
    """A keyless authority with TrustRoot `private`. `changes` are fields of its identity."""
    identity = {"issuer": {"exact": ISSUER}, "subject": {"exact": SUBJECT}, **changes}
    return {"name": "ci", "keyless": {"trustRoot": "private", "identities": [identity]}}


def trust_root_of(by: PrivateSigstore, name: str = "private") -> dict[str, Any]:
    """A TrustRoot document of a Sigstore instance."""
    spec = {"inline": json.dumps(by.document(), indent=2)}
    return {"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustRoot", "metadata": {"name": name}, "spec": spec}
