"""The fuzz targets: for each parser, a function that reads bytes as the product does, and valid inputs to start from.

A function may return, or raise `Invalid` or `Refused`. Its assertions state laws that hold for every accepted input.
"""

import base64
import hashlib
import json
import re
import zlib
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID
from pysequoia.packet import PacketPile, Tag

from controller.base.errors import Refused
from controller.base.model import media_types
from controller.base.model.image_pattern import ImagePattern
from controller.base.model.reference import Reference
from controller.base.parsing import der, strict_json
from controller.policy.advisories import file_format, osv
from controller.policy.advisories.builder import FeedBuilder
from controller.policy.advisories.feed import Feed
from controller.policy.predicates.sbom import check as sbom_check
from controller.policy.predicates.sbom import generators, go_versions, packaged_versions, versions
from controller.policy.predicates.sbom.component_table import ComponentFilter
from controller.policy.predicates.sbom.misplaced import misplaced_sbom_reason
from controller.policy.predicates.sbom.package_lists import PackageList
from controller.policy.predicates.sbom.package_urls import parse_purl, short_names
from controller.policy.predicates.sbom.version_ranges import VersionRange, is_empty
from controller.policy.predicates.scans import openvex, reports
from controller.policy.predicates.scans.model import NoScanError
from controller.registry import manifests
from controller.tools.artifacts import authenticode, ber, cms, gitsign, openpgp, timestamps
from controller.tools.artifacts.content import Content
from controller.tools.demo.media_types import SIGSTORE_BUNDLE
from controller.verify import certificates
from controller.verify.authorities import openpgp_certificate
from controller.verify.authorities.keyring import KeyRing
from controller.verify.authorities.openpgp import OpenPgpAuthority
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.formats import bundle, cbor, checkpoint, log_entry, notation, rekor_entry, timestamp
from controller.verify.formats import with_image_manifest as with_manifest
from controller.verify.keys.openpgp import KeyPacket, SignaturePacket
from controller.verify.keys.public import Message
from controller.verify.pki import crl, crl_lookup, distribution_points, ocsp
from controller.verify.transparency import log, timestamp_authority
from tests.support.advisories import feed_bytes, osv_record
from tests.support.builders import executables, scans, spdx3
from tests.support.builders.evidence import IMAGE, LIMITS, MANIFEST, attachment, statement
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.signers import notation as notary
from tests.support.signers import openpgp as pgp
from tests.support.signers import pki, sigstore
from tests.support.signers.timestamps import TimestampSpec, attribute
from tests.support.tables.document_members import packages


@dataclass(frozen=True, slots=True)
class Target:
    """A parser. `read` must accept each of the `seeds`."""

    read: Callable[[bytes], object]
    seeds: Callable[[], Sequence[bytes]]


_SIGSTORE: Final = sigstore.PrivateSigstore()
_ROOT: Final = _SIGSTORE.root()
_KEYLESS: Final = _SIGSTORE.authority()
_HOLDER: Final = _SIGSTORE.holder()
_LOG_KINDS: Final = ("dsse", "intoto", "dsse 2", "hashedrekord 2")
_SIGNER: Final = pki.signer(lists=("http://127.0.0.1/list.crl",))
_CA: Final = pki.intermediate()
_CONSTRUCTED: Final = 0x20
_PACKET_SEPARATOR: Final = b"|signature|"


def _encoded(*documents: object) -> list[bytes]:
    return [json.dumps(document).encode() for document in documents]


def _texts(*texts: str) -> Callable[[], list[bytes]]:
    return lambda: [text.encode() for text in texts]


# DER and BER


def read_der(data: bytes) -> None:
    """An accepted element has a single encoding, and the rewriting of BER ends in a fixed point."""
    with suppress(Refused):
        rewritten, _ = ber.split(data, "input")
        assert ber.split(rewritten, "input") == (rewritten, b"")
    readers = [der.Reader(data, "input")]
    while readers:
        reader = readers.pop()
        while reader.has_more:
            element = reader.next()
            assert der.encode(element.tag, element.content) == element.raw
            match element.tag:
                case der.INTEGER:
                    element.integer()
                case der.OBJECT_IDENTIFIER:
                    element.oid()
                case der.GENERALIZED_TIME:
                    element.time()
                case _:
                    readers += [element.inside()] if element.tag & _CONSTRUCTED else []


