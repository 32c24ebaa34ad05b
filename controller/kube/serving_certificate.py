"""The serving certificate in a Secret. It is read through the API, because a mounted Secret is updated up to 90 s later."""

import logging
from collections.abc import Callable, Mapping
from typing import Any, Final

from controller.base.errors import Invalid
from controller.base.parsing.strict_json import kubernetes_bytes
from controller.base.settings import Limits
from controller.base.telemetry import Telemetry
from controller.kube import resources
from controller.kube.client import ClusterClient
from controller.kube.reflector import Reflector, WatchedObjects

_LOG: Final = logging.getLogger("sigward.reload")


class CertificateSecret:
    """Watches a Secret of type kubernetes.io/tls. If it is deleted or invalid, the last valid certificate stays in use.

    Args:
        client: Sends the requests.
        namespace: The namespace of the Secret.
        name: The name of the Secret.
        limits: Limits.
        telemetry: Counts successful and failed updates.
        use: Called with the certificate chain and the key in PEM, and a description of the Secret. It raises `Invalid` if
            they do not match.

    Raises:
        Invalid: The name is invalid.
    """

    def __init__(
        self,
        client: ClusterClient,
        namespace: str,
        name: str,
        limits: Limits,
        telemetry: Telemetry,
        use: Callable[[bytes, bytes, str], None],
    ) -> None:
        self._secret_name = f"Secret {namespace}/{name}"
        self._telemetry = telemetry
        self._use = use
        self._error = ""
        self._has_certificate = False
        resources.SECRETS.path(namespace, name)  # called only because it raises `Invalid` for an invalid name
        wanted = WatchedObjects(resources.SECRETS, resources.data_fields, namespace, name)
        self._reflector: Reflector[Mapping[str, Any]] = Reflector(
            client, wanted, self._changed, limits, failed=telemetry.count_disconnection
        )

    def start(self) -> None:
        """Start in the background."""
        self._reflector.start()

    async def close(self) -> None:
        """Stop watching."""
        await self._reflector.stop()

    def not_ready(self) -> str:
        """Return why there is no certificate yet, or an empty text."""
        if self._has_certificate:
            return ""
        if self._reflector.objects is None:
            return f"certificate: {self._secret_name}: {self._reflector.failure or 'not read yet'}"
        if self._error:
            return f"certificate: {self._error}"
        return f"certificate: {self._secret_name} does not exist yet"

    def _changed(self) -> None:
        """Pass the certificate in the changed Secret to `use`, or note why it cannot be used."""
        if not self._reflector.objects:
            if self._has_certificate:
                _LOG.warning("%s was deleted; the last certificate stays in use", self._secret_name)
            else:
                self._error = ""
                _LOG.info("waiting for the serving certificate: %s does not exist yet", self._secret_name)
            return
        secret = next(iter(self._reflector.objects.values()))  # the reflector watches only this Secret
        data = secret["data"] if isinstance(secret.get("data"), Mapping) else {}
        chain = kubernetes_bytes(data.get("tls.crt")) or b""
        key = kubernetes_bytes(data.get("tls.key")) or b""
        self._error = "" if chain and key else f"{self._secret_name} has no tls.crt or no tls.key"
        if not self._error:
            try:
                self._use(chain, key, self._secret_name)
            except Invalid as error:
                self._error = str(error)
        self._telemetry.count_reload("certificate", failed=bool(self._error))
        if self._error:
            effect = "the last one stays in use" if self._has_certificate else "and the process is not ready without one"
            _LOG.error("the certificate cannot be used, %s: %s", effect, self._error)
        else:
            self._has_certificate = True
