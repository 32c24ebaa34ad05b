"""Search for signatures in one place first, and in the second place only if needed. That saves requests.

The two places are cosign's `.sig` tag and the referrers. The second is also asked if the first has no signature, fails, or
is slow. If it was not asked, the result is *partial*. A partial result can admit an image, but not deny it: the caller must
search both places if the signatures that were found are not enough, because "not asked" does not mean "absent".

Reading a place returns `Findings`: the possible signatures there, and a `Gap` for each failed request. The content of the
signatures is in blobs, which `search.blobs` downloads.
"""

import asyncio
from collections.abc import Coroutine
from enum import StrEnum
from typing import Any

from msgspec import Struct

from controller.base.concurrency.lookup import current_lookup
from controller.base.model.attachments import Discovery, Gap, ListingEntryId
from controller.base.model.reference import Repository
from controller.registry.discovery import SIGNATURE_TAG, Findings, Search


class SignaturePlace(StrEnum):
    """Where signatures are stored: in the tag of cosign 2, or among the referrers."""

    TAG = "tag"
    REFERRERS = "referrers"

    @classmethod
    def of(cls, entry: ListingEntryId) -> "SignaturePlace":
        """Return the place of an entry that a search for signatures has found."""
        return cls.TAG if entry.listing == SIGNATURE_TAG else cls.REFERRERS


class FirstPlace(Struct, frozen=True):
    """The place to ask first, and the seconds to wait for its answer before the second place is asked, too."""

    place: SignaturePlace
    wait_seconds: float


class SignatureDiscovery(Struct, frozen=True):
    """The signatures of an image. With `is_partial`, the second place was not asked."""

    discovery: Discovery
    is_partial: bool


async def discover_signatures(
    search: Search, repository: Repository, image_repository: Repository, first: FirstPlace, seconds: float
) -> SignatureDiscovery | None:
    """Fetch the signatures of an image in a repository, within `seconds`, and close the search.

    Returns:
        The signatures. None if only the first place was asked, and the content of a signature there could not be fetched:
        then the caller must search both places.
    """
    is_tag_first = first.place is SignaturePlace.TAG
    second_place = SignaturePlace.REFERRERS if is_tag_first else SignaturePlace.TAG
    second_request: asyncio.Task[Findings] | None = None

    def start_second_request() -> asyncio.Task[Findings]:
        nonlocal second_request
        if second_request is None:
            second_request = asyncio.create_task(_read_place(search, repository, second_place))
        return second_request

    # All requests in this block share the deadline of `lookup`. `repository` may be a separate repository for
    # signatures, so the registry client is also told where the image is.
    with current_lookup(seconds) as lookup:
        lookup.image_repository = image_repository
        timer = asyncio.get_running_loop().call_later(first.wait_seconds, start_second_request)
        try:
            findings = await _read_place(search, repository, first.place)
            timer.cancel()
            first_was_in_time = second_request is None
            skips_second_place = first_was_in_time and _has_signatures_and_no_gap(findings)
            if not skips_second_place:
                second_findings = await start_second_request()
                # Messages name the first signature, and must not depend on the order of asking. So the tag comes first.
                findings = findings + second_findings if is_tag_first else second_findings + findings
            await search.blobs.fetch_all()
            discovery = search.collect(findings)
        finally:
            timer.cancel()
            if second_request:
                second_request.cancel()
            search.blobs.close()
    if skips_second_place and discovery.gaps:
        return None
    return SignatureDiscovery(discovery, is_partial=skips_second_place)


def _read_place(search: Search, repository: Repository, place: SignaturePlace) -> Coroutine[Any, Any, Findings]:
    if place is SignaturePlace.TAG:
        return search.read_tag(repository, SIGNATURE_TAG)
    return search.read_referrers(repository)


def _has_signatures_and_no_gap(findings: Findings) -> bool:
    for finding in findings:
        if isinstance(finding, Gap):
            return False
    return bool(findings)
