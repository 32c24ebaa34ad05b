"""The commands for exceptions and for modes by namespace: `verify --print-exception`, `lint` and `report`."""

import re
import time
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.base.model.validity import format_time
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.builders.policies import at, exception
from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
from tests.support.scenes.feeds import advisory_feed, naming, push_feed
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")
PRINT = ("--print-exception", "--reason", "no: 'signature' yet", "--owner", "team-shop", "--duration", "3d")
GUIDE = Path(__file__).parents[3] / "docs/guides/policies/exceptions.md"


def write(path: Path, *documents: Any) -> Path:
    path.parent.mkdir(exist_ok=True)
    path.write_text(yaml.safe_dump_all(documents), encoding="utf-8")
    return path


def corp(host: str, **spec: Any) -> dict[str, Any]:
    return policy(match={"images": [f"{host}/shop/**"]}, authorities=[authority("release", RELEASE)], **spec)


def pods(**images: Image) -> list[dict[str, Any]]:
    """Return a Pod for each namespace."""
    return [workload("Pod", pod_spec(str(image.reference)), namespace=name) for name, image in images.items()]


@pytest.mark.slow
async def test_the_printed_exceptions_admit_only_what_was_refused(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    first, second, later = (images.image("shop/legacy", tag) for tag in "123")
    signer.sign(second, RELEASE)
    require = [{"name": "signed", "signature": {}}, {"name": "bill", "sbom": {}, "onMissing": "Deny"}]
    folder = write(tmp_path / "policies/corp.yaml", corp(registry.host, require=require)).parent
    flags = ("--policy", folder, "--insecure-registry", registry.host)
    manifests = write(tmp_path / "pods.yaml", *pods(shop=first, lab=first, pay=second))

    printed = await sigward("verify", "-f", manifests, *flags, *PRINT)
    assert printed.code == 0, printed.err
    specs = [document["spec"] for document in yaml.safe_load_all(printed.out)]
    assert {spec["match"]["digests"][0]: (spec["match"]["namespaces"], spec["requirements"]) for spec in specs} == {
        str(first.digest): (["lab", "shop"], ["bill", "signed"]),
        str(second.digest): (["pay"], ["bill"]),
    }
    (folder / "exceptions.yaml").write_text(printed.out, encoding="utf-8")
    assert (await sigward("verify", "-f", manifests, *flags)).code == 0
    for image, namespace in ((first, "pay"), (second, "shop"), (later, "shop")):
        assert (await sigward("verify", image.reference, "-n", namespace, *flags)).code == 1
    again = await sigward("verify", "-f", manifests, *flags, *PRINT[:-1], "2d")
    assert (again.code, again.out, "no exception is needed" in again.err) == (0, "", False)
    assert f"It will be refused from {specs[0]['expiresAt']}, because the exception legacy-" in again.err
    repeated = await sigward("verify", "-f", manifests, *flags, *PRINT[:-1], "4350m")
    assert (repeated.code, repeated.out, "at almost the same time" in repeated.err) == (0, "", True)
    renewed = await sigward("verify", "-f", manifests, *flags, *PRINT[:-1], "74h")
    assert [{**each["spec"], "expiresAt": ""} for each in yaml.safe_load_all(renewed.out)] == [
        {**spec, "expiresAt": ""} for spec in specs
    ]


async def test_an_image_gets_an_exception_if_its_deadline_is_within_the_duration(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("shop/web", "1")
    signer.sign(image, RELEASE)
    document, end = corp(registry.host), format_time(time.time() + 2 * 86400)
    command = ("verify", image.reference, "-n", "shop", "--insecure-registry", registry.host, *PRINT, "--policy")
    lasting = await sigward(*command, write(tmp_path / "corp.yaml", document))
    assert (lasting.code, lasting.out, "no exception is needed" in lasting.err) == (0, "", True)

    document["spec"]["authorities"][0]["keys"][0]["notAfter"] = end
    ending = await sigward(*command, write(tmp_path / "corp.yaml", document))
    (printed,) = yaml.safe_load_all(ending.out)
    assert (ending.code, printed["spec"]["match"]["digests"]) == (0, [str(image.digest)])
    assert "of policy corp from today" in ending.err
    assert f"refused from {end}" in ending.err

    short = await sigward(*command, tmp_path / "corp.yaml", "--duration", "1d")
    assert (short.code, short.out, "not within --duration" in short.err) == (0, "", True)


async def test_each_requirement_that_would_fail_within_the_duration_is_waived_and_no_other(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image, authorities = images.image("shop/web", "1"), []
    for name, days in {"first": 1, "second": 2, "late": 5}.items():
        signer.sign(image, signing_key(name))
        authorities.append({"name": name, "keys": [{"pem": signing_key(name).public_pem, "notAfter": at(days * 86400)}]})
    require = [{"name": each["name"], "signature": {"of": [each["name"]]}} for each in authorities]
    path = write(tmp_path / "corp.yaml", policy(authorities=authorities, require=require))
    command = ("verify", image.reference, "--insecure-registry", registry.host, *PRINT, "--policy", path)
    (printed,) = yaml.safe_load_all((await sigward(*command, "-n", "shop")).out)
    assert printed["spec"]["requirements"] == ["first", "second"]

    nowhere = await sigward(*command)
    assert (nowhere.code, nowhere.out, "add -n" in nowhere.err) == (0, "", True)


async def test_no_exception_is_printed_for_an_image_that_it_would_not_admit(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder
) -> None:
    revoked, unmatched = images.image("shop/legacy", "1"), images.image("other/web", "1")
    file = write(tmp_path / "corp.yaml", corp(registry.host, revoked={"digests": [str(revoked.digest)]}))
    names = (revoked.reference, unmatched.reference, f"{registry.host}/shop/legacy:missing")
    ran = await sigward("verify", *names, "-n", "shop", "--policy", file, "--insecure-registry", registry.host, *PRINT)
    assert (ran.code, ran.out, ran.err.count("no exception for a digest admits")) == (1, "", 3)


@pytest.mark.parametrize(
    ("flags", "problem"),
    [
        (PRINT, "--namespace: is missing"),
        (PRINT[:-2], "--duration: is missing"),
        ((*PRINT[:-1], "8d"), "at most 168h"),
        (PRINT[1:], "works only with --print-exception"),
        ((*PRINT, "-o", "html"), "does not work with"),
    ],
)
async def test_wrong_flags_are_named(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, flags: tuple[str, ...], problem: str
) -> None:
    image, file = images.image("shop/legacy", "1"), write(tmp_path / "corp.yaml", corp(registry.host))
    ran = await sigward("verify", image.reference, "--policy", file, "--insecure-registry", registry.host, *flags)
    assert (ran.code, ran.out) == (2, "")
    assert problem in ran.err


@pytest.mark.parametrize(
    "block",
    re.findall(r"(?ms)^(apiVersion: .*?)^(?:```|EXCEPTION)", GUIDE.read_text(encoding="utf-8")),
    ids=["printed", "own", "repositories"],
)
@pytest.mark.parametrize("seconds", [3600, -3600])
async def test_the_exception_of_the_guide_fails_no_check_before_or_after_its_expiry(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, seconds: int, block: str
) -> None:
    example = yaml.safe_load(block.replace("NOW", "1"))
    example["spec"]["expiresAt"] = at(seconds)
    file = write(tmp_path / "policies.yaml", corp(registry.host), example)
    linted = await sigward("lint", file, "--strict")
    assert (linted.code, "exception-expired" in linted.out) == (0, seconds < 0), linted.out

    signer.sign(image := images.image("shop/web", "1"), RELEASE)
    verified = await sigward("verify", image.reference, "--policy", file, "--insecure-registry", registry.host)
    assert (verified.code, "invalid" in verified.err) == (0, False)


@pytest.mark.slow
async def test_the_report_names_the_namespaces_that_are_ready_to_enforce(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    signed, unsigned = images.image("shop/web", "1"), images.image("shop/web", "2")
    signer.sign(signed, RELEASE)
    modes = [{"namespaces": ["pay"], "mode": "Enforce"}]
    file = write(tmp_path / "corp.yaml", corp(registry.host, mode="Audit", namespaceModes=modes))
    manifests = write(tmp_path / "pods.yaml", *pods(pay=signed, shop=signed, lab=signed), *pods(lab=unsigned))
    command = ("report", "-f", manifests, "--policy", file, "--insecure-registry", registry.host, "-o")
    (reported,) = (await sigward(*command, "json")).document["policies"]
    assert (reported["otherModes"], reported["enforceableNamespaces"]) == ("Enforce in pay", ["shop"])
    for output in ("html", "markdown"):
        text = (await sigward(*command, output)).out
        assert "Enforce in pay" in text
        assert "ready to enforce in shop" in text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("spec", "remark"),
    [
        ({"mode": "Warn"}, "needs the exception in mode Enforce"),
        ({"mode": "Audit"}, "needs the exception in mode Enforce"),
        ({}, "has revoked"),
        ({"unsafeKeepTag": {"reason": "a tool compares tags"}}, "must be pinned"),
    ],
)
async def test_the_exception_for_enforce_is_printed_with_what_it_lifts(
    tmp_path: Path, registry: EmbeddedRegistry, spec: dict[str, Any], remark: str
) -> None:
    image = ImageBuilder(registry).image("shop/web", "1")
    name = image.reference
    if "unsafeKeepTag" not in spec:  # the image of a revoked key needs its digest
        Signer(registry).sign(image, RELEASE)
        name = image.pinned
    leaked = policy("leaked", mode="Audit", revoked={"keys": [RELEASE.fingerprint]})
    file = write(tmp_path / "corp.yaml", corp(registry.host, **spec), leaked)
    command = ("verify", name, "-n", "shop", "--policy", file, "--insecure-registry", registry.host)
    printed = await sigward(*command, *PRINT)
    assert (printed.code, remark in printed.err) == (0, True), printed.err
    write(file, corp(registry.host), leaked, yaml.safe_load(printed.out))
    assert (await sigward(*command)).code == 0


async def test_an_exception_for_an_unread_image_says_so_and_lifts_no_rule_on_trial(
    tmp_path: Path, faulty_registry: FaultyRegistry
) -> None:
    image, host = ImageBuilder(faulty_registry).image("shop/web", "1"), faulty_registry.host
    faulty_registry.inject(faults.status(503))
    file = write(tmp_path / "corp.yaml", corp(host), corp(host, name="trial", mode="Audit"))
    printed = await sigward("verify", image.pinned, "-n", "shop", "--policy", file, "--insecure-registry", host, *PRINT)
    assert yaml.safe_load(printed.out)["spec"]["policies"] == ["corp"]
    assert (" unread: " in printed.err, "still be refused" in printed.err) == (True, True)


async def test_the_report_does_not_advise_to_enforce_a_revoked_key(tmp_path: Path, registry: EmbeddedRegistry) -> None:
    Signer(registry).sign(image := ImageBuilder(registry).image("shop/web", "1"), RELEASE)
    leaked = policy("leaked", mode="Audit", revoked={"keys": [signing_key("old").fingerprint]})
    file, manifests = (
        write(tmp_path / "corp.yaml", corp(registry.host), leaked),
        write(tmp_path / "pods.yaml", *pods(shop=image)),
    )
    text = (
        await sigward("report", "-f", manifests, "--policy", file, "--insecure-registry", registry.host, "-o", "markdown")
    ).out
    assert ("leaked" in text, "Enforce policy" in text, "ready to enforce" in text) == (True, False, False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sboms", "named"),
    [
        ([], ['"signed": ', '"sbom": ']),
        ([["denied@1.0.0"]], ["denied 1.0.0"]),
        ([["denied@1.0.0", "worm@1.0.0"]], ["worm@1.0.0 (MAL-2026-1 in feed daily)"]),
        ([["denied@1.0.0"], ["worm@1.0.0"]], ["denied 1.0.0", "MAL-2026-1"]),
        ([["worm@1.0.0"], ["denied@1.0.0"]], ["denied 1.0.0", "MAL-2026-1"]),
    ],
)
async def test_the_notes_say_what_an_exception_lifts(
    tmp_path: Path, registry: EmbeddedRegistry, sboms: list[list[str]], named: list[str]
) -> None:
    image = ImageBuilder(registry).image("shop/web", "1")
    for packages in sboms:
        Signer(registry).attest(
            image, RELEASE, predicate_type="https://cyclonedx.org/bom", predicate=syft_cyclonedx(*packages)
        )
    push_feed(registry, naming("worm"))
    sbom = {"advisories": ["daily"], "packages": {"deny": ["pkg:npm/denied"]}}
    require = [{"name": "signed", "signature": {}}, {"name": "sbom", "onMissing": "Deny", "sbom": sbom}]
    file = write(tmp_path / "corp.yaml", corp(registry.host, require=require), advisory_feed(registry))
    printed = await sigward(
        "verify", image.pinned, "-n", "shop", "--policy", file, "--insecure-registry", registry.host, *PRINT
    )
    assert printed.code == 0, printed.err
    lifted = "\n".join(line for line in printed.err.splitlines() if "the exception waives policy corp, " in line)
    assert [text for text in named if text not in lifted] == [], printed.err


@pytest.mark.parametrize(("days", "is_noted"), [(2, True), (5, False)])
async def test_a_deadline_that_remains_for_a_refused_image_is_noted(
    tmp_path: Path, registry: EmbeddedRegistry, *, days: int, is_noted: bool
) -> None:
    image, end = ImageBuilder(registry).image("shop/web", "1"), format_time(time.time() + days * 86400)
    Signer(registry).sign(image, signing_key("ci"))
    ending = policy("ending", authorities=[{"name": "ci", "keys": [{"pem": signing_key("ci").public_pem, "notAfter": end}]}])
    folder = write(tmp_path / "policies/corp.yaml", corp(registry.host), ending).parent
    command = ("verify", image.reference, "-n", "shop", "--insecure-registry", registry.host, *PRINT, "--policy", folder)
    first = await sigward(*command)
    assert (first.code, re.findall(r"It will be refused from (\S+),", first.err)) == (0, [end] * is_noted)

    write(folder / "exception.yaml", yaml.safe_load(first.out))
    second = await sigward(*command)
    assert [each["spec"]["policies"] for each in yaml.safe_load_all(second.out)] == [["ending"]] * is_noted


@pytest.mark.parametrize("kept_by", ["policy", "settings", "nothing"])
async def test_kept_tags_are_noted_for_an_image_with_tag_and_digest(
    tmp_path: Path, registry: EmbeddedRegistry, kept_by: str
) -> None:
    image = ImageBuilder(registry).image("shop/web", "1")
    spec = {"unsafeKeepTag": {"reason": "a tool compares tags"}} if kept_by == "policy" else {}
    file = write(tmp_path / "corp.yaml", corp(registry.host, **spec))
    config = write(tmp_path / "settings.yaml", {"mutate": kept_by != "settings"})
    flags = ("-n", "shop", "--policy", file, "--config", config, "--insecure-registry", registry.host)
    printed = await sigward("verify", f"{image.reference}@{image.digest}", *flags, *PRINT)
    assert (printed.code, f"write @{image.digest} into the workload" in printed.err) == (0, kept_by != "nothing")


@pytest.mark.parametrize(("limit", "is_reached"), [(4, True), (5, True), (6, False)])
async def test_a_note_says_that_the_printed_exceptions_reach_the_limit(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, limit: int, *, is_reached: bool
) -> None:
    # Two exceptions count, and the expired one does not. Three more are printed.
    existing = [exception("first"), exception("second"), exception("expired", made=-7200, ends=-3600)]
    policies = write(tmp_path / "corp.yaml", corp(registry.host), *(dict(each.value) for each in existing))
    settings = write(tmp_path / "settings.yaml", {"limits": {"exceptions": limit}})
    names = [images.image("shop/web", tag).reference for tag in "123"]
    flags = ("--policy", policies, "--config", settings, "--insecure-registry", registry.host)

    printed = await sigward("verify", *names, "-n", "shop", *flags, *PRINT)
    assert (printed.code, len(list(yaml.safe_load_all(printed.out)))) == (0, 3), printed.err
    note = f"the unexpired exceptions (2) and the printed ones (3) reach limits.exceptions ({limit})"
    assert (note in printed.err, "limits.exceptions" in printed.err) == (is_reached, is_reached)
