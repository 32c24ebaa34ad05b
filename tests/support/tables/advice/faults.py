"""Images that deserve their refusal: a trusted statement rejects the image itself."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from controller.base.errors import Code
from controller.policy.api.predicate_types import ALIASES
from controller.tools.demo import predicates
from controller.tools.demo.images import Image
from controller.tools.demo.media_types import CYCLONEDX
from controller.tools.demo.predicates import DemoComponent, DemoFinding
from tests.support.signers.pki import NOW, moment
from tests.support.tables.advice.attestations import APPROVED, BUILDER, GENERATOR, REVIEW

Document = Callable[[Image], object]
PROVENANCE: Final = ALIASES["slsaprovenance1"]
SHOP: Final = "https://git.example.com/shop/web"


@dataclass(frozen=True, slots=True)
class ImageFault:
    """A requirement, the document of a bad image, and that of the next build.

    `good` gets the image that it is attested for: many real documents, such as Syft's of a tag, name no digest at all.
    """

    kind: str
    rule: Mapping[str, Any]
    predicate_type: str
    bad: Document
    good: Document


def _sbom(component: DemoComponent) -> Document:
    return lambda image: predicates.cyclonedx(image, moment(NOW), [component])


def _built(**fields: str) -> Document:
    return lambda image: predicates.provenance(image, moment(NOW), **fields)


def _scan(*found: DemoFinding) -> Document:
    return lambda image: predicates.scan(image, moment(NOW), found)


def _provenance(rule: Mapping[str, Any], field: str, bad: str, good: str) -> ImageFault:
    return ImageFault(
        "provenance", {"builders": [BUILDER], **rule}, PROVENANCE, _built(**{field: bad}), _built(**{field: good})
    )


_CLEAN: Final = _sbom(DemoComponent("a", "1.0.0", supplier="Acme"))
FAULTS: Final[Mapping[Code, ImageFault]] = {
    Code.PACKAGE_DENIED: ImageFault(
        "sbom", {"packages": {"deny": ["pkg:npm/a@0.9.0"]}}, CYCLONEDX, _sbom(DemoComponent("a", "0.9.0")), _CLEAN
    ),
    Code.ADVISORY_MATCH: ImageFault(
        "sbom", {"advisories": ["daily"]}, CYCLONEDX, _sbom(DemoComponent("a", "0.9.0")), _CLEAN
    ),
    Code.LICENSE_DENIED: ImageFault(
        "sbom", {"licenses": {"deny": ["SSPL-1.0"]}}, CYCLONEDX, _sbom(DemoComponent("b", "1", license="SSPL-1.0")), _CLEAN
    ),
    Code.VULNERABLE: ImageFault(
        "vulnerabilities",
        {},
        ALIASES["vuln"],
        _scan(DemoFinding("CVE-2026-1", "CRITICAL", "openssl", "1.0", "1.1")),
        _scan(),
    ),
    Code.WRONG_BUILDER: _provenance({}, "builder", "https://laptop.example", BUILDER),
    Code.WRONG_BUILD_TYPE: _provenance(
        {"buildTypes": ["https://ci.example/v2"]}, "build_type", "https://ci.example/v1", "https://ci.example/v2"
    ),
    Code.WRONG_SOURCE: _provenance({"source": {"repository": SHOP}}, "repository", f"{SHOP}-fork", SHOP),
    Code.LEVEL_NOT_MET: _provenance({"builders": [BUILDER, GENERATOR], "level": 3}, "builder", BUILDER, GENERATOR),
    Code.VALIDATION_FAILED: ImageFault(
        "attestation", APPROVED, REVIEW, lambda _: {"approved": False}, lambda _: {"approved": True}
    ),
}