def der_seeds() -> list[bytes]:
    return [_HOLDER.der, _SIGSTORE.tsa.stamp(MANIFEST), der.encode(der.GENERALIZED_TIME, b"20260101120000.5Z")]


def read_certificate(data: bytes) -> None:
    certificate = certificates.parse(data, "input", limit=LIMITS.certificate_bytes)
    _CA.read.issued(certificate)
    distribution_points.for_full_lists(certificate)
    distribution_points.for_delta_lists(certificate)


# JSON, CBOR, and the envelopes of the Notary Project


def read_json(data: bytes) -> None:
    """An accepted document means the same to another decoder."""
    value = strict_json.read_json(data, "input", limit=len(data))
    assert value == json.loads(data)


def json_seeds() -> list[bytes]:
    escapes = rb'{"a\u00e4\n":[1,-2.5e3,true,null,"\ud83d\ude00\"\\"],"b":{"c":{}, "d":[[]]}}'
    return [MANIFEST, statement("https://cyclonedx.org/bom"), statement("https://spdx.dev/Document"), escapes]


def cbor_seeds() -> list[bytes]:
    entry = cbor.encode_integer(-7), cbor.encode_array(cbor.encode_text("text"), cbor.encode_bytes(b"bytes"))
    return [cbor.encode_tag(18, cbor.encode_map(entry)), notary.envelope(notation.COSE, _SIGNER)]


def _envelope_target(form: str) -> Target:
    authority = X509Authority("pki", TrustAnchors(ca=(pki.root().read,)), None)
    signer = pki.signer()
    return Target(
        lambda data: authority.verify(notary.wrapped(form, data), IMAGE, pki.NOW),
        lambda: [notary.envelope(form, signer, notary.EnvelopeSpec(expiry=expiry)) for expiry in (None, pki.NOW + 60)],
    )


# OpenPGP


@cache
def _gnupg_authority() -> OpenPgpAuthority:
    return pgp.keyring_verifier(pgp.gnupg("release.ring"))


def read_openpgp_message(data: bytes) -> None:
    with suppress(Refused):
        openpgp.detached(MANIFEST, data)
        return
    if data.startswith(openpgp.CLEAR_SIGNED):
        openpgp.clear_signed(data)
    else:
        _gnupg_authority().verify(pgp.message_evidence(data), IMAGE, pki.NOW + 10 * 365 * pki.DAY)


def openpgp_message_seeds() -> list[bytes]:
    return [pgp.gnupg(f"{name}.sig") for name in ("bare", "zip", "zlib", "bzip2", "detached", "clear")]


def read_openpgp_packets(data: bytes) -> None:
    """Read a key and its self-signature. In a key ring, the library refuses most damaged packets before Sigward does."""
    key_body, _, signature_body = data.partition(_PACKET_SEPARATOR)
    key, signature = KeyPacket(key_body), SignaturePacket.parse(signature_body)
    if signature:
        key.verifies(signature, MANIFEST)
        key.needs_longer_hash(signature)
    with suppress(ValueError):  # `KeyRing.parse` translates it
        openpgp_certificate.read([("PublicKey", key_body), ("Signature", signature_body)])


def openpgp_packet_seeds() -> list[bytes]:
    rings = pgp.gnupg("release.ring"), pgp.gnupg("old.ring"), pgp.ring(pgp.openpgp_key(version=6))
    seeds = []
    for ring in rings:
        key, *others = PacketPile.from_bytes(ring)
        signature = next(packet for packet in others if packet.tag == Tag.Signature)
        seeds.append(key.body + _PACKET_SEPARATOR + signature.body)
    return seeds


