"""Measure the verification of each format. The evidence is in memory, and keys, certificates and roots are parsed before."""

import statistics
import time
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any

from bench.table import Row
from controller.base.concurrency.lifecycle import reduce_garbage_collection
from controller.base.model.evidence import Evidence
from controller.base.model.verified import EvidenceVerifier
from controller.policy.api.predicate_types import CYCLONEDX, SPDX
from controller.policy.predicates.content_check import ContentAuthority
from controller.policy.predicates.licenses.check import LicenseLists
from controller.policy.predicates.sbom.check import SbomRule
from controller.policy.predicates.sbom.packages import DeniedPackage
from controller.tools.demo.signing_keys import KeyType
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.pki import subject as certificate_subject
from tests.support.builders import evidence as keyed
from tests.support.builders.documents import syft_components
from tests.support.builders.evidence import IMAGE
from tests.support.scenes import company_pki as company_pki_scene
from tests.support.signers import notation, openpgp, pki, sigstore
from tests.support.signers.keys import signing_key

_RUNS = 200
_BILL = "SBOM of 2,000 components"
_BILL_BUDGET = 4
"""The time for an SBOM with rules, as a multiple of the row before it, which has no rules."""
_MIT = {"license": {"id": "MIT"}}


async def rows() -> AsyncIterator[Row]:
    """Return a row for each format. All are compared with the first."""
    cases = _cases()
    reduce_garbage_collection()  # as `sigward serve` does
    first = previous = 0.0
    for name, verifier, found, now in cases:
        taken = _median(lambda verifier=verifier, found=found, now=now: verifier.verify(found, IMAGE, now))  # type: ignore[misc]
        first = first or taken
        budgeted = name.startswith(_BILL) and "alone" not in name
        budget, met = (f"<= {_BILL_BUDGET} x alone", taken <= _BILL_BUDGET * previous) if budgeted else ("", None)
        previous = taken
        yield Row(f"verification, {name}", f"{1e3 * taken:.2f} ms, {taken / first:.1f} x the first", budget, met)


def _cases() -> list[tuple[str, EvidenceVerifier, Evidence, float]]:
    now = 0.0
    cases: list[tuple[str, EvidenceVerifier, Evidence, float]] = []
    for kind in (KeyType.P256, KeyType.ED25519, KeyType.RSA2048, KeyType.ML_DSA_65):
        key = signing_key("bench", kind)
        cases.append((f"cosign signature, key {kind}", keyed.keyed_verifier(key), keyed.signature(key), now))
    key = signing_key("bench")
    cases.append(("bundle, key ecdsa-p256", keyed.keyed_verifier(key), keyed.image_bundle(key), now))
    cases += _bills()
    private = sigstore.PrivateSigstore()
    ci = private.authority()
    for name, document in (
        ("bundle, keyless, Rekor 1", private.sign_statement()),
        ("bundle, keyless, Rekor 2 and a timestamp", private.sign_statement(("dsse 2",), stamps=1)),
    ):
        cases.append((name, ci, sigstore.bundle_evidence(document), sigstore.NOW))
    layer = sigstore.signature_layer(*private.sign_layer())
    cases.append(("cosign signature, keyless, signed entry and a timestamp", ci, layer, sigstore.NOW))
    unlogged = sigstore.bundle_evidence(private.sign_statement((), stamps=1))
    cases.append(("bundle, keyless, a timestamp alone", private.authority(log_required=False), unlogged, sigstore.NOW))
    attested = sigstore.attestation_layer(*private.attest_layer(keyed.statement(CYCLONEDX)))
    cases.append(("cosign attestation, keyless, signed entry and a timestamp", ci, attested, sigstore.NOW))
    company = X509Authority(
        "pki", TrustAnchors(ca=(pki.root().read,)), certificate_subject.parse_all(("C=DE, ST=Berlin, O=Acme",))
    )
    cases += [
        (f"Notary Project, {form}", company, notation.envelope_evidence(form, pki.signer()), pki.NOW)
        for form in notation.FORMATS
    ]
    cases.append(("cosign signature, company certificate", company, company_pki_scene.usual(), pki.NOW))
    vendor = openpgp.openpgp_key("bench")
    cases.append(("OpenPGP simple signing", openpgp.keyring_verifier(vendor), openpgp.claim_signature(vendor), time.time()))
    return cases


def _bills() -> Iterator[tuple[str, EvidenceVerifier, Evidence, float]]:
    """Return SBOMs of 2,000 components, short ones and one by Syft, with a rule for packages and licenses."""
    key = signing_key("bench")
    numbers = range(2000)
    ref = {"referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl"}
    short: list[dict[str, Any]] = [
        {"type": "library", "name": f"part-{n}", "version": "1.0", "purl": f"pkg:npm/part-{n}@1.0", "licenses": [_MIT]}
        for n in numbers
    ]
    packages = [
        {
            "SPDXID": f"SPDXRef-{n}",
            "name": f"part-{n}",
            "versionInfo": "1.0",
            "licenseDeclared": "MIT",
            "externalRefs": [{**ref, "referenceLocator": f"pkg:npm/part-{n}@1.0"}],
        }
        for n in numbers
    ]
    documents = (
        (_BILL, CYCLONEDX, "components", short),
        (f"{_BILL}, SPDX", SPDX, "packages", packages),
        (f"{_BILL}, as Syft writes them", CYCLONEDX, "components", syft_components(2000)),
    )
    denied = tuple(DeniedPackage.parse(text, "") for text in ("pkg:npm/event-stream@3.3.6", "pkg:npm/lodash@<4.17.21"))
    rule = SbomRule(denied, LicenseLists(deny=("agpl-*",)), requires_supplier=False, max_components=10_000)
    for name, kind, member, parts in documents:
        signed = keyed.attestation(keyed.statement(kind, {**keyed.bill(kind), member: parts}), key)
        size = f"{name} ({signed.size // 1024} KiB)"
        yield f"{size}, signature and document alone", keyed.keyed_verifier(key), signed, 0.0
        yield (
            f"{size}, by packages and licenses",
            ContentAuthority(keyed.keyed_verifier(key), (kind,), (), None, rule),
            signed,
            0.0,
        )


def _median(verify: Callable[[], object]) -> float:
    taken = []
    for _ in range(_RUNS):
        start = time.thread_time()  # other processes do not count
        verify()
        taken.append(time.thread_time() - start)
    return statistics.median(taken)
