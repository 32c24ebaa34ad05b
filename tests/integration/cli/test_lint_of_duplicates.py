"""`lint` reports an object that two files define, and calls neither copy harmless."""

from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from controller.messages.install_steps import WITH_GIT
from controller.policy.lint import RULES
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
from tests.support.signers.keys import signing_key

MATCH: Final = {"images": ["registry.example.com/shop/**"]}
ENFORCED: Final = policy(match=MATCH, authorities=[authority("release", signing_key("release"))])
AUDITED: Final = {**ENFORCED, "spec": {**ENFORCED["spec"], "mode": "Audit"}}
UNSIGNED: Final = policy(match=MATCH, require=[{"name": "any", "unsafeAllowUnsigned": {"reason": "a test"}}])


def write(path: Path, document: dict[str, Any]) -> Path:
    path.parent.mkdir(exist_ok=True)
    path.write_text(yaml.safe_dump(document), encoding="utf-8")
    return path


@pytest.mark.parametrize("names_files", [True, False])
async def test_a_copy_in_another_directory_is_a_warning_that_never_fails(tmp_path: Path, *, names_files: bool) -> None:
    files = [write(tmp_path / name / "p.yaml", ENFORCED) for name in ("prod", "staging")]
    done = await sigward("lint", "--strict", "-o", "json", *(files if names_files else [each.parent for each in files]))
    (finding,) = done.document["findings"]
    assert (done.code, finding["rule"], finding["severity"]) == (0, "duplicate-name", "Warning")
    assert all(str(file) in str(finding) for file in files)


@pytest.mark.parametrize("laxer", [AUDITED, UNSIGNED])
async def test_a_laxer_copy_is_not_called_harmless(tmp_path: Path, laxer: dict[str, Any]) -> None:
    files = write(tmp_path / "cart" / "a.yaml", ENFORCED), write(tmp_path / "pay" / "b.yaml", laxer)
    done = await sigward("lint", "-o", "json", *files)
    (compared,) = (each for each in done.document["findings"] if each["found"] == "policy corp")
    assert (done.code, "can replace it" in compared["why"]) == (0, True)


async def test_a_file_that_is_named_twice_has_no_copy(tmp_path: Path) -> None:
    file = write(tmp_path / "p.yaml", ENFORCED)
    assert (await sigward("lint", "-o", "json", tmp_path, file)).document["findings"] == []


async def test_a_copy_in_the_same_directory_is_an_error(tmp_path: Path) -> None:
    write(tmp_path / "a.yaml", ENFORCED)
    write(tmp_path / "b.yaml", AUDITED)
    assert (await sigward("lint", tmp_path)).code == 2


@pytest.mark.parametrize("first", ["a.yaml", "cart/a.yaml"])
async def test_a_copy_in_a_subdirectory_is_the_warning_that_the_step_for_git_names(tmp_path: Path, first: str) -> None:
    files = write(tmp_path / first, ENFORCED), write(tmp_path / "pay" / "b.yaml", ENFORCED)
    done = await sigward("lint", "--strict", "-o", "json", tmp_path)
    (finding,) = done.document["findings"]
    assert (done.code, f"without the warning {finding['rule']}" in WITH_GIT) == (0, True)
    assert all(str(file) in str(finding) for file in files)
    assert (await sigward("lint", "--ignore", "duplicate-name", "-o", "json", tmp_path)).document["findings"] == []


def test_the_steps_for_git_lose_neither_a_file_nor_a_revocation() -> None:
    assert "kustomization.yaml" in WITH_GIT, "Kustomize skips a file that is not listed, and lint does not notice that"
    assert all("revocation" in step for step in (WITH_GIT, str(RULES["duplicate-name"])))
