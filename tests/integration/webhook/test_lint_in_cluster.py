"""The rules of `lint` in a cluster: warnings when an object is applied, and conditions in its status."""

from pathlib import Path
from typing import Any

import pytest

from controller.operator.reverification import failing_workloads
from tests.support.builders.policies import config_map, exception
from tests.support.drivers.cluster import CTP, condition, operating, put_installation
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import policy
from tests.support.drivers.webhook_in_cluster import named, put, until, webhook_in_cluster
from tests.support.scenes.lint_in_cluster import SETTINGS, rules, warnings
from tests.support.servers.apiserver import ApiServer, cut_off
from tests.support.signers.keys import signing_key
from tests.support.tables.lint import CASES, DIGEST, IN_CONFIG_MAP, ONE, OTHER, Documents, corp

KEYS = config_map("keys", "shop", pub=signing_key("release").public_pem).value
IN_A_CLUSTER = [case for case in CASES if case[0] not in {"invalid", "exception-without-age"}]


def tenant(namespace: str, name: str = "own", **spec: Any) -> dict[str, Any]:
    return corp(name, kind="TrustPolicy", namespace=namespace, **spec)


@pytest.mark.parametrize(("rule", "wrong", "right"), IN_A_CLUSTER, ids=[case[0] for case in IN_A_CLUSTER])
def test_every_rule_applies_in_a_cluster(rule: str, wrong: Documents, right: Documents) -> None:
    assert rule in rules(wrong)
    assert rule not in rules(right)


@pytest.mark.slow
async def test_a_mistake_is_a_warning_and_its_correction_is_not(api: ApiServer, tmp_path: Path) -> None:
    put(api, corp())
    mistakes = {
        "spec.match.images[0]: registry.example.com/shop/.*": corp(match={"images": ["registry.example.com/shop/.*"]}),
        "does not match registry.example.com/team/app": corp(match={"images": ["registry.example.com/*"]}),
        "spec.policies: crop; expected corp": exception(policies=["crop"]).value,
        "ConfigMap shop/keys does not exist": IN_CONFIG_MAP,
        "this TrustRoot does not exist": corp(authorities=[{**ONE, "trustRoot": "absent"}]),
    }
    async with webhook_in_cluster(api, tmp_path, SETTINGS) as webhook:
        for text, document in mistakes.items():
            assert text in await warnings(webhook, document)
        put(api, KEYS)
        for document in (corp(), IN_CONFIG_MAP, exception(policies=["corp"], requirements=["signed"]).value):
            assert await warnings(webhook, document) == ""


async def test_a_warning_has_the_right_spelling_of_versions_and_constants(api: ApiServer, tmp_path: Path) -> None:
    require = [
        {"name": "bill", "onMissing": "Deny", "sbom": {"packages": {"deny": ["pkg:npm/widget@4.1.0-4.1.2"]}}},
        {"name": "new", "config": {"validations": [{"expression": "now - config.created < duration('180d')"}]}},
    ]
    async with webhook_in_cluster(api, tmp_path, SETTINGS) as webhook:
        shown = await warnings(webhook, corp(require=require))
    assert "instead of @>=4.1.0,<=4.1.2" in shown
    assert "instead of duration('4320h')" in shown


async def test_a_policy_is_accepted_while_its_keys_cannot_be_read(api: ApiServer, tmp_path: Path) -> None:
    put(api, KEYS)
    async with webhook_in_cluster(api, tmp_path, SETTINGS) as webhook, cut_off(api):
        assert "does not exist" not in await warnings(webhook, IN_CONFIG_MAP)


async def test_a_trust_policy_is_compared_only_within_its_namespace(api: ApiServer, tmp_path: Path) -> None:
    put(api, tenant("bank", "private", require=[{"name": "listed", "digests": [DIGEST]}]))
    listed = [{"name": "listed", "digests": [OTHER]}]
    async with webhook_in_cluster(api, tmp_path, SETTINGS) as webhook:
        assert "bank/private" in await warnings(webhook, tenant("bank", require=listed))
        assert "private" not in await warnings(webhook, tenant("shop", require=listed))
        assert "private" not in await warnings(webhook, corp(require=listed))


