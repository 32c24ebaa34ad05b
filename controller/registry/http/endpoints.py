"""The hosts of each registry: address, mirrors and TLS settings.

An `Endpoint` is a host that receives requests for a registry: the registry itself, a mirror, or a lookaside server with
OpenPGP signatures. `Endpoints` builds them from the settings.
"""

import re
import ssl
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct
from yarl import URL

from controller.base.errors import Code, Invalid, Undecided
from controller.base.model.reference import DEFAULT_REGISTRY, Repository, registry_name
from controller.base.net.tls import client_context
from controller.base.remedy import Remedy
from controller.base.settings import RegistrySettings
from controller.base.settings.mirrors import Mirror
from controller.base.structs import replace

# References name Docker Hub docker.io, but that host serves a web page. The API has a different host.
_API_HOSTS: Final = {DEFAULT_REGISTRY: "registry-1.docker.io"}
_DEFAULT_SETTINGS: Final = RegistrySettings()
_MAX_CACHED_REGISTRIES: Final = 256
_ECR_HOST: Final = re.compile(r"\d{12}\.dkr\.ecr(?:-fips)?\.(?P<region>[a-z0-9-]+)\.amazonaws\.com")


class Endpoint(Struct, frozen=True):
    """A host that receives requests for a registry.

    Attributes:
        name: The canonical name, which identifies its settings and credentials.
        url: The root of its API.
        settings: Its settings.
        tls: The CAs for its certificate; None for the system's CAs.
        mirror: The place of the registry's repositories at this host; None unless the host is a mirror.
        is_authoritative: Whether content is absent only if this host says so. False for a mirror that is not complete.
        mirror_of: The canonical name of the registry; empty unless the host is a mirror.
    """

    name: str
    url: URL
    settings: RegistrySettings
    tls: ssl.SSLContext | None
    mirror: Mirror | None = None
    is_authoritative: bool = True
    mirror_of: str = ""

    def copy_of(self, repository: Repository) -> Repository:
        """Return the name that a repository of the registry has at this host. Logins and tokens are for this name."""
        return self.mirror.copy_of(repository) if self.mirror else Repository(self.name, repository.path)


class Endpoints:
    """Finds the hosts for a registry, whether the settings contain it or not."""

    def __init__(self, settings: Mapping[str, RegistrySettings], remap: Mapping[str, str] | None = None) -> None:
        """Check the host names in the setting `registries`, and load the CA files. `remap` is the setting of that name.

        Raises:
            Invalid: `InvalidSettings` for an invalid host name, two spellings of the same host, or an unreadable CA file.
        """
        self._settings: dict[str, RegistrySettings] = {}
        self._tls_by_ca_file: dict[Path, ssl.SSLContext] = {}
        for key, host_settings in settings.items():
            name = registry_name(key, f"registries.{key}")
            if name in self._settings:
                raise Invalid(Code.INVALID_SETTINGS, f"is the same host as another key: {name}", field=f"registries.{key}")
            self._settings[name] = host_settings
            if host_settings.ca_file:
                self._tls_by_ca_file[host_settings.ca_file] = _load_ca_file(
                    host_settings.ca_file, f"registries.{key}.caFile"
                )
        self._mirrors = {
            name: tuple(
                self._mirror_endpoint(mirror, name, is_complete=host_settings.mirrors_complete)
                for mirror in dict.fromkeys(Mirror.parse(text, name, remap or {}) for text in host_settings.mirrors)
            )
            for name, host_settings in self._settings.items()
        }
        self._lookasides = {
            name: tuple(map(self._parse_lookaside, host_settings.lookaside))
            for name, host_settings in self._settings.items()
        }
        self._by_registry: dict[str, tuple[Endpoint, ...]] = {}
        self._lookaside_hosts = frozenset(server.name for servers in self._lookasides.values() for server in servers)

    def of(self, name: str) -> tuple[Endpoint, ...]:
        """Return the hosts for the registry `name` in order: its mirrors, then itself unless they are complete."""
        endpoints = self._by_registry.get(name)
        if endpoints is None:
            if len(self._by_registry) >= _MAX_CACHED_REGISTRIES:  # Pods can name any number of registries
                self._by_registry.clear()
            itself = () if self.settings(name).mirrors_complete else (self._make_endpoint(name),)
            endpoints = self._by_registry[name] = (*self._mirrors.get(name, ()), *itself)
        return endpoints

    def of_repository(self, repository: Repository) -> Sequence[Endpoint]:
        """Return the hosts for a repository in order, without the mirrors that are only for other repositories.

        Raises:
            Undecided: `AddressNotAllowed` if no host remains.
        """
        name = repository.registry
        endpoints = [endpoint for endpoint in self.of(name) if not endpoint.mirror or endpoint.mirror.is_for(repository)]
        if not endpoints:
            message = f"no mirror is for {repository}, and registries.{name}.mirrorsComplete forbids asking the registry"
            raise Undecided(Code.ADDRESS_NOT_ALLOWED, message).noting(Remedy.ADD_MIRROR, str(repository))
        return endpoints

    def lookasides(self, name: str) -> tuple[Endpoint, ...]:
        """Return the web servers with OpenPGP signatures for the registry `name`. Their `url` is the base address."""
        return self._lookasides.get(name, ())

    def allows_private(self, name: str) -> bool:
        """Return whether the settings allow a private address for the host `name`.

        They do if `registries.<name>.privateAddress` is true, if the list `registries.<name>.hosts` contains `name`, or if
        the host is a lookaside server.
        """
        host_settings = self.settings(name)
        return host_settings.private_address or name in host_settings.hosts or name in self._lookaside_hosts

    def settings(self, name: str) -> RegistrySettings:
        """Return the settings for the host `name`."""
        return self._settings.get(name, _DEFAULT_SETTINGS)

    def tls(self, name: str) -> ssl.SSLContext | None:
        """Return the CAs for the certificate of the host `name`; None for the system's CAs."""
        path = self.settings(name).ca_file
        return self._tls_by_ca_file[path] if path else None

    def _make_endpoint(self, name: str) -> Endpoint:
        host_settings = self.settings(name)
        scheme = "http" if host_settings.insecure else "https"
        url = URL(f"{scheme}://{_API_HOSTS.get(name, name)}/")
        return Endpoint(name, url, host_settings, self.tls(name))

    def _mirror_endpoint(self, mirror: Mirror, registry: str, *, is_complete: bool) -> Endpoint:
        return replace(self._make_endpoint(mirror.host), mirror=mirror, is_authoritative=is_complete, mirror_of=registry)

    def _parse_lookaside(self, base: str) -> Endpoint:
        url = URL(base)
        name = host_and_port(url)
        host_settings = self.settings(name)
        # An `http` address in the settings already chooses plain HTTP, so `insecure` need not be set as well.
        insecure = url.scheme == "http" or host_settings.insecure
        return Endpoint(name, url, host_settings.model_copy(update={"insecure": insecure}), self.tls(name))


