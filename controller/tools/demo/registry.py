"""An in-memory registry that speaks the OCI Distribution Specification 1.1 over HTTP, for demonstrations and tests.

    async with EmbeddedRegistry() as registry:
        registry.put_manifest("shop/web", content, tag="1.4")
        registry.host  # "127.0.0.1:43121"

It works with real clients. Manifests that are pushed over HTTP are checked; manifests from `put_manifest` are not.
"""

import io
import json
import ssl
from collections.abc import Awaitable, Callable
from http import HTTPStatus
from types import TracebackType
from typing import Final, Self

from aiohttp import web
from multidict import CIMultiDict

from controller.base.model.reference import Digest, Repository
from controller.tools.demo.authentication import Authentication, TokenScope
from controller.tools.demo.media_types import OCI_INDEX
from controller.tools.demo.registry_errors import failure, too_large
from controller.tools.demo.request_log import Kind, RecordedRequest, RequestLog, kind_of
from controller.tools.demo.store import Store, StoredManifest
from controller.tools.demo.uploads import Uploads, parse_digest

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]

# The part of an aiohttp route that matches the path of a repository, as the variable `name`.
_REPOSITORY_ROUTE: Final = r"{name:[a-z0-9]+(?:[._/-]+[a-z0-9]+)*}"
_MANIFEST_LIMIT: Final = 4 * 1024 * 1024
"""Bytes. The specification requires at least 4 MiB."""
_BLOB_LIMIT: Final = 256 * 1024 * 1024
_STREAM_ABOVE_BYTES: Final = 64 * 1024
"""Longer content is sent as a stream."""
_SHUTDOWN_SECONDS: Final = 0.5
"""The time to finish open requests when the registry stops."""


