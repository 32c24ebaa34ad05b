"""The Dockerfile: only locked packages, an unprivileged user, and a read-only file system."""

import fnmatch
import json
import re
import tomllib
from pathlib import Path

import pytest
import yaml

from controller.cli import main
from tests.support.drivers import chart

ROOT = Path(__file__).parents[3]
Instruction = tuple[str, str]


def stages() -> list[list[Instruction]]:
    """Return the instructions per stage, with the arguments on a single line and without lines before the first stage."""
    text = re.sub(r"^#.*\n", "", (ROOT / "Dockerfile").read_text(encoding="utf-8"), flags=re.MULTILINE)
    found: list[list[Instruction]] = []
    for line in re.sub(r"\s*\\\n\s*", " ", text).splitlines():
        name, _, arguments = line.partition(" ")
        if name == "FROM":
            found.append([])
        if name and found:
            found[-1].append((name, arguments))
    return found


def of(stage: list[Instruction], name: str) -> list[str]:
    return [arguments for each, arguments in stage if each == name]


def test_the_final_stage_has_no_build_tools_and_the_same_base() -> None:
    build, final = stages()
    assert of(build, "FROM") == ["${BASE} AS build"]
    assert of(final, "FROM") == ["${BASE}"]
    assert of(final, "RUN") == []  # nothing of the last stage needs a shell
    assert of(final, "COPY") == ["--from=build /opt/sigward /opt/sigward"]


def test_only_packages_with_a_hash_in_the_lock_file_are_installed() -> None:
    (build, _) = stages()
    commands = [command.strip() for run in of(build, "RUN") for command in run.split("&&")]
    (fetched, *rest) = [command for command in commands if " pip" in command and "--without-pip" not in command]
    assert "--require-hashes" in fetched
    assert "-r requirements.lock" in fetched
    assert "--only-binary=:all:" in fetched
    assert all("--no-index" in command for command in rest)
    assert not [name for stage in stages() for name, _ in stage if name == "ADD"]


def test_the_image_has_every_extra() -> None:
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["optional-dependencies"]
    (build, _) = stages()
    (asked,) = re.findall(r"sigward\[([a-z,-]+)\]", " ".join(of(build, "RUN")))
    assert asked.split(",") == sorted(extras)


def test_the_image_runs_as_the_charts_user_and_starts_without_a_shell(capsys: pytest.CaptureFixture[str]) -> None:
    final = stages()[-1]
    (user,) = of(final, "USER")
    security = yaml.safe_load((chart.CHART / "values.yaml").read_text(encoding="utf-8"))["podSecurityContext"]
    assert user == f"{security['runAsUser']}:{security['runAsGroup']}"
    assert json.loads(of(final, "ENTRYPOINT")[0]) == ["/opt/sigward/bin/sigward"]
    with pytest.raises(SystemExit) as ended:
        main(json.loads(of(final, "CMD")[0]))
    assert ended.value.code == 0
    capsys.readouterr()


def test_malloc_arenas_are_limited_and_no_bytecode_is_written_at_run_time() -> None:
    build, final = stages()
    variables = dict(pair.split("=", 1) for pair in of(final, "ENV")[0].split())
    assert variables["MALLOC_ARENA_MAX"] == "2"
    assert variables["PYTHONDONTWRITEBYTECODE"] == "1"
    assert any("compileall" in run for run in of(build, "RUN"))


def test_the_ports_equal_those_of_the_chart() -> None:
    ports = {port["containerPort"] for port in chart.one("Deployment")["spec"]["template"]["spec"]["containers"][0]["ports"]}
    assert {int(port) for port in of(stages()[-1], "EXPOSE")[0].split()} == ports


def test_the_build_context_has_only_the_copied_files() -> None:
    lines = (ROOT / ".dockerignore").read_text(encoding="utf-8").splitlines()
    allowed = [line[1:] for line in lines if line.startswith("!")]
    assert lines[1] == "*"
    copied = [name for arguments in of(stages()[0], "COPY") for name in arguments.split()[:-1]]
    assert sorted(copied) == sorted(allowed)
    assert not fnmatch.filter(allowed, ".*")
