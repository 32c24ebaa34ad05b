"""The contents of the software that the documents describe, from its own metadata, never from a document or Sigward."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

Licenses = Mapping[str, Sequence[str]]
"""The licenses of each package, as entries of `licenses.deny` and `licenses.allow`; all apply. `named` spells the names."""


def canonical_name(name: str) -> str:
    """The name of a package in a single spelling, for names that tools spell differently."""
    return name.lower().replace("_", "-").replace(".", "-")


@dataclass(frozen=True, slots=True)
class Package:
    """A package of the software.

    Args:
        url: Its package URL without the version, in the form that the package URL specification gives the ecosystem.
        version: The upstream version, or the whole version with a distribution's release.
        later: A later version.
        pattern: A pattern that matches `url`.
        further: Alternative spellings of `url`.
    """

    url: str
    version: str
    later: str
    pattern: str = ""
    further: Sequence[str] = ()

    @property
    def present(self) -> Iterator[str]:
        """Entries of `packages.deny` that must find the package."""
        yield from (self.url, *self.further)
        yield from (f"{self.url}@{bounds}" for bounds in (self.version, f"<={self.version}", f"<{self.later}"))
        yield f"{self.url}@>={self.version},<{self.later}"
        if self.pattern:
            yield self.pattern

    @property
    def absent(self) -> Iterator[str]:
        """Entries of `packages.deny` that must not find it."""
        yield from (f"{self.url}@{bounds}" for bounds in (self.later, f"<{self.version}", f">={self.later}"))
        yield f"{self.url}-extra"


DATEUTIL: Final = Package("pkg:pypi/python-dateutil", "2.9.0.post0", "2.9.1", "pkg:pypi/*-dateutil")
PYTHON: Final = (
    Package("pkg:pypi/certifi", "2026.10.19.post1", "2027.1.1", "pkg:pypi/certif*"),
    Package("pkg:pypi/unidecode", "1.3.8", "1.4.0", "pkg:pypi/Unide*", ("pkg:pypi/Unidecode",)),
    Package("pkg:pypi/typing-extensions", "4.16.0", "4.17.0", "pkg:pypi/typing_*", ("pkg:pypi/typing_extensions",)),
    Package("pkg:pypi/ruamel-yaml", "0.19.1", "0.20", "pkg:pypi/ruamel*", ("pkg:pypi/ruamel.yaml",)),
    Package("pkg:pypi/zope-interface", "8.7", "8.8", "pkg:pypi/zope*", ("pkg:pypi/zope.interface",)),
)
PYTHON_LICENSES: Final[Licenses] = {
    "certifi": ("MPL-2.0",),
    "unidecode": ("GPL-*",),
    "typing-extensions": ("PSF-2.0",),
    "ruamel-yaml": ("MIT",),
    "zope-interface": ("ZPL-2.1",),
}

NODE: Final = (
    Package("pkg:npm/%40sindresorhus/is", "4.6.0", "5.0.0", "pkg:npm/@sindresorhus/*", ("pkg:npm/@sindresorhus/is",)),
    Package("pkg:npm/lodash-es", "4.17.21", "4.17.22", "pkg:npm/lodash-*"),
    Package("pkg:npm/jszip", "3.10.1", "3.11.0", "pkg:npm/jszi*"),
    Package("pkg:npm/pako", "1.0.11", "1.0.12", "pkg:npm/pak*"),
    Package("pkg:npm/spdx-exceptions", "2.5.0", "2.6.0", "pkg:npm/spdx-*"),
)
NODE_PRICES: Final = Package("pkg:npm/%40shop/prices", "2.1.0", "2.2.0", "pkg:npm/@shop/*")
NODE_EYES: Final = Package("pkg:npm/eyes", "0.1.8", "0.1.9")
NODE_ABSENT: Final = ("pkg:npm/lodash", "pkg:npm/is", "pkg:npm/prices", "pkg:npm/%40sindresorhus/prices", "pkg:pypi/jszip")
NODE_LICENSES: Final[Licenses] = {
    "is": ("MIT",),
    "prices": ("AGPL-3.0-only",),
    "pako": ("MIT", "Zlib"),
    "spdx-exceptions": ("CC-BY-3.0",),
}
NODE_OTHER_LICENSES: Final = ("GPL-*", "LGPL-*", "BSD-*", "Apache-*")

GO: Final = (
    Package(
        *("pkg:golang/github.com/burntsushi/toml", "1.4.0", "1.5.0"),
        pattern="pkg:golang/github.com/BurntSushi/*",
        further=("pkg:golang/github.com/BurntSushi/toml", "pkg:golang/github.com/BurntSushi/toml@v1.4.0"),
    ),
    Package("pkg:golang/github.com/docker/distribution", "2.8.3", "2.8.4", "pkg:golang/github.com/docker/*"),
    Package(
        *("pkg:golang/github.com/hashicorp/golang-lru/v2", "2.0.7", "2.0.8"),
        pattern="pkg:golang/github.com/hashicorp/golang-lru/*",
    ),
    Package("pkg:golang/github.com/moby/sys/userns", "0.1.0", "0.2.0", "pkg:golang/github.com/moby/sys/*"),
    Package("pkg:golang/gopkg.in/yaml.v3", "3.0.1", "3.0.2", "pkg:golang/gopkg.in/yaml*"),
)
GO_LICENSES: Final[Licenses] = {
    "distribution": ("Apache-2.0",),
    "golang-lru/v2": ("MPL-2.0",),
    "userns": ("Apache-2.0",),
}
GO_FORK: Final = Package("pkg:golang/github.com/regen-network/protobuf", "1.3.3-alpha.regen.1", "1.3.3")
GO_LIBRARY: Final = Package("pkg:golang/stdlib", "1.26.8", "1.27.0", "pkg:golang/std*", ("pkg:golang/std",))
GO_ABSENT: Final = ("pkg:golang/github.com/moby/sys", "pkg:golang/gopkg.in/yaml.v2", "pkg:golang/github.com/docker/docker")
GO_FORKED: Final = "pkg:golang/github.com/gogo/protobuf"

COMMONS_CLI: Final = Package("pkg:maven/commons-cli/commons-cli", "1.5.0", "1.6.0", "pkg:maven/commons-cli/*")
MYSQL: Final = Package("pkg:maven/com.mysql/mysql-connector-j", "8.0.33", "8.1.0", "pkg:maven/com.mysql/mysql-*")
TROVE: Final = Package("pkg:maven/net.sf.trove4j/trove4j", "3.0.3", "3.1.0", "pkg:maven/net.sf.trove4j/trove*")
JAVA: Final = (
    COMMONS_CLI,
    MYSQL,
    TROVE,
    Package("pkg:maven/com.google.zxing/core", "3.5.1", "3.5.2", "pkg:maven/com.google.zxing/*"),
)
DERBY: Final = Package("pkg:maven/org.apache.derby/derby", "10.14.2.0", "10.15.1.3", "pkg:maven/org.apache.derby/*")
JAVA_LICENSES: Final[Licenses] = {"commons-cli": ("Apache-2.0",), "core": ("Apache-2.0",), "derby": ("Apache-2.0",)}
JAVA_ABSENT: Final = (
    "pkg:maven/org.processing/core",
    "pkg:maven/commons-io/commons-io",
    "pkg:maven/com.google.code.gson/gson",
)
MAVEN: Final = (
    COMMONS_CLI,
    MYSQL,
    TROVE,
    Package("pkg:maven/ch.qos.logback/logback-core", "1.3.14", "1.3.15", "pkg:maven/ch.qos.logback/*"),
    Package("pkg:maven/com.itextpdf/kernel", "7.2.5", "7.2.6", "pkg:maven/com.itextpdf/*"),
    Package("pkg:maven/com.google.guava/guava", "33.2.1-jre", "33.3.0-jre", "pkg:maven/com.google.guava/*"),
)
MAVEN_LICENSES: Final[Licenses] = {
    "commons-cli": ("Apache-2.0",),
    "mysql-connector-j": ("GPL-2.0-only",),
    "trove4j": ("LGPL-2.1-*",),
    "logback-core": ("EPL-1.0", "LGPL-2.1-*"),
    "kernel": ("AGPL-3.0-*",),
    "guava": ("Apache-2.0",),
}

DEBIAN: Final = (
    Package("pkg:deb/debian/libc6", "2.36", "2.37", "pkg:deb/debian/libc*"),
    Package("pkg:deb/debian/libc6", "2.36-9+deb12u14", "2.36-9+deb12u15"),
    Package("pkg:deb/debian/libssl3", "3.0.19-1~deb12u2", "3.0.19-1"),
    Package("pkg:deb/debian/libgmp10", "6.2.1", "6.3.0"),
    Package("pkg:deb/debian/git", "1:2.39.5-0+deb12u3", "1:2.39.5-0+deb12u4"),
    Package("pkg:deb/debian/zlib1g", "1.2.13", "1.2.14", "pkg:deb/debian/zlib*"),
    Package(
        "pkg:deb/debian/libstdc%2B%2B6", "12.2.0", "12.3.0", "pkg:deb/debian/libstdc++*", ("pkg:deb/debian/libstdc++6",)
    ),
    Package("pkg:deb/debian/tzdata", "2025b", "2025c", "pkg:deb/debian/tz*"),
)
DEBIAN_LICENSES: Final[Licenses] = {
    "base-files": ("GPL-*",),
    "git": ("GPL-2.0-only",),
    "libc6": ("LGPL-2.1-*",),
    "libgmp10": ("LGPL-3.0-or-later",),
    "libssl3": ("Apache-2.0",),
    "libstdc++6": ("GPL-3.0-*",),
    "zlib1g": ("Zlib",),
}
ALPINE: Final = (
    Package("pkg:apk/alpine/musl", "1.2.5", "1.2.6", "pkg:apk/alpine/mus*"),
    Package("pkg:apk/alpine/busybox", "1.36.1-r29", "1.36.1-r30"),
    Package("pkg:apk/alpine/libcrypto3", "3.3.2", "3.3.3", "pkg:apk/alpine/libcrypto*"),
    Package("pkg:apk/alpine/ca-certificates-bundle", "20240705", "20250101", "pkg:apk/alpine/ca-certificates*"),
    Package("pkg:apk/alpine/ghostscript", "10.03.1", "10.04.0"),
)
ALPINE_LICENSES: Final[Licenses] = {
    "musl": ("MIT",),
    "busybox": ("GPL-2.0-only",),
    "libcrypto3": ("Apache-2.0",),
    "ca-certificates-bundle": ("MPL-2.0", "MIT"),
    "ghostscript": ("AGPL-3.0-or-later",),
}
REDHAT: Final = (
    Package("pkg:rpm/redhat/bash", "5.1.8", "5.1.9", "pkg:rpm/redhat/bas*"),
    Package("pkg:rpm/redhat/openssl-libs", "3.0.7", "3.0.8", "pkg:rpm/redhat/openssl*"),
    Package("pkg:rpm/redhat/openssl-libs", "1:3.0.7-27.el9", "1:3.0.7-28.el9"),
    Package("pkg:rpm/redhat/ghostscript", "9.54.0-16.el9_4", "9.54.0-17.el9_4"),
    Package("pkg:rpm/redhat/nss", "3.101.0", "3.102.0"),
    Package("pkg:rpm/redhat/systemd-libs", "252", "253"),
)
REDHAT_LICENSES: Final[Licenses] = {
    "bash": ("GPL-3.0-or-later",),
    "openssl-libs": ("Apache-2.0",),
    "ghostscript": ("AGPL-3.0-or-later",),
    "nss": ("MPL-2.0",),
    "systemd-libs": ("LGPL-2.*", "MIT"),
}

LOCK_FILES: Final = (
    Package("pkg:cargo/openssl-sys", "0.9.102", "0.9.103", "pkg:cargo/openssl*"),
    Package("pkg:cocoapods/AFNetworking", "4.0.1", "4.0.2"),
    Package("pkg:composer/symfony/http-kernel", "6.4.8", "6.4.9", "pkg:composer/symfony/*"),
    Package("pkg:gem/nokogiri", "1.16.5", "1.16.6", "pkg:gem/noko*"),
    Package("pkg:github/tj-actions/changed-files", "v44", "v45", "pkg:github/tj-actions/*"),
    Package("pkg:hackage/pandoc", "3.1.3", "3.1.4"),
    Package("pkg:hex/plug_cowboy", "2.7.1", "2.7.2"),
    Package("pkg:nuget/Newtonsoft.Json", "13.0.3", "13.0.4", "pkg:nuget/newtonsoft.*", ("pkg:nuget/newtonsoft.json",)),
    Package("pkg:nuget/Serilog", "4.0.0-dev-02167", "4.0.0"),
    Package("pkg:pub/http", "1.2.1", "1.2.2"),
    Package("pkg:swift/github.com/apple/swift-nio", "2.65.0", "2.66.0", "pkg:swift/github.com/apple/*"),
)
