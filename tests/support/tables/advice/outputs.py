"""Every output in which a user reads the next step, and a simulated user that pastes its commands."""

import html
import json
import re
from collections.abc import Mapping
from typing import Final

from controller.kube.options import ClusterOptions
from controller.tools.demo.images import Image
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import policy
from tests.support.drivers.webhook_in_cluster import until
from tests.support.tables.advice.scenario import Scenario, has_its_feeds

_COMMAND: Final = re.compile(r"(?:cosign (?:sign|attest)|notation sign|skopeo copy) .*?(\S*IMAGE|\S+@sha256:[0-9a-f]{64})")
_ABOUT_THIS_IMAGE: Final = re.compile(
    r"\b(?:attest|sign|scan|create|convert)\b[^;.:]*\b(?:this digest|this image|pushed image)"
    r"|\bhave \S+ attest\b|\buse an image\b"
)
DELETION: Final = re.compile(r"\bdelete\b")


def fixed(line: str) -> str:
    """Give hosts, hashes and sizes a fixed value."""
    line = re.sub(r"127\.0\.0\.1:\d{4,5}", "harbor.acme.test", line)
    line = re.sub(r"(?<=Bytes \()\d+", "6000", line)
    line = re.sub(
        r"(the connection broke: |certificate: harbor.acme.test failed \()[^)]+", r"\1connection reset by peer", line
    )
    return re.sub(
        r"(?<!revoked-)\b[0-9a-fA-F]{12,}\b",
        lambda digits: ("3f9a1c07be52d864" * 4)[: 64 if len(digits[0]) == 64 else 12],
        line,
    )


async def outputs(scenario: Scenario) -> dict[str, str]:
    """The webhook's response, and the output of the commands in every format, as single lines of plain text."""
    texts = {"webhook": (await scenario.ask_webhook()).text}
    for command, form in (
        *(("verify", form) for form in ("text", "json", "github", "gitlab", "sarif")),
        *(("explain", form) for form in ("text", "html")),
    ):
        ran = await sigward(command, scenario.name, *scenario.flags(), "-o", form)
        text = ran.out + ran.err
        if form == "html":
            text = html.unescape(re.sub(r"<[^>]*>", " ", text))
        elif form in {"json", "gitlab", "sarif"} and ran.out:
            text = json.dumps(json.loads(ran.out), ensure_ascii=False).replace('\\"', '"')
        texts[f"{command} {form}"] = " ".join(text.replace("\\\n", " ").replace("│", " ").split())
    return texts


async def event(scenario: Scenario) -> str:
    """The note of the Event that a replica in a cluster writes for the refusal."""
    scenario.api.put("clustertrustpolicies", policy(**scenario.spec))
    for document in scenario.documents:
        if document["kind"] == "AdvisoryFeed":
            scenario.api.put("advisoryfeeds", dict(document))
    async with scenario.webhook(within=ClusterOptions(kubeconfig=scenario.api.kubeconfig(scenario.folder))) as webhook:
        await until(lambda: webhook.app.policies.current and has_its_feeds(webhook))
        await webhook.validate(scenario.review())
        await until(lambda: any(each["reason"] == "ImageRefused" for each in scenario.api.all("events")))
    return str(next(each["note"] for each in scenario.api.all("events") if each["reason"] == "ImageRefused"))


def targets(text: str, refused: Image, rebuilt: Image) -> list[Image]:
    """The images that a user signs or attests after reading `text`. Every name without NEW_ means the refused image."""
    named = [rebuilt if "NEW_" in name else refused for name in _COMMAND.findall(text)]
    return named + [refused] * bool(_ABOUT_THIS_IMAGE.search(text))


def unsafe(texts: Mapping[str, str], refused: Image, rebuilt: Image) -> dict[str, str]:
    """The outputs that lead a user to make evidence for the refused image."""
    return {name: text for name, text in texts.items() if refused in targets(text, refused, rebuilt)}
