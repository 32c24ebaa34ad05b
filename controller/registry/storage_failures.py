"""Tell zot's 404 during a failure of its storage from a deletion (ADR 0088).

zot takes every error of its storage for a missing repository. It then responds with 404 `NAME_UNKNOWN` for manifests, and
lists no referrers. Only its catalog fails openly, with 500. A deleted image or signature is `MANIFEST_UNKNOWN`, and takes
effect at once.

The catalog is requested only for a known image, whose earlier evidence the 404 would erase. So an invented name costs no
request, and cannot become an outage.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from controller.base.concurrency.lookup import current_requesters
from controller.base.concurrency.requesters import CONFIRMING_ABSENCE
from controller.base.errors import Code, SigwardError, Undecided
from controller.base.model.reference import Digest, Repository
from controller.registry.absence import image_of
from controller.registry.cosign_tags import cosign_tag
from controller.registry.half_down import is_unknown_repository
from controller.registry.http.calls import Call, Response
from controller.registry.http.endpoints import Endpoint
from controller.registry.manifests import fallback_tag
from controller.registry.transport import RegistryTransport

HadContent = Callable[[Digest | str], Awaitable[bool]]
"""Whether the repository has served a manifest under this name before. A fallback tag stands for the referrers."""

_CATALOG_FAILURES: Final = frozenset({500, 502, 503, 504})


async def may_hide_known_image(response: Response, name: Digest | str, had_content: HadContent) -> bool:
    """Whether the 404 for the manifest `name` may be a failure of the storage, and is about a known image."""
    if not response.body:
        # The response to a HEAD has no error code. Asking for it costs a pull, so only a change is worth that.
        return await had_content(name)
    if not is_unknown_repository(response):
        return False
    image = image_of(name) if isinstance(name, str) else name
    names = (image, fallback_tag(image), cosign_tag(image, "sig"), cosign_tag(image, "att")) if image else (name,)
    for each in names:
        if await had_content(each):
            return True
    return False


async def check_storage(
    transport: RegistryTransport, endpoint: Endpoint, repository: Repository, response: Response, what: str
) -> None:
    """Raise `Undecided` (`RegistryError`) if a 404 is due to the storage. If that cannot be shown, the 404 remains.

    Both requests carry the header that got the 404, and answer no challenge: the credentials need no access to the catalog.
    """
    if response.host != response.sent_as.host:
        return

    async def get(call: Call) -> Response | None:
        try:
            # The registry has just responded, so a timeout here must not count as an outage.
            with current_requesters().waiting(CONFIRMING_ABSENCE):
                return await transport.fetch(call)
        except SigwardError as error:
            if error.reason.code is Code.BUSY:  # Sigward's own limits have stopped the request
                raise
            return None

    limit, header = transport.limits.error_body_bytes, response.sent_as.authorization
    repeat = Call(endpoint, response.url, what, limit, "limits.errorBodyBytes", authorization=header)
    with_body = response if response.body else await get(repeat)
    if with_body is None or not is_unknown_repository(with_body):
        return
    # zot may have several stores (`storage.subPaths`). With `last`, it begins in that of this repository.
    url = endpoint.url.with_path("/v2/_catalog").with_query(n=1, last=repository.path)
    catalog = await get(Call(endpoint, url, what, limit, "limits.errorBodyBytes", authorization=header))
    if catalog and catalog.status in _CATALOG_FAILURES:
        found = f"HTTP 404 NAME_UNKNOWN, and HTTP {catalog.status} for /v2/_catalog"
        raise Undecided(
            Code.REGISTRY_ERROR, f"{what}: {response.host} cannot read its storage", source=response.host, found=found
        )
