"""Each cause of a deadline is announced on its day, and again when its date moves. `agreement/` asks the webhook."""

import math
import random
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

import pytest

from controller.base.telemetry import Telemetry
from controller.gate.admission.subject import Workload
from controller.gate.decision.report import DeadlineCause, Verdict
from controller.messages.deadlines import Announcement
from controller.messages.notifications.refusal_ahead import RefusalAhead
from controller.operator.reverification import stored_deadlines
from controller.operator.reverification.deadline_news import Announcers
from controller.operator.reverification.deadlines import Deadlines, IdleResults
from controller.operator.reverification.outlook import Outlook
from controller.operator.reverification.results import Tally
from controller.policy.api.files import Document
from controller.policy.api.predicate_types import CYCLONEDX
from controller.policy.compile import compile_policies
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify.formats import notation
from tests.support.builders.cluster_reports import observed_pod
from tests.support.builders.evidence import bill
from tests.support.builders.feeds import loaded_feed
from tests.support.drivers.gates import START, Clock, RunningGate, authority, local, policy
from tests.support.scenes.deadlines import DAY, RELEASE, SCANNER, WINDOW, World, ignoring
from tests.support.scenes.notation import notarize, target
from tests.support.signers.notation import EnvelopeSpec
from tests.support.signers.pki import root

IGNORED: Final = "CVE-2026-1"
OF_SHARED_POLICY: Final = (DeadlineCause.FAILING_SCAN, DeadlineCause.MAX_AGE, DeadlineCause.IGNORE)
SCANNERS: Final = [authority("scanner", SCANNER, trustRoot="private", transparencyLog="Optional")]
Sent = tuple[float, RefusalAhead]


@dataclass
class Container:
    """An image of a workload, with the cause of its deadline, and the day on which that must first be announced.

    `documents` returns the policy that applies only to this image on a day, with its feed or exception.
    """

    workload: str
    image: Image
    cause: DeadlineCause
    first_day: int
    documents: Callable[[int], list[Document]] = lambda _: []

    def is_named_in(self, announcement: Announcement) -> bool:
        return announcement.image.endswith(str(self.image.digest))


def generate(world: World, images: ImageBuilder, rng: random.Random, number: int) -> Container:
    """Return an image with its past scans. A failing scan arrives only on `first_day`."""
    image = images.image(f"shop/app-{number}", "1", content=bytes([number]))
    cause = rng.choice(OF_SHARED_POLICY)
    age = 0.25 if cause is DeadlineCause.IGNORE else rng.choice((2.25, 4.25, 4.3, 6.25))
    if rng.random() < 0.5:
        world.empty_scan(rng.choice((20, age + 1)), image)
    world.scan(age, *([IGNORED] if cause is DeadlineCause.IGNORE else []), image=image)
    first_days = {DeadlineCause.FAILING_SCAN: rng.randrange(3), DeadlineCause.MAX_AGE: math.ceil(14 * 2 / 3 - age)}
    return Container(rng.choice(("web", "web", "zero")), image, cause, first_days.get(cause, 0))


def own_policy(image: Image, **spec: Any) -> Document:
    return Document(policy(image.repository.path.replace("/", "-"), match={"images": [str(image.repository)]}, **spec))


def with_own_policy(world: World, images: ImageBuilder, rng: random.Random, cause: DeadlineCause) -> Container:
    """Return an image with another cause. Where a policy or exception sets the date, it may move on the second day."""
    image = images.image(f"own/{cause.value.lower()}", "1", content=cause.value.encode())
    first, later = rng.choice((5.5, 9.5, 14.5)), rng.choice((4.5, 8.5, 9.5, 13.5))
    first_day, signers = math.ceil(first - 14), [authority("release", RELEASE)]

    def days(day: int) -> float:
        return first if day < 2 else later

    def grace(day: int) -> list[Document]:  # the finding was published a day before the start
        rule = {"grace": f"{(days(day) + 1) * 24:g}h"}
        return [own_policy(image, authorities=SCANNERS, require=[{"name": "scan", "vulnerabilities": rule}])]

    def key(day: int) -> list[Document]:
        keys = [{"pem": RELEASE.public_pem, "notAfter": world.end(days(day))}]
        return [own_policy(image, authorities=[{"name": "release", "keys": keys}])]

    def exception(day: int) -> list[Document]:
        granted = World(world.registry, image, [own_policy(image, authorities=signers)])
        granted.except_until(first / 3 + 2 if day < 2 else later / 3 + 2)  # between three days and a week
        return granted.documents

    documents: Callable[[int], list[Document]]
    match cause:
        case DeadlineCause.GRACE:
            world.scan(0.25, "CVE-2026-4", image=image)
            documents = grace
        case DeadlineCause.SIGNER_EXPIRY:
            Signer(world.registry).sign(image, RELEASE)
            documents = key
        case DeadlineCause.EXCEPTION:
            documents, first_day = exception, 0
        case DeadlineCause.SIGNATURE_EXPIRY:
            envelope = EnvelopeSpec(artifact=target(image), expiry=START + first * DAY)
            notarize(Signer(world.registry), image, notation.JWS, wanted=envelope)
            x509 = {"stores": {"ca": {"pem": root().pem.decode()}}, "identities": ["C=DE, ST=Berlin, O=Acme, CN=release"]}
            documents = partial(unchanged, [own_policy(image, authorities=[{"name": "pki", "x509": x509}])])
        case DeadlineCause.FEED_MAX_AGE:
            world.attest(CYCLONEDX, bill(CYCLONEDX), 1, image)
            feed = loaded_feed(built_at=START + (first - 15) * DAY, maxAge="15d", onStale="Deny")
            require = [{"name": "sbom", "sbom": {"advisories": ["daily"]}}]
            documents = partial(unchanged, [*feed, own_policy(image, authorities=SCANNERS, require=require)])
            first_day = math.ceil(first - 15 / 3)
        case _:
            pytest.fail(f"no image is generated for {cause}")
    return Container(rng.choice(("web", "web", "zero")), image, cause, max(first_day, 0), documents)