def openpgp_key_seeds() -> list[bytes]:
    version_6 = pgp.openpgp_key(version=6)
    rings = [pgp.gnupg(f"{name}.ring") for name in ("release", "rotated", "brief")]
    return [*rings, pgp.ring(version_6), pgp.armored(version_6).encode()]


# Sigstore


def read_bundle(data: bytes) -> None:
    evidence = bundle.parse(attachment(SIGSTORE_BUNDLE, data), LIMITS)
    _KEYLESS.verify(with_manifest(evidence, MANIFEST), IMAGE, sigstore.NOW)


def bundle_seeds() -> list[bytes]:
    return _encoded(*(_SIGSTORE.sign_statement([kind], stamps=1) for kind in _LOG_KINDS), _SIGSTORE.sign_message())


def read_log_entry(data: bytes) -> None:
    document = strict_json.read_object(data, "input", limit=len(data))
    is_annotation = "Payload" in document
    entry = log_entry.from_annotation(data, LIMITS) if is_annotation else log_entry.from_bundle(document, LIMITS)
    # Each part is read even if another is refused.
    with suppress(Refused):
        rekor_entry.read(entry.body, LIMITS)
    if entry.proof:
        with suppress(Refused):
            checkpoint.parse(entry.proof.checkpoint, LIMITS)
    log.check(entry, _ROOT, LIMITS, proof_required=False)


def log_entry_seeds() -> list[bytes]:
    entries = _SIGSTORE.sign_statement([*_LOG_KINDS, "hashedrekord"])["verificationMaterial"]["tlogEntries"]
    _, annotations = _SIGSTORE.sign_layer()
    return [*_encoded(*entries), annotations[sigstore.ENTRY].encode()]


def read_timestamp(data: bytes) -> None:
    with suppress(Refused):
        timestamps.usable_token(der.read(data, "input"), LIMITS)
    with suppress(Refused):
        timestamp.read_sender(data, LIMITS)
    token = timestamp.read(data, LIMITS)
    assert timestamp.read_sender(data, LIMITS) == timestamp.Sender(token.signer, token.certificates)
    timestamp_authority.check(token, Message(MANIFEST), timestamp_authority.find_signers(data, _ROOT, LIMITS), LIMITS)


def timestamp_seeds() -> list[bytes]:
    tsa = _SIGSTORE.tsa
    full = TimestampSpec(embedded=[tsa.signer.der], fraction=".5", nonce=7)
    return [tsa.stamp(MANIFEST), tsa.token(MANIFEST, stamp_spec=full)]


# Revocation. Most of a response is read only if its signature is valid, so the changed response is signed again.


def _signed_again(signed: bytes) -> bytes:
    """Return `SEQUENCE { signed part, algorithm, signature, … }` with a new signature by the CA."""
    fields = der.read(signed, "input").inside()
    signed_part, algorithm, _signature = fields.next(), fields.next(), fields.next()
    assert isinstance(_CA.key, ec.EllipticCurvePrivateKey)
    signature = der.encode(der.BIT_STRING, b"\0", _CA.key.sign(signed_part.raw, ec.ECDSA(hashes.SHA256())))
    rest = fields.next().raw if fields.has_more else b""
    return der.encode(der.SEQUENCE, signed_part.raw, algorithm.raw, signature, rest)


def _response_signed_again(response: bytes) -> bytes:
    fields = der.read(response, "input").inside()
    status, body = fields.next(), fields.next().inside().next().inside()
    response_type, basic = body.next(), der.encode(der.OCTET_STRING, _signed_again(body.next().content))
    return der.encode(
        der.SEQUENCE, status.raw, der.encode(der.explicit(0), der.encode(der.SEQUENCE, response_type.raw, basic))
    )


def read_ocsp(data: bytes) -> None:
    with suppress(Refused):
        ocsp.check(data, _SIGNER.read, _CA.read, pki.NOW, LIMITS)
        return
    ocsp.check(_response_signed_again(data), _SIGNER.read, _CA.read, pki.NOW, LIMITS, _SIGNED_AT)


