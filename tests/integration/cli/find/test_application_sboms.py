"""The example policy for licenses, `packages.deny` and `find`, with whole SBOMs by the real Syft and Trivy.

`tests/data/applications/README.md` describes the images.
"""

import re
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from controller.base.errors import Code
from controller.gate.decision.report import Report, Verdict
from controller.messages.causes import deciding_causes
from controller.messages.sentences import sentence
from tests.support.builders.evidence import IMAGE
from tests.support.builders.policies import policy_document, reason_codes, spec, verdict
from tests.support.builders.scans import signed_document
from tests.support.builders.tool_documents.applications import RECORDINGS, Recording, example_requirements
from tests.support.drivers.commandline import run
from tests.support.scenes.find import SearchScene

ROOT: Final = Path(__file__).parents[4]
UNDER_AGPL: Final = {"ghostscript": "ghostscript 10.", "pymupdf": "pymupdf 1.26.3"}
WITH_DEBIAN: Final = {recording.image for recording in RECORDINGS} - {"go"}
PRESENT: Final = {
    "pkg:deb/xz-utils@5.4.1": WITH_DEBIAN,  # the source package of liblzma5
    "pkg:pypi/flask@3.1.2": {"flask", "pymupdf"},
    "pkg:npm/express@5.1.0": {"express"},
    "pkg:maven/org.springframework/spring-web@<6.3": {"java"},
    "pkg:golang/github.com/go-chi/chi/v5@5.2.3": {"go"},
}
"""A package of each ecosystem, and the images into which `build.sh` installs it."""


def evaluated(recording: Recording, requirements: list[dict[str, Any]]) -> Report:
    evidence = signed_document(recording.predicate_type, recording.document(IMAGE))
    return verdict(policy_document(spec(require=requirements)), evidence)


@pytest.mark.slow
@pytest.mark.parametrize("recording", RECORDINGS, ids=str)
def test_the_example_admits_applications_and_names_a_package_under_the_agpl(recording: Recording) -> None:
    report = evaluated(recording, example_requirements())
    causes = [sentence(cause).lower() for cause in deciding_causes(report)]
    if recording.image in UNDER_AGPL:
        assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.LICENSE_DENIED})
        assert (UNDER_AGPL[recording.image] in causes[0], deciding_causes(report)[0].requirements[0]) == (True, "never"), (
            causes
        )
    elif (recording.image, recording.tool) == ("go", "trivy"):  # unlike Syft, it states no license for the standard library
        assert (report.verdict, "states no license for any package" in causes[0]) == (Verdict.WARN, True)
    else:
        assert (report.verdict, causes) == (Verdict.ALLOW, [])


@pytest.mark.slow
@pytest.mark.parametrize("recording", RECORDINGS, ids=str)
def test_a_package_of_each_ecosystem_is_denied(recording: Recording) -> None:
    requirements = [{"name": f"no-{index}", "sbom": {"packages": {"deny": [entry]}}} for index, entry in enumerate(PRESENT)]
    codes = [result.reason and result.reason.code for result in evaluated(recording, requirements).policies[0].requirements]
    assert codes == [Code.PACKAGE_DENIED if recording.image in images else None for images in PRESENT.values()]


@pytest.mark.slow
async def test_find_lists_the_images_with_a_package_or_license(scene: SearchScene) -> None:
    workloads = {str(recording).replace(".", "-"): recording for recording in RECORDINGS}
    for name, recording in workloads.items():
        image = scene.image(name)
        scene.attest(image, recording.predicate_type, recording.document(image.digest))

    def of(*images: str) -> list[str]:
        return sorted(name for name, recording in workloads.items() if recording.image in images)

    for entry, images in PRESENT.items():
        assert await scene.answer("--package", entry) == (1, of(*images), []), entry
    assert await scene.answer("--license", "AGPL-*") == (1, of(*UNDER_AGPL), ["go-trivy-cyclonedx", "go-trivy-spdx"])


def test_the_guide_shows_the_example_and_it_passes_a_strict_lint() -> None:
    guide = (ROOT / "docs/guides/policies/writing-policies.md").read_text(encoding="utf-8")
    block = re.findall(r"```yaml\n(.*?)```", guide.partition("## Allow only certain licenses")[2], re.DOTALL)[0]
    assert yaml.safe_load(block)["require"] == example_requirements()
    assert run("lint", "--strict", ROOT / "policies/permitted-licenses/policy.yaml").code == 0
