"""What was verified while the clock was ahead is verified again."""

from controller.base.model.validity import format_time
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.drivers.gates import START, RunningGate, local, policy, snapshot
from tests.support.signers.keys import signing_key


async def test_a_key_that_seemed_expired_is_accepted_again(registry: EmbeddedRegistry) -> None:
    key, image = signing_key("release"), ImageBuilder(registry).image("shop/web", "1")
    Signer(registry).sign(image, key)
    keys = [{"pem": key.public_pem, "notAfter": format_time(START + 600)}]
    policies = snapshot(policy(authorities=[{"name": "release", "keys": keys}]))
    async with RunningGate(local(registry.host)) as gate:
        gate.clock.pass_(1200)
        assert not (await gate.evaluate(image.pinned, policies)).passed
        gate.clock.pass_(-1200)
        assert (await gate.evaluate(image.pinned, policies)).passed
