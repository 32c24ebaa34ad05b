"""A pipeline that runs the commands of the steps as they are printed, and the rules that all steps must obey."""

from collections.abc import Iterable, Mapping
from typing import Any

from controller.base.errors import Trait
from controller.gate.decision.report import Outcome, Report
from controller.messages.causes import complete_causes, deciding_causes
from controller.messages.commands import Command
from controller.messages.kinds import Fix
from controller.messages.sentences import sentence
from controller.messages.step import Action, Step, Target
from controller.messages.steps import steps_for
from controller.policy.api.predicate_types import ALIASES
from controller.tools.demo import predicates
from controller.tools.demo.images import Image
from controller.tools.demo.signer import Signer, Style
from controller.tools.demo.signing_keys import SigningKey
from tests.support.signers.pki import moment


def faults_of_advice(report: Report) -> list[str]:
    """Return the ways in which the causes and steps of a report would mislead their reader."""
    causes, steps, faults = complete_causes(report, deciding_causes(report)), steps_for(report), []
    if not steps and any(cause.fix is not Fix.NOTHING for cause in causes):
        faults.append("there is no step")
    for cause in causes:
        text = sentence(cause)
        if "; expected " in text or "sha256:000000000000" in text:
            faults.append(f"not a sentence for people: {text}")
        asks_for_evidence = any(
            step.action is Action.SIGN and {*cause.requirements} & {*step.requirements} for step in steps
        )
        if asks_for_evidence and cause.result.outcome is Outcome.PASS and cause.root.trait is not Trait.REPLACEABLE:
            faults.append(f"a step asks for evidence that has passed: {text}")
    return faults


def open_causes(reports: Iterable[Report]) -> set[tuple[str, str]]:
    """Return the kind and the label of each cause."""
    causes = (cause for report in reports for cause in complete_causes(report, deciding_causes(report)))
    return {(cause.kind.name, cause.policy_and_requirement) for cause in causes}


def keys_by_authority(documents: Iterable[Mapping[str, Any]], keys: Iterable[SigningKey]) -> dict[str, SigningKey]:
    """Return the first of `keys` that each authority trusts without a log or timestamp."""
    by_pem = {key.public_pem.strip(): key for key in keys}
    found: dict[str, SigningKey] = {}
    for document in documents:
        for authority in document.get("spec", {}).get("authorities", ()):
            pems = [each.get("pem", "").strip() for each in authority.get("keys", ()) if "trustRoot" not in authority]
            if key := next((by_pem[pem] for pem in pems if pem in by_pem), None):
                found.setdefault(authority["name"], key)
    return found


def follow(steps: list[Step], signer: Signer, image: Image, keys: Mapping[str, SigningKey], now: float) -> bool:
    """Run all steps for the image. Return False without running any, if one of them needs a person or an unknown key."""
    runs = []
    for step in steps:
        if step.action is not Action.SIGN or step.target is not Target.IMAGE or not step.signers or not step.commands:
            return False
        available = [keys[each.authority] for each in step.signers.among if each.authority in keys]
        if len(available) < step.signers.needed or any("PREDICATE" in command.arguments for command in step.commands):
            return False
        runs += [(command, key) for command in step.commands for key in available[: step.signers.needed]]
    for command, key in runs:
        _run(command, signer, image, key, now)
    return bool(runs)


def _run(command: Command, signer: Signer, image: Image, key: SigningKey, now: float) -> None:
    words = command.arguments
    style = Style.TAG if "--new-bundle-format=false" in words else Style.BUNDLE
    if words[1] == "sign":
        pairs = (words[number + 1].partition("=") for number, word in enumerate(words) if word == "-a")
        annotations = {name: value for name, _, value in pairs}
        for each in (image, *image.platforms) if "--recursive" in words else (image,):
            signer.sign(each, key, style=style, annotations=annotations)
        return
    kind = words[words.index("--type") + 1]
    for each in image.platforms if words[-1] == "PLATFORM_OF_IMAGE" and image.platforms else (image,):
        document = predicates.scan(each, moment(now), ()) if kind == "vuln" else predicates.cyclonedx(each, moment(now))
        signer.attest(each, key, predicate_type=ALIASES[kind], predicate=document, style=style)
