"""cosign 3.1 writes timestamps without the authority's certificate. `explain` says what `stores.tsa` needs for them."""

import json
import time
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from controller.tools.demo import payloads
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.media_types import COSIGN_SIGNATURE, DSSE, SIMPLE_SIGNING
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from controller.verify.formats import notation
from tests.support.builders.evidence import bill, statement
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import policy
from tests.support.scenes.company_pki import beside
from tests.support.scenes.notation import notarize, target
from tests.support.scenes.one_fault import Signing, chain_of
from tests.support.signers.authorities import CertifiedKey, b64
from tests.support.signers.notation import EnvelopeSpec
from tests.support.signers.pki import DAY, Issued
from tests.support.signers.sigstore import STAMP, raw_signature
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

NOW: Final = float(int(time.time()))
SIGNED_AT: Final = NOW - 2 * DAY
LONG: Final = {"start": NOW - 10 * DAY, "end": NOW + 10 * DAY}
TSA: Final = chain_of("tsa", root=LONG, ca=LONG, leaf=LONG)
TSA_ROOT: Final = TSA.chain[-1]
VALID: Final = chain_of("signer", root=LONG, ca=LONG, leaf=LONG)
EXPIRED: Final = chain_of("signer", root=LONG, ca=LONG, leaf={**LONG, "end": NOW - DAY})
CAUSE: Final = "the timestamp does not contain the certificate of its authority"
FIX: Final = "add its own certificate to stores.tsa"


def bare_token(signature: bytes) -> bytes:
    spec = TimestampSpec(signer=CertifiedKey(TSA.parsed, SigningKey(TSA.key)))
    return TimestampAuthority().token(signature, SIGNED_AT, spec)


complete_token = Signing(tsa=TSA, time=SIGNED_AT).token


def stamped(by: Issued, token: bytes) -> dict[str, str]:
    return {STAMP: json.dumps({"SignedRFC3161Timestamp": b64(token)}), **beside(*by.chain[:-1])}


def signed(registry: EmbeddedRegistry, by: Issued, tool: str = "cosign 3.1") -> Image:
    image, signer = ImageBuilder(registry).image("shop/web", "1"), Signer(registry)
    if tool == "notation":
        notarize(signer, image, notation.JWS, by, EnvelopeSpec(time=SIGNED_AT, artifact=target(image), stamp=complete_token))
        return image
    claim = payloads.claim(image.digest, str(image.reference))
    signature = SigningKey(by.key).sign(claim)
    token = bare_token(signature) if tool == "cosign 3.1" else complete_token(signature)
    signer.append(image, "sig", SIMPLE_SIGNING, claim, {COSIGN_SIGNATURE: b64(signature), **stamped(by, token)})
    return image


async def explain(image: Image, folder: Path, *tsa: Issued, **fields: Any) -> tuple[int, str]:
    stores = {"ca": {"pem": VALID.chain[-1].pem.decode()}, "tsa": {"pem": "".join(each.pem.decode() for each in tsa)}}
    authority = {"name": "pki", "x509": {"stores": stores, "identities": ["C=DE, ST=Berlin, O=Acme, CN=signer"]}}
    host = image.reference.repository.registry
    document = policy("corp", match={"images": [f"{host}/**"]}, authorities=[authority], **fields)
    (folder / "policy.yaml").write_text(yaml.safe_dump(document), encoding="utf-8")
    ran: CommandResult = await sigward("explain", image.reference, "--policy", folder, "--insecure-registry", host)
    return ran.code, " ".join(ran.out.replace("│", " ").split())


@pytest.mark.parametrize(("by", "status"), [(VALID, 0), (EXPIRED, 1)], ids=["still valid", "expired"])
async def test_explain_names_the_cause_and_the_fix(
    registry: EmbeddedRegistry, tmp_path: Path, by: Issued, status: int
) -> None:
    code, text = await explain(signed(registry, by), tmp_path, TSA_ROOT)
    assert (code, CAUSE in text, FIX in text, "verdict Warn" in text) == (status, True, True, False), text


async def test_it_does_so_for_an_sbom_too(registry: EmbeddedRegistry, tmp_path: Path) -> None:
    image, kind = ImageBuilder(registry).image("shop/web", "1"), "https://cyclonedx.org/bom"
    envelope = payloads.envelope(statement(kind, bill(kind), image.digest), SigningKey(VALID.key))
    annotations = {COSIGN_SIGNATURE: "", **stamped(VALID, bare_token(raw_signature(envelope)))}
    Signer(registry).append(image, "att", DSSE, payloads.encode(envelope), annotations)
    code, text = await explain(image, tmp_path, TSA_ROOT, require=[{"name": "sbom", "sbom": {}}])
    assert (code, FIX in text) == (0, True), text


@pytest.mark.parametrize("tool", ["cosign 3.0", "cosign 3.1", "notation"])
async def test_the_root_and_the_own_certificate_fit_every_tool(
    registry: EmbeddedRegistry, tmp_path: Path, tool: str
) -> None:
    image = signed(registry, EXPIRED, tool)
    for store in ((TSA_ROOT, TSA), (TSA, TSA_ROOT)):
        code, text = await explain(image, tmp_path, *store)
        assert (code, CAUSE in text) == (0, False), text
