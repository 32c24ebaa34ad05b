"""`sigward import`, then `sigward verify` with its output: the verdicts of tests/data/migration/."""

from pathlib import Path

import pytest
import yaml

from controller.tools.demo.openpgp import ExtensionRegistry
from tests.support.builders.migration import CASES, OPTED_IN, MigrationCase, Signers
from tests.support.drivers.commandline import sigward


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES, ids=str)
async def test_verdicts_of_the_imported_policies(case: MigrationCase, tmp_path: Path) -> None:
    async with ExtensionRegistry() as registry:
        world = Signers(registry.host, tmp_path)
        without = [f"--without={check}" for check in case.without]
        imported = await sigward("import", *world.write(case.documents), "--root", tmp_path, *without, *case.flags)
        assert imported.code == case.status, imported.err
        assert [note for note in case.notes if note not in imported.err] == []
        assert "is unknown" not in imported.err
        secret = {
            "metadata": {"name": "alice", "namespace": "cosign-system"},
            "data": {"cosign.pub": world.values["alice64"]},
        }
        cluster = [
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": OPTED_IN}},
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "lab"}},
            {"apiVersion": "v1", "kind": "Secret", **secret},
        ]
        policies = tmp_path / "policies.yaml"
        policies.write_text(yaml.safe_dump_all(cluster) + imported.out, encoding="utf-8")

        for description, verdicts in case.verdicts.items():
            image, flags = world.push(registry, description)
            flags += ["--unmatched=allow", f"--insecure-registry={registry.host}", "--output=json"]
            ran = await sigward("verify", image, "--policy", policies, *flags)
            assert ran.code in {0, 1}, ran.out
            assert ran.document["images"][0]["verdict"] == verdicts.split()[-1], f"{description}\n{imported.out}"
