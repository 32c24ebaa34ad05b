"""The fields `as`, `as-uid`, `as-groups` and `as-user-extra` of a kubeconfig's user, which `kubernetes.aio` ignores.

https://kubernetes.io/docs/reference/access-authn-authz/authentication/#user-impersonation
"""

from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from kubernetes.aio.config import ConfigException

from controller.kube.connection import Headers


def impersonation_headers(user: Mapping[str, Any]) -> Headers:
    """Return the headers for a user of a kubeconfig.

    Raises:
        ConfigException: A field is invalid. If it were ignored, requests would have the user's own rights.
    """
    extra = user.get("as-user-extra") or {}
    if not isinstance(extra, dict):
        raise ConfigException("as-user-extra: expected a mapping of names to lists of strings")
    headers = []
    if user.get("as"):
        headers += _field_headers(user, "as", "Impersonate-User", [user["as"]])
    if user.get("as-uid"):
        headers += _field_headers(user, "as-uid", "Impersonate-Uid", [user["as-uid"]])
    headers += _field_headers(user, "as-groups", "Impersonate-Group", user.get("as-groups") or [])
    for key, values in extra.items():
        headers += _field_headers(user, "as-user-extra", f"Impersonate-Extra-{quote(str(key), safe='')}", values)
    return tuple(headers)


def _field_headers(user: Mapping[str, Any], field: str, header: str, values: Any) -> list[tuple[str, str]]:
    """Validate the values of a field of the user, and return a header for every value."""
    if not isinstance(values, list):
        raise ConfigException(f"{field}: expected a list of strings")
    if not all(isinstance(value, str) and value.isprintable() for value in values):
        raise ConfigException(f"{field}: expected text on one line")
    if values and not user.get("as"):
        raise ConfigException(f"{field}: expected a user name in the field `as`, too")
    return [(header, value) for value in values]
