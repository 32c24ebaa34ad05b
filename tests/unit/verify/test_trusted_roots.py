"""Built-in and private trusted roots."""

import copy
import json
from typing import Any

import pytest
from tuf.api.metadata import Metadata

from controller.base.errors import Code, Invalid
from controller.verify import roots
from controller.verify.roots.builtin import shipped
from tests.support.builders.evidence import LIMITS
from tests.support.signers.authorities import T0, b64
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import START, PrivateSigstore, certificates, written

SIGSTORE = PrivateSigstore()


def refusal(document: object) -> Invalid:
    with pytest.raises(Invalid) as caught:
        roots.parse(json.dumps(document).encode(), "private", LIMITS)
    assert caught.value.reason.code is Code.INVALID_ROOT
    return caught.value


def changed(*path: str | int, value: Any) -> dict[str, Any]:
    document = copy.deepcopy(SIGSTORE.document())
    place: Any = document
    for step in path[:-1]:
        place = place[step]
    place[path[-1]] = value
    return document


@pytest.mark.parametrize(
    ("name", "logs", "ct_logs", "authorities", "stamping"),
    [("public-good", 2, 2, 2, 1), ("github", 0, 0, 6, 6), ("staging", 5, 5, 2, 2)],
)
def test_the_built_in_roots(name: str, logs: int, ct_logs: int, authorities: int, stamping: int) -> None:
    root = roots.builtin(name)
    assert (len(root.logs), len(root.ct_logs)) == (logs, ct_logs)
    assert (len(root.authorities), len(root.timestamp_authorities)) == (authorities, stamping)
    assert all(log.key is not None for log in (*root.logs, *root.ct_logs))
    anchors = {one.anchor for one in (*root.authorities, *root.timestamp_authorities)}
    assert all(anchor.self_issued and anchor.issued(anchor) for anchor in anchors)
    assert root.fingerprint == roots.builtin(name).fingerprint


@pytest.mark.parametrize("name", ["public-good", "github", "staging"])
def test_the_built_in_tuf_roots_are_signed_by_their_own_keys(name: str) -> None:
    metadata = Metadata.from_bytes(shipped(name, "root"))
    assert metadata.signed.get_verification_result("root", metadata.signed_bytes, metadata.signatures)


def test_an_unknown_built_in_name_is_refused() -> None:
    with pytest.raises(Invalid) as caught:
        roots.builtin("../public-good")
    assert caught.value.reason.expected == "public-good or github"


def test_all_members_of_a_private_root_are_read() -> None:
    root = SIGSTORE.root()
    first, second = root.logs
    assert (first.url, first.window.start, first.window.end) == ("https://rekor.sigstore.example.com", START, None)
    assert root.find_log(SIGSTORE.rekor1.id) == (first,)
    assert root.find_log(SIGSTORE.rekor2.id) == (second,)
    assert root.find_log(b"\0" * 32) == root.find_ct_log(SIGSTORE.rekor1.id) == ()
    assert [certificate.subject for certificate in root.authorities[0].chain] == [
        "CN=sigstore ca intermediate",
        "CN=sigstore ca root",
    ]
    assert root.find_ct_log(SIGSTORE.ct.id) == root.ct_logs


def test_a_log_is_found_by_its_stated_identifier_and_by_its_key() -> None:
    root = SIGSTORE.root(changed("tlogs", 0, "logId", value={"keyId": b64(b"some other identifier")}))
    assert root.find_log(SIGSTORE.rekor1.id) == root.find_log(b"some other identifier") == (root.logs[0],)


def test_a_log_with_an_unsupported_key_has_no_key() -> None:
    root = SIGSTORE.root(changed("ctlogs", 0, "publicKey", "keyDetails", value="LMS_SHA256"))
    assert [log.key for log in root.ct_logs] == [None]


def test_the_fingerprint_changes_only_with_the_content() -> None:
    document = SIGSTORE.document()
    same = roots.parse(json.dumps(document, indent=3, sort_keys=True).encode(), "another name", LIMITS)
    assert same.fingerprint == SIGSTORE.root(document).fingerprint
    for other in (
        changed("tlogs", 0, "publicKey", "validFor", value={"start": written(T0)}),
        changed("ctlogs", value=[]),
        changed("timestampAuthorities", 0, "validFor", value={"start": written(T0)}),
    ):
        assert SIGSTORE.root(other).fingerprint != same.fingerprint


