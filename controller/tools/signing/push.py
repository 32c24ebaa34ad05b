"""Writes signatures to a registry (OCI distribution specification, "Push").

There are two ways to attach content to an image: a layer in a tag such as `sha256-HEX.sig` (cosign 2,
`Pusher.append`), and a manifest with the image as its `subject` (cosign 3, `Pusher.refer`).
"""

import json
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import Any, Final

from yarl import URL

from controller.base.errors import Code, Invalid, Undecided
from controller.base.model.media_types import OCI_INDEX, OCI_MANIFEST
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.structs import replace
from controller.policy.api.signing import SignerSpec
from controller.registry.auth.credentials import Credentials, DockerConfig, logins_of
from controller.registry.auth.pull_secret_logins import PullSecret
from controller.registry.client import RegistryClient
from controller.registry.http.calls import Call, Response, Upload, read_url, undecided
from controller.registry.manifests import fallback_tag
from controller.registry.transport import RegistryTransport

_CONFIG_MEDIA_TYPE: Final = "application/vnd.oci.image.config.v1+json"
_EMPTY_MEDIA_TYPE: Final = "application/vnd.oci.empty.v1+json"
_BINARY_MEDIA_TYPE: Final = "application/octet-stream"
_DENIALS: Final = frozenset({HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN})
_PERMISSION_HINT: Final = "registrySecretName or the cloud identity must allow pushing"
_MAX_CHALLENGES: Final = 2
"""Some registries name the scope for pushing only in their second challenge."""


def encode(document: object) -> bytes:
    """Return JSON without spaces."""
    return json.dumps(document, separators=(",", ":")).encode()


def _descriptor(media_type: str, content: bytes) -> dict[str, Any]:
    return {"mediaType": media_type, "size": len(content), "digest": str(Digest.of(content))}


async def registry_secrets(spec: SignerSpec, read_secret: Callable[[str, str], Awaitable[bytes]]) -> list[PullSecret]:
    """Return the registry credentials of a `Signer` resource: its Secret `registrySecretName`, or an empty list without one.

    `read_secret(name, key)` returns a value of a Secret.

    Raises:
        Undecided: The Secret cannot be used. This is not a final refusal, because an administrator can repair the Secret.
    """
    if not (name := spec.registry_secret_name):
        return []
    try:
        return [PullSecret(name, DockerConfig.parse(await read_secret(name, ".dockerconfigjson")))]
    except Invalid:
        raise Undecided(Code.UNAUTHORIZED, f"Secret {name} has no valid .dockerconfigjson") from None