_SIGNED_AT: Final = pki.NOW - 90 * pki.DAY
_REVOKED_LATER: Final = pki.StatusSpec("revoked", x509.ReasonFlags.superseded, invalid_since=pki.NOW - pki.DAY)


def ocsp_seeds() -> list[bytes]:
    responder = pki.signer("responder", purposes=(ExtendedKeyUsageOID.OCSP_SIGNING,))
    specs = (
        pki.StatusSpec(),
        pki.StatusSpec(by_name=True),
        pki.StatusSpec(by=responder, embedded=[responder]),
        _REVOKED_LATER,
    )
    return [pki.ocsp_response(_SIGNER, spec) for spec in specs]


def read_crl(data: bytes) -> None:
    with suppress(Refused):
        data = _signed_again(data)
    [point] = distribution_points.for_full_lists(_SIGNER.read)
    found = crl.read(data, point, _SIGNER.read, (_CA.read, pki.root().read), pki.NOW, LIMITS)
    if found.base_number is None:
        crl_lookup.check_full_list(_SIGNER.read, found, _SIGNED_AT)
    else:
        full = crl.read(pki.revocation_list(_SIGNER), point, _SIGNER.read, (_CA.read,), pki.NOW, LIMITS)
        crl_lookup.check_delta_list(_SIGNER.read, full, found, _SIGNED_AT, None)


def crl_seeds() -> list[bytes]:
    name = x509.UniformResourceIdentifier("http://127.0.0.1/list.crl")
    scope = x509.IssuingDistributionPoint([name], None, True, False, None, False, False)  # noqa: FBT003 - the library's order
    specs = (
        pki.StatusSpec(scope=scope, freshest="http://127.0.0.1/delta.crl"),
        pki.StatusSpec(number=8, base=7),
        _REVOKED_LATER,
    )
    lists = [pki.revocation_list(_SIGNER, spec) for spec in specs]
    return [*lists, b"-----BEGIN X509 CRL-----\n%b-----END X509 CRL-----\n" % base64.encodebytes(lists[0])]


# Files


def _timestamp_attribute(signature: bytes) -> bytes:
    return attribute("1.2.840.113549.1.9.16.2.14", _SIGSTORE.tsa.token(signature))


def cms_seeds() -> list[bytes]:
    # Protocol buffers: the log index 5, a log ID, and an inclusion proof with a tree size.
    entry = attribute(gitsign.LOG_ENTRY, der.encode(der.OCTET_STRING, b"\x08\x05\x12\x04\x0a\x02id\x32\x02\x18\x06"))
    stamped = executables.cms_signature(_HOLDER, MANIFEST, _timestamp_attribute)
    indefinite_length = b"\x30\x80" + der.read(stamped, "seed").content + b"\0\0"
    return [stamped, indefinite_length, executables.cms_signature(_HOLDER, MANIFEST, lambda _: entry)]


def read_executable(data: bytes) -> None:
    authenticode.read(data, LIMITS)


# Manifests


def read_manifest(data: bytes) -> None:
    with suppress(Refused):
        manifests.read_listing(data, LIMITS)
    manifests.read_manifest(data, LIMITS)


def manifest_seeds() -> list[bytes]:
    descriptor = {"mediaType": media_types.OCI_MANIFEST, "digest": str(IMAGE), "size": len(MANIFEST)}
    platform = descriptor | {"platform": {"os": "linux", "architecture": "arm", "variant": "v7"}}
    artifact = {"artifactType": SIGSTORE_BUNDLE, "annotations": {"name": "value"}}
    referrer = {**descriptor, **artifact, manifests.LISTED_BY: ["mirror.example.com"]}
    image = {"config": descriptor, "layers": [descriptor], "subject": descriptor, **artifact}
    return _encoded(
        {"schemaVersion": 2, "mediaType": media_types.OCI_MANIFEST, **image},
        {"schemaVersion": 2, "mediaType": media_types.OCI_INDEX, "manifests": [platform, referrer]},
    )


# Names and versions


