"""The spellings of lists of checksums, and the cause that a refusal names."""

import base64
import hashlib

import pytest

from controller.base.errors import Code, Refused
from controller.tools.artifacts.checksums import ChecksumList
from controller.tools.artifacts.content import HASHES

NAME = "main/a tool"
SHA256, SHA384, SHA512, MD5 = (hashlib.new(name, b"original").hexdigest() for name in (*HASHES, "md5"))


def check(text: str, content: bytes = b"original", name: str = NAME, encoding: str = "utf-8") -> None:
    ChecksumList.parse(text.encode(encoding)).check(name, {each: hashlib.new(each, content).digest() for each in HASHES})


@pytest.mark.parametrize(
    "text",
    [
        f"{SHA384}  ./{NAME}\n",
        f"{SHA256.upper()}\t{NAME}\r\n",
        f"SHA2-256({NAME})= {SHA256}\nSHA3-256({NAME})= {'0' * 64}\n",
        f"SHA512({NAME})= {bytes.fromhex(SHA512).hex(':')}\n",
        f"SHA256 ({NAME}) = {base64.b64encode(bytes.fromhex(SHA256)).decode()}\n",
        f"Origin: Acme\nMD5Sum:\n {MD5}    8 {NAME}\nSHA256:\n {SHA256}    8 {NAME}\n",
        f"Checksums-Sha256:\n {SHA256} 8 {NAME}\n",
        f"{SHA512}\n",
    ],
)
def test_a_spelling_covers_only_its_content(text: str) -> None:
    check(text)
    check(text, encoding="utf-16")
    with pytest.raises(Refused) as caught:
        check(text, b"tampered")
    assert caught.value.reason.code is Code.WRONG_DIGEST


def test_an_escaped_name_is_read() -> None:
    check(f"\\{SHA256}  a\\\\n\\nb\n", name="a\\n\nb")


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("", "no line that Sigward can read"),
        (f"{NAME}: {SHA256}\n", "no line that Sigward can read"),
        (f"{SHA256}\n{SHA512}\n", "no line that Sigward can read"),
        (f"SHA256:\nChanges:\n {SHA256} 8 {NAME}\n", "no line that Sigward can read"),
        (f"{SHA256}  other\n{NAME}: {SHA256}\n", "only in a line that Sigward cannot read"),
        (f"{MD5}  {NAME}\n", "only weak or unsupported hashes"),
        (f"MD5Sum:\n {SHA256} 8 {NAME}\n", "only weak or unsupported hashes"),
        (f"SHA512/256 ({NAME}) = {SHA256}\n", "only weak or unsupported hashes"),
        (f"{SHA256}  dist/a tool\n", "at its listed path"),
        (f"{SHA256}  {NAME}.old\n", "has no hash for"),
        (f"{SHA256}  {NAME}\nSHA2-512({NAME})= {'0' * 128}\n", "has another hash"),
    ],
)
def test_a_refusal_names_its_cause(text: str, cause: str) -> None:
    with pytest.raises(Refused, match=cause):
        check(text)
