"""Long refusals keep the help and the command, and say nothing twice."""

import yaml

from controller.base.errors import Code, Reason
from controller.base.settings import parse
from controller.base.structs import replace
from controller.gate.admission.review import MAX_MESSAGE
from controller.gate.decision.report import Verdict
from controller.messages.denial import message
from controller.policy.compile.compiled import Help, PolicyId
from tests.support.builders import reports
from tests.support.drivers import chart


def test_the_longest_refusal_ends_with_the_help_and_the_whole_command() -> None:
    names = [f"r.example/{'a' * 240}{number}:{'1' * 128}@sha512:{'0' * 128}" for number in range(50)]
    denied = []
    for number, name in enumerate(names):
        failed = reports.failed(Reason(Code.WRONG_KEY, f"{number} " * 2000))
        failed = replace(failed, help=Help(f"{number:0200}", "u" * 200))
        denied.append(replace(reports.image_report(Verdict.DENY, failed, image=name), labels=(("tier", "db"),)))
    text = message(denied, Help("m" * 200, "g" * 200))
    assert len(text) <= MAX_MESSAGE
    assert "\nNext: " in text
    assert text.endswith(f"<{'g' * 200}>\nFor the platform team: sigward explain {names[0]} {names[1]} --label tier=db")


def test_an_image_in_two_containers_under_two_policies_is_explained_once() -> None:
    ask = Help("ask #platform")
    again = replace(reports.WRONGLY_SIGNED, name="again")
    policies = (
        reports.policy_result(reports.WRONGLY_SIGNED),
        reports.policy_result(again, identity=PolicyId("TrustPolicy", "shop", "own")),
    )
    denied = [reports.image_report(Verdict.DENY, *(replace(each, help=ask) for each in policies), number=n) for n in (0, 1)]
    text = message(denied, ask)
    assert [text.count(part) for part in ("cosign sign", "Next: ", "#platform", "policy shop/own")] == [1, 1, 1, 1]
    assert "(container web-1) for the same reasons." in text
    assert text.endswith("\nHelp: ask #platform")


def test_the_chart_passes_the_help_to_the_settings() -> None:
    values = {"settings": {"refusals": {"message": "ask #platform: {{ now }}", "helpUrl": "https://wiki.example/a"}}}
    maps = [each["data"] for each in chart.release(values) if each["kind"] == "ConfigMap"]
    (text,) = [data["config.yaml"] for data in maps if "config.yaml" in data]
    assert parse(yaml.safe_load(text)).refusals.model_dump(by_alias=True) == values["settings"]["refusals"]