def read_image_name(data: bytes) -> None:
    """The canonical form names the same image."""
    reference = Reference.parse(data.decode(errors="replace"))
    assert Reference.parse(str(reference)) == reference


def read_image_pattern(data: bytes) -> None:
    ImagePattern(data.decode(errors="replace")).matches(Reference.parse("registry.example.com/shop/web").repository)


def read_package_url(data: bytes) -> None:
    """The quick reading of many short names agrees with the parser."""
    text = data.decode(errors="replace")
    purl = parse_purl(text)
    if purl:
        [quick_name] = short_names([text])
        assert not quick_name or _without_separators(quick_name) == _without_separators(purl.short_name)
        versions.is_version(purl.kind, purl.version_with_epoch)


def _without_separators(name: str) -> str:
    return re.sub(r"[-_.]", "", name.lower())


def read_versions(data: bytes) -> None:
    """The order of two versions does not depend on their positions. The input is `TYPE VERSION VERSION`."""
    kind, first, second, *_ = *data.decode(errors="replace").split(" ", 2), "", ""
    forward, backward = versions.order(kind, first, second), versions.order(kind, second, first)
    assert backward == (None if forward is None else -forward)
    assert versions.order(kind, first, first) in {0, None}
    packaged_versions.within(kind, "name", first, [("<", second)])
    if go_versions.is_untagged("example.com/name", first):
        go_versions.within(first, [("<", second)])


def read_version_range(data: bytes) -> None:
    """A range that cannot be read has a mistake, which `lint` reports. The input is `TYPE RANGE`."""
    kind, _, text = data.decode(errors="replace").partition(" ")
    found = VersionRange.parse(kind, text)
    assert found.alternatives or found.mistake
    for bounds in found.alternatives:
        assert all(versions.is_version(kind, limit) for _, limit in bounds)
        is_empty(kind, bounds)
    go_versions.reaches_major(go_versions.split_path("example.com/name/v2"), found, 3)


# SBOMs, scans and OpenVEX documents


def read_sbom(data: bytes) -> None:
    sbom = sbom_check.read_sbom(strict_json.read_json(data, "input", limit=len(data)))
    list(sbom_check.components(sbom, LIMITS.sbom_components, ComponentFilter.skipping_nothing()))
    generators.is_by_ko(sbom)


def sbom_seeds() -> list[bytes]:
    spdx = packages.spdx(externalRefs=packages.located("pkg:npm/a@1.0.0"))
    return _encoded(syft_cyclonedx("a@1.0.0"), spdx, spdx3.document(spdx3.package(), *spdx3.expression("MIT")))


def read_scan(data: bytes) -> None:
    document = strict_json.read_object(data, "input", limit=len(data))
    if "statements" in document:
        openvex.read(document, max_statements=100)
        return
    with suppress(NoScanError):
        scan = (reports.read_in_toto if "scanner" in document else reports.read_cyclonedx)(document)
        assert all(finding.id for finding in scan.findings)  # the findings are read only here


def scan_seeds() -> list[bytes]:
    cyclonedx = scans.cyclonedx_scan(scans.report_vulnerability())
    results = scans.trivy(scans.trivy_vulnerability()), scans.grype(scans.grype_match()), cyclonedx
    return _encoded(*map(scans.predicate, results), cyclonedx, scans.cyclonedx_scan(), scans.openvex(scans.vex_statement()))


# SBOMs under another predicate type

_SBOM_DOCUMENTS: Final[Sequence[object]] = (
    {"bomFormat": "CycloneDX", "components": []},
    {"spdxVersion": "SPDX-2.3", "packages": []},
    {"@context": "https://spdx.org/rdf/3.0.1/spdx-context.jsonld", "@graph": []},
    {"artifacts": [], "artifactRelationships": []},
)
_SBOM_TEXTS: Final = (
    *map(json.dumps, _SBOM_DOCUMENTS),
    '\ufeff<?xml version="1.0"?>\n<bom xmlns="http://cyclonedx.org/schema/bom/1.6"/>',
    "# A comment\nSPDXVersion: SPDX-2.3\n",
)
_MISPLACED_REASONS: Final = [misplaced_sbom_reason(text) for text in _SBOM_TEXTS]