@pytest.mark.parametrize(
    ("path", "value", "message"),
    [
        (("mediaType",), "application/vnd.dev.sigstore.trustedroot+json;version=9", "mediaType is of another version"),
        (("surprise",), 1, "document has an unknown field"),
        (("tlogs", 0, "surprise"), 1, "tlogs[0] has an unknown field"),
        (("tlogs", 0, "hashAlgorithm"), "SHA2_512", "hashAlgorithm is not supported"),
        (("tlogs", 0, "publicKey", "rawBytes"), "!", "is not base64"),
        (("tlogs", 0, "publicKey", "rawBytes"), "", "is empty"),
        (("tlogs", 0, "publicKey", "rawBytes"), b64(b"key"), "tlogs[0].publicKey"),
        (("tlogs", 0, "publicKey", "keyDetails"), "PKIX_ED25519", "contradicts the key"),
        (("tlogs", 0, "publicKey", "keyDetails"), "PKIX_ECDSA_P384_SHA_384", "contradicts the key"),
        (("tlogs", 0, "publicKey", "validFor"), {"start": "yesterday"}, "is not a time"),
        (("tlogs", 0, "publicKey", "validFor"), {"start": "2025-10-09T08:53:20"}, "is not a time"),
        (("tlogs", 0, "publicKey", "validFor"), {"start": written(T0), "end": ""}, "validFor.end is not a time"),
        (("tlogs", 0, "publicKey", "validFor"), {"until": "x"}, "has an unknown field"),
        (("tlogs", 0, "publicKey", "validFor"), {"start": written(T0), "end": written(T0 - 1)}, "ends before it starts"),
        (("tlogs", 1, "logId"), {"keyId": b64(SIGSTORE.rekor1.id)}, "shares its identifier"),
        (("certificateAuthorities", 0, "certChain"), {"certificates": []}, "certChain is empty"),
        (("certificateAuthorities", 0, "certChain"), None, "must be an object"),
        (("certificateAuthorities", 0, "certChain"), certificates(b"x"), "cannot be read"),
        (("certificateAuthorities", 0, "certChain"), certificates(SIGSTORE.tsa.signer.der), "not an authority's"),
        (
            ("certificateAuthorities", 0, "certChain"),
            certificates(SIGSTORE.ca.root.der, SIGSTORE.ca.intermediate.der),
            "is not a chain",
        ),
        (("certificateAuthorities",), {}, "must be an array"),
        (("certificateAuthorities", 0), [], "must be an object"),
    ],
)
def test_an_error_names_the_wrong_member(path: tuple[str | int, ...], value: object, message: str) -> None:
    assert message in str(refusal(changed(*path, value=value)))


@pytest.mark.parametrize("member", ["tlogs", "ctlogs", "certificateAuthorities", "timestampAuthorities"])
@pytest.mark.parametrize("window", [None, {}, {"start": None}, {"end": written(T0)}])
def test_a_root_with_a_member_that_has_no_start_is_rejected(member: str, window: dict[str, Any] | None) -> None:
    """The entry is not dropped: a root without logs requires less."""
    holder = (member, 0, "publicKey") if member in {"tlogs", "ctlogs"} else (member, 0)
    where = f"{member}[0].publicKey" if member in {"tlogs", "ctlogs"} else f"{member}[0]"
    assert f"{where}.validFor.start is missing" in str(refusal(changed(*holder, "validFor", value=window)))
    document = changed(*holder, "validFor", value=None)
    place: Any = document
    for step in holder:
        place = place[step]
    del place["validFor"]
    assert f"{where}.validFor.start is missing" in str(refusal(document))


def test_an_unset_start_in_year_1_is_accepted() -> None:
    """sigstore-go writes an unset time as the first second of year 1, which is a start."""
    start = {"start": "0001-01-01T00:00:00Z"}
    log, *_ = SIGSTORE.root(changed("tlogs", 0, "publicKey", "validFor", value=start)).logs
    assert log.window.contains(0, T0)


def test_a_root_without_logs_and_certificate_authorities_is_refused() -> None:
    document = {"mediaType": SIGSTORE.document()["mediaType"], "ctlogs": SIGSTORE.document()["ctlogs"]}
    assert "is empty" in str(refusal(document))


def test_limits() -> None:
    log = SIGSTORE.document()["tlogs"][0]
    assert "too long" in str(refusal(changed("tlogs", value=[log] * 300)))
    with pytest.raises(Invalid):
        roots.parse(b" " * (LIMITS.trusted_root_bytes + 1), "private", LIMITS)


def test_a_pkcs1_key_is_read() -> None:
    """Sigstore's staging instance once had such a log."""
    staging = roots.builtin("staging")
    assert next(log.key.algorithm for log in staging.ct_logs if log.key) == "RSA 4096"
    document = changed("ctlogs", 0, "publicKey", "keyDetails", value="PKCS1_RSA_PKCS1V5")
    document["ctlogs"][0]["publicKey"]["rawBytes"] = b64(signing_key().public_der[:20])
    assert "is not an RSA key" in str(refusal(document))
