"""The identity in a kubeconfig. `kubernetes.aio` reads the file and knows its many ways to log in."""

import os
from pathlib import Path
from ssl import SSLContext

from kubernetes.aio.client import Configuration
from kubernetes.aio.client.rest import RESTClientObject
from kubernetes.aio.config import ConfigException, load_kube_config
from kubernetes.aio.config.kube_config import KubeConfigMerger

from controller.base import file_status
from controller.base.errors import Code, Invalid
from controller.base.parsing import text_files
from controller.kube.connection import ApiLogin, Headers, unreadable_token
from controller.kube.impersonation import impersonation_headers


class KubeconfigIdentity(ApiLogin):
    """The user and cluster of a context."""

    def __init__(self, configuration: Configuration, impersonation: Headers) -> None:
        self._configuration = configuration
        self.host = str(configuration.host)
        self.proxy = configuration.proxy or None
        self.server_name = configuration.tls_server_name or None
        self.has_certificate = bool(configuration.cert_file)
        self.impersonation = impersonation

    async def _authorization(self) -> str:
        try:
            return await self._configuration.get_api_key_with_prefix("BearerToken") or ""
        except ConfigException as error:
            raise unreadable_token(error) from None

    def _tls_context(self) -> SSLContext:
        return RESTClientObject(self._configuration).ssl_context


async def from_kubeconfig(path: Path, context: str) -> ApiLogin:
    """Return the identity of a context of a kubeconfig.

    Raises:
        Invalid: `InvalidSettings`: the kubeconfig cannot be used.
    """
    configuration = Configuration()
    try:
        loader = await load_kube_config(str(path), context, client_configuration=configuration, persist_config=False)  # type: ignore[no-untyped-call]
        user = loader._user  # noqa: SLF001 - the library has no public access to the user that it chose
        impersonation = impersonation_headers(user.value if user else {})
    except Exception as error:  # noqa: BLE001 - the many ways to log in raise many errors, and some quote the file
        raise _unusable(path, error) from None
    return KubeconfigIdentity(configuration, impersonation)


def kubeconfig_context(path: Path, wanted: str) -> tuple[str, str]:
    """Return the name and the namespace of the context `wanted`, or else of the current context.

    `path` may list several files, as the variable KUBECONFIG does.

    Raises:
        Invalid: `InvalidSettings`: the kubeconfig cannot be used, or has no such context.
    """
    problem = f"kubeconfig {path} cannot be used"
    # Test for a missing file first: the library would print a warning in addition to our error.
    if not any(file_status.exists(Path(file)) for file in str(path).split(os.pathsep) if file):
        raise Invalid(Code.INVALID_SETTINGS, problem, found="no such file")
    try:
        merged = KubeConfigMerger(str(path)).config  # type: ignore[no-untyped-call]
        name = wanted or str(merged.safe_get("current-context") or "")
        namespaces = {str(entry["name"]): entry["context"].safe_get("namespace") for entry in merged.value["contexts"]}
    except Exception as error:  # noqa: BLE001 - as in `from_kubeconfig`
        raise _unusable(path, error) from None
    if name not in namespaces:
        expected = f"--context with one of {', '.join(namespaces)}" if namespaces else "at least one context"
        found = f"no context {name!r}" if name else "no current-context"
        raise Invalid(Code.INVALID_SETTINGS, problem, expected=expected, found=found)
    return name, str(namespaces[name] or "default")


def _unusable(path: Path, error: Exception) -> Invalid:
    """Return the error for a kubeconfig. Only a `ConfigException`'s message is shown: a YAML error may quote a token."""
    problem = str(error)[:120] if isinstance(error, ConfigException) else "not the YAML of a kubeconfig"
    details = [text for text in (problem, _encoding_problem(path)) if text]
    return Invalid(Code.INVALID_SETTINGS, f"kubeconfig {path} cannot be used", found="; ".join(details))


def _encoding_problem(path: Path) -> str:
    """Describe a wrong encoding, or a character that came into the file by copy and paste; empty if there is none."""
    try:
        return text_files.find_paste_error(path.read_text(encoding="utf-8-sig")) if path.is_file() else ""
    except UnicodeDecodeError:
        return "it is in UTF-16 or another encoding; save it as UTF-8"
    except OSError:
        return ""