class Pusher:
    """Attaches content to the images of a repository. Its methods raise `Undecided` or `Refused` if a request fails."""

    def __init__(self, transport: RegistryTransport, credentials: Credentials, repository: Repository) -> None:
        # The client that reads from the registry. Callers use it, too, to read the image with the same credentials.
        self.source = RegistryClient(transport, credentials)
        self._transport, self._credentials, self._repository = transport, credentials, repository
        # The last endpoint is the registry itself; mirrors come before it.
        self._endpoint = transport.endpoints.of(repository.registry)[-1]
        self._repository_url = self._endpoint.url / "v2" / repository.path
        # Empty until the registry has challenged a push. The token with which `source` pulls is not reused, because some
        # registries respond to a push with a pull token by 403, and not by a challenge.
        self._last_push_authorization = ""

    async def check_access(self) -> None:
        """Upload a harmless blob (`{}`), so that a missing permission to push shows before the signing key is used."""
        await self._upload_blob(_EMPTY_MEDIA_TYPE, b"{}")

    async def append(self, tag: str, media_type: str, content: bytes, annotations: Mapping[str, str]) -> None:
        """Add a layer to a tag of cosign (cosign, SIGNATURE_SPEC.md, "Storage")."""
        blob = await self._upload_blob(media_type, content)
        layers = await self._read_descriptors(tag, "layers")
        layers.append({**blob, "annotations": annotations})
        # The tag holds an image manifest, which needs a configuration. Like cosign, write one that only lists the layers.
        rootfs = {"type": "layers", "diff_ids": [entry["digest"] for entry in layers]}
        config = await self._upload_blob(
            _CONFIG_MEDIA_TYPE, encode({"architecture": "", "os": "", "config": {}, "rootfs": rootfs})
        )
        manifest = {"schemaVersion": 2, "mediaType": OCI_MANIFEST, "config": config, "layers": layers}
        await self._send("PUT", self._repository_url / "manifests" / tag, OCI_MANIFEST, encode(manifest))

    async def refer(self, digest: Digest, media_type: str, content: bytes, annotations: Mapping[str, str]) -> None:
        """Add a referrer (distribution specification, "Pushing Manifests with Subject")."""
        image = await self.source.resolve(Reference(self._repository, digest=digest))
        artifact_fields = {"artifactType": media_type, "annotations": annotations}
        empty_config = await self._upload_blob(_EMPTY_MEDIA_TYPE, b"{}")
        layer = await self._upload_blob(media_type, content)
        manifest = encode(
            {
                "schemaVersion": 2,
                "mediaType": OCI_MANIFEST,
                "config": {**empty_config, "artifactType": media_type},
                "layers": [layer],
                # `_descriptor` always hashes with SHA-256, but `digest` may be a SHA-512.
                "subject": {**_descriptor(image.media_type, image.raw), "digest": str(digest)},
                **artifact_fields,
            }
        )
        response = await self._send(
            "PUT", self._repository_url / "manifests" / str(Digest.of(manifest)), OCI_MANIFEST, manifest
        )
        # Without this header the registry has no referrers API, and the client must list the referrer in an index under a
        # tag.
        if "OCI-Subject" not in response.headers:
            tag = fallback_tag(digest)
            entries = await self._read_descriptors(tag, "manifests")
            entries.append({**_descriptor(OCI_MANIFEST, manifest), **artifact_fields})
            index = {"schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": entries}
            await self._send("PUT", self._repository_url / "manifests" / tag, OCI_INDEX, encode(index))

    async def _read_descriptors(self, tag: str, member: str) -> list[dict[str, Any]]:
        """Return the `layers` or `manifests` that a tag currently has; empty if the tag does not exist."""
        manifest = await self.source.manifest(self._repository, tag)
        if not manifest:
            return []
        return list(json.loads(manifest.raw).get(member) or ())

    async def _upload_blob(self, media_type: str, content: bytes) -> dict[str, Any]:
        """Upload a blob, and return its descriptor."""
        descriptor = _descriptor(media_type, content)
        response = await self._send("POST", self._repository_url / "blobs/uploads/", _BINARY_MEDIA_TYPE, b"")
        target = read_url(response.headers.get("Location", ""), response.url)
        if target is None or target.scheme not in {"https", self._repository_url.scheme}:
            raise Undecided(Code.REGISTRY_ERROR, f"{self._endpoint.name} names no https address for an upload")
        await self._send("PUT", target.extend_query(digest=descriptor["digest"]), _BINARY_MEDIA_TYPE, content)
        return descriptor

    async def _send(self, method: str, url: URL, media_type: str, body: bytes) -> Response:
        """Send a request, respond to the registry's challenges (HTTP 401), and return the successful response."""
        transport, endpoint, repository = self._transport, self._endpoint, self._repository
        secret_logins = await logins_of(self._credentials, repository)
        logins, _note_for_errors = transport.with_cloud_login(endpoint, secret_logins, "")  # adds a cloud identity, if any
        login = logins.candidates[0]  # pushing tries only the first credentials; None means anonymous
        limit = transport.limits.manifest_bytes
        upload = Upload(method, media_type, body)
        call = Call(endpoint, url, f"push to {repository}", limit, "limits.manifestBytes", upload=upload)

        # An upload URL may point to a different host, such as a storage service. It must not receive the credentials.
        is_registry = url.origin() == self._repository_url.origin()
        if not is_registry:
            authorization = ""
        elif login and login.registry_token:
            authorization = f"Bearer {login.registry_token}"
        else:
            authorization = self._last_push_authorization
        response = await transport.fetch(replace(call, authorization=authorization))
        for _attempt in range(_MAX_CHALLENGES):
            if response.status != HTTPStatus.UNAUTHORIZED or not is_registry:
                break
            authorization = await transport.authenticator.answer(
                endpoint, repository, login, response, authorization, pushes=True
            )
            self._last_push_authorization = authorization
            response = await transport.fetch(replace(call, authorization=authorization))
        if not HTTPStatus.OK <= response.status < HTTPStatus.MULTIPLE_CHOICES:
            is_denied = is_registry and response.status in _DENIALS
            raise undecided(response, call.what, hint=_PERMISSION_HINT if is_denied else "")
        return response