class EmbeddedRegistry(Store):
    """The registry with its content.

    Args:
        referrers_api: Whether it has the referrers API. Without it, clients write an index of the referrers to a tag.
        authentication: The authentication scheme; None permits everything.
        tls: The TLS context for HTTPS; None for HTTP.
        page_size: The maximum number of referrers, and of tags, on a page.
        address: The address to listen on.
        port: The port; 0 selects a free port, which stays the same after a restart.

    Attributes:
        requests: All requests.
        referrers_api: As above. It may be changed while the registry runs.
    """

    def __init__(
        self,
        *,
        referrers_api: bool = True,
        authentication: Authentication | None = None,
        tls: ssl.SSLContext | None = None,
        page_size: int = 1_000,
        address: str = "127.0.0.1",
        port: int = 0,
    ) -> None:
        super().__init__()
        self.referrers_api = referrers_api
        self.authentication = authentication
        self.page_size = page_size
        self.requests = RequestLog()
        self._tls = tls
        self._address = address
        self._port = port
        self._uploads = Uploads(self, _BLOB_LIMIT)
        self._runner: web.AppRunner | None = None

    @property
    def host(self) -> str:
        """The registry in references (`127.0.0.1:43121`). It is known after the first start."""
        return f"[{self._address}]:{self._port}" if ":" in self._address else f"{self._address}:{self._port}"

    @property
    def url(self) -> str:
        """The URL without a path."""
        return f"{'https' if self._tls else 'http'}://{self.host}"

    def repository(self, path: str) -> Repository:
        """Return the canonical name of a repository."""
        return Repository(self.host, path)

    async def start(self) -> None:
        """Start to listen. After a `stop`, port and content are the same as before."""
        runner = web.AppRunner(
            self._application(), access_log=None, handle_signals=False, shutdown_timeout=_SHUTDOWN_SECONDS
        )
        await runner.setup()
        site = web.TCPSite(runner, self._address, self._port, ssl_context=self._tls, reuse_address=True)
        try:
            await site.start()
        except BaseException:
            await runner.cleanup()
            raise
        self._runner = runner
        _, self._port, *_ = runner.addresses[0]  # the host and the port; IPv6 has two additional items

    async def stop(self) -> None:
        """Close the port and all connections. The content is kept."""
        runner, self._runner = self._runner, None
        if runner:
            await runner.cleanup()

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.stop()

    async def serve(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        """Authenticate a request, and respond to it with `handler`. Tests override this method to add faults."""
        self.authenticate(request)
        return await handler(request)

    def authenticate(self, request: web.Request) -> None:
        """Raise the 401 response if a request is not permitted."""
        if self.authentication is None or kind_of(request.path) in {Kind.TOKEN, Kind.OTHER}:
            return
        challenge = self.authentication.challenge(request, _required_scope(request))
        if challenge is not None:
            raise failure(401, "UNAUTHORIZED", "authentication required", {"WWW-Authenticate": challenge})

    def _application(self) -> web.Application:
        application = web.Application(middlewares=[self._serve_and_record], client_max_size=_MANIFEST_LIMIT)
        uploads = self._uploads
        session = f"/v2/{_REPOSITORY_ROUTE}/blobs/uploads/{{session}}"
        manifest = f"/v2/{_REPOSITORY_ROUTE}/manifests/{{reference}}"
        blob = f"/v2/{_REPOSITORY_ROUTE}/blobs/{{digest}}"
        application.add_routes(
            [
                web.get("/v2/", self._ping),
                web.get("/token", self._token),
                web.post("/token", self._token),
                web.post(f"/v2/{_REPOSITORY_ROUTE}/blobs/uploads/", uploads.start),
                web.patch(session, uploads.chunk),
                web.put(session, uploads.finish),
                web.get(session, uploads.status),
                web.delete(session, uploads.cancel),
                web.get(blob, self._get_blob),
                web.delete(blob, self._delete_blob),
                web.get(manifest, self._get_manifest),
                web.put(manifest, self._put_manifest),
                web.delete(manifest, self._delete_manifest),
                web.get(f"/v2/{_REPOSITORY_ROUTE}/referrers/{{digest}}", self._list_referrers),
                web.get(f"/v2/{_REPOSITORY_ROUTE}/tags/list", self._list_tags),
            ]
        )
        return application

    @web.middleware
    async def _serve_and_record(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        """Serve a request, and add it to `requests` with its status: 0 if it was canceled before a response."""
        status = 0
        try:
            response = await self.serve(request, handler)
        except web.HTTPException as error:
            status = error.status
            raise
        except Exception:
            status = HTTPStatus.INTERNAL_SERVER_ERROR
            raise
        else:
            status = response.status
            return response
        finally:
            headers = CIMultiDict(request.headers)
            self.requests.append(RecordedRequest(request.method, request.path, request.query_string, headers, status))

    async def _ping(self, _: web.Request) -> web.StreamResponse:
        return web.json_response({}, headers={"Docker-Distribution-API-Version": "registry/2.0"})

    async def _token(self, request: web.Request) -> web.StreamResponse:
        if self.authentication is None:
            raise failure(404, "UNSUPPORTED", "this registry asks for no token")
        return await self.authentication.token(request)

    async def _get_blob(self, request: web.Request) -> web.StreamResponse:
        digest = parse_digest(request.match_info["digest"])
        content = self.blob(request.match_info["name"], digest)
        if content is None:
            raise failure(404, "BLOB_UNKNOWN", f"no blob {digest}")
        return _content_response(content, "application/octet-stream", digest)

    async def _delete_blob(self, request: web.Request) -> web.StreamResponse:
        if not self.delete_blob(request.match_info["name"], parse_digest(request.match_info["digest"])):
            raise failure(404, "BLOB_UNKNOWN", "no such blob")
        return web.Response(status=HTTPStatus.ACCEPTED)

    async def _get_manifest(self, request: web.Request) -> web.StreamResponse:
        manifest = self.manifest(request.match_info["name"], _tag_or_digest(request))
        if manifest is None:
            raise failure(404, "MANIFEST_UNKNOWN", f"no manifest {request.match_info['reference']}")
        return _content_response(manifest.content, manifest.media_type, manifest.digest)

    async def _put_manifest(self, request: web.Request) -> web.StreamResponse:
        path = request.match_info["name"]
        reference = _tag_or_digest(request)
        content = await _manifest_body(request)
        self._check_pushed(path, content, request.content_type)
        digest = reference if isinstance(reference, Digest) else Digest.of(content)
        if Digest.of(content, digest.algorithm) != digest:
            raise failure(400, "DIGEST_INVALID", f"the manifest is not {digest}")
        tag = reference if isinstance(reference, str) else ""
        manifest = self.put_manifest(path, content, media_type=request.content_type, tag=tag, digest=digest)
        headers = {"Location": f"/v2/{path}/manifests/{digest}", "Docker-Content-Digest": str(digest)}
        if manifest.subject and self.referrers_api:
            headers["OCI-Subject"] = str(manifest.subject)
        return web.Response(status=HTTPStatus.CREATED, headers=headers)

    def _check_pushed(self, path: str, content: bytes, media_type: str) -> None:
        """Check that a manifest is JSON, declares the media type of its request, and refers only to pushed content."""
        try:
            document = json.loads(content)
            parts = list(document.get("layers", []))
            if "config" in document:
                parts.append(document["config"])
            # A layer with `urls` is stored elsewhere, so it need not have been pushed.
            blobs = [Digest.parse(part["digest"]) for part in parts if not part.get("urls")]
            manifests = [Digest.parse(part["digest"]) for part in document.get("manifests", [])]
            declared_type = document.get("mediaType", media_type)
        except (ValueError, RecursionError, AttributeError, KeyError, TypeError) as error:
            raise failure(400, "MANIFEST_INVALID", f"not an image manifest or index: {error!r}") from None
        if declared_type != media_type:
            raise failure(400, "MANIFEST_INVALID", f"sent as {media_type}, but says {declared_type}")
        missing = [digest for digest in blobs if self.blob(path, digest) is None]
        missing += [digest for digest in manifests if self.manifest(path, digest) is None]
        if missing:
            raise failure(400, "MANIFEST_BLOB_UNKNOWN", f"not here: {missing[0]}")

    async def _delete_manifest(self, request: web.Request) -> web.StreamResponse:
        path = request.match_info["name"]
        reference = _tag_or_digest(request)
        if isinstance(reference, Digest):
            existed = self.delete_manifest(path, reference)
        else:
            existed = self.delete_tag(path, reference)
        if not existed:
            raise failure(404, "MANIFEST_UNKNOWN", f"no manifest {reference}")
        return web.Response(status=HTTPStatus.ACCEPTED)

    async def _list_referrers(self, request: web.Request) -> web.StreamResponse:
        if not self.referrers_api:
            # Registries before version 1.1 respond in plain text.
            raise web.HTTPNotFound(text="404 page not found\n")
        path, subject = request.match_info["name"], parse_digest(request.match_info["digest"])
        referrers = self.referrers(path, subject)
        headers = {}
        artifact_type = request.query.get("artifactType")
        if artifact_type:
            referrers = tuple(manifest for manifest in referrers if manifest.artifact_type == artifact_type)
            headers["OCI-Filters-Applied"] = "artifactType"
        start = _query_number(request, "offset", default=0)
        end = start + min(_query_number(request, "n", default=self.page_size), self.page_size)
        if end < len(referrers):
            next_page = request.url.relative().update_query(offset=end)
            headers["Link"] = f'<{next_page}>; rel="next"'
        return _index_response(referrers[start:end], headers)

    async def _list_tags(self, request: web.Request) -> web.StreamResponse:
        path = request.match_info["name"]
        tags = self.tags(path, after=request.query.get("last", ""))
        if tags is None:
            raise failure(404, "NAME_UNKNOWN", f"no repository {path}")
        size = min(_query_number(request, "n", default=self.page_size), self.page_size)
        headers = {}
        if 0 < size < len(tags):
            next_page = request.url.relative().update_query(n=size, last=tags[size - 1])
            headers["Link"] = f'<{next_page}>; rel="next"'
        return web.json_response({"name": path, "tags": tags[:size]}, headers=headers)


def _required_scope(request: web.Request) -> TokenScope:
    """Return the permissions that a request needs."""
    path = request.match_info.get("name", "")
    if not path:
        return TokenScope()
    if request.method in {"GET", "HEAD"}:
        return TokenScope(path, frozenset({"pull"}))
    if request.method == "DELETE":
        return TokenScope(path, frozenset({"delete"}))
    # Clients request both actions in order to push.
    return TokenScope(path, frozenset({"pull", "push"}))


def _tag_or_digest(request: web.Request) -> str | Digest:
    """Return the tag or the digest in the path of a request for a manifest."""
    reference = request.match_info["reference"]
    return parse_digest(reference) if ":" in reference else reference


async def _manifest_body(request: web.Request) -> bytes:
    try:
        return await request.read()
    except web.HTTPRequestEntityTooLarge as error:
        raise too_large("MANIFEST_INVALID", _MANIFEST_LIMIT, request.content_length or 0) from error


def _query_number(request: web.Request, name: str, default: int) -> int:
    value = request.query.get(name, "")
    return int(value) if value.isascii() and value.isdigit() else default


def _content_response(content: bytes, media_type: str, digest: Digest) -> web.StreamResponse:
    """Return the response with a blob or manifest. It also serves HEAD: aiohttp keeps the length and drops the body."""
    headers = {"Docker-Content-Digest": str(digest), "Content-Type": media_type, "ETag": f'"{digest}"'}
    return web.Response(body=content if len(content) <= _STREAM_ABOVE_BYTES else io.BytesIO(content), headers=headers)


def _index_response(manifests: tuple[StoredManifest, ...], headers: dict[str, str]) -> web.StreamResponse:
    index = {
        "schemaVersion": 2,
        "mediaType": OCI_INDEX,
        "manifests": [manifest.descriptor() for manifest in manifests],
    }
    return web.Response(body=io.BytesIO(json.dumps(index).encode()), headers={"Content-Type": OCI_INDEX, **headers})