def unchanged(documents: list[Document], _day: int) -> list[Document]:
    return documents


class Operator:
    """The part of the operator that announces. The workload `zero` is idle, and each workload has its own owner."""

    def __init__(self, world: World) -> None:
        self.world, self.now = world, START
        self.events: list[tuple[float, Announcement]] = []
        self.notifications: list[Sent] = []
        self.deadlines = self._new_deadlines()

    def _new_deadlines(self) -> Deadlines:
        telemetry = Telemetry()
        telemetry.add_operator_metrics()
        announcers = Announcers(
            lambda _, each: self.events.append((self.now, each)), lambda sent: self.notifications.append((self.now, sent))
        )
        return Deadlines(announcers, lambda: None, telemetry, lambda: self.now)

    def change_leader(self) -> None:
        stored = stored_deadlines.encode(self.deadlines.current(), 100)
        self.deadlines = self._new_deadlines()
        self.deadlines.inherit(stored_deadlines.decode({"binaryData": stored}))

    async def run_round(self, containers: list[Container], documents: list[Document]) -> None:
        """Evaluate all images, which must be admitted. A second update after a new leader must announce nothing."""
        settings, tallies = local(self.world.registry.host), {"web": Tally(), "zero": Tally()}
        policies = compile_policies(documents, 1, settings.limits)
        assert not [each.invalid_reason for each in policies.policies if each.invalid_reason]
        async with RunningGate(settings, Clock(self.now), forecasts=True) as gate:
            for each in containers:
                report = await gate.evaluate(each.image.reference, policies, workload=Workload("shop"))
                assert report.verdict is not Verdict.DENY, each
                pod = observed_pod(("shop", each.workload))
                tallies[each.workload].add(pod, [report], pod.owner, each.workload, outlook=Outlook([report]))
        self.deadlines.update("shop", tallies["web"], IdleResults(tallies["zero"]), is_pending=False)
        sent = len(self.events), len(self.notifications)
        self.change_leader()
        self.deadlines.update("shop", tallies["web"], IdleResults(tallies["zero"]), is_pending=False)
        assert (len(self.events), len(self.notifications)) == sent

    def was_reminded(self, event: Announcement) -> bool:
        """Whether an urgent notification has named this workload, image and cause, with about this date."""
        return any(
            (each.identity, each.image) == (event.identity, event.image) and abs(each.at - event.at) <= DAY
            for time, sent in self.notifications
            if sent.fields(time)["urgent"]
            for each in sent.named
        )


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
async def test_each_cause_is_announced_in_time(registry: EmbeddedRegistry, images: ImageBuilder, seed: int) -> None:
    rng, world = random.Random(seed), World(registry, images.image("shop/unused", "1"))
    containers = [generate(world, images, rng, number) for number in range(4)]
    containers += [with_own_policy(world, images, rng, cause) for cause in DeadlineCause if cause not in OF_SHARED_POLICY]
    operator = Operator(world)
    ignored_until = {0: 11.5, 1: rng.choice((11.5, 12.5, 8.5)), 3: rng.choice((4.5, 6.5, 12.5))}
    for day in range(14):
        operator.now = START + day * DAY
        if day in ignored_until:
            require = [{"name": "scan", "vulnerabilities": {**WINDOW, **ignoring(world, ignored_until[day], IGNORED)}}]
            match = {"images": [f"{registry.host}/shop/**"]}
            world.documents[1:] = [Document(policy(match=match, authorities=SCANNERS, require=require))]
        for each in containers:
            if each.cause is DeadlineCause.FAILING_SCAN and each.first_day == day:
                world.scan(0.1 - day, rng.choice(("CVE-2026-2", "CVE-2026-3")), image=each.image)
        await operator.run_round(
            containers, [*world.documents, *(one for each in containers for one in each.documents(day))]
        )

        for each in list(containers):
            told = [(time, event) for time, event in operator.events if each.is_named_in(event)]
            assert bool(told) == (day >= each.first_day), (day, each)
            assert all(event.cause == each.cause for _, event in told), each
            # The owner acts as late as possible. A date may move by one day without an announcement.
            if told and told[-1][1].at <= operator.now + 2 * DAY:
                listed = next(entry for entry in operator.deadlines.current().entries if each.is_named_in(entry))
                assert listed.at > operator.now + 3 * DAY or operator.was_reminded(listed), each
                containers.remove(each)
    assert not containers
