"""SPDX documents in the form of apko, with melange's records of source code and directories."""

from typing import Any, Final

from controller.policy.api.predicate_types import SPDX
from tests.support.builders.evidence import bill

COMMIT: Final = "ce1013a197eb4a3b8ff2b07e0672f4d0b976ce7c"
LGPL: Final = "LGPL-2.1-or-later"
GPL: Final = "GPL-3.0-or-later"


class WolfiSbom:
    """Has glibc with its source, OpenSSL with its source and directory, and libgcc with the source of GCC."""

    def __init__(self) -> None:
        self.document: dict[str, Any] = {**bill(SPDX), "packages": [], "relationships": [], "documentDescribes": []}
        self.glibc = self.installed("glibc", "2.43-r6", LGPL)
        self.glibc_source = self.source(self.glibc, f"pkg:gitlab/gnutools/glibc@{COMMIT}", LGPL)
        self.openssl = self.installed("openssl", "3.6.2-r3", "Apache-2.0")
        self.source(self.openssl, "pkg:github/openssl/openssl@openssl-3.6.2", "Apache-2.0")
        self.relate(self.openssl, "CONTAINS", self.add("openssl", "3.6.2-r3", "FILE", "", "Apache-2.0"))
        self.libgcc = self.installed("libgcc", "15.2.0-r1", GPL)
        self.source(self.libgcc, "pkg:generic/gcc@15.2.0?download_url=https://gcc.example/gcc.tar.xz", GPL)

    def add(self, name: str, version: str, purpose: str, purl: str, license_name: str = "NOASSERTION") -> str:
        """Add a package, and return its identifier."""
        identifier = f"SPDXRef-Package-{len(self.document['packages'])}"
        package = {"SPDXID": identifier, "name": name, "versionInfo": version, "primaryPackagePurpose": purpose}
        references = [{"referenceType": "purl", "referenceLocator": purl}] if purl else []
        self.document["packages"].append(package | {"licenseDeclared": license_name, "externalRefs": references})
        return identifier

    def installed(self, name: str, version: str, license_name: str) -> str:
        """Add a package of the distribution."""
        return self.add(name, version, "APPLICATION", f"pkg:apk/wolfi/{name}@{version}?arch=x86_64", license_name)

    def source(self, package: str, purl: str, license_name: str) -> str:
        """Add source code from which a package is generated."""
        name, _, version = purl.partition("?")[0].rpartition("/")[2].partition("@")
        source = self.add(name, version, "SOURCE", purl, license_name)
        self.relate(package, "GENERATED_FROM", source)
        return source

    def relate(self, origin: str, kind: str, target: str) -> None:
        """Add a relationship."""
        self.document["relationships"].append(
            {"spdxElementId": origin, "relationshipType": kind, "relatedSpdxElement": target}
        )
