"""An entry names the denied versions as an advisory does, and the SBOM names the package as its generator does."""

import pytest

from controller.gate.decision.report import Verdict
from controller.policy.api.predicate_types import CYCLONEDX
from tests.support.scenes.denied_packages import is_denied, report_for, with_part

WIDGET = "example.com/acme/widget"
COMMIT = "20260101120000-0123456789ab"


def check(entry: str, component: dict[str, str], *, denied: bool) -> None:
    sbom = with_part({"type": "library", **component})
    assert is_denied(sbom, CYCLONEDX, entry) if denied else report_for(sbom, CYCLONEDX, entry).verdict is Verdict.ALLOW


@pytest.mark.parametrize(
    ("versions", "version", "denied"),
    [
        ("4.1.0-4.1.2", "4.1.1", True),
        ("4.1", "4.1.1", True),
        ("4.1.1,4.1.2", "4.1.2", True),
        ("4.1.1,4.1.2", "3.6.1", False),
        ("^1.0.0", "1.3.6", True),
        ("^1.0.0", "3.3.6", False),
        (">=1.0.0,<2.0.0", "0.0.0-development", True),
        (">=1.0.0,<2.0.0", "0.0.0-use.local", True),
        (">=1.0.0,<2.0.0", "0+untagged.3.g1a2b3c4", True),
        (">=1.0.0,<2.0.0", "0.0.1", False),
    ],
)
def test_the_versions_that_an_entry_means_are_denied(versions: str, version: str, *, denied: bool) -> None:
    check(f"pkg:npm/widget@{versions}", {"name": "widget", "purl": f"pkg:npm/widget@{version}"}, denied=denied)


@pytest.mark.parametrize("has_purl", [True, False])
@pytest.mark.parametrize(
    ("entry", "module", "denied"),
    [
        (f"{WIDGET}@>=5.0.0,<5.2.2", f"{WIDGET}/v5@v5.2.1", True),
        (f"{WIDGET}@>=5.0.0,<5.2.2", f"{WIDGET}/v5@v5.2.2", False),
        (f"{WIDGET}@>=5.0.0,<5.2.2", "example.com/acme/gadget/v5@v5.2.1", False),
        (f"{WIDGET}@v5.2.1", f"{WIDGET}/v5@v5.2.1", True),
        (f"{WIDGET}@*", f"{WIDGET}/v12@v12.0.1", True),
        (WIDGET, f"{WIDGET}/v5@v5.2.1", False),
        (f"{WIDGET}@<5.2.2", f"{WIDGET}/v5@(devel)", True),
        (f"{WIDGET}@<1.2.2", f"{WIDGET}/v5@(devel)", False),
        (f"{WIDGET}/v5@<5.2.2", f"{WIDGET}/v4@v4.5.2", False),
        (f"{WIDGET}/v5@>=4.1.0,<5.2.2", f"{WIDGET}/v4@v4.5.2", True),
        (f"{WIDGET}/v5@>=3.0.0,<5.2.2", f"{WIDGET}@v3.2.0+incompatible", True),
        (f"{WIDGET}/v5@<5.2.2", f"{WIDGET}@v3.2.0+incompatible", False),
        (f"{WIDGET}/v4@>=4.1.0", f"{WIDGET}/v5@v5.2.1", False),
        ("gopkg.in/yaml@<3.0.1", "gopkg.in/yaml.v3@v3.0.0", True),
        ("gopkg.in/yaml", "gopkg.in/yaml.v2@v2.4.0", True),
        ("gopkg.in/yaml.v2", "gopkg.in/yaml.v3@v3.0.0", False),
        (f"{WIDGET}/v5@>=5.1.0,<5.2.2", f"{WIDGET}/v5@v5.0.0-{COMMIT}", True),
        (f"{WIDGET}/v5@>=5.1.0,<5.2.2", f"{WIDGET}/v5@v5.0.0-00010101000000-000000000000", True),
        (f"{WIDGET}/v5@>=5.1.0,<5.2.2", f"{WIDGET}/v5@v5.0.1-0.{COMMIT}", False),
        (f"{WIDGET}/v5@<v5.0.0-20250101120000-0123456789ab", f"{WIDGET}/v5@v5.0.0-{COMMIT}", False),
    ],
)
def test_a_go_module_is_denied_in_the_major_versions_of_the_bounds(
    entry: str, module: str, *, denied: bool, has_purl: bool
) -> None:
    name, _, version = module.partition("@")
    purl = {"purl": f"pkg:golang/{module}"} if has_purl else {}
    check(f"pkg:golang/{entry}", {"name": name, "version": version, **purl}, denied=denied)


def test_a_pattern_denies_other_major_versions_too() -> None:
    module = {"name": f"{WIDGET}/v5", "purl": f"pkg:golang/{WIDGET}/v5@v5.2.1"}
    check("pkg:golang/*/widget@*", module, denied=True)
    check("pkg:golang/*/widget/v4@>=4.0.0,<5.2.2", module, denied=True)
