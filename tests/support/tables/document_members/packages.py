"""Rows of the table of meanings: packages, suppliers, and the image that an SBOM describes."""

from typing import Any, Final

from controller.policy.api.predicate_types import CYCLONEDX, SPDX
from tests.support.builders.evidence import IMAGE, bill
from tests.support.tables.document_members.row import Row

SYFT: Final = "https://github.com/anchore/syft/blob/main/syft"
CYCLONEDX_PAGE: Final = "https://cyclonedx.org/docs/1.6/json"
SPDX_PAGE: Final = "https://spdx.github.io/spdx-spec/v2.3/package-information"
OTHER: Final = "sha256:" + "7" * 64
PACKAGES, SUPPLIER, ABOUT = "sbom.packages", "sbom.requireSupplier", "sbom"
DENIED: Final = "PackageDenied"


def deny(*purls: str) -> dict[str, Any]:
    return {"sbom": {"packages": {"deny": list(purls)}}}


def cyclonedx(tool: str, **component: Any) -> dict[str, Any]:
    """A document of a tool with a single component."""
    made = {"tools": {"components": [{"type": "application", "name": tool}]}}
    return {**bill(CYCLONEDX), "metadata": made, "components": [{"type": "library", **component}]}


def about(**component: Any) -> dict[str, Any]:
    """A CycloneDX document about an image."""
    return {**bill(CYCLONEDX), "metadata": {"component": {"type": "container", "name": "shop/web", **component}}}


def spdx(**package: Any) -> dict[str, Any]:
    """An SPDX document with a single package."""
    return bill(SPDX, **package)


def located(purl: str) -> list[dict[str, str]]:
    """The external references of an SPDX package."""
    return [{"referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": purl}]


def described(**package: Any) -> dict[str, Any]:
    """An SPDX document that describes an image."""
    image = {"SPDXID": "SPDXRef-image", "name": "shop/web", "primaryPackagePurpose": "CONTAINER", **package}
    document = spdx()
    return {**document, "packages": [*document["packages"], image], "documentDescribes": ["SPDXRef-image"]}


DRIVER, GROOVY, MOBY = "mysql-connector-java", "groovy", "github.com/moby/moby"

LZMA, MAPPER, BUILT = "liblzma5", "libdevmapper1.02.1", "built package from:"
TRIVY: Final = "https://github.com/aquasecurity/trivy/blob/main"


def source(name: str, version: str) -> list[dict[str, str]]:
    """Trivy's properties of a system package; it leaves out empty properties."""
    stated = {"SrcName": name, "SrcVersion": version}
    return [{"name": f"aquasecurity:trivy:{key}", "value": value} for key, value in stated.items() if value]


