"""The pipeline ties each result to one digest, and each digest to one kind of manifest."""

from controller.base.errors import Code, Refused
from controller.base.structs import replace
from controller.gate.pipeline.checks.check_threads import CheckKey, run_check
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.evidence import IMAGE, OTHER, keyed_verifier, signature
from tests.support.builders.stored_documents import DocumentBuilder
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.signers.keys import signing_key

KEY = signing_key()


def test_a_verification_must_return_facts_about_the_requested_image() -> None:
    facts = keyed_verifier(KEY).verify(signature(KEY), IMAGE, 0.0)
    assert run_check(lambda: facts, "release", CheckKey("", "", IMAGE)) == facts
    for check, digest in ((lambda: facts, OTHER), (lambda: facts[:0], IMAGE)):
        result = run_check(check, "release", CheckKey("", "", digest))
        assert isinstance(result, Refused)
        assert result.reason.code is Code.INTERNAL


async def test_a_signed_index_does_not_pass_as_a_platform(registry: EmbeddedRegistry) -> None:
    builder = DocumentBuilder(registry)
    signed, unsigned = builder.platforms()
    inner = builder.index([unsigned], [])
    rule = {"name": "signed", "signature": {}, "platforms": "Each"}
    policies = snapshot(policy(authorities=[authority("release", KEY)], require=[rule]))
    async with RunningGate(local(registry.host)) as gate:
        for platform, expected in ((signed, []), (inner, ["Ambiguous"])):
            index = builder.index([replace(platform, media_type=signed.media_type)], [])
            for image in (index, platform):
                Signer(registry).sign(image, KEY)
            assert codes(await gate.evaluate(index.pinned, policies)) == expected
