"""The content of the image, and the commands that need no extra."""

import json
import shutil
import subprocess
from pathlib import Path

from controller import __version__
from tests.image.container import Container, Image
from tests.support.drivers.signing import RELEASE

POLICIES = Path(__file__).parents[2] / "policies"
IMPORT_EVERYTHING = """
import importlib, os, pkgutil, sys, controller
for module in pkgutil.walk_packages(controller.__path__, "controller."):
    importlib.import_module(module.name)
cached = (getattr(module.__spec__, "cached", None) for module in list(sys.modules.values()) if hasattr(module, "__spec__"))
print(len(sys.modules) > 1000, [path for path in cached if path and not os.path.exists(path)])
"""


def test_the_image_has_this_version(container: Container) -> None:
    assert __version__ in container.run("--version")


def test_the_image_has_the_notice_and_the_licenses_that_it_names(image: Image) -> None:
    assert "sequoia-openpgp" in (image.root / "opt/sigward/NOTICE").read_text(encoding="utf-8")
    assert {"LGPL-2", "MPL-2.0"} <= {each.name for each in (image.root / "usr/share/common-licenses").iterdir()}


def test_the_demo_admits_and_refuses(container: Container) -> None:
    output = container.run("demo", "--all")
    assert "NoEvidence" in output
    assert "Traceback" not in output


def test_the_image_has_the_templates_of_the_report(container: Container) -> None:
    container.run("demo", "--only", "unsigned", "--report", "report.html")
    assert "0 of 5 workloads are verified" in Path("report.html").read_text(encoding="ascii")


def test_the_example_policies_give_their_recorded_verdicts(container: Container) -> None:
    shutil.copytree(POLICIES, "policies")
    assert "company-key" in container.run("test", "policies", "--require-coverage")


def test_an_expression_with_extensions_is_compiled(container: Container) -> None:
    expression = "[1, 2].all(i, v, i < v) && 'a-b'.split('-')[?0].orValue('') == 'a'"
    Path("policy.yaml").write_text(f"""
apiVersion: sigward.dev/v1alpha1
kind: ClusterTrustPolicy
metadata: {{name: corp}}
spec:
  match:
    images: ["127.0.0.1:1/**"]
    matchConditions: [{{name: always, expression: "{expression}"}}]
  authorities: [{{name: release, keys: [{{pem: {json.dumps(RELEASE.public_pem)}}}]}}]
""")
    Path("wrong.yaml").write_text(Path("policy.yaml").read_text().replace("split", "splat"))
    container.run("lint", "policy.yaml")
    with container.started("lint", "wrong.yaml") as process:
        assert process.wait() != 0
    assert "splat" in container.output()


def test_every_module_is_imported_from_bytecode(container: Container) -> None:
    assert container.run("-W", "error", "-c", IMPORT_EVERYTHING, program="python") == "True []\n"


def test_the_product_takes_at_most_200_mib(image: Image) -> None:
    used = subprocess.check_output(["du", "--summarize", "--block-size=1M", image.root / "opt" / "sigward"], text=True)
    assert int(used.split()[0]) <= 200