def read_misplaced_sbom(data: bytes) -> None:
    """The search refuses no predicate, and its reason repeats nothing of the predicate."""
    predicates: list[object] = [data.decode(errors="replace")]
    with suppress(Refused):
        predicates.append(strict_json.read_json(data, "input", limit=len(data)))
    for predicate in predicates:
        try:
            reason = misplaced_sbom_reason(predicate)
        except Refused as error:
            raise AssertionError(error) from error
        assert reason is None or reason in _MISPLACED_REASONS


def misplaced_sbom_seeds() -> list[bytes]:
    wrapped = ({"Data": content, "Timestamp": "2026-01-01T00:00:00Z"} for content in (*_SBOM_DOCUMENTS, *_SBOM_TEXTS))
    return [*(text.encode() for text in _SBOM_TEXTS), *_encoded(*wrapped)]


# Advisory feeds

_FEED_PURLS: Final = ["pkg:npm/a@1.0.0", "pkg:npm/a", "pkg:pypi/b@2.0rc1", "pkg:golang/c@v0.0.0-20240101000000-0123456789ab"]
_FEED_PACKAGES: Final = PackageList.of(_FEED_PURLS, [""] * len(_FEED_PURLS), [""] * len(_FEED_PURLS))
_OSV_RECORDS: Final = (
    osv_record("MAL-1", "npm", "a", versions=["1.0.0"], aliases=["CVE-2026-1000"], withdrawn="2099-01-01T00:00:00Z"),
    osv_record("PYSEC-1", "PyPI", "b", events=[{"introduced": "1"}, {"last_affected": "2"}, {"limit": "3"}]),
    osv_record("GO-1", "Go", "c", events=[{"introduced": "0"}, {"fixed": "1.2.0"}], range_type="SEMVER"),
)


def read_feed(content: bytes) -> None:
    """Read a file without its checksum. No search fails in an accepted feed."""
    feed = Feed(content + hashlib.sha256(content).digest())
    feed.matches(_FEED_PACKAGES)
    feed.exploited(["MAL-1"])


def feed_seeds() -> list[bytes]:
    return [feed_bytes(*_OSV_RECORDS, exploited=["CVE-2026-1000"])[: -file_format.CHECKSUM_BYTES]]


def read_feed_block(block: bytes) -> None:
    """Read the only block of a feed. In a whole file, the checksum of zlib would stop most changes."""
    packed = zlib.compress(block)
    counts = {"records": 1, "packages": len({line.partition(b"\t")[0] for line in block.split(b"\n")}), "exploited": 0}
    (header,) = _encoded({"builtAt": 0, "counts": counts, "exploited": {}, "blocks": [len(packed)]})
    read_feed(file_format.PREAMBLE.pack(file_format.MAGIC, file_format.FORMAT_VERSION, len(header)) + header + packed)


def feed_block_seeds() -> list[bytes]:
    (content,) = feed_seeds()
    _, _, header_bytes = file_format.PREAMBLE.unpack_from(content)
    return [zlib.decompress(content[file_format.PREAMBLE.size + header_bytes :])]


def read_osv_record(data: bytes) -> None:
    """An accepted record gives a feed that a replica accepts."""
    builder = FeedBuilder(0)
    builder.add_record(osv.read_record(data))
    try:
        Feed(builder.build()).matches(_FEED_PACKAGES)
    except Refused as error:
        raise AssertionError(error) from error