def all_hosts(settings: Mapping[str, RegistrySettings]) -> frozenset[str]:
    """Return all hosts in the settings, without ports: registries, mirrors, lookaside servers, token services, storage."""
    names: set[str] = set()
    for key, registry in settings.items():
        lookaside_hosts = (host_and_port(URL(base)) for base in registry.lookaside)
        names.update((key, *registry.mirror_hosts, *registry.token_realms, *registry.hosts, *lookaside_hosts))
    return frozenset(map(api_host, names))


def hosts_setting(endpoint: Endpoint, host: str) -> str:
    """Return the text of a setting that would allow `host` for the registry, as advice in an error message.

    It keeps the hosts that are already listed. For Amazon ECR it also lists the S3 bucket to which ECR redirects requests
    for blobs: otherwise the user would get the same error again for that host.
    """
    hosts = [*endpoint.settings.hosts, host]
    if ecr_match := _ECR_HOST.fullmatch(endpoint.name):
        region = ecr_match["region"]
        hosts.append(f"prod-{region}-starport-layer-bucket.s3.{region}.amazonaws.com")
    items = (f'"{each}"' if each.startswith("[") else each for each in dict.fromkeys(hosts))  # IPv6 is a list in YAML
    return f"registries.{endpoint.name}.hosts: [{', '.join(items)}]"


def api_host(name: str) -> str:
    """Return the host of a registry's API, without the port."""
    api_name = _API_HOSTS.get(name.lower(), name.lower())
    host, _, port = api_name.rpartition(":")
    return host if host and port.isdigit() else api_name


def host_and_port(url: URL) -> str:
    """Return the host and port of a URL as they are written in the settings: without the port if it is 443."""
    host, port = (url.raw_host or "").lower(), url.port
    if ":" in host:  # an IPv6 address
        host = f"[{host}]"
    return host if port in {443, None} else f"{host}:{port}"


def _load_ca_file(path: Path, field: str) -> ssl.SSLContext:
    context = client_context()
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        context.load_verify_locations(cafile=path)
    except OSError as error:  # includes ssl.SSLError
        raise Invalid(
            Code.INVALID_SETTINGS,
            f"CA file {path.name} cannot be loaded: {getattr(error, 'strerror', None) or error}",
            field=field,
        ) from None
    return context
