"""A registry that serves no blobs is not asked for attestations that a signature policy does not need."""

from controller.base.settings import Limits
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Style
from tests.support.builders.nightly import ADMITTED, nightly
from tests.support.servers import faults
from tests.support.signers.keys import signing_key


async def test_the_earlier_signature_is_tried_before_the_attestations() -> None:
    signed = [{"name": "signed", "signature": {}}]
    async with nightly(Limits(retries=0)) as night:
        night.signer.sign(night.image, signing_key(), style=Style.BUNDLE)
        night.attest(40, style=Style.BUNDLE)
        assert await night.result(require=signed) == ADMITTED
        night.registry.inject(faults.status(503), Kind.BLOB)
        night.running_gate.clock.pass_(3600)
        assert await night.result(require=signed) == ADMITTED
        assert len(night.registry.requests) < 10
