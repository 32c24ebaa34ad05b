"""Error responses of the registry, in the format of the distribution specification ("Error Codes")."""

import json
from typing import Final

from aiohttp import web

_STATUSES: Final[dict[int, type[web.HTTPException]]] = {
    400: web.HTTPBadRequest,
    401: web.HTTPUnauthorized,
    404: web.HTTPNotFound,
    416: web.HTTPRequestRangeNotSatisfiable,
    429: web.HTTPTooManyRequests,
    503: web.HTTPServiceUnavailable,
}


def failure(status: int, code: str, message: str, headers: dict[str, str] | None = None) -> web.HTTPException:
    """Return an error response, for the caller to raise.

    Args:
        status: One of 400, 401, 404, 416, 429, 503.
        code: A code of the specification, such as `MANIFEST_UNKNOWN`.
        message: The message for people.
        headers: Additional response headers.
    """
    body = json.dumps({"errors": [{"code": code, "message": message, "detail": None}]})
    return _STATUSES[status](text=body, content_type="application/json", headers=headers)


def too_large(code: str, limit: int, size: int) -> web.HTTPException:
    """Return a 413 response, for content of `size` bytes if `limit` are allowed."""
    body = json.dumps({"errors": [{"code": code, "message": f"at most {limit} bytes", "detail": None}]})
    return web.HTTPRequestEntityTooLarge(limit, size, text=body, content_type="application/json")
