"""Rows for policies, workloads, files and flags."""

import json
import sys
from collections.abc import Iterator
from functools import partial
from typing import Final

import pytest

from controller.base.errors import Code
from controller.tools.demo import payloads
from tests.support.builders.policies import config_map, namespace
from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority
from tests.support.tables.advice.scenario import OTHER, RELEASE, Result, Scenario, Table

TABLE: Final = Table()


@TABLE.row(Code.INVALID_REFERENCE)
def capital_letters(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.name = scenario.name.upper()
    yield
    scenario.name = scenario.name.lower()


@TABLE.row(Code.INVALID_POLICY)
def unknown_field(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.spec["mod"] = "Enforce"
    yield
    scenario.spec["mode"] = scenario.spec.pop("mod")


@TABLE.row(Code.LIMIT_EXCEEDED)
def policy_with_too_many_keys(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.limits["keysPerPolicy"] = 1
    scenario.spec["authorities"] = [authority("release", RELEASE, OTHER)]
    yield
    scenario.spec["authorities"] = [authority("release", RELEASE)]


@TABLE.row(Code.INVALID_KEY)
def no_pem(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.spec["authorities"][0]["keys"] = [{"pem": "cosign.pub"}]
    yield
    scenario.spec["authorities"] = [authority("release", RELEASE)]


@TABLE.row(Code.KEY_UNAVAILABLE)
def missing_config_map(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.spec["authorities"][0]["keys"] = [{"configMapKeyRef": {"namespace": "sec", "name": "keys", "key": "pub"}}]
    yield
    scenario.documents.append(config_map("keys", pub=RELEASE.public_pem).value)


@TABLE.row(Code.NOT_INSTALLED)
def missing_extra(scenario: Scenario) -> Iterator[None]:
    vendor = scenario.trust_vendor()
    scenario.lookaside.add(scenario.image, vendor.signature(scenario.image))
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(sys.modules, "pysequoia", None)
        yield


@TABLE.row(Code.UNMATCHED)
def no_policy(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.settings["unmatchedImages"] = "Deny"
    scenario.spec["match"] = {"images": ["*/other/**"]}
    yield
    scenario.spec["match"]["images"].append("*/shop/**")


@TABLE.row(Code.NOT_PINNED)
def pod_with_a_tag(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.kind, scenario.settings["unpinned"] = "Pod", "Deny"
    yield
    scenario.name += f"@{scenario.image.digest}"


@TABLE.row(Code.NAMESPACE_UNKNOWN, "add a v1 Namespace `shop` with its labels")
def unknown_labels(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.spec["match"] = {"images": ["*/**"], "namespaceSelector": {"matchLabels": {"tier": "prod"}}}
    scenario.use_command("verify", scenario.name, "-n", "shop", *scenario.flags())
    yield
    scenario.documents.append(namespace("shop", tier="prod").value)
    scenario.use_command("verify", scenario.name, "-n", "shop", *scenario.flags())


@TABLE.row(Code.UNKNOWN_KIND)
def custom_kind(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    rollout = {**workload("Deployment", pod_spec(scenario.name)), "apiVersion": "example.com/v1", "kind": "Rollout"}
    scenario.request = {"kind": {"group": "example.com", "version": "v1", "kind": "Rollout"}, "object": rollout}
    yield
    scenario.settings["imagePaths"] = [{"group": "example.com", "kind": "Rollout", "template": "/spec/template"}]


@TABLE.row(Code.INVALID_REVIEW)
def unknown_operation(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.request["operation"] = "MAKE"
    yield
    scenario.request["operation"] = "CREATE"


@TABLE.row(Code.INVALID_MANIFEST)
def containers_are_no_list(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.request["object"] = workload("Deployment", {"containers": {"name": "web", "image": scenario.name}})
    yield
    scenario.request.clear()


@TABLE.row(Code.INVALID_USAGE, "did you mean -f")
def manifest_without_flag(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    manifest = scenario.write("web.yaml", workload("Deployment", pod_spec(scenario.name)))
    scenario.use_command("verify", manifest, *scenario.flags())
    yield
    scenario.use_command("verify", "-f", manifest, *scenario.flags())


@TABLE.row(Code.INVALID_SETTINGS, "unmatchedImages")
def misspelled_setting(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.settings["unmatchedImage"] = "Deny"
    scenario.use_command("verify", scenario.name, *scenario.flags())
    yield
    scenario.settings["unmatchedImages"] = scenario.settings.pop("unmatchedImage")
    scenario.use_command("verify", scenario.name, *scenario.flags())


@TABLE.row(Code.INVALID_FILE, "cosign.pub", "No such file")
def missing_key_file(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.use_command(
        "verify", scenario.name, "--key", scenario.folder / "cosign.pub", "--insecure-registry", scenario.registry.host
    )
    yield
    (scenario.folder / "cosign.pub").write_text(RELEASE.public_pem, encoding="utf-8")


@TABLE.row(Code.NOT_RECORDED, "again, with its policies")
def image_is_not_in_the_record(scenario: Scenario) -> Iterator[None]:
    async def record_and_test(image: str, record: str) -> Result:
        assert (await sigward("record", image, *scenario.flags(), "-o", scenario.folder / record)).code == 0
        tests = [{"name": "signed", "image": scenario.name, "expect": {"verdict": "Allow"}}]
        scenario.use_command(
            "test", scenario.write("sigward-test.yaml", {"policies": ["policies.yaml"], "record": record, "tests": tests})
        )
        return await scenario.ask()

    scenario.sign()
    scenario.ask = partial(record_and_test, str(scenario.images.image("shop/cart", "1").reference), "old")
    yield
    scenario.ask = partial(record_and_test, scenario.name, "new")


@TABLE.row(Code.NOT_SUPPORTED_YET, "an identity works only for images", "expected public_key")
def file_with_an_identity(scenario: Scenario) -> Iterator[None]:
    def verify_with(**signer: str) -> None:
        entry = {"type": "file", "path": str(file), "signature": str(signature), **signer}
        (scenario.folder / "batch.json").write_text(json.dumps({"artifacts": [entry]}), encoding="utf-8")
        scenario.use_command("batch", scenario.folder / "batch.json")

    file, signature = scenario.write("tool.yaml", "content"), scenario.folder / "tool.sig"
    signature.write_text(payloads.signature(file.read_bytes(), RELEASE), encoding="utf-8")
    verify_with(identity="ann@example.com", issuer="https://issuer.example")
    yield
    verify_with(public_key=RELEASE.public_pem)
