"""Fetch the evidence for a digest from repositories, within limits. The evidence is not verified here.

These are read concurrently: the cosign tags `sha256-<hex>.sig` and `.att`, the referrers, and for OpenPGP the
signature stores beside the registry. A problem with one of them is a `Gap` and does not affect the rest.

An *entry* is a layer of a cosign tag, or a referrer in a listing. A *round* (`Search`) reads the newest entries, as many as
the limits allow. The remaining entries are a gap, too, and `rounds.py` can read them in further rounds.

Annotations that describe the content of a bundle (`dev.sigstore.bundle.predicateType`) can be written by anybody who can
push, so nothing is omitted because of them. Only the media types of manifest and layer decide.

A *block* (`is_block`) is a registry's deliberate refusal to serve content. A gap *hides attestations* if a limit or a block
has left attestations unread. This is marked because an attacker could push content that exceeds a limit, in order to hide a
failing attestation such as a newer scan.
"""

from collections.abc import Callable, Coroutine, Iterable, Sequence
from itertools import chain
from typing import Any, Final

from controller.base.concurrency.budgets import Budget
from controller.base.concurrency.lookup import current_lookup
from controller.base.errors import Code, Refused, SigwardError
from controller.base.model import media_types
from controller.base.model.attachments import Attachment, Discovery, EvidenceKind, Gap, ListingEntryId, UnreadEntry
from controller.base.model.evidence import Origin
from controller.base.model.reference import Digest, Repository
from controller.base.model.source import Descriptor, Manifest, PartialListing, SignatureStore, Source
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.base.units import KIB
from controller.registry.blob_downloads import BlobDownloads, BlobKey, blob_key
from controller.registry.blocks import is_block
from controller.registry.cosign_tags import cosign_tag
from controller.registry.evidence_kinds import kinds_in_artifact, kinds_in_layer
from controller.registry.evidence_manifests import artifact_type_of, check_not_index, check_notation, check_subject
from controller.registry.gaps import gap_for_error, gap_for_manifest, gap_for_referrers
from controller.registry.manifests import over_limit
from controller.registry.reading_order import reading_order
from controller.registry.tasks import run_concurrently

OnListed = Callable[[frozenset[Digest]], None]
OnListing = Callable[[str, Iterable[ListingEntryId]], None]
Findings = list[UnreadEntry | Attachment | Gap]
"""The results of a round before its blobs have arrived. An `UnreadEntry` here is a layer whose blob is being fetched."""

SIGNATURE_TAG: Final = "sig"
_ATTESTATION_TAG: Final = "att"
_ENTRY_BYTES: Final = KIB
"""The memory of an unread entry without its annotations."""


async def discover(
    source: Source,
    repositories: Sequence[Repository],
    digest: Digest,
    evidence_kinds: frozenset[EvidenceKind],
    limits: Limits,
    budget: Budget | None = None,
    image_repository: Repository | None = None,
    on_listed: OnListed | None = None,
    *,
    on_listing: OnListing | None = None,
) -> Discovery:
    """Fetch the evidence for `digest` from `repositories`.

    Args:
        source: The registries, or an OCI layout.
        repositories: The repositories to search.
        digest: The digest of an image or index.
        evidence_kinds: The kinds of evidence to fetch.
        limits: Counts and sizes. All repositories share `evidence_bytes_per_image`.
        budget: The payload bytes of all lookups. The reservation ends when this function returns.
        image_repository: The repository that holds the image; by default the first of `repositories`.
        on_listed: Receives the digests of entries that may hold attestations, before their content is fetched. With
            them, a cache learns of new attestations even if the download fails.
        on_listing: Receives the name and the entries of each tag, listing or store that has answered completely. With them,
            a cache learns of deleted entries.

    Returns:
        Attachments in a stable order (repository, `.sig`, `.att`, referrers as listed), and the gaps. Errors of registries
        are gaps and are not raised.
    """
    search = Search(source, digest, evidence_kinds, limits, budget, on_listed, on_listing)
    readers = [reader for repository in repositories for reader in search.readers(repository)]
    try:
        with current_lookup(limits.lookup_timeout) as lookup:
            lookup.image_repository = image_repository or next(iter(repositories), None)
            findings_by_reader = await run_concurrently(readers)
            await search.blobs.fetch_all()
            return search.collect(list(chain.from_iterable(findings_by_reader)))
    finally:
        search.blobs.close()