ROWS: Final[tuple[Row, ...]] = (
    Row(
        PACKAGES,
        "CycloneDX",
        "`components[].purl`",
        "the package, with its version",
        f"{CYCLONEDX_PAGE}/#components_items_purl",
        "`name` and `version` identify the package, in every ecosystem",
        deny("pkg:npm/event-stream@3.3.6"),
        CYCLONEDX,
        good=cyclonedx("x", name="event-stream", purl="pkg:npm/event-stream@4.0.1"),
        bad=cyclonedx("x", name="event-stream", purl="pkg:npm/event-stream@3.3.6"),
        bad_code=DENIED,
        without=cyclonedx("x", name="event-stream", version="3.3.6"),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "SPDX",
        "`packages[].externalRefs[]` of type `purl`",
        "the package, with its version",
        "https://spdx.github.io/spdx-spec/v2.3/external-repository-identifiers/",
        "`name` and `versionInfo` identify the package, in every ecosystem",
        deny("pkg:npm/event-stream"),
        SPDX,
        good=spdx(),
        bad=spdx(externalRefs=located("pkg:npm/event-stream@3.3.6")),
        bad_code=DENIED,
        without=spdx(name="event-stream", externalRefs=[]),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "SPDX",
        "`packages[].versionInfo`",
        "the version of a package without a package URL",
        f"{SPDX_PAGE}/#73-package-version-field",
        "a package with a denied name is denied; `NOASSERTION` is not a version",
        deny("pkg:maven/org.acme/web@<2.0"),
        SPDX,
        good=spdx(name="web", versionInfo="2.0", externalRefs=[]),
        bad=spdx(name="web", versionInfo="1.9", externalRefs=[]),
        bad_code=DENIED,
        without=spdx(name="web", versionInfo="NOASSERTION", externalRefs=[]),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "Syft",
        "`components[].version`",
        "the version; `UNKNOWN` if the setting `compliance.missing-version` is `stub`",
        f"{SYFT}/cataloging/compliance.go",
        "a package with a denied name is denied",
        deny("pkg:maven/org.acme/web@>=1.0,<2.0"),
        CYCLONEDX,
        good=cyclonedx("syft", group="org.acme", name="web", version="2.0", purl="pkg:maven/org.acme/web@2.0"),
        bad=cyclonedx("syft", group="org.acme", name="web", version="1.5", purl="pkg:maven/org.acme/web@1.5"),
        bad_code=DENIED,
        without=cyclonedx("syft", group="org.acme", name="web", version="UNKNOWN", purl="pkg:maven/org.acme/web@UNKNOWN"),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "Syft",
        "`components[].group`",
        "the group that a Java archive itself states in `pom.properties`",
        f"{SYFT}/format/internal/cyclonedxutil/helpers/group.go",
        "the group in `purl` is a guess: an archive of the same name and a related group is denied",
        deny("pkg:maven/org.codehaus.groovy/groovy"),
        CYCLONEDX,
        good=cyclonedx("syft", group="org.apache.groovy", name=GROOVY, purl="pkg:maven/org.apache.groovy/groovy@4.0.1"),
        bad=cyclonedx("syft", group="org.codehaus.groovy", name=GROOVY, purl="pkg:maven/org.codehaus.groovy/groovy@3.0.1"),
        bad_code=DENIED,
        without=cyclonedx("syft", name=GROOVY, purl="pkg:maven/org.apache.groovy/groovy@4.0.1"),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "cdxgen",
        "`components[].group`",
        "the group of a Java archive, often guessed from its manifest",
        "https://github.com/cdxgen/cdxgen/pull/4181",
        "`_` is not a group: an archive of the same name is denied",
        deny("pkg:maven/mysql/mysql-connector-java@<8.0.28"),
        CYCLONEDX,
        good=cyclonedx("cdxgen", group="com.mysql.cj", name=DRIVER, purl=f"pkg:maven/com.mysql.cj/{DRIVER}@8.0.33"),
        bad=cyclonedx("cdxgen", group="com.mysql.cj", name=DRIVER, purl=f"pkg:maven/com.mysql.cj/{DRIVER}@8.0.22"),
        bad_code=DENIED,
        without=cyclonedx("cdxgen", group="_", name=DRIVER, purl=f"pkg:maven/_/{DRIVER}@8.0.22"),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "Syft until 2025",
        "the subpath in `components[].purl` of a Go module",
        "the directory of a module that is not at the root of its repository",
        "https://go.dev/ref/mod#vcs-version",
        "the module at the root of the repository",
        deny("pkg:golang/github.com/moby/moby@<28.0.0"),
        CYCLONEDX,
        good=cyclonedx("syft", name=f"{MOBY}/api", version="v1.56.1", purl=f"pkg:golang/{MOBY}@v1.56.1#api"),
        bad=cyclonedx("syft", name=MOBY, version="v27.5.1", purl=f"pkg:golang/{MOBY}@v27.5.1#cmd/dockerd"),
        bad_code=DENIED,
        without=cyclonedx("syft", name=MOBY, version="v27.5.1", purl=f"pkg:golang/{MOBY}@v27.5.1"),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "cyclonedx-gomod",
        "`components[].purl` `pkg:golang/std`",
        "Go's standard library, which other tools call `stdlib`",
        "https://github.com/CycloneDX/cyclonedx-gomod/blob/main/internal/gomod/stdlib.go",
        "without a version it is denied",
        deny("pkg:golang/stdlib@<1.26.9"),
        CYCLONEDX,
        good=cyclonedx("cyclonedx-gomod", name="std", version="go1.26.9", purl="pkg:golang/std@go1.26.9?type=module"),
        bad=cyclonedx("cyclonedx-gomod", name="std", version="go1.26.8", purl="pkg:golang/std@go1.26.8?type=module"),
        bad_code=DENIED,
        without=cyclonedx("cyclonedx-gomod", name="std", purl="pkg:golang/std?type=module"),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "Trivy",
        "`components[].version` of a Go module",
        "the version; absent for a program that was built from its own source",
        "https://github.com/aquasecurity/trivy/blob/main/pkg/dependency/parser/golang/binary/parse.go",
        "a module with a denied name is denied",
        deny("pkg:golang/example.com/web@<2.0.0"),
        CYCLONEDX,
        good=cyclonedx("trivy", name="example.com/web", version="v2.0.0", purl="pkg:golang/example.com/web@v2.0.0"),
        bad=cyclonedx("trivy", name="example.com/web", version="v1.9.0", purl="pkg:golang/example.com/web@v1.9.0"),
        bad_code=DENIED,
        without=cyclonedx("trivy", name="example.com/web", purl="pkg:golang/example.com/web"),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "Syft, cyclonedx-gomod",
        "`components[].version` of a Go program",
        "the version; `v0.0.0-TIME-COMMIT` if it is not known, whatever the last tag of the source",
        f"{SYFT}/pkg/cataloger/golang/config.go",
        "`v0.0.0-TIME-COMMIT` is not a version, except in golang.org/x: a module with a denied name is denied",
        deny("pkg:golang/example.com/web@>=1.0.0,<2.0.0"),
        CYCLONEDX,
        good=cyclonedx("syft", name="example.com/web", purl="pkg:golang/example.com/web@v2.0.0"),
        bad=cyclonedx("syft", name="example.com/web", purl="pkg:golang/example.com/web@v1.9.0"),
        bad_code=DENIED,
        without=cyclonedx(
            "syft", name="example.com/web", purl="pkg:golang/example.com/web@v0.0.0-20260101120000-0123456789ab"
        ),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "Trivy",
        "the namespace in `components[].purl` of a system package",
        "the distribution, by Trivy's names: Trivy's `amazon` is Syft's `amzn`",
        "https://github.com/aquasecurity/trivy/blob/main/pkg/purl/purl.go",
        "the package of every distribution",
        deny("pkg:rpm/amzn/openssl@<3.0.8"),
        CYCLONEDX,
        good=cyclonedx("trivy", name="openssl", purl="pkg:rpm/fedora/openssl@3.0.7-1.fc38"),
        bad=cyclonedx("trivy", name="openssl", purl="pkg:rpm/amazon/openssl@3.0.7-1.amzn2023"),
        bad_code=DENIED,
        without=cyclonedx("trivy", name="openssl", purl="pkg:rpm/openssl@3.0.7-1.amzn2023"),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "npm sbom",
        "`components[].name`",
        "the directory of the package; for an alias this is another name, and `purl` and `bom-ref` name the package",
        "https://github.com/npm/cli/blob/latest/lib/utils/sbom-cyclonedx.js",
        "an alias is recognized only where `bom-ref` names the package of `purl`",
        deny("pkg:npm/string-width-cjs"),
        CYCLONEDX,
        good=cyclonedx("cli", **{"bom-ref": "string-width@4.2.3"}, name="string-width", purl="pkg:npm/string-width@4.2.3"),
        bad=cyclonedx(
            "cli", **{"bom-ref": "string-width@4.2.3"}, name="string-width-cjs", purl="pkg:npm/string-width@4.2.3"
        ),
        bad_code="",
        without=cyclonedx("cli", name="string-width-cjs", purl="pkg:npm/string-width@4.2.3"),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "Bitnami",
        "the version in `packages[].externalRefs[]` of type `purl`",
        "the version of the software, and a revision; a higher revision is newer",
        "https://github.com/bitnami/go-version",
        "a package with a denied name is denied",
        deny("pkg:bitnami/redis@<7.2.6"),
        SPDX,
        good=spdx(name="redis", versionInfo="7.2.6-0", externalRefs=located("pkg:bitnami/redis@7.2.6-0?arch=amd64")),
        bad=spdx(name="redis", versionInfo="7.2.5-9", externalRefs=located("pkg:bitnami/redis@7.2.5-9?arch=amd64")),
        bad_code=DENIED,
        without=spdx(name="redis", versionInfo="7.2.6-0", externalRefs=located("pkg:bitnami/redis?arch=amd64")),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "Syft",
        "the qualifier `upstream` in `components[].purl` of a system package",
        "the source package, with its version or as the file name of a source RPM",
        f"{SYFT}/pkg/url.go",
        "only the package itself is compared",
        deny("pkg:deb/debian/xz-utils@5.6.0"),
        CYCLONEDX,
        good=cyclonedx("syft", name=LZMA, purl=f"pkg:deb/debian/{LZMA}@5.4.1-1?upstream=xz-utils"),
        bad=cyclonedx("syft", name=LZMA, purl=f"pkg:deb/debian/{LZMA}@5.6.0-0.2?upstream=xz-utils"),
        bad_code=DENIED,
        without=cyclonedx("syft", name=LZMA, purl=f"pkg:deb/debian/{LZMA}@5.6.0-0.2"),
        without_code="",
    ),
    Row(
        PACKAGES,
        "Trivy",
        "`components[].properties[]` `aquasecurity:trivy:SrcName`, `SrcVersion`, `SrcRelease`, `SrcEpoch`",
        "the source package of a system package, and its version",
        f"{TRIVY}/pkg/sbom/io/encode.go",
        "a source package without a version has the version of the package",
        deny("pkg:deb/debian/lvm2@<2.03.17"),
        CYCLONEDX,
        good=cyclonedx(
            "trivy", name=MAPPER, purl=f"pkg:deb/debian/{MAPPER}@1.02.185-2", properties=source("lvm2", "2.03.17")
        ),
        bad=cyclonedx(
            "trivy", name=MAPPER, purl=f"pkg:deb/debian/{MAPPER}@1.02.185-2", properties=source("lvm2", "2.03.16")
        ),
        bad_code=DENIED,
        without=cyclonedx("trivy", name=MAPPER, purl=f"pkg:deb/debian/{MAPPER}@1.02.185-2", properties=source("lvm2", "")),
        without_code=DENIED,
    ),
    Row(
        PACKAGES,
        "Trivy",
        "`packages[].sourceInfo`",
        "the source package of a system package, and its version, behind `built package from:`",
        f"{TRIVY}/pkg/sbom/spdx/marshal.go",
        "only the package itself is compared",
        deny("pkg:deb/debian/xz-utils@5.6.0"),
        SPDX,
        good=spdx(name=LZMA, externalRefs=located(f"pkg:deb/debian/{LZMA}@5"), sourceInfo=f"{BUILT} xz-utils 5.4.1-1"),
        bad=spdx(name=LZMA, externalRefs=located(f"pkg:deb/debian/{LZMA}@5"), sourceInfo=f"{BUILT} xz-utils 5.6.0-0.2"),
        bad_code=DENIED,
        without=spdx(name=LZMA, externalRefs=located(f"pkg:deb/debian/{LZMA}@5")),
        without_code="",
    ),
    Row(
        PACKAGES,
        "Syft",
        "`components[].purl` of a Go module in a local directory: `pkg:golang/./api@(devel)`",
        "the directory that replaces the module in `go.mod`; no published package",
        "https://go.dev/ref/mod#go-mod-file-replace",
        "Trivy writes neither package URL nor version: the component needs none",
        deny("pkg:golang/example.com/api"),
        CYCLONEDX,
        good=cyclonedx("syft", name="./api", version="(devel)", purl="pkg:golang/./api@(devel)"),
        bad=cyclonedx("syft", name="example.com/api", version="(devel)", purl="pkg:golang/example.com/api@(devel)"),
        bad_code=DENIED,
        without=cyclonedx("trivy", name="./api"),
        without_code="",
    ),
    Row(
        SUPPLIER,
        "CycloneDX",
        "`components[].supplier.name`",
        "the organization that supplied the component",
        f"{CYCLONEDX_PAGE}/#components_items_supplier",
        "no supplier; `publisher`, `author` and `manufacturer` are none either",
        {"sbom": {"requireSupplier": True}},
        CYCLONEDX,
        good=bill(CYCLONEDX, supplier={"name": "Acme"}),
        bad=bill(CYCLONEDX, supplier={"name": "NOASSERTION"}),
        bad_code="SupplierMissing",
        without=bill(CYCLONEDX, publisher="Acme"),
        without_code="SupplierMissing",
    ),
    Row(
        SUPPLIER,
        "SPDX",
        "`packages[].supplier`",
        "the person or organization that distributes the package",
        f"{SPDX_PAGE}/#75-package-supplier-field",
        "no supplier; `originator` is none either",
        {"sbom": {"requireSupplier": True}},
        SPDX,
        good=spdx(supplier="Organization: Acme"),
        bad=spdx(supplier="NOASSERTION"),
        bad_code="SupplierMissing",
        without=spdx(originator="Organization: Acme"),
        without_code="SupplierMissing",
    ),
    Row(
        ABOUT,
        "Syft",
        "`metadata.component.version`",
        "the digest of the image's manifest",
        f"{SYFT}/format/common/cyclonedxhelpers/to_format_model.go",
        "the subject of the statement says which image it is",
        {"sbom": {}},
        CYCLONEDX,
        good=about(version=str(IMAGE)),
        bad=about(version=OTHER),
        bad_code="ContentContradicts",
        without=about(),
        without_code="",
    ),
    Row(
        ABOUT,
        "Trivy",
        "`metadata.component.purl`",
        "the image's digest in the repository (`pkg:oci`)",
        "https://github.com/aquasecurity/trivy/blob/main/pkg/purl/purl.go",
        "the subject of the statement says which image it is",
        {"sbom": {}},
        CYCLONEDX,
        good=about(purl=f"pkg:oci/web@sha256%3A{IMAGE.hex}?repository_url=registry.example.com%2Fshop%2Fweb"),
        bad=about(purl=f"pkg:oci/web@{OTHER.replace(':', '%3A')}?repository_url=registry.example.com%2Fshop%2Fweb"),
        bad_code="ContentContradicts",
        without=about(purl="pkg:oci/web?repository_url=registry.example.com%2Fshop%2Fweb"),
        without_code="",
    ),
    Row(
        ABOUT,
        "SPDX",
        "`packages[].checksums[]` of the package that the document describes",
        "the digest of the image",
        f"{SPDX_PAGE}/#710-package-checksum-field",
        "the subject of the statement says which image it is",
        {"sbom": {}},
        SPDX,
        good=described(checksums=[{"algorithm": "SHA256", "checksumValue": IMAGE.hex}]),
        bad=described(checksums=[{"algorithm": "SHA256", "checksumValue": "7" * 64}]),
        bad_code="ContentContradicts",
        without=described(),
        without_code="",
    ),
)
