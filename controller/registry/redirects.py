"""Interpret a 401 or 404 of the host to which a registry has redirected.

That host is either storage, which only gets requests for existing content, or another registry to which all requests are
forwarded, as by registry.k8s.io. Only a registry can say that content is absent.
"""

import re
from http import HTTPStatus
from typing import Final

from controller.base.structs import replace
from controller.registry.http.calls import Call, Response, undecided
from controller.registry.transport import RegistryTransport

_API_PATH: Final = re.compile(r"/v2/(?P<repository>.+)/(?P<content>(?:manifests|referrers|blobs|tags)/[^/]+)")
_ERROR_DOCUMENT: Final = re.compile(rb'\s*\{\s*"errors"\s*:\s*\[')


async def after_redirect(transport: RegistryTransport, call: Call, response: Response) -> Response:
    """Return the response to use for a request that was redirected to another host, and got a 401 or 404 there.

    If that host is a registry, its challenge is answered with an anonymous token: the credentials are for the first host.

    Raises:
        Undecided: The 404 does not prove absence, or the token service gave no token.
    """
    if response.status == HTTPStatus.UNAUTHORIZED and (repository := _forwarded_repository(call, response)):
        header = await transport.authenticator.anonymous_header(call.endpoint, repository, response)
        if header:
            repeated = await transport.fetch(replace(call, url=response.url, authorization=header))
            if repeated.status == HTTPStatus.UNAUTHORIZED:
                transport.authenticator.drop_token(header)
            # `sent_as` must keep naming the first host and its credentials. Callers compare it with the host that responded.
            response = replace(repeated, sent_as=response.sent_as)
    # A 404 that does not prove absence is an error. A HEAD is exempt: its response has no body to check, so the caller
    # repeats the request with GET, and that response is checked here.
    if response.status == HTTPStatus.NOT_FOUND and not call.head and not _proves_absence(call, response):
        raise undecided(response, call.what)
    return response


def _forwarded_repository(call: Call, response: Response) -> str:
    """Return the repository at the other host if the redirect leads to the same content in a registry's API; else empty.

    Example: `/v2/pause/manifests/3.9` redirected to `/v2/k8s/images/pause/manifests/3.9` gives `k8s/images/pause`.
    """
    original = _API_PATH.fullmatch(call.url.path)
    target = _API_PATH.fullmatch(response.url.path)
    if original and target and original["content"] == target["content"]:
        return target["repository"]
    return ""


def _proves_absence(call: Call, response: Response) -> bool:
    """Whether a 404 after a redirect proves that the content does not exist.

    It does only if the other host is a registry, and was asked for the same content. For a blob it never does: a blob is
    only requested if a manifest lists it, so its 404 is a fault of the other host.
    """
    if call.url.parent.name == "blobs" or not _forwarded_repository(call, response):
        return False
    # Only a registry sends this header or an OCI error document; a storage service does not.
    return "Docker-Distribution-API-Version" in response.headers or _ERROR_DOCUMENT.match(response.body) is not None
