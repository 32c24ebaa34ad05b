"""The chart writes no size that would keep the other sizes from following `attestationBytes`."""

from controller.base.settings import parse
from controller.base.units import MIB
from tests.support.scenes.chart import settings


def test_raising_attestation_bytes_in_the_values_is_enough() -> None:
    values = {"settings": {"limits": {"attestationBytes": "128Mi"}}}
    limits = parse(settings(values)).limits
    assert (limits.evidence_bytes_per_image, limits.payload_bytes_in_flight) == (128 * MIB, 512 * MIB)
