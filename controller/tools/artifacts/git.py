"""Signed commits and tags: https://git-scm.com/docs/gitformat-signature.

Git stores the signature inside the object: in the header `gpgsig` of a commit, or at the end of a tag. The signed payload
is the object without it. This module separates the two, and returns them as `Piece`s: unverified evidence for a policy.
"""

import re
from typing import Final

from controller.base.errors import Code, Refused
from controller.base.parsing.strict_json import decode64
from controller.base.settings import Limits
from controller.tools.artifacts import cms, openpgp, ssh
from controller.tools.artifacts.content import Content
from controller.tools.artifacts.signed import Piece, no_signature_error

_SIGNATURE_BEGIN: Final = re.compile(
    rb"^-----BEGIN (?:PGP SIGNATURE|PGP MESSAGE|SSH SIGNATURE|SIGNED MESSAGE)-----", re.MULTILINE
)
_SIGNATURE_HEADER: Final = re.compile(rb"^(gpgsig|gpgsig-sha256) (.*\n(?: .*\n)*)", re.MULTILINE)
"""A signature header of a commit: its name, and its value with the indented additional lines."""
_COMMIT_HEADERS: Final = re.compile(rb"tree .*\n(?:parent .*\n)*author .*\ncommitter [^\0]*")
"""The headers of a commit in git's order. Additional headers, such as the signature, can only follow the committer."""
_TAG_HEADERS: Final = re.compile(rb"object [0-9a-f]+\ntype \w+\ntag (?P<name>.*)\n")
_CMS_ARMOR: Final = re.compile(rb"-----BEGIN SIGNED MESSAGE-----([A-Za-z0-9+/=\s]+)-----END SIGNED MESSAGE-----\s*")


def commit(raw: bytes, hash_name: str, limits: Limits) -> list[Piece]:
    """Read the signature of a commit object in a repository that uses `sha1` or `sha256`."""
    blank_line = raw.find(b"\n\n")
    headers_end = len(raw) if blank_line == -1 else blank_line + 1
    headers, commit_message = raw[:headers_end], raw[headers_end:]
    header_name = b"gpgsig" if hash_name == "sha1" else b"gpgsig-sha256"
    signatures = [value for name, value in _SIGNATURE_HEADER.findall(headers) if name == header_name]
    if not signatures:
        raise no_signature_error("the commit")
    if len(signatures) > 1:
        raise Refused(Code.AMBIGUOUS, "the commit has several signature headers")
    # The signature covers the commit without its signature header, so anybody can move this header. Placed before a `parent`
    # line, it would hide that parent from git while the signature stays valid.
    if not _COMMIT_HEADERS.fullmatch(headers):
        message = "the headers of the commit are damaged or out of order"
        raise Refused(Code.MALFORMED, message, expected="tree, parents, author and committer before the signature")
    # A commit may have a signature header for each of the two hash algorithms. The payload contains neither.
    payload = _SIGNATURE_HEADER.sub(b"", headers) + commit_message
    signature = signatures[0].replace(b"\n ", b"\n")  # git indents the continuation lines of a header by a space
    return _read_signature(payload, signature, limits)


def tag(raw: bytes, name: str, limits: Limits) -> list[Piece]:
    """Read the signature of a tag object, and check that the signed tag name is `name`.

    Without this check, an attacker could point the reference `v2.0` at the validly signed tag object of `v1.0`.
    """
    starts = [begin.start() for begin in _SIGNATURE_BEGIN.finditer(raw)]
    if not starts:
        raise no_signature_error("the tag")
    # The tag's message may quote a signature, so the last one is the real one.
    payload, signature = raw[: starts[-1]], raw[starts[-1] :]
    headers = _TAG_HEADERS.match(payload)
    if not headers or headers["name"] != name.encode(errors="surrogateescape"):
        found = headers["name"][:100].decode(errors="replace") if headers else "no name"
        raise Refused(Code.WRONG_IDENTITY, "the signature is for another tag", expected=name, found=found)
    return _read_signature(payload, signature, limits)


def _read_signature(payload: bytes, signature: bytes, limits: Limits) -> list[Piece]:
    if signature.startswith(openpgp.BEGIN):
        return openpgp.detached(payload, signature)
    if signature.startswith(ssh.BEGIN):
        return [ssh.read(Content.of(payload), signature, namespace="git")]
    if armor := _CMS_ARMOR.fullmatch(signature):
        base64_text = "".join(armor[1].decode().split())
        return cms.detached(Content.of(payload), decode64(base64_text, "X.509 signature"), limits)
    raise Refused(Code.MALFORMED, "the signature has an unknown format", expected="OpenPGP, SSH or X.509")
