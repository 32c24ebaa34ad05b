"""The source or directory of an installed package is refused in its place, or a compiled-in library hides behind it."""

from random import Random
from typing import Any, Final

import pytest

from tests.support.builders.wolfi_sboms import COMMIT, GPL, LGPL, WolfiSbom
from tests.support.scenes.sbom_rules import report, result, words

DENIED: Final = "Deny PackageDenied"
REFUSED: Final = "Deny LicenseDenied"


def denying(sbom: WolfiSbom, entry: str) -> str:
    return result(sbom.document, packages={"deny": [entry]})


def exempting(sbom: WolfiSbom, *entries: str, **lists: Any) -> str:
    ignore = [{"package": entry, "reason": "reviewed"} for entry in entries]
    return result(sbom.document, licenses={"allow": ["MIT"], "onUnrecognized": "Ignore", "ignore": ignore, **lists})


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        ("pkg:apk/glibc@<2.40", "Allow"),
        ("pkg:apk/glibc@<2.43-r6", "Allow"),
        ("pkg:apk/glibc@<2.43-r7", DENIED),
        ("pkg:apk/glibc@<2.44", DENIED),
        ("pkg:deb/glibc@<2.40", "Allow"),
        ("pkg:gitlab/gnutools/glibc@<2.40", "Allow"),
        ("pkg:gitlab/gnutools/glibc@<2.44", DENIED),
        (f"pkg:gitlab/gnutools/glibc@{COMMIT}", DENIED),
        ("pkg:gitlab/gnutools/glibc", DENIED),
        ("pkg:github/openssl/openssl@<3.0.7", "Allow"),
        ("pkg:github/openssl/openssl@3.6.2", DENIED),
        ("pkg:generic/openssl@<3.0.7", "Allow"),
        ("pkg:generic/openssl@3.6.2", DENIED),
        ("pkg:generic/gcc@<16", DENIED),
    ],
)
def test_the_installed_package_decides(entry: str, expected: str) -> None:
    sbom = WolfiSbom()
    assert denying(sbom, entry) == expected
    for name in ("packages", "relationships"):
        Random(entry).shuffle(sbom.document[name])
    assert denying(sbom, entry) == expected


def test_an_unrelated_source_stays_a_package() -> None:
    sbom = WolfiSbom()
    sbom.document["relationships"] = []
    assert (denying(sbom, "pkg:apk/glibc@<2.40"), exempting(sbom, "pkg:apk/*")) == (DENIED, REFUSED)


@pytest.mark.parametrize(
    ("purl", "entry"),
    [
        ("pkg:github/openssl/openssl@openssl-1.1.1", "pkg:github/openssl/openssl@<3.0.7"),
        ("pkg:github/openssl/openssl@OpenSSL_1_1_1w", "pkg:github/openssl/openssl@<3.0.7"),
        (f"pkg:gitlab/gnutools/glibc@{COMMIT[::-1]}", "pkg:apk/glibc@<2.40"),
        ("pkg:generic/openssl@1.1.1", "pkg:generic/openssl@<3.0.7"),
    ],
)
@pytest.mark.parametrize("host", ["nginx", "openssl", "glibc"])
def test_a_library_that_is_compiled_into_a_package_is_denied(purl: str, entry: str, host: str) -> None:
    sbom = WolfiSbom()
    sbom.source(getattr(sbom, host, "") or sbom.installed(host, "9.0.0-r0", "MIT"), purl, "MIT")
    assert denying(sbom, entry) == DENIED


def test_the_refusal_names_the_package_that_contains_the_library() -> None:
    sbom = WolfiSbom()
    sbom.source(sbom.installed("nginx", "1.29.1-r0", "MIT"), f"pkg:github/madler/zlib@{COMMIT}", "Zlib")
    assert "in nginx 1.29.1-r0" in words(report(sbom.document, packages={"deny": ["pkg:github/madler/zlib@<1.2.12"]}))


def test_a_published_package_of_the_same_name_is_not_a_record() -> None:
    sbom = WolfiSbom()
    sbom.source(sbom.openssl, "pkg:cargo/openssl@next", "Apache-2.0")
    assert (denying(sbom, "pkg:cargo/openssl@<0.10.70"), exempting(sbom, "pkg:apk/*")) == (DENIED, REFUSED)


