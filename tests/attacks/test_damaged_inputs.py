"""Attack 28: damaged inputs that `make fuzz` has found, and that must not make a parser raise a foreign exception."""

import time
from collections.abc import Callable

import pytest

from controller.base.errors import Code, Refused
from controller.base.parsing import der
from controller.tools.demo import payloads
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.media_types import COSIGN_SIGN, SIGSTORE_BUNDLE
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify import certificates
from controller.verify.pki import crl, crl_lookup, distribution_points
from tests.support.builders.evidence import LIMITS, statement
from tests.support.drivers.gates import Clock, RunningGate, codes, local, policy, snapshot
from tests.support.signers import pki
from tests.support.signers.authorities import b64
from tests.support.signers.keyless import SHAPES, trust_root_of, trusting
from tests.support.signers.sigstore import PrivateSigstore
from tests.support.signers.timestamps import TimestampSpec, integer

SIGSTORE = PrivateSigstore()
TOO_LONG_TO_PRINT = 2**20_000
"""Python converts no integer of more than 4300 digits to text."""
TOO_LARGE_FOR_A_FLOAT = 2**1024


def with_huge_status() -> bytes:
    return der.encode(der.SEQUENCE, der.encode(der.SEQUENCE, integer(TOO_LONG_TO_PRINT)), SIGSTORE.tsa.token(b""))


def with_huge_accuracy() -> bytes:
    return SIGSTORE.tsa.stamp(b"", stamp_spec=TimestampSpec(accuracy=TOO_LARGE_FOR_A_FLOAT))


@pytest.mark.parametrize("stamp", [with_huge_status, with_huge_accuracy])
async def test_a_timestamp_with_a_huge_number_spoils_only_its_own_signature(
    registry: EmbeddedRegistry, stamp: Callable[[], bytes]
) -> None:
    trusted = snapshot(policy(authorities=[trusting()]), trust_root_of(SIGSTORE))
    alone, signed = (
        ImageBuilder(registry).image(f"shop/{name}", "1", content=name.encode()) for name in ("alone", "signed")
    )
    for image in (alone, signed):
        bundle = SIGSTORE.sign_statement(content=statement(COSIGN_SIGN, None, image.digest))
        bundle["verificationMaterial"]["timestampVerificationData"] = {
            "rfc3161Timestamps": [{"signedTimestamp": b64(stamp())}]
        }
        Signer(registry).refer(image, SIGSTORE_BUNDLE, payloads.encode(bundle), {})
    SHAPES["bundle, Rekor 1"](registry, signed, SIGSTORE, SIGSTORE.holder())

    async with RunningGate(local(registry.host), Clock(time.time())) as gate:
        found = [codes(await gate.evaluate(str(image.reference), trusted)) for image in (alone, signed)]
    assert found == [["Malformed"], []]


def test_a_delta_list_with_a_huge_number_does_not_continue_the_full_list() -> None:
    signer = pki.signer(lists=("http://127.0.0.1/list.crl",))
    [point] = distribution_points.for_full_lists(signer.read)
    full, delta = (
        crl.read(pki.revocation_list(signer, spec), point, signer.read, (pki.intermediate().read,), pki.NOW, LIMITS)
        for spec in (pki.StatusSpec(), pki.StatusSpec(base=TOO_LONG_TO_PRINT))
    )
    with pytest.raises(Refused, match="does not continue") as refusal:
        crl_lookup.check_delta_list(signer.read, full, delta, None, None)
    assert refusal.value.reason.code is Code.REVOCATION_UNKNOWN


def test_a_distribution_point_that_is_not_ascii_does_not_hide_the_next_one() -> None:
    signer = pki.signer(lists=("http://127.0.0.1/xx.crl", "http://127.0.0.1/list.crl"))
    damaged = certificates.parse(signer.der.replace(b"xx.crl", "ä.crl".encode()), "input", limit=LIMITS.certificate_bytes)
    assert "http://127.0.0.1/list.crl" in distribution_points.for_full_lists(damaged)[-1].urls