class Search:
    """A round. Call its `read_…` methods, then `blobs.fetch_all`, then `collect`, and finally `blobs.close`.

    The arguments are described at `discover`.
    """

    def __init__(
        self,
        source: Source,
        digest: Digest,
        evidence_kinds: frozenset[EvidenceKind],
        limits: Limits,
        budget: Budget | None,
        on_listed: OnListed | None = None,
        on_listing: OnListing | None = None,
    ) -> None:
        self._on_listed = on_listed
        self._on_listing: OnListing = on_listing or (lambda *_: None)
        self._source = source
        self._digest = digest
        self._evidence_kinds = evidence_kinds
        self._limits = limits
        self._round_bytes = 0  # the size of the manifests and blobs that this round has accepted
        self._listed_referrers: list[Descriptor] = []
        self.blobs = BlobDownloads(source, digest, limits, budget)

    def readers(self, repository: Repository) -> Iterable[Coroutine[Any, Any, Findings]]:
        """Return a coroutine for each tag, listing and signature store that may hold evidence in a repository."""
        # A tag has at most 128 characters, so cosign cannot write a tag for a sha512 digest.
        if self._digest.algorithm == "sha256":
            if EvidenceKind.SIGNATURES in self._evidence_kinds:
                yield self.read_tag(repository, SIGNATURE_TAG)
            if EvidenceKind.ATTESTATIONS in self._evidence_kinds:
                yield self.read_tag(repository, _ATTESTATION_TAG)
        if EvidenceKind.SIGNATURES in self._evidence_kinds or EvidenceKind.ATTESTATIONS in self._evidence_kinds:
            yield self.read_referrers(repository)
        if EvidenceKind.SIMPLE_SIGNING in self._evidence_kinds:
            for store in self._source.signature_stores(repository):
                yield self._read_signature_store(repository, store)

    async def read_tag(self, repository: Repository, suffix: str) -> Findings:
        """Read the cosign tag with the suffix `sig` or `att`."""
        what = f"tag {self._digest.algorithm}-{self._digest.hex[:12]}….{suffix}"
        is_attestation_tag = suffix == _ATTESTATION_TAG
        try:
            manifest = await self._source.manifest(repository, cosign_tag(self._digest, suffix))
            if manifest is None:
                self._on_listing(suffix, ())
                return []
            check_not_index(manifest, what)
        except SigwardError as error:
            is_too_long = error.reason.code is Code.LIMIT_EXCEEDED
            # `Refused` is a final answer: the tag has no usable evidence. An empty listing tells the cache that the earlier
            # layers are deleted. That would be wrong for a manifest that is too long, which may still contain them.
            if isinstance(error, Refused) and not is_too_long:
                self._on_listing(suffix, ())
            may_hide_layers = is_too_long or is_block(error)
            return [gap_for_error(f"{repository} {what}", error, hides_attestations=is_attestation_tag and may_hide_layers)]
        self._round_bytes += len(manifest.raw)
        layers = _evidence_layers(repository, manifest, suffix, what)
        self._on_listing(suffix, (layer.listed for layer in layers))
        if is_attestation_tag:
            limit_name, limit = "limits.attestationsPerImage", self._limits.attestations_per_image
        else:
            limit_name, limit = "limits.signaturesPerImage", self._limits.signatures_per_image
        return await self._read_newest(layers, what, limit_name, limit, may_hold_attestations=is_attestation_tag)

    async def _read_signature_store(self, repository: Repository, store: SignatureStore) -> Findings:
        """Fetch the signatures in a signature store. The store finds them by digest, without a manifest."""
        findings: Findings = []
        listing: list[ListingEntryId] = []
        try:
            for signature in await store.signatures(self._digest):
                self._round_bytes += len(signature.content)
                listed = ListingEntryId(store.name, Digest.of(signature.content))
                attachment = Attachment(
                    origin=Origin(repository, self._digest, f"{store.name}, {signature.place}"),
                    media_type=media_types.OPENPGP_MESSAGE,
                    artifact_type="",
                    annotations={},
                    payload=signature.content,
                    listed=listed,
                )
                listing.append(listed)
                findings.append(attachment)
        except SigwardError as error:
            return [gap_for_error(store.name, error)]
        self._on_listing(store.name, listing)
        return findings

    async def read_referrers(self, repository: Repository) -> Findings:
        """Read the listing of the referrers, and the manifests that may hold evidence."""
        what = f"referrers of {self._digest.short}"
        findings: Findings = []
        try:
            listing = await self._source.referrers(repository, self._digest)
        except SigwardError as error:
            findings.append(gap_for_referrers(f"{repository} {what}", error))
            listing = error.listed if isinstance(error, PartialListing) else ()
        else:
            self._on_listing(what, (ListingEntryId(what, referrer.digest) for referrer in listing))
        self._listed_referrers += listing
        entries = []
        for referrer in listing:
            if self._may_hold_wanted_evidence(referrer):
                origin = Origin(repository, referrer.digest, f"referrer {referrer.digest.short}")
                entries.append(UnreadEntry(origin, referrer, ListingEntryId(what, referrer.digest), is_referrer=True))
        limit_name, limit = "limits.referrersPerImage", self._limits.referrers_per_image
        wants_attestations = EvidenceKind.ATTESTATIONS in self._evidence_kinds
        return findings + await self._read_newest(entries, what, limit_name, limit, may_hold_attestations=wants_attestations)

    def _may_hold_wanted_evidence(self, referrer: Descriptor) -> bool:
        if referrer.media_type not in media_types.REFERRERS:
            return False  # an index holds images, not evidence
        if referrer.artifact_type in media_types.UNSPECIFIC_ARTIFACTS:
            return True
        return bool(kinds_in_artifact(referrer.artifact_type) & self._evidence_kinds)

    async def _read_newest(
        self, entries: Sequence[UnreadEntry], what: str, limit_name: str, limit: int, *, may_hold_attestations: bool
    ) -> Findings:
        """Read the newest `limit` entries of the tag or listing that `what` names.

        If all entries were read, the findings keep the order of `entries`. Otherwise they follow a gap that lists the rest.
        """
        if may_hold_attestations and self._on_listed:
            self._on_listed(frozenset(entry.descriptor.digest for entry in entries))
        positions = reading_order([entry.descriptor for entry in entries]) if len(entries) > 1 else range(len(entries))
        results = await run_concurrently([self.read_entry(entries[position]) for position in positions[:limit]])
        # `results` ends after `limit` positions. A result is None if the entry did not fit into the bytes of this round.
        findings_by_position = {
            position: result for position, result in zip(positions, results, strict=False) if result is not None
        }
        if len(findings_by_position) == len(entries):
            return [finding for position in range(len(entries)) for finding in findings_by_position[position]]

        unread = tuple(entries[position] for position in positions if position not in findings_by_position)
        error = over_limit(what, limit_name, limit, len(entries)) if len(entries) > limit else self._too_many_bytes()
        gap = gap_for_error(f"{unread[0].origin.repository} {what}", error, hides_attestations=may_hold_attestations)
        gap = replace(gap, unread=unread, per_round=limit, weight=_estimate_memory(unread))
        return [gap, *chain.from_iterable(findings_by_position.values())]

    async def read_entry(self, entry: UnreadEntry) -> Findings | None:
        """Start to fetch an entry of a tag or listing. Return None if the round has too few bytes left for it."""
        if not entry.is_referrer:
            return self._add_layers([entry])
        # The layers of a referrer have no limit of their own. The limit for signatures applies, whatever they hold.
        origin, limit = entry.origin, self._limits.signatures_per_image
        try:
            manifest = await self._source.manifest(origin.repository, entry.descriptor.digest)
            if manifest is None:
                raise Refused(Code.NOT_FOUND, f"{origin.place} is listed, but does not exist")
            artifact_type = artifact_type_of(manifest)
            if manifest.subject is None and artifact_type in media_types.UNSPECIFIC_ARTIFACTS:
                return []  # the manifest of a cosign tag, which Harbor lists as a referrer; `read_tag` reads it
            check_subject(manifest, self._digest, origin.place)
            check_notation(manifest, origin.place)
            check_not_index(manifest, origin.place)
            layers = [
                UnreadEntry(origin, layer, entry.listed, artifact_type=artifact_type, inherited=manifest.annotations)
                for layer in manifest.layers
                if self._wanted_kinds_in(layer, artifact_type)
            ]
            if len(layers) > limit:
                raise over_limit(origin.place, "limits.signaturesPerImage", limit, len(layers))
        except SigwardError as error:
            return [gap_for_manifest(entry, error)]
        if not layers:
            return []
        return self._add_layers(layers, manifest_bytes=len(manifest.raw))

    def _wanted_kinds_in(self, layer: Descriptor, artifact_type: str) -> frozenset[EvidenceKind]:
        """Return the wanted kinds of evidence that a layer can hold. `artifact_type` is the type of its manifest."""
        is_bundle = artifact_type.startswith(media_types.BUNDLE_PREFIX)
        return self._evidence_kinds if is_bundle else kinds_in_layer(layer.media_type) & self._evidence_kinds

    def _may_be_wanted_attestation(self, layer: UnreadEntry) -> bool:
        return EvidenceKind.ATTESTATIONS in self._wanted_kinds_in(layer.descriptor, layer.artifact_type)

    def _add_layers(self, layers: Sequence[UnreadEntry], manifest_bytes: int = 0) -> Findings | None:
        """Add all layers to the round, or return None if they do not fit into its remaining bytes."""
        findings: Findings = []
        new_blobs: dict[BlobKey, Descriptor] = {}
        for layer in layers:
            if gap := self._gap_if_too_long(layer):
                findings.append(gap)
                continue
            findings.append(layer)
            key = blob_key(layer)
            if not self.blobs.has(key):  # a blob that several layers share is fetched once
                new_blobs[key] = layer.descriptor
        size = manifest_bytes + sum(blob.size for blob in new_blobs.values())
        limit = self._limits.evidence_bytes_per_image
        if size > limit:  # even an empty round is too small for these layers
            has_attestations = any(self._may_be_wanted_attestation(layer) for layer in layers)
            return [gap_for_error(str(layers[0].origin), self._too_many_bytes(), hides_attestations=has_attestations)]
        if self._round_bytes + size > limit:
            return None
        self._round_bytes += size
        for key, blob in new_blobs.items():
            self.blobs.add(key, blob)
        return findings

    def _gap_if_too_long(self, layer: UnreadEntry) -> Gap | None:
        """Return a gap if the blob or an annotation of the layer is over its limit; else None."""
        limits, origin, blob = self._limits, layer.origin, layer.descriptor
        may_be_attestation = self._may_be_wanted_attestation(layer)
        if may_be_attestation:
            limit_name, limit = "limits.attestationBytes", limits.attestation_bytes
        else:
            limit_name, limit = "limits.signatureBytes", limits.signature_bytes
        if blob.size > limit:
            error = over_limit(origin.place, limit_name, limit, blob.size)
            return gap_for_error(str(origin), error, hides_attestations=may_be_attestation)
        annotations = {**layer.inherited, **blob.annotations}
        longest = max(map(len, annotations.values()), default=0)
        if longest > limits.annotation_bytes:
            error = over_limit(f"{origin.place}: an annotation", "limits.annotationBytes", limits.annotation_bytes, longest)
            return gap_for_error(str(origin), error, hides_attestations=may_be_attestation)
        return None

    def _too_many_bytes(self) -> Refused:
        limit = self._limits.evidence_bytes_per_image
        return over_limit(f"evidence of {self._digest.short}", "limits.evidenceBytesPerImage", limit, "more")

    def collect(self, findings: Findings) -> Discovery:
        """Return the evidence: each layer becomes an attachment with its blob, or a gap if the download has failed."""
        attachments: list[Attachment] = []
        gaps: list[Gap] = []
        for finding in findings:
            result = self._with_blob(finding) if isinstance(finding, UnreadEntry) else finding
            if isinstance(result, Gap):
                gaps.append(result)
            else:
                attachments.append(result)
        return Discovery(tuple(attachments), tuple(gaps), tuple(self._listed_referrers))

    def _with_blob(self, layer: UnreadEntry) -> Attachment | Gap:
        blob = layer.descriptor
        try:
            payload = self.blobs.content(blob_key(layer))
        except SigwardError as error:
            is_blocked_attestation = is_block(error) and self._may_be_wanted_attestation(layer)
            gap = gap_for_error(str(layer.origin), error, hides_attestations=is_blocked_attestation)
            return replace(gap, unfetched=(blob.digest, layer.origin.manifest), listed=layer.listed)
        annotations = {**layer.inherited, **blob.annotations}
        return Attachment(layer.origin, blob.media_type, layer.artifact_type, annotations, payload, layer.listed)


