"""Settings for registries, proxies and the refresh of trusted roots."""

import re
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Literal, Self
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field, model_validator

from controller.base.errors import Invalid
from controller.base.model.reference import Repository, is_registry_host
from controller.base.units import Seconds, SettingsPart


def _check_lookaside(base: str) -> str:
    parts = urlsplit(base)
    if parts.scheme not in {"https", "http"} or not parts.hostname or parts.query or parts.fragment or "@" in parts.netloc:
        raise ValueError("expected an http or https URL without user, query and fragment")
    return base.rstrip("/")


def _check_host(host: str) -> str:
    if not re.fullmatch(r"([a-z0-9_][a-z0-9_.-]*|\[[0-9a-f:]+\])(:[0-9]{1,5})?", host.lower()):
        raise ValueError("must be a host with an optional port, without scheme, path and *")
    return host.lower().removesuffix(":443")


class RegistrySettings(SettingsPart):
    """The connection to a registry. In `registries`, its key is the host with the port."""

    ca_file: Path | None = Field(
        default=None, description="PEM bundle with CAs for this registry, in addition to those of the system."
    )
    insecure: bool = Field(default=False, description="Allow plain HTTP. Images still need valid signatures.")
    private_address: bool = Field(
        default=False, description="Allow the host to resolve to a private, loopback or link-local address."
    )
    hosts: tuple[Annotated[str, AfterValidator(_check_host)], ...] = Field(
        default=(),
        description=(
            "Hosts that belong to this registry: itself, token services and storage, with the port unless it is 443. "
            "They may have private addresses, and a token service among them receives the credentials."
        ),
    )
    mirrors: tuple[str, ...] = Field(
        default=(),
        description=(
            "Hosts with the same repositories, optionally below a path: `harbor.example.com/cache`. They are tried first, "
            "in this order. The referrers are listed at all mirrors and at the registry."
        ),
    )
    mirrors_complete: bool = Field(
        default=False,
        description=(
            "The `mirrors` together have all images and evidence that the cluster needs, so the registry itself is never "
            "asked. Evidence that no mirror has is treated as absent. A proxy cache is complete only if the registry "
            "keeps all evidence in tags."
        ),
    )
    lookaside: tuple[Annotated[str, AfterValidator(_check_lookaside)], ...] = Field(
        default=(),
        max_length=4,
        description=(
            "Web servers with OpenPGP signatures of this registry's images, under `<base>/<repository>@sha256=<hex>/"
            "signature-1`. Such a server may have a private address and use plain `http`. "
            "By default, the signature extension of the registry is used."
        ),
    )
    token_realms: tuple[str, ...] = Field(
        default=(), description="Hosts of token services outside the registry that may receive its credentials."
    )
    cloud_identity: Literal["aws", "google", "azure", "none"] | None = Field(
        default=None,
        description=(
            "Cloud whose identity logs in at this host, which then receives its token. By default, only the hosts of ECR, "
            "Artifact Registry and ACR get credentials, and only if an identity is detected."
        ),
    )
    cloud_host: str | None = Field(
        default=None,
        pattern=r"^[a-z0-9][a-z0-9.-]*$",
        description="With `cloudIdentity`: the cloud's own host name for this registry. For ECR, it gives the region.",
    )

    @model_validator(mode="after")
    def _check_mirrors(self) -> Self:
        if self.mirrors_complete and not self.mirrors:
            raise ValueError("mirrorsComplete needs mirrors")
        return self

    @property
    def mirror_hosts(self) -> tuple[str, ...]:
        """The mirrors without their paths."""
        return tuple(mirror.partition("/")[0] for mirror in self.mirrors)


def proxy_url(text: str, name: str) -> str:
    """Return the URL of a proxy. As in Go, `host:port` means HTTP. An empty text stays empty.

    Raises:
        ValueError: It is invalid. The message does not quote the text, which may contain a password.
    """
    if not text:
        return ""
    url = text if "://" in text else f"http://{text}"
    with suppress(ValueError):
        parts = urlsplit(url)
        if parts.scheme in {"http", "https"} and parts.hostname and parts.port != 0 and " " not in url:
            return url
    raise ValueError(f"{name} must be an http or https URL, or host:port")


