"""`verify-file` never ignores a field that was made for images."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.tools.demo import payloads
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
from tests.support.signers.keys import signing_key


@pytest.mark.parametrize(
    ("requirement", "code", "words"),
    [
        ({"signature": {}}, 0, ""),
        ({"signature": {"minAge": "1h"}}, 1, "nothing proves the age"),
        ({"signature": {"signedName": "Repository"}}, 2, "signature.signedName works only for images"),
        ({"signature": {"validations": [{"expression": "true"}]}}, 2, "signature.validations works only for images"),
        ({"config": {"validations": [{"expression": "true"}]}}, 2, "config works only for images"),
    ],
)
async def test_a_file_does_not_pass_by_default(tmp_path: Path, requirement: dict[str, Any], code: int, words: str) -> None:
    file, signature, policies = tmp_path / "tool", tmp_path / "tool.sig", tmp_path / "policy.yaml"
    file.write_bytes(b"content")
    signature.write_text(payloads.signature(b"content", signing_key()), encoding="utf-8")
    document = policy(authorities=[authority("release", signing_key())], require=[{"name": "rule", **requirement}])
    policies.write_text(yaml.safe_dump(document), encoding="utf-8")
    ran = await sigward("verify-file", file, "--signature", signature, "--policy", policies)
    assert (ran.code, words in " ".join((ran.out + ran.err).split())) == (code, True), ran.out + ran.err