def _evidence_layers(repository: Repository, manifest: Manifest, suffix: str, what: str) -> list[UnreadEntry]:
    """Return the signatures in the manifest of a `sig` tag, or the attestations in the manifest of an `att` tag."""
    artifact_type = artifact_type_of(manifest)
    # The ID of a layer includes a hash of its manifest's type and annotations. It is the same for all layers.
    inherited_hash = Digest.of(ascii((artifact_type, manifest.annotations)).encode()).hex
    layers = []
    for number, layer in enumerate(manifest.layers, 1):
        if not _belongs_in_tag(layer.media_type, suffix):
            continue
        # Two signatures of the same payload have the same digest, and differ only in their annotations.
        annotations_hash = hash(frozenset(layer.annotations.items()))
        unread = UnreadEntry(
            origin=Origin(repository, manifest.digest, f"{what}, layer {number}"),
            descriptor=layer,
            listed=ListingEntryId(suffix, layer.digest, annotations_hash),
            artifact_type=artifact_type,
            inherited=manifest.annotations,
            inherited_hash=inherited_hash,
        )
        layers.append(unread)
    return layers


def _belongs_in_tag(media_type: str, suffix: str) -> bool:
    if suffix == SIGNATURE_TAG:
        return media_type == media_types.SIMPLE_SIGNING
    return media_type == media_types.DSSE or media_types.IN_TOTO_NAMED.fullmatch(media_type) is not None


def _estimate_memory(entries: Sequence[UnreadEntry]) -> int:
    """Estimate the memory of unread entries in bytes, by the length of their `repr`."""
    # The entries share the annotations of their manifest. Only the `repr` of a whole entry includes these: count it once.
    shared_bytes = len(repr(entries[0]))
    return shared_bytes + sum(_ENTRY_BYTES + len(repr(entry.descriptor)) for entry in entries)