class ProxySettings(SettingsPart):
    """The proxy for outgoing requests."""

    https_proxy: str = Field(default="", repr=False, description="Proxy for HTTPS requests: a URL, or `host:port`.")
    http_proxy: str = Field(default="", repr=False, description="Proxy for plain HTTP requests, such as OCSP.")
    no_proxy: tuple[str, ...] = Field(
        default=(), description="Domains, addresses and CIDR ranges that are reached directly, as in Go's `NO_PROXY`."
    )
    from_environment: bool = Field(
        default=False, description="Use `HTTPS_PROXY` and `HTTP_PROXY` where no proxy is set here, and add `NO_PROXY`."
    )
    ca_file: Path | None = Field(
        default=None, description="PEM bundle with the CA of the proxy. It is trusted only for requests through the proxy."
    )
    # A proxy that resolves a name itself may reach a private address, and an attacker can choose the registry of an image.
    # So the proxy gets the host name only for a trusted registry. Otherwise it gets a public address that Sigward resolved.
    trusted_registries: tuple[str, ...] = Field(
        default=(),
        description=(
            "Registries whose names the proxy may resolve, in the form of `noProxy`. Those in `registries` and those "
            "that a cluster policy names literally need no entry."
        ),
    )

    @model_validator(mode="after")
    def _check_urls(self) -> Self:
        """Check both proxy URLs. A validator of the field would quote the URL in its error, and so reveal a password."""
        proxy_url(self.https_proxy, "httpsProxy")
        proxy_url(self.http_proxy, "httpProxy")
        return self


def check_remap(prefixes: dict[str, str]) -> dict[str, str]:
    """Check the setting `remap`, which maps a mirror (key) to its origin (value): `harbor.example.com/hub: docker.io`.

    Both are prefixes of canonical repository names: a registry host, optionally followed by whole path segments.

    Raises:
        ValueError: A prefix is not canonical. It would match no repository, and so silently have no effect.
    """
    for prefix in (*prefixes, *prefixes.values()):
        if not _is_canonical_prefix(prefix):
            raise ValueError(f"expected a registry host or a canonical repository prefix, found {prefix[:120]!r}")
    return prefixes


def _is_canonical_prefix(prefix: str) -> bool:
    """Complete the prefix with a dummy path, and return whether parsing leaves this name unchanged."""
    host, slash, _ = prefix.partition("/")
    if not is_registry_host(host):
        return False
    # A bare registry gets two segments, because parsing would turn `docker.io/x` into `docker.io/library/x`.
    name = f"{prefix}/x" if slash else f"{prefix}/x/x"
    try:
        return str(Repository.parse(name)) == name
    except Invalid:
        return False


class RootSettings(SettingsPart):
    """The refresh of trusted roots. It runs in the background, and no request waits for it."""

    refresh: Seconds = Field(
        default=21600.0,
        description="Time between two refreshes. 0 turns them off, and no server is contacted (air-gapped clusters).",
    )
    timeout: Seconds = Field(default=60.0, description="Maximum time of a refresh.")
    start_wait: Seconds = Field(
        default=20.0,
        description=(
            "Maximum time for which a new replica is not ready because it has never fetched a trusted root, KMS key or "
            "feed. A new operator waits as long for keys and feeds before it checks running images."
        ),
    )
    max_stale: Seconds | None = Field(
        default=None,
        description=(
            "Maximum time since the last successful refresh. After it, the root is not trusted until a refresh succeeds. "
            "By default, it stays trusted."
        ),
    )
    folder: Path | None = Field(
        default=None,
        description="Directory that stores the refreshed roots across restarts. By default they are not stored.",
    )
    mirrors: dict[str, str] = Field(
        default_factory=dict,
        description="Mirrors of the TUF repositories of `public-good` and `github`: an https, http or file URL for each.",
    )
