"""The same images get the same verdicts in every registry product. docs/reference/registries.md lists the profiles."""

import os
from datetime import UTC, datetime
from pathlib import Path

import pytest
from yarl import URL

from controller.base.model.reference import Digest
from controller.registry.auth.bearer_tokens import is_trusted
from controller.registry.http.endpoints import Endpoints
from controller.tools.demo import predicates
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.media_types import SPDX
from controller.tools.demo.signer import Signer, Style
from controller.tools.docs.field_tables import table
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.pinning import ADMITTED, pod_verdict
from tests.support.drivers.webhook import Webhook
from tests.support.servers.zoo import ZooRegistry
from tests.support.servers.zoo_profiles import PROFILES, Profile
from tests.support.signers.keys import signing_key

PAGE = Path(__file__).parents[3] / "docs/reference/registries.md"
KEY = signing_key("release")
_TRUSTED = [authority("release", KEY)]
_SBOM = {"name": "sbom", "attestation": {"predicateType": SPDX, "of": ["release"], "select": "All"}}
POLICIES = {
    "signed": policy("signed", authorities=_TRUSTED),
    "sbom": policy("sbom", authorities=_TRUSTED, match={"images": ["*/shop/sbom*"]}, require=[_SBOM]),
}
EXPECTED = {
    "shop/tag:1": ADMITTED,
    "shop/annotated:1": ADMITTED,
    "shop/referrer:1": ADMITTED,
    "shop/fallback:1": ADMITTED,
    "shop/sbom-tag:1": ADMITTED,
    "shop/sbom-bundle:1": ADMITTED,
    "shop/sbom-missing:1": (False, ["NoEvidence"]),
    "shop/unsigned:1": (False, ["NoEvidence"]),
    "shop/untrusted:1": (False, ["WrongKey"]),
    "shop/tag:missing": (False, ["NotFound"]),
    "private/web:1": ADMITTED,
    "forbidden/web:1": (False, ["Unauthorized"]),
}


def push_images(registry: ZooRegistry) -> None:
    build, signer = ImageBuilder(registry), Signer(registry)
    images = {name[:-2]: build.image(name[:-2], "1", content=name.encode()) for name in EXPECTED if name.endswith(":1")}
    for name in ("shop/tag", "shop/sbom-tag", "shop/sbom-bundle", "shop/sbom-missing", "private/web", "forbidden/web"):
        signer.sign(images[name], KEY)
    signer.sign(images["shop/annotated"], KEY, annotations={"team": "shop"})
    signer.sign(images["shop/untrusted"], signing_key("other"))
    for number in range(50):  # the signature is not on the first page
        signer.refer(images["shop/referrer"], "text/plain", bytes([number]), {})
    signer.sign(images["shop/referrer"], KEY, style=Style.BUNDLE)
    for style in (Style.TAG, Style.BUNDLE):
        image = images[f"shop/sbom-{style}"]
        signer.attest(image, KEY, predicate_type=SPDX, predicate=predicates.spdx(image, datetime.now(UTC)), style=style)
    has_api, registry.referrers_api = registry.referrers_api, False
    (stored,) = signer.sign(images["shop/fallback"], KEY, style=Style.BUNDLE)
    registry.referrers_api = has_api
    registry.unlisted.add(stored.digest)


@pytest.mark.parametrize("profile", PROFILES, ids=lambda profile: profile.name)
async def test_the_verdicts_are_the_same(profile: Profile, tmp_path: Path) -> None:
    expected = EXPECTED | ({"forbidden/web:1": ADMITTED} if profile.login == "none" else {})
    async with ZooRegistry(profile) as registry, Webhook(tmp_path / "app", POLICIES, registry.settings(tmp_path)) as webhook:
        push_images(registry)
        assert {name: await pod_verdict(webhook, f"{registry.host}/{name}") for name in expected} == expected
        # Without an image, nothing proves that a 403 means "absent".
        code = "NotFound" if profile.absent == 404 else "Unauthorized"
        assert await pod_verdict(webhook, f"{registry.host}/shop/tag@{Digest.of(b'not pushed')}") == (False, [code])
    assert bool(registry.storage.requests) == bool(profile.storage)
    assert bool(registry.token_service.requests.authorized) == bool(profile.token_hosts)
    assert not registry.storage.requests.authorized


@pytest.mark.parametrize("hosts", [profile.token_hosts for profile in PROFILES if profile.token_hosts])
def test_the_token_service_of_a_product_needs_no_setting(hosts: tuple[str, str]) -> None:
    """Only the names are compared: nothing is resolved."""
    (registry, service), endpoints = hosts, Endpoints({})
    assert is_trusted(URL(f"https://{service}/token"), endpoints.of(registry)[0])
    assert not is_trusted(URL(f"https://{service}.other.example/token"), endpoints.of(registry)[0])
    assert not is_trusted(URL(f"https://{service}/token"), endpoints.of(f"{registry}.other.example")[0])


def _row(profile: Profile) -> tuple[str, ...]:
    login = f"token from `{profile.token_hosts[1]}`" if profile.token_hosts else profile.login
    api = "yes" if profile.referrers == 200 else f"no ({profile.referrers})"
    notes = "; ".join([*profile.oddities, *([f"assumed: {profile.assumed}"] if profile.assumed else [])])
    return profile.name, api, str(profile.absent), login, profile.storage, notes


def test_the_page_has_the_table() -> None:
    head = ("product", "referrers API", "missing signature tag", "login", "blobs redirect to", "also simulated")
    before, first, rest = PAGE.read_text(encoding="utf-8").partition("| product |")
    assert first
    page = before + table(head, map(_row, PROFILES)) + "\n" + rest.partition("\n\n")[2]
    if os.environ.get("SIGWARD_SNAPSHOTS") == "write":
        PAGE.write_text(page, encoding="utf-8")
    assert PAGE.read_text(encoding="utf-8") == page
