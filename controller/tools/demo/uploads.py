"""Blob uploads: monolithic, in chunks, and by mount (distribution specification, "Pushing blobs")."""

import re
import uuid
from typing import Final

from aiohttp import web
from msgspec import Struct, field

from controller.base.errors import Invalid
from controller.base.model.reference import Digest
from controller.tools.demo.registry_errors import failure, too_large
from controller.tools.demo.store import Store

_MAX_SESSIONS: Final = 1_000
# A `Content-Range` such as `0-99` or `bytes 0-99/200`. The first group is the position of the first byte.
_RANGE: Final = re.compile(r"(?:bytes )?(\d{1,15})-(\d{1,15})(?:/.*)?", re.ASCII)


class _Session(Struct):
    """An upload in progress: its ID, the path of its repository, and the bytes received so far."""

    id: str
    path: str
    content: bytearray = field(default_factory=bytearray)


class Uploads:
    """The uploads in progress.

    Args:
        store: Receives the finished blobs.
        limit: The maximum size of a blob in bytes.
    """

    def __init__(self, store: Store, limit: int) -> None:
        self._store = store
        self._limit = limit
        self._sessions: dict[str, _Session] = {}

    async def start(self, request: web.Request) -> web.StreamResponse:
        """POST: store the whole blob (`digest`), mount it (`mount`, `from`), or start an upload."""
        path = request.match_info["name"]
        if "digest" in request.query:
            body = bytearray()
            await self._append_body(request, body)
            return self._store_blob(path, body, request.query["digest"])
        if "mount" in request.query:
            digest = parse_digest(request.query["mount"])
            content = self._store.blob(request.query.get("from", ""), digest)
            if content is not None:
                return self._store_blob(path, content, str(digest))
        # If the blob to mount does not exist, the specification lets an ordinary upload start instead.
        if len(self._sessions) >= _MAX_SESSIONS:
            raise failure(429, "TOOMANYREQUESTS", f"{_MAX_SESSIONS} uploads are open", {"Retry-After": "1"})
        session = _Session(str(uuid.uuid4()), path)
        self._sessions[session.id] = session
        return self._progress_response(session.id, status=202)

    async def chunk(self, request: web.Request) -> web.StreamResponse:
        """PATCH: append a chunk. It must start at the end of the last chunk."""
        session = self._session(request)
        self._check_range(request, session)
        await self._append_body(request, session.content)
        return self._progress_response(session.id, status=202)

    async def finish(self, request: web.Request) -> web.StreamResponse:
        """PUT: append the last chunk, if any, and store the blob as `digest`."""
        session = self._session(request)
        self._check_range(request, session)
        await self._append_body(request, session.content)
        response = self._store_blob(session.path, session.content, request.query.get("digest", ""))
        del self._sessions[session.id]
        return response

    async def status(self, request: web.Request) -> web.StreamResponse:
        """GET: return the number of received bytes."""
        return self._progress_response(self._session(request).id, status=204)

    async def cancel(self, request: web.Request) -> web.StreamResponse:
        """DELETE: cancel the upload."""
        session = self._session(request)
        del self._sessions[session.id]
        return web.Response(status=204)

    def _session(self, request: web.Request) -> _Session:
        session = self._sessions.get(request.match_info["session"])
        if session is None or session.path != request.match_info["name"]:
            raise failure(404, "BLOB_UPLOAD_UNKNOWN", "no such upload")
        return session

    def _check_range(self, request: web.Request, session: _Session) -> None:
        value = request.headers.get("Content-Range")
        if value is None:
            return
        match = _RANGE.fullmatch(value)
        if not match or int(match[1]) != len(session.content):
            raise failure(416, "BLOB_UPLOAD_INVALID", "the chunk does not continue the upload", self._range_header(session))

    async def _append_body(self, request: web.Request, into: bytearray) -> None:
        """Append the body of the request to `into`."""
        async for part in request.content.iter_any():
            if len(into) + len(part) > self._limit:
                raise too_large("BLOB_UPLOAD_INVALID", self._limit, len(into) + len(part))
            into.extend(part)

    def _store_blob(self, path: str, content: bytes | bytearray, expected_digest: str) -> web.StreamResponse:
        """Store the blob if it has the expected digest, and return the response 201."""
        digest = parse_digest(expected_digest)
        blob = bytes(content)
        if Digest.of(blob, digest.algorithm) != digest:
            raise failure(400, "DIGEST_INVALID", f"the content is not {digest}")
        self._store.put_blob(path, blob, algorithm=digest.algorithm)
        headers = {"Location": f"/v2/{path}/blobs/{digest}", "Docker-Content-Digest": str(digest)}
        return web.Response(status=201, headers=headers)

    def _progress_response(self, session_id: str, status: int) -> web.StreamResponse:
        """Return the response with the address of an upload and the range that has arrived."""
        session = self._sessions[session_id]
        headers = {
            "Location": f"/v2/{session.path}/blobs/uploads/{session_id}",
            "Docker-Upload-UUID": session_id,
            **self._range_header(session),
        }
        return web.Response(status=status, headers=headers)

    @staticmethod
    def _range_header(session: _Session) -> dict[str, str]:
        """Return the header with the positions of the first and last byte. Registries send `0-0` for an empty upload."""
        return {"Range": f"0-{max(len(session.content) - 1, 0)}"}


def parse_digest(value: str) -> Digest:
    """Parse a digest in a request.

    Raises:
        web.HTTPException: 400 `DIGEST_INVALID`.
    """
    try:
        return Digest.parse(value)
    except Invalid as error:
        raise failure(400, "DIGEST_INVALID", str(error)) from None