TARGETS: Final = {
    "der": Target(read_der, der_seeds),
    "certificate": Target(read_certificate, lambda: [_HOLDER.der, _SIGNER.der, _CA.der, _SIGSTORE.tsa.signer.der]),
    "json": Target(read_json, json_seeds),
    "cbor": Target(lambda data: cbor.read(data, "input"), cbor_seeds),
    "cose": _envelope_target(notation.COSE),
    "jws": _envelope_target(notation.JWS),
    "openpgp-message": Target(read_openpgp_message, openpgp_message_seeds),
    "openpgp-keys": Target(lambda data: KeyRing.parse(data, "keyring", LIMITS), openpgp_key_seeds),
    "openpgp-packets": Target(read_openpgp_packets, openpgp_packet_seeds),
    "bundle": Target(read_bundle, bundle_seeds),
    "log-entry": Target(read_log_entry, log_entry_seeds),
    "timestamp": Target(read_timestamp, timestamp_seeds),
    "ocsp": Target(read_ocsp, ocsp_seeds),
    "crl": Target(read_crl, crl_seeds),
    "cms": Target(lambda data: cms.detached(Content.of(MANIFEST), data, LIMITS), cms_seeds),
    "pe": Target(read_executable, lambda: [executables.signed_program(_HOLDER, _timestamp_attribute)]),
    "msi": Target(read_executable, lambda: [executables.signed_installer(_HOLDER, _timestamp_attribute)]),
    "manifest": Target(read_manifest, manifest_seeds),
    "image-name": Target(
        read_image_name,
        _texts(
            "web",
            "docker.io/library/web:1",
            f"Registry.example.com:5000/a_b/c--d:v1@{IMAGE}",
            "[::1]:443/web",
            "localhost/a",
        ),
    ),
    "feed": Target(read_feed, feed_seeds),
    "feed-block": Target(read_feed_block, feed_block_seeds),
    "osv": Target(read_osv_record, lambda: _encoded(*_OSV_RECORDS)),
    "sbom": Target(read_sbom, sbom_seeds),
    "scan": Target(read_scan, scan_seeds),
    "misplaced-sbom": Target(read_misplaced_sbom, misplaced_sbom_seeds),
    "image-pattern": Target(
        read_image_pattern, _texts("*/**", "*.example.com/shop/**", "registry.example.com:5000/*/web-*")
    ),
    "package-url": Target(
        read_package_url,
        _texts(
            "pkg:npm/%40babel/core@7.1.0",
            "pkg:rpm/redhat/bash@5.1-2.el9?arch=x86_64&epoch=1&upstream=bash-5.1.src.rpm",
            "pkg:golang/example.com/Shop/v2@v2.0.1#cmd/web",
            "pkg:pypi/Zope.Interface@5.0",
            "pkg:maven/org.example/shop@1.0?type=jar",
            f"pkg:oci/web@sha256%3A{IMAGE.hex}?repository_url=registry.example.com/shop",
        ),
    ),
    "version": Target(
        read_versions,
        _texts(
            "npm 1.2.3-rc.1+build 1.2.3",
            "golang v0.0.0-20240101000000-0123456789ab v2.1.0+incompatible",
            "pypi 1!2.0rc1.post2.dev3+local 2.0",
            "deb 1:2.36-9+deb12u4~bpo1 2.36",
            "rpm 1:5.1^git1-2.el9_3 5.1~rc1",
            "apk 1.36.1_rc2_p1-r15 1.36.1a",
            "maven 2.17.0-RC1-SNAPSHOT 2.17.0.Final",
            "gem 7.0.4.pre.1 7.0.4",
            "cran 1.2-3 1.2.4",
            "bitnami 1.2.3-4 1.2.3",
            "nuget 1.2.3.4 1.2",
            "generic 1.1.1w 1.1.1",
        ),
    ),
    "version-range": Target(
        read_version_range,
        _texts(
            "npm ^1.2.0 || ~0.3 || 2.x || 3.0.1 - 3.0.9",
            "pypi ~=1.4.2,!=1.5.*,<1!2.0rc1",
            "maven [1.0,2.0),(3.0,],[4.1]",
            "gem ~> 7.0.4, >= 7.0.4.1",
            "golang >=v1.2.0 and <v3.0.0+incompatible",
            "deb >=1:2.36-9;<1:2.37",
            "cargo 1.2-1.4",
        ),
    ),
}
