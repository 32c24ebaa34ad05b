"""Each field of a timestamp (RFC 3161, RFC 5652)."""

from collections.abc import Callable
from functools import partial

import pytest

from controller.base.errors import Code
from controller.base.parsing import der
from controller.base.settings import Limits
from controller.verify.formats import timestamp
from tests.support.builders.der_edits import DerPath, element, extended, replaced
from tests.support.builders.evidence import LIMITS
from tests.support.scenes.one_fault import AUTHORITIES, WITH_TIMESTAMP, Signing, chain_of, outcome
from tests.support.signers.algorithms import ATTRIBUTES, ECDSA_SHA256, SIGNED_DATA, SIGNER_INFO, TST_INFO
from tests.support.signers.timestamps import algorithm_identifier, integer, oid

CONTENT, IMPRINT, ACCURACY = (*SIGNED_DATA, 2), (*TST_INFO, 2), (*TST_INFO, 5)
_OTHER_HASH = der.encode(der.OCTET_STRING, bytes(32))
_CRITICAL = der.encode(der.SEQUENCE, oid("1.2.3"), der.encode(der.BOOLEAN, b"\xff"), der.encode(der.OCTET_STRING))

FAULTS: dict[str, tuple[DerPath, bytes]] = {
    "no SignedData": ((0,), oid("1.2.3")),
    "version of SignedData": ((*SIGNED_DATA, 0), integer(1)),
    "digest algorithm not listed": ((*SIGNED_DATA, 1, 0), algorithm_identifier("2.16.840.1.101.3.4.2.3")),
    "type of content": ((*CONTENT, 0), oid("1.2.3")),
    "version of SignerInfo": ((*SIGNER_INFO, 0), integer(3)),
    "signed type of content": ((*ATTRIBUTES, 0, 1, 0), oid("1.2.3")),
    "no signed type of content": ((*ATTRIBUTES, 0), b""),
    "no signed digest": ((*ATTRIBUTES, 1), b""),
    "no hash of the certificate": ((*ATTRIBUTES, 2), b""),
    "hash of another certificate": ((*ATTRIBUTES, 2, 1, 0, 0, 0, 0), _OTHER_HASH),
    "version of TSTInfo": ((*TST_INFO, 0), integer(2)),
    "imprint with SHA-1": ((*IMPRINT, 0), algorithm_identifier("1.3.14.3.2.26")),
    "imprint of other data": ((*IMPRINT, 1), _OTHER_HASH),
    "negative accuracy": ((*ACCURACY, 0), integer(-1)),
    "1000 milliseconds": ((*ACCURACY, 0), der.encode(der.implicit(0), (1000).to_bytes(2))),
    "too inaccurate": ((*ACCURACY, 0), integer(int(LIMITS.timestamp_accuracy) + 1)),
    "critical extension": (ACCURACY, der.encode(der.explicit(1), _CRITICAL)),
}
STRUCTURES: list[DerPath] = [
    *(TST_INFO[:length] for length in range(5)),
    *(TST_INFO, IMPRINT, (*IMPRINT, 0), ACCURACY),
    *((*SIGNED_DATA, -1), SIGNER_INFO, (*SIGNER_INFO, 1), (*ATTRIBUTES, 0), (*ATTRIBUTES, 0, 1)),
]


def results(change: Callable[[bytes], bytes]) -> set[Code | None]:
    return {outcome(AUTHORITIES[authority], Signing(change_token=change)) for authority in WITH_TIMESTAMP}


def signed_again(token: bytes) -> bytes:
    return ECDSA_SHA256.sign_timestamp(token, chain_of("tsa").key)


def test_a_changed_field_is_accepted_only_with_a_new_signature() -> None:
    with_other_serial = partial(replaced, path=(*TST_INFO, 3), new=integer(1))
    assert results(lambda token: signed_again(with_other_serial(token))) == {None}
    assert results(with_other_serial) == {Code.TIMESTAMP_INVALID}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_wrong_field(fault: str) -> None:
    assert results(lambda token: signed_again(replaced(token, *FAULTS[fault]))) == {Code.TIMESTAMP_INVALID}


@pytest.mark.parametrize("path", STRUCTURES, ids=str)
def test_an_additional_field(path: DerPath) -> None:
    def change(token: bytes) -> bytes:
        longer = extended(token, path, der.encode(der.UTF8_STRING))
        return signed_again(longer) if path[: len(TST_INFO)] == TST_INFO else longer

    assert results(change) == {Code.MALFORMED}


@pytest.mark.parametrize("position", range(3))
def test_a_repeated_attribute(position: int) -> None:
    found = results(lambda token: extended(token, ATTRIBUTES, element(token, (*ATTRIBUTES, position))))
    assert found == {Code.TIMESTAMP_INVALID}


@pytest.mark.parametrize(
    ("status", "tokens", "code"),
    [(0, 1, None), (1, 1, None), (2, 1, Code.TIMESTAMP_INVALID), (0, 2, Code.MALFORMED)],
)
def test_a_response_must_grant_one_token(status: int, tokens: int, code: Code | None) -> None:
    assert results(lambda token: der.encode(der.SEQUENCE, der.encode(der.SEQUENCE, integer(status)), token * tokens)) == {
        code
    }


def test_a_response_without_a_token_is_no_timestamp() -> None:
    empty = der.encode(der.SEQUENCE, der.encode(der.SEQUENCE, integer(0)))
    assert {outcome(read, empty, LIMITS) for read in (timestamp.read, timestamp.read_sender)} == {Code.TIMESTAMP_INVALID}


@pytest.mark.parametrize("read", [timestamp.read, timestamp.read_sender])
def test_the_length_is_limited(read: Callable[..., object]) -> None:
    token = Signing().token(b"signature")
    found = [outcome(read, token, Limits(timestamp_bytes=limit)) for limit in (len(token), len(token) - 1)]
    assert found == [None, Code.LIMIT_EXCEEDED]


def test_the_number_of_certificates_is_limited() -> None:
    token = Signing().token(b"signature")
    found = [outcome(timestamp.read, token, Limits(certificates_per_chain=limit)) for limit in (2, 1)]
    assert found == [None, Code.LIMIT_EXCEEDED]
