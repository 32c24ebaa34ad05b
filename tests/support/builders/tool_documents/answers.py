"""The documents of this directory, and the correct answers to questions about them, from the contents of the software."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from tests.support.builders.tool_documents import contents
from tests.support.builders.tool_documents.contents import Licenses, Package

FOLDER: Final = Path(__file__).parents[3] / "data" / "documents"


@dataclass(frozen=True, slots=True)
class Document:
    """A document, and the right answers to questions about it.

    Args:
        file: Its name in this directory.
        packages: The packages of the software that the document lists.
        present: Additional entries of `packages.deny` that must find something.
        absent: Additional entries of `packages.deny` that must find nothing.
        licenses: The licenses that the packages declare and the tool writes.
        hints: The same where the tool writes the license's text, or also licenses of parts: enough to deny, not to allow.
        other_licenses: Entries of `licenses.deny` that must find nothing.
        has_suppliers: Whether every package has a supplier; None if the tool writes something similar.
    """

    file: str
    packages: Sequence[Package]
    present: Sequence[str] = ()
    absent: Sequence[str] = ()
    licenses: Licenses = field(default_factory=dict)
    hints: Licenses = field(default_factory=dict)
    other_licenses: Sequence[str] = ("EUPL-*", "OSL-*", "CDDL-*", "SSPL-*")
    has_suppliers: bool | None = False


DOCUMENTS: Final = (
    *(
        Document(
            file,
            contents.DEBIAN,
            present=("pkg:deb/debian/glibc@2.36", "pkg:deb/debian/gcc-12", "pkg:deb/debian/openss*@<3.0.20"),
            absent=("pkg:deb/debian/bash", "pkg:deb/debian/libc", "pkg:rpm/redhat/git", "pkg:deb/debian/libstdc++"),
            hints=contents.DEBIAN_LICENSES,
            other_licenses=("AGPL-*", "MPL-*", "EPL-*", "SSPL-*"),
            has_suppliers=None,
        )
        for file in ("syft-debian.cyclonedx.json", "syft-debian.spdx.json")
    ),
    *(
        Document(
            file,
            contents.ALPINE,
            present=("pkg:apk/alpine/openssl", "pkg:apk/alpine/openssl@3.3.2", "pkg:apk/alpine/ca-certificates@<=20240705"),
            absent=("pkg:apk/alpine/openssl@<3.3.2", "pkg:apk/alpine/busybox-extras", "pkg:deb/debian/musl"),
            licenses=contents.ALPINE_LICENSES,
            other_licenses=("LGPL-*", "BSD-*", "EPL-*"),
            has_suppliers=suppliers,
        )
        for file, suppliers in (("syft-alpine.cyclonedx.json", None), ("syft-alpine.spdx.json", True))
    ),
    *(
        Document(
            file,
            contents.REDHAT,
            absent=("pkg:rpm/redhat/openssl", "pkg:rpm/redhat/systemd", "pkg:deb/debian/bash"),
            licenses=contents.REDHAT_LICENSES,
            other_licenses=("GPL-2.0-*", "BSD-*", "EPL-*"),
            has_suppliers=suppliers,
        )
        for file, suppliers in (("syft-redhat.cyclonedx.json", None), ("syft-redhat.spdx.json", True))
    ),
    *(
        Document(
            file,
            (*contents.JAVA, contents.DERBY),
            present=("pkg:maven/com.mysql/*",),
            absent=contents.JAVA_ABSENT,
            licenses=contents.JAVA_LICENSES,
            hints={"mysql-connector-j": ("GPL-2.0-*",)},
            other_licenses=("AGPL-*", "MPL-*"),
        )
        for file in ("syft-java.cyclonedx.json", "syft-java.spdx.json")
    ),
    Document(
        "cdxgen-java.json",
        contents.JAVA,
        present=(contents.DERBY.url, "pkg:maven/org.apache.derby/derb*"),
        absent=contents.JAVA_ABSENT,
    ),
    Document(
        "cyclonedx-maven-plugin.json",
        contents.MAVEN,
        absent=("pkg:maven/commons-cli/commons", "pkg:maven/ch.qos.logback/logback-classic", "pkg:maven/mysql/mysql"),
        licenses=contents.MAVEN_LICENSES,
        other_licenses=("MPL-*", "BSD-*", "MIT", "GPL-3.0-*"),
    ),
    *(
        Document(file, contents.LOCK_FILES, absent=("pkg:gem/noko", "pkg:swift/github.com/apple/swift", "pkg:npm/http"))
        for file in ("syft-lock-files.cyclonedx.json", "syft-lock-files.spdx.json")
    ),
    *(
        Document(
            file,
            (*contents.GO, contents.GO_FORK, contents.GO_LIBRARY),
            absent=(*contents.GO_ABSENT, contents.GO_FORKED, "pkg:golang/github.com/pkg/errors"),
            licenses={"stdlib": ("BSD-3-Clause",)},
        )
        for file in ("syft-go.cyclonedx.json", "syft-go.spdx.json")
    ),
    Document(
        "cdxgen-go.json",
        contents.GO,
        absent=contents.GO_ABSENT,
        hints={**contents.GO_LICENSES, "yaml-v3": ("MIT",)},
        other_licenses=("GPL-*", "LGPL-*", "AGPL-*"),
    ),
    Document(
        "cyclonedx-gomod.json",
        (*contents.GO, contents.GO_FORK, contents.GO_LIBRARY),
        absent=(*contents.GO_ABSENT, contents.GO_FORKED),
        licenses=contents.GO_LICENSES,
        other_licenses=("GPL-*", "LGPL-*", "AGPL-*"),
    ),
    Document(
        "syft-python.cyclonedx.json",
        contents.PYTHON,
        licenses=contents.PYTHON_LICENSES,
        has_suppliers=None,
    ),
    Document(
        "syft-python.spdx.json",
        contents.PYTHON,
        licenses=contents.PYTHON_LICENSES,
        has_suppliers=True,
    ),
    Document(
        "cyclonedx-py.json",
        (*contents.PYTHON, contents.DATEUTIL),
        absent=("pkg:pypi/dateutil", "pkg:pypi/zope", "pkg:npm/certifi"),
        licenses=contents.PYTHON_LICENSES,
        hints={"python-dateutil": ("Apache-2.0", "BSD-*")},
        other_licenses=("AGPL-*", "LGPL-*", "EPL-*"),
    ),
    Document(
        "cdxgen-python.json",
        contents.PYTHON,
        absent=("pkg:pypi/dateutil", "pkg:pypi/zope", "pkg:npm/certifi"),
        licenses=contents.PYTHON_LICENSES,
        has_suppliers=None,
    ),
    *(
        Document(
            file,
            (*contents.NODE, *more),
            hints={"eyes": ("MIT",)} if file == "cyclonedx-npm.json" else {},
            present=() if more else tuple(contents.NODE_PRICES.present),
            absent=contents.NODE_ABSENT,
            licenses=contents.NODE_LICENSES,
            other_licenses=contents.NODE_OTHER_LICENSES,
        )
        for file, more in (
            ("cdxgen-node.json", (contents.NODE_PRICES,)),
            ("cyclonedx-npm.json", (contents.NODE_PRICES, contents.NODE_EYES)),
            ("npm-sbom.cyclonedx.json", (contents.NODE_PRICES, contents.NODE_EYES)),
            ("npm-sbom.spdx.json", (contents.NODE_PRICES, contents.NODE_EYES)),
            ("syft-node.cyclonedx.json", ()),
            ("syft-node.spdx.json", ()),
        )
    ),
)