async def test_the_work_for_costly_patterns_is_limited(api: ApiServer, tmp_path: Path) -> None:
    patterns = [f"registry.example.com/**a*{number}*b**c" for number in range(100)]
    async with webhook_in_cluster(api, tmp_path, SETTINGS) as webhook:
        costly = tenant("shop", match={"images": patterns, "excludeImages": patterns})
        assert "limits.lintSteps" in await warnings(webhook, costly)
        many = [f"registry.example.com/team{number}/**" for number in range(100)]
        assert await warnings(webhook, tenant("shop", match={"images": many, "excludeImages": [f"{many[0]}-dev"]})) == ""


async def test_conditions_follow_the_objects_that_they_depend_on(api: ApiServer, tmp_path: Path) -> None:
    def reasons(plural: str, name: str) -> list[str]:
        return [condition(api, plural, name, kind).get("reason", "") for kind in ("Ready", "LintPassed")]

    put_installation(api)
    put(api, named("shop"), exception(policies=["corp"]).value, exception("partly", policies=["corp", "absent"]).value)
    put(api, exception("misspelled", requirements=["singed"]).value)
    async with operating(api, tmp_path):
        await until(lambda: reasons("trustexceptions", "outage") == ["NoEffect", "ExceptionNamesNothing"])
        put(api, IN_CONFIG_MAP)
        await until(lambda: reasons("trustexceptions", "outage") == ["Active", "NoMistakes"])
        await until(lambda: reasons("trustexceptions", "partly") == ["Active", "ExceptionNamesNothing"])
        await until(lambda: reasons("trustexceptions", "misspelled") == ["NoEffect", "ExceptionNamesNothing"])
        await until(lambda: reasons(CTP, "corp")[1] == "TrustUnavailable")
        put(api, KEYS)
        await until(lambda: reasons(CTP, "corp") == ["InForce", "NoMistakes"])


async def test_the_status_command_shows_the_findings(api: ApiServer, tmp_path: Path) -> None:
    put_installation(api)
    put(api, corp(), corp("wrong", match={"images": ["registry.example.com/shop/.*"]}))
    async with operating(api, tmp_path):
        await until(lambda: all(condition(api, CTP, name, "Warning") for name in ("corp", "wrong")))
        await until(lambda: all(failing_workloads.decode(each).complete for each in api.all("configmaps")))
        command = ("status", "--kubeconfig", str(api.kubeconfig(tmp_path)))
        resources = (await sigward(*command, "-o", "json")).document["resources"]
        assert {each["name"]: len(each["mistakes"]) for each in resources} == {"corp": 0, "wrong": 1}
        shown = await sigward(*command)
    assert "spec.match.images[0]" in shown.out
    assert shown.lines[-1].startswith("warnings (2), resources with likely mistakes (1)")


@pytest.mark.parametrize(
    ("images", "beside", "is_mistake"),
    [
        (["registry.example.com/vendor/db", "registry.example.com/vendor/cache"], [], False),
        pytest.param(["registry.example.com/vendor/db", "registry.example.com/other/**"], [], True, marks=pytest.mark.slow),
        pytest.param(["registry.example.com/vendor/db"], [corp()], True, marks=pytest.mark.slow),
    ],
    ids=["exact names", "a wildcard", "another finding"],
)
async def test_unsigned_images_of_named_repositories_are_not_a_likely_mistake(
    api: ApiServer, tmp_path: Path, images: list[str], beside: Documents, *, is_mistake: bool
) -> None:
    put_installation(api)
    allowed = [{"name": "unsigned", "unsafeAllowUnsigned": {"reason": "the vendor does not sign\n"}}]
    put(api, policy("vendors", match={"images": images}, require=allowed, unsafeKeepTag={"reason": "compared"}), *beside)
    async with operating(api, tmp_path):
        await until(lambda: all(condition(api, CTP, each["metadata"]["name"], "Warning") for each in api.all(CTP)))
        await until(lambda: all(failing_workloads.decode(each).complete for each in api.all("configmaps")))
        shown = await sigward("status", "--kubeconfig", str(api.kubeconfig(tmp_path)))
    assert condition(api, CTP, "vendors", "LintPassed")["status"] == "False"
    assert ("[allows-unsigned]" in shown.out, "[keeps-tag]" in shown.out) == (True, True)
    assert "no problem found" in shown.lines[-1].replace("no other", "no")
    assert ("likely mistakes (1)" in shown.lines[-1]) is is_mistake
