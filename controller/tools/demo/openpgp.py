"""Signs as podman and skopeo do (OpenPGP simple signing), and stores the signatures in a registry's signature extension.

containers/image, docs/containers-signature.5.md and docker/docker_client.go.
"""

import base64
import importlib.util
from collections import defaultdict
from typing import Any, Final

from aiohttp import web

from controller.tools.demo.authentication import TokenScope
from controller.tools.demo.images import Image
from controller.tools.demo.payloads import encode
from controller.tools.demo.registry import EmbeddedRegistry, Handler
from controller.tools.demo.registry_errors import failure

_EXTENSION_PATH: Final = "/extensions/v2/"
_SUPPORT_HEADER: Final = "X-Registry-Supports-Signatures"


def installed() -> bool:
    """Return whether the extra `openpgp` is installed."""
    return importlib.util.find_spec("pysequoia") is not None


class Vendor:
    """A vendor with an OpenPGP key."""

    def __init__(self, name: str) -> None:
        """Create a key for `name`. This needs the extra `openpgp`."""
        from pysequoia import Tsk  # noqa: PLC0415 - an extra that the other scenarios do not need

        self._key = Tsk.generate(f"{name} <{name}@vendor.example>")

    @property
    def keyring(self) -> str:
        """The public key in ASCII armor."""
        from pysequoia import ArmorKind, armor  # noqa: PLC0415 - as above

        return str(armor(bytes(self._key.extract_certificate()), ArmorKind.PublicKey))

    def signature(self, image: Image, name: str = "") -> bytes:
        """Return a signed message for an image. `name` is the image name in the message; by default `image.reference`."""
        from pysequoia import SignatureMode, sign  # noqa: PLC0415 - as above

        claim = {
            "critical": {
                "identity": {"docker-reference": name or str(image.reference)},
                "image": {"docker-manifest-digest": str(image.digest)},
                "type": "atomic container signature",
            },
            "optional": {"creator": "sigward demo"},
        }
        return bytes(sign(self._key.signer(), encode(claim), mode=SignatureMode.INLINE, armor=False))


class ExtensionRegistry(EmbeddedRegistry):
    """A registry with the signature extension of OpenShift: it lists signatures by digest.

    Attributes:
        advertised: The value of the header `X-Registry-Supports-Signatures`.
        listing: If set, the body that the registry sends instead of any list of signatures.
        entries: The signatures, by the path under which they are listed: `REPOSITORY/signatures/DIGEST`.
    """

    def __init__(self, **options: Any) -> None:
        """Create a registry with the options of `EmbeddedRegistry`."""
        super().__init__(**options)
        self.advertised = "1"
        self.listing: bytes | None = None
        self.entries: dict[str, list[dict[str, Any]]] = defaultdict(list)

    def add(self, image: Image, *messages: bytes, **changes: Any) -> None:
        """Store signatures of an image. `changes` replace fields of their entries."""
        for message in messages:
            entry = {
                "schemaVersion": 2,
                # The API names a signature by the digest and 32 additional characters. Sigward needs no particular value.
                "name": f"{image.digest}@{len(self.entries):032x}",
                "type": "atomic",
                "content": base64.b64encode(message).decode(),
            }
            self.entries[f"{image.path}/signatures/{image.digest}"].append({**entry, **changes})

    async def serve(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        """Respond as `EmbeddedRegistry.serve`, and list signatures."""
        if request.path.startswith(_EXTENSION_PATH):
            return self._list_signatures(request)
        # Clients look for the header in every response of the registry, including errors such as 401.
        try:
            response = await super().serve(request, handler)
        except web.HTTPException as error:
            error.headers[_SUPPORT_HEADER] = self.advertised
            raise
        response.headers[_SUPPORT_HEADER] = self.advertised
        return response

    def _list_signatures(self, request: web.Request) -> web.StreamResponse:
        listing_path = request.path.removeprefix(_EXTENSION_PATH)
        if self.authentication is not None:
            repository = listing_path.partition("/signatures/")[0]
            scope = TokenScope(repository, frozenset({"pull"}))
            challenge = self.authentication.challenge(request, scope)
            if challenge is not None:
                raise failure(401, "UNAUTHORIZED", "authentication required", {"WWW-Authenticate": challenge})
        if self.listing is not None:
            return web.Response(body=self.listing, content_type="application/json")
        return web.json_response({"signatures": self.entries.get(listing_path, [])})
