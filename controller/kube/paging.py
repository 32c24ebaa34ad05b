"""Reading a list page by page."""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from http import HTTPStatus
from typing import Any, Final

from controller.base.errors import Code, Undecided
from controller.base.settings import Limits
from controller.kube.client import ClusterClient
from controller.kube.responses import ApiResponse, unexpected_response

_MAX_PAGES: Final = 10_000
"""The maximum number of pages, so that a server that always offers another page cannot hang the caller."""


async def read_page(
    client: ClusterClient,
    path: str,
    query: Mapping[str, str],
    size: int,
    limits: Limits,
    *,
    longest: int,
    accept: str = "application/json",
    attempts: int = 1,
) -> tuple[ApiResponse, int]:
    """Return the next page with at most `size` objects, and the size to ask for next.

    Decoded JSON needs more than ten times its length in memory, and tenants write the objects. So a page that is longer than
    `longest` is requested again with half the objects. A page with a single object may have `cluster_list_bytes` bytes.

    Args:
        client: Sends the requests.
        path: The path of the collection.
        query: The query parameters except `limit`.
        size: Maximum number of objects.
        limits: `cluster_page` is the maximum of the returned size.
        longest: Maximum length in bytes of a page with several objects.
        accept: The media type of the list.
        attempts: How often the page is requested if there is no response, or an error of the server.

    Raises:
        Undecided: There is no response, or a single object is longer than `cluster_list_bytes`.
    """
    failures = 0
    while True:
        max_bytes, may_repeat = longest if size > 1 else limits.cluster_list_bytes, failures + 1 < attempts
        try:
            response = await client.get(path, {**query, "limit": str(size)}, accept=accept, limit=max_bytes)
        except Undecided as error:
            if size > 1 and error.reason.code is Code.LIMIT_EXCEEDED:
                size //= 2
                continue
            if not may_repeat:
                raise
        else:
            has_failed = (
                response.status >= HTTPStatus.INTERNAL_SERVER_ERROR or response.status == HTTPStatus.TOO_MANY_REQUESTS
            )
            if not (has_failed and may_repeat):
                return response, min(size * 2, limits.cluster_page)  # after a success, a halved size grows again
        await asyncio.sleep(min(2**failures, limits.watch_retry_longest))
        failures += 1


async def read_items(
    client: ClusterClient,
    path: str,
    query: Mapping[str, str],
    limits: Limits,
    *,
    longest: int,
    accept: str = "application/json",
    parse: Callable[[ApiResponse], Mapping[str, Any]] = ApiResponse.json,
) -> AsyncIterator[Any]:
    """Yield the objects on all pages of a list. `parse` returns the page of a response. See `read_page` for the rest.

    Raises:
        Undecided: A page cannot be read, or the list has no end.
    """
    size = limits.cluster_page
    for _ in range(_MAX_PAGES):
        response, size = await read_page(client, path, query, size, limits, longest=longest, accept=accept)
        page = parse(response)
        items = page.get("items") or []
        if not isinstance(items, list):
            raise unexpected_response(response.what, "no listing")
        for item in items:
            yield item
        token = (page.get("metadata") or {}).get("continue")
        if not token:
            return
        query = {**query, "continue": str(token)}
    raise unexpected_response(f"list {path}", "a listing without end")


async def read_all(client: ClusterClient, path: str, query: Mapping[str, str], limits: Limits) -> list[dict[str, Any]]:
    """Return the objects on all pages of a list. See `read_items` for errors."""
    items = read_items(client, path, query, limits, longest=limits.cluster_list_bytes)
    return [item async for item in items if isinstance(item, dict)]
