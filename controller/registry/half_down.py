"""Recognize the responses of a registry that is partly down, where their status says something else (ADR 0088).

Example: while its database restarts, Harbor responds with 401. Taken for a rejection, that would deny every known image and
erase the evidence that is kept for outages. But an outage can admit an image, so each sign here is one that no image name or
credential can produce.
"""

import json
import re
from contextlib import suppress
from http import HTTPStatus
from typing import Final

from controller.base.errors import Code, Undecided
from controller.registry.http.calls import Login, Response, describe_error

_DATABASE_FAILURE: Final = re.compile(
    r"failed to connect to `|FATAL: |unexpected EOF|(?:read|write) tcp |driver: bad connection"
)
"""How the errors of Harbor's database begin: no connection, a session that the server ends, or a broken connection.

Harbor's rejections quote the image's name, so a pattern must match at the start, and contain a space, which no name has."""
_UNKNOWN_SERVICE_KEY: Final = re.compile(rb'\s*\{\s*"error"\s*:\s*"Unknown service key"\s*\}\s*')
_READ_ONLY: Final = "System is currently read-only."
"""Quay's response for a disabled namespace has the same status and code, so only the message is a sign."""


def check_not_half_down(response: Response, what: str) -> None:
    """Raise `Undecided` (`RegistryError`) if the response is an outage in spite of its status.

    Call this only after the response's challenge was answered, so that Quay has had the chance to issue a new token.
    """
    if response.good or response.host != response.sent_as.host:
        return
    if problem := _problem(response):
        message = f"{what}: {response.host} {problem}"
        raise Undecided(Code.REGISTRY_ERROR, message, source=response.host, found=describe_error(response))


def _problem(response: Response) -> str:
    if response.has_empty_challenge:
        # Harbor responds this way to every error in looking up the project, also to "project NAME not found".
        code, message = _first_error(response)
        sign = _DATABASE_FAILURE.match(message)
        if code == "UNAUTHORIZED" and sign and not _could_be_echo(sign[0], response.sent_as.login):
            return "cannot reach its database"
    elif response.may_reject_own_token:
        if _UNKNOWN_SERVICE_KEY.fullmatch(response.body):
            return "does not accept its own tokens, because its service key has expired"
    elif response.status == HTTPStatus.METHOD_NOT_ALLOWED:
        # From the referrers API, a 405 otherwise means that the registry does not have that API, and so lists nothing.
        code, message = _first_error(response)
        if code == "DENIED" and message.startswith(_READ_ONLY) and not _could_be_echo(_READ_ONLY, response.sent_as.login):
            return "is in read-only mode, in which its proxy cache does not respond"
    return ""


def _could_be_echo(sign: str, login: Login) -> bool:
    """Whether the credentials contain the sign. They can hold any text, and some registries quote them in errors."""
    if login is None:
        return False
    return sign in f"{login.username}:{login.password} {login.identity_token} {login.registry_token}"


def is_unknown_repository(response: Response) -> bool:
    """Whether a 404 is about the whole repository. zot says the same of every repository while its storage fails."""
    code, _ = _first_error(response)
    return response.status == HTTPStatus.NOT_FOUND and code == "NAME_UNKNOWN"


def _first_error(response: Response) -> tuple[str, str]:
    """Return the code and the message of an OCI error document; both are empty for any other body."""
    with suppress(ValueError, LookupError, TypeError, AttributeError, RecursionError):
        error = json.loads(response.body)["errors"][0]
        return str(error.get("code", "")), str(error.get("message", ""))
    return "", ""
