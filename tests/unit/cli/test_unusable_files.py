"""A path or file that cannot be used is wrong input: exit status 2 and a message, without a traceback or a Python name."""

import re
from pathlib import Path

import pytest

from tests.support.drivers.commandline import run

TOO_LONG = "n" * 300


@pytest.mark.parametrize(
    "arguments",
    [
        ("verify", "-f", TOO_LONG, "--policy", "policies/company-key"),
        ("verify", "registry.example.com/a:1", "--kubeconfig", TOO_LONG),
        ("crds", "--check", TOO_LONG),
        ("test", TOO_LONG),
        ("serve", "--policies", TOO_LONG),
    ],
)
def test_a_path_that_cannot_be_looked_up_is_wrong_input(arguments: tuple[str, ...]) -> None:
    ran = run(*arguments)
    assert ran.code == 2
    assert re.search(f"{TOO_LONG} cannot be (used|read): found File name too long$", ran.err), ran.err


def test_a_loop_of_symbolic_links_is_named(tmp_path: Path) -> None:
    (tmp_path / "loop").symlink_to(tmp_path / "loop")
    ran = run("lint", tmp_path / "loop")
    assert (ran.code, ran.err) == (2, f"sigward: error: {tmp_path}/loop cannot be read: found a loop of symbolic links\n")


@pytest.mark.parametrize(
    ("content", "found"),
    [("null", "null"), ("[]", "a list"), ('""', "a string"), ("true", "a boolean"), ("1", "a number"), ("1.5", "a number")],
)
def test_a_message_names_the_json_type(tmp_path: Path, content: str, found: str) -> None:
    (tmp_path / "artifacts.json").write_text(content)
    ran = run("batch", tmp_path / "artifacts.json")
    assert (ran.code, ran.err.endswith(f"is not a JSON object: found {found}\n")) == (2, True), ran.err


def test_the_message_about_an_object_without_a_name_has_no_gap(tmp_path: Path) -> None:
    path = tmp_path / "pod.yaml"
    path.write_text("{apiVersion: v1, kind: Pod, spec: {}}")
    ran = run("verify", "-f", path, "--policy", "policies/company-key")
    assert (ran.code, ran.err) == (2, f"sigward: error: {path}:1: Pod: /metadata: must be an object: found nothing\n")


def test_the_message_about_a_trusted_root_names_it_once(tmp_path: Path) -> None:
    path = tmp_path / "root.json"
    path.write_text("{}")
    ran = run("verify-bundle", "--bundle", path, "--key", path, "--trusted-root", path, path)
    assert (ran.code, ran.err) == (
        2,
        f"sigward: error: trusted root {path.name}: document.mediaType must be a string: found null\n",
    )
