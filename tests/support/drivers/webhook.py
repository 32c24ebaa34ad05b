"""The real webhook in this process. Tests send AdmissionReviews over TLS, as the API server does."""

import base64
import datetime as dt
import functools
import io
import json
import ssl
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

import yaml
from aiohttp import ClientSession, TCPConnector

from controller.base.net.self_signed import KeyPair, self_signed
from controller.base.settings import Limits, Settings
from controller.kube.options import ClusterOptions
from controller.webhook.process import Replica, ServeOptions
from controller.webhook.tls import CertificateFiles
from tests.support.builders.reviews import body


@dataclass(frozen=True, slots=True)
class Response:
    """An HTTP response. `document` is its AdmissionReview, or empty."""

    status: int
    headers: Mapping[str, str]
    text: str
    document: dict[str, Any] = field(default_factory=dict)

    @property
    def response(self) -> dict[str, Any]:
        """The AdmissionResponse."""
        found: dict[str, Any] = self.document["response"]
        return found

    @property
    def allowed(self) -> bool:
        """Whether the request is admitted."""
        assert isinstance(self.response["allowed"], bool)
        return self.response["allowed"]

    @property
    def message(self) -> str:
        """The message of a denial."""
        return str(self.response.get("status", {}).get("message", ""))

    @property
    def warnings(self) -> list[str]:
        """The warnings for the client."""
        return list(self.response.get("warnings", []))

    @property
    def patch(self) -> list[dict[str, Any]]:
        """The JSON patch, decoded."""
        found = self.response.get("patch")
        return [] if found is None else list(json.loads(base64.b64decode(found)))


class Webhook:
    """`async with Webhook(folder, policies) as webhook: await webhook.validate(review)`.

    Args:
        folder: An empty directory for policies and certificate.
        policies: Documents (mappings or YAML strings). They are written to separate files, see `write_policy`.
        settings: The settings. By default a policy must name private registries on this machine.
        clock: POSIX seconds for the app.
        within: The cluster with the policies. The directory's policies are then ignored.
    """

    def __init__(
        self,
        folder: Path,
        policies: Mapping[str, Any] | None = None,
        settings: Settings | None = None,
        clock: Callable[[], float] = time.time,
        within: ClusterOptions | None = None,
    ) -> None:
        self.folder = folder
        self.policies = folder / "policies"
        self.policies.mkdir(parents=True)
        for name, document in (policies or {}).items():
            self.write_policy(name, document)
        self.settings = settings or Settings(limits=Limits(lame_duck=0, drain=5))
        self.certificate, self.key = _key_pair().write(folder)
        self.audit = io.StringIO()
        self.client = _client_context()
        files = CertificateFiles(self.certificate, self.key, self.settings.client_ca_file)
        given = None if within and within.tls_secret else files
        self.options = ServeOptions(None if within else self.policies, given, "127.0.0.1", 0, "127.0.0.1", 0, within)
        self.app = Replica(self.settings, self.options, self.audit, clock)
        self._session: ClientSession | None = None

    async def __aenter__(self) -> Self:
        await self.app.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        if self._session is not None:
            await self._session.close()
        await self.app.stop(wait=False)

    def write_policy(self, name: str, document: Any) -> Path:
        """Write or replace the policy file `name.yaml`. The running webhook reads it at its next check."""
        path = self.policies / f"{name}.yaml"
        text = document if isinstance(document, str) else yaml.dump(document, Dumper=yaml.CSafeDumper)
        path.write_text(text, encoding="utf-8")
        return path

    @property
    def session(self) -> ClientSession:
        """A client that trusts the webhook's first certificate and keeps connections."""
        if self._session is None:
            self._session = ClientSession(connector=TCPConnector(ssl=self.client, limit=0))
        return self._session

    async def validate(self, review: Any, **query: str) -> Response:
        """Call `/validate`. `review` is a document, or bytes to send unchanged."""
        return await self.post("/validate", review, **query)

    async def mutate(self, review: Any, **query: str) -> Response:
        """Call `/mutate`, which returns the digest patch."""
        return await self.post("/mutate", review, **query)

    async def apply(self, review: Any, **query: str) -> Response:
        """Validate the write of a Sigward resource."""
        return await self.post("/policies", review, **query)

    async def post(self, path: str, review: Any, **query: str) -> Response:
        """Send an AdmissionReview to `path`, by default with the API server's maximum timeout."""
        raw = review if isinstance(review, bytes) else body(review)
        url = f"https://127.0.0.1:{self.app.port}{path}"
        headers = {"Content-Type": "application/json"}
        async with self.session.post(url, data=raw, params={"timeout": "30s", **query}, headers=headers) as response:
            text = await response.text()
            is_json = response.content_type == "application/json"
            return Response(response.status, dict(response.headers), text, json.loads(text) if is_json else {})

    async def get(self, path: str) -> Response:
        """Request a path of the health and metrics port."""
        async with self.session.get(f"http://127.0.0.1:{self.app.metrics_port}{path}") as response:
            return Response(response.status, dict(response.headers), await response.text())

    @property
    def audit_lines(self) -> list[dict[str, Any]]:
        """Every audit line so far."""
        return [json.loads(line) for line in self.audit.getvalue().splitlines()]


@functools.cache
def _key_pair() -> KeyPair:
    return self_signed(["127.0.0.1", "localhost"], dt.timedelta(days=90))  # too long for an alert


@functools.cache
def _client_context() -> ssl.SSLContext:
    """All webhooks share it, so a test must not change it."""
    return ssl.create_default_context(cadata=_key_pair().certificate.decode())


def reasons(webhook: Webhook, response: Response) -> list[str]:
    """The reason codes of the last response from the audit log, which never truncates them."""
    line = webhook.audit_lines[-1]
    assert line["allowed"] is response.allowed
    policies = [found for image in line["images"] for found in image["policies"]]
    return [reason["code"] for found in policies for reason in found.get("reasons", [])]
