"""Tests alerting rules with promtool, by default against the scenes for the chart's alerts."""

import subprocess
from pathlib import Path

from tests.interop.tools import environment

SCENES = Path(__file__).with_name("alerts.yaml")


def run_promtool(promtool: str, folder: Path, rules: str, scenes: str = "") -> "subprocess.CompletedProcess[str]":
    (folder / "rules.yaml").write_text(rules, encoding="utf-8")
    scenes = f"rule_files: [rules.yaml]\n{scenes or SCENES.read_text(encoding='utf-8')}"
    (folder / "scenes.yaml").write_text(scenes, encoding="utf-8")
    command = [promtool, "test", "rules", "scenes.yaml"]
    return subprocess.run(
        command, cwd=folder, env=environment(folder), capture_output=True, text=True, check=False, timeout=600
    )
