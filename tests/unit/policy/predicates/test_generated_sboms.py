"""Policies for SBOMs that real tools generated from known software (`tests/data/documents/`)."""

import functools
import json
from collections.abc import Iterable, Mapping
from typing import Any, Final

import pytest

from controller.base.errors import Code, Reason
from controller.base.model.evidence import Evidence
from controller.base.model.reference import Digest
from tests.support.builders.evidence import IMAGE, attestation, statement
from tests.support.builders.policies import policy_document, spec, verdict
from tests.support.builders.tool_documents.answers import DOCUMENTS, FOLDER, Document
from tests.support.builders.tool_documents.contents import Package, canonical_name
from tests.support.signers.keys import signing_key

pytestmark = pytest.mark.slow

CYCLONEDX: Final = "https://cyclonedx.org/bom"
SPDX: Final = "https://spdx.dev/Document"
RIGHT: Final = {"packages": Code.PACKAGE_DENIED, "licenses": Code.LICENSE_DENIED}

by_document: Final = pytest.mark.parametrize("document", DOCUMENTS, ids=lambda document: document.file)
by_package: Final = pytest.mark.parametrize(
    ("document", "package"),
    [(document, package) for document in DOCUMENTS for package in document.packages],
    ids=lambda one: one.file if isinstance(one, Document) else f"{one.url}@{one.version}",
)


@functools.cache
def attested(file: str, component: str = "") -> tuple[Evidence, Digest]:
    """Return the document as an attestation of the image that it names, or of any image if it names none.

    With `component`, the document lists only this component.
    """
    content = json.loads((FOLDER / file).read_bytes())
    about = content.get("metadata", {}).get("component", {}).get("version", "")
    if "bomFormat" in content:
        content["components"] = [one for one in content["components"] if is_named(one, component)]
        predicate_type = CYCLONEDX
    else:
        described = {one["relatedSpdxElement"] for one in content["relationships"]}
        (root,) = (one for one in content["packages"] if one["SPDXID"] in described)
        content["packages"] = [one for one in content["packages"] if one is root or is_named(one, component)]
        about, predicate_type = root.get("versionInfo", ""), SPDX
    image = Digest.parse(about) if about.startswith("sha256:") else IMAGE
    return attestation(statement(predicate_type, content, image), signing_key()), image


def is_named(component: Mapping[str, Any], name: str) -> bool:
    return not name or canonical_name(f"{component.get('group', '')}/{component['name']}").endswith(f"/{name}")


def reasons(document: Document, questions: Iterable[Mapping[str, Any]], component: str = "") -> list[Reason | None]:
    """Return per `sbom` requirement the reason of the refusal, or None if the image is admitted."""
    require = [{"name": f"q{at}", "onMissing": "Deny", "sbom": dict(one)} for at, one in enumerate(questions)]
    evidence, image = attested(document.file, component)
    report = verdict(policy_document(spec(require=require)), evidence, digest=image)
    (answered,) = report.policies
    return [result.reason for result in answered.requirements]


def missed(document: Document, field: str, entries: Iterable[str], component: str = "") -> list[str]:
    """Return the entries of `deny` that do not lead to the expected refusal, with their results."""
    asked = list(entries)
    found = reasons(document, ({field: {"deny": [one]}} for one in asked), component)
    codes = [one.code if one else "admitted" for one in found]
    return [f"{one}: {code}" for one, code in zip(asked, codes, strict=True) if code != RIGHT[field]]


@by_document
def test_document_is_an_sbom(document: Document) -> None:
    assert reasons(document, [{}]) == [None]


@by_package
def test_denied_package_is_found(document: Document, package: Package) -> None:
    assert missed(document, "packages", package.present) == []


@by_package
def test_other_versions_and_names_are_not_found(document: Document, package: Package) -> None:
    assert reasons(document, [{"packages": {"deny": list(package.absent)}}]) == [None]


@by_document
def test_packages_by_name(document: Document) -> None:
    absent = [*document.absent, "pkg:npm/event-stream", "pkg:maven/org.apache.logging.log4j/log4j-core"]
    assert missed(document, "packages", document.present) == []
    assert reasons(document, [{"packages": {"deny": absent}}]) == [None]


@pytest.mark.parametrize(
    ("document", "component"),
    [(document, component) for document in DOCUMENTS for component in (*document.licenses, *document.hints)],
    ids=lambda one: one.file if isinstance(one, Document) else one,
)
def test_license_of_package(document: Document, component: str) -> None:
    licenses = document.licenses.get(component, ())
    assert missed(document, "licenses", licenses or document.hints[component], component) == []
    if licenses:
        questions = ({"licenses": {"allow": allow}} for allow in (list(licenses), ["EUPL-1.2"]))
        allowed, other = reasons(document, questions, component)
        assert allowed is None
        assert other is not None


@by_document
def test_licenses_of_other_packages_are_not_found(document: Document) -> None:
    assert reasons(document, [{"licenses": {"deny": list(document.other_licenses)}}]) == [None]


@pytest.mark.parametrize(
    "document", [one for one in DOCUMENTS if one.has_suppliers is not None], ids=lambda document: document.file
)
def test_suppliers(document: Document) -> None:
    (reason,) = reasons(document, [{"requireSupplier": True}])
    assert (reason and reason.code) == (None if document.has_suppliers else Code.SUPPLIER_MISSING)