@pytest.mark.parametrize(
    ("host", "expected"), [("pkg:apk/wolfi/xz@5.8.1", "Allow"), ("pkg:npm/xz@5.8.1", DENIED), ("", DENIED)]
)
def test_only_a_package_of_a_distribution_gives_its_version_to_its_source(host: str, expected: str) -> None:
    sbom = WolfiSbom()
    sbom.source(sbom.add("xz", "5.8.1", "APPLICATION", host), f"pkg:github/tukaani/xz@{COMMIT}", "MIT")
    assert denying(sbom, "pkg:github/tukaani/xz@<5.7") == expected


def test_a_source_and_a_directory_are_exempt_with_their_package() -> None:
    sbom = WolfiSbom()
    assert exempting(sbom, "pkg:apk/*", deny=["Apache-2.0"]) == "Allow"
    assert exempting(sbom, "pkg:apk/glibc", "pkg:apk/openssl") == REFUSED


@pytest.mark.parametrize("relationship", ["GENERATED_FROM", "CONTAINS", "STATIC_LINK"])
def test_a_library_does_not_take_the_exemption_of_its_host(relationship: str) -> None:
    sbom = WolfiSbom()
    library = sbom.add("mupdf", "1.26.3", "SOURCE", "pkg:generic/mupdf@1.26.3", "AGPL-3.0-only")
    sbom.relate(sbom.glibc, relationship, library)
    assert exempting(sbom, "pkg:apk/*") == REFUSED


def test_a_source_is_not_exempt_if_it_is_also_compiled_into_an_application() -> None:
    sbom = WolfiSbom()
    sbom.relate(sbom.add("shop", "1.0.0", "APPLICATION", "pkg:npm/shop@1.0.0", "MIT"), "GENERATED_FROM", sbom.glibc_source)
    assert exempting(sbom, "pkg:apk/*") == REFUSED


@pytest.mark.parametrize("license_name", [GPL, LGPL])
def test_a_directory_of_another_name_is_not_exempt(license_name: str) -> None:
    sbom = WolfiSbom()
    sbom.relate(sbom.glibc, "CONTAINS", sbom.add("vendor", "1", "FILE", "", license_name))
    assert exempting(sbom, "pkg:apk/*", deny=[license_name]) == REFUSED


def test_a_library_with_the_license_of_its_host_is_not_the_source_of_that_host() -> None:
    sbom = WolfiSbom()
    sbom.source(sbom.glibc, "pkg:generic/libidn@1.43", LGPL)
    assert exempting(sbom, "pkg:apk/*") == REFUSED


def test_two_missing_licenses_are_not_the_same_license() -> None:
    sbom = WolfiSbom()
    sbom.source(sbom.installed("viewer", "1.0-r0", "NOASSERTION"), "pkg:generic/mupdf@1.26.3", "NOASSERTION")
    assert exempting(sbom, "pkg:apk/*") == REFUSED


@pytest.mark.parametrize("purl", ["", f"pkg:github/tukaani/xz@{COMMIT}"])
@pytest.mark.parametrize(("version", "expected"), [("5.6.1", DENIED), ("v5.6.1", DENIED), ("5.8.1", "Allow")])
def test_a_record_of_another_release_keeps_its_version(purl: str, version: str, expected: str) -> None:
    sbom = WolfiSbom()
    sbom.relate(sbom.installed("xz", "5.8.1-r2", "MIT"), "GENERATED_FROM", sbom.add("xz", version, "SOURCE", purl))
    assert denying(sbom, "pkg:github/tukaani/xz@<5.7") == expected


def test_a_short_commit_of_only_digits_is_not_compared_with_the_release() -> None:
    sbom = WolfiSbom()
    sbom.source(sbom.installed("xz", "5.8.1-r2", "MIT"), f"pkg:github/tukaani/xz@1234567{COMMIT[7:]}", "MIT")
    assert denying(sbom, "pkg:github/tukaani/xz@1234567") == DENIED
