"""cosign signs at a private Sigstore of real servers. Sigward and `cosign verify` must come to the same verdict."""

import json
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.interop.producers.sigstore import Identity, RealSigstore, person, service_account, workflow
from tests.interop.producers.verdicts import REGISTRY, push, reason_codes
from tests.nodes.commands import CommandError
from tests.support.builders.evidence import bill
from tests.support.drivers.gates import policy
from tests.support.signers.sigstore import PrivateSigstore

pytestmark = pytest.mark.interop

RELEASE = workflow("refs/heads/main")
_TIMESTAMPS = "--use-signed-timestamps"
"""Without it, cosign expects a time from the log, which Rekor 2 does not record."""


def agreed_codes(
    instance: RealSigstore, image: str, trusted: Identity, root: Path | None = None, kind: str = ""
) -> list[str]:
    """Give both verifiers the same flags, and return Sigward's reasons. `kind` is the type of an attestation."""
    flags = [
        f"--trusted-root={root or instance.trusted_root}",
        f"--certificate-identity={trusted.subject}",
        f"--certificate-oidc-issuer={trusted.issuer}",
        *([f"--type={kind}"] if kind else []),
    ]
    codes = reason_codes(instance.shell, image, *flags)
    cosign = instance.shell.attempt("cosign", "verify-attestation" if kind else "verify", _TIMESTAMPS, *flags, image)
    assert (cosign.returncode == 0) == (not codes), f"Sigward: {codes}, cosign: {cosign.stderr}"
    return codes


@pytest.fixture(scope="module")
def released(instance: RealSigstore) -> str:
    image = push(instance.shell, instance.folder, "shop/released")
    instance.sign(image, RELEASE)
    return image


@pytest.mark.parametrize(
    ("signer", "other"),
    [
        (person("release@example.com"), person("elease@example.com")),
        (workflow("refs/tags/v1.0+build@2"), workflow("refs/tags/v1.0")),
        (service_account("ci", "builder"), service_account("test", "builder")),
    ],
    ids=lambda identity: identity.kind,
)
def test_only_the_identity_that_signed_passes(instance: RealSigstore, signer: Identity, other: Identity) -> None:
    image = push(instance.shell, instance.folder, f"shop/{signer.kind}")
    instance.sign(image, signer)
    assert agreed_codes(instance, image, signer) == []
    assert agreed_codes(instance, image, other) == ["WrongSubject"]


def test_the_same_subject_of_another_issuer_is_refused(instance: RealSigstore, released: str) -> None:
    assert agreed_codes(instance, released, RELEASE) == []
    assert agreed_codes(instance, released, Identity("email", RELEASE.subject, {})) == ["WrongIssuer"]


def test_an_unsigned_image_is_refused(instance: RealSigstore) -> None:
    assert agreed_codes(instance, push(instance.shell, instance.folder, "shop/unsigned"), RELEASE) == ["NoEvidence"]


@pytest.mark.parametrize(
    ("part", "code"),
    [
        ("certificateAuthorities", "CertificateUntrusted"),
        ("ctlogs", "SctInvalid"),
        ("tlogs", "LogUntrusted"),
        ("timestampAuthorities", "TimestampUntrusted"),
    ],
)
def test_each_server_must_be_in_the_root(
    instance: RealSigstore, released: str, tmp_path: Path, part: str, code: str
) -> None:
    root = {**json.loads(instance.trusted_root.read_text()), part: PrivateSigstore().document()[part]}
    (tmp_path / "root.json").write_text(json.dumps(root))
    assert agreed_codes(instance, released, RELEASE, tmp_path / "root.json") == [code]


def test_a_signature_without_a_log_entry_is_refused(instance: RealSigstore, tmp_path: Path) -> None:
    config = json.loads(instance.signing_config.read_text())
    del config["rekorTlogUrls"], config["rekorTlogConfig"]
    (tmp_path / "config.json").write_text(json.dumps(config))
    image = push(instance.shell, tmp_path, "shop/unlogged")
    instance.sign(image, RELEASE, config=tmp_path / "config.json")
    assert agreed_codes(instance, image, RELEASE) == ["LogRequired"]


def test_an_attestation_counts_only_for_its_type(instance: RealSigstore, tmp_path: Path) -> None:
    image = push(instance.shell, tmp_path, "shop/attested")
    (tmp_path / "sbom.json").write_text(json.dumps(bill("https://cyclonedx.org/bom")))
    instance.sign(image, RELEASE)
    instance.sign(image, RELEASE, "attest", "--type=cyclonedx", f"--predicate={tmp_path}/sbom.json")
    assert agreed_codes(instance, image, RELEASE, kind="cyclonedx") == []
    assert agreed_codes(instance, image, RELEASE, kind="spdxjson") == ["WrongPredicateType"]


def test_a_claim_tells_the_callers_of_a_workflow_apart(instance: RealSigstore, released: str, tmp_path: Path) -> None:
    foreign = push(instance.shell, tmp_path, "shop/foreign")
    instance.sign(foreign, workflow("refs/heads/main", repository="other/shop"))
    identity: dict[str, Any] = {"issuer": {"exact": RELEASE.issuer}, "subject": {"exact": RELEASE.subject}}
    identity["claims"] = {"sourceRepositoryURI": "https://github.com/acme/shop"}
    authority = {"name": "ci", "keyless": {"trustRoot": "corp", "identities": [identity]}}
    (tmp_path / "policy.json").write_text(json.dumps(policy(authorities=[authority])))
    (tmp_path / instance.trusted_root.name).write_text(instance.trusted_root.read_text())
    flags = (
        f"--trusted-root={instance.trusted_root}",
        f"--certificate-identity={RELEASE.subject}",
        f"--certificate-oidc-issuer={RELEASE.issuer}",
        "--certificate-github-workflow-repository=acme/shop",
    )
    for image, codes in ((released, []), (foreign, ["WrongClaim"])):
        assert reason_codes(instance.shell, image, "--policy", tmp_path) == codes
        assert (instance.shell.attempt("cosign", "verify", _TIMESTAMPS, *flags, image).returncode == 0) == (not codes)


def test_the_commands_of_the_guide_admit_an_image_once_it_is_signed(instance: RealSigstore) -> None:
    signer, image = person("release@example.com"), push(instance.shell, instance.folder, "shop/guide")
    instance.save_guide_policy(signer, f"{REGISTRY}/shop")
    (instance.folder / "token").write_text(signer.token())
    # The registry of the guide has TLS.
    sigward = ("sh", "-c", f'"$0" -m controller "$@" --insecure-registry={REGISTRY}', sys.executable)

    with pytest.raises(CommandError, match="NoEvidence"):
        instance.follow_guide("Trust the instance", {"sigward": sigward}, IMAGE=image)
    instance.follow_guide("Sign", IMAGE=image)
    assert "pass, by release" in instance.follow_guide("Trust the instance", {"sigward": sigward}, IMAGE=image)
