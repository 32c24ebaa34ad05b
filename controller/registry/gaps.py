"""Turn the errors of a search for evidence into gaps."""

from controller.base.errors import Refused, SigwardError, Trait, Undecided
from controller.base.model.attachments import Gap, UnreadEntry
from controller.base.structs import replace
from controller.registry.blocks import is_block


def gap_for_error(source: str, error: SigwardError, *, hides_attestations: bool = False) -> Gap:
    """Return the gap for an error. `source` names the unread content in messages."""
    return Gap(source, error.reason, is_final=not isinstance(error, Undecided), hides_attestations=hides_attestations)


def gap_for_manifest(entry: UnreadEntry, error: SigwardError) -> Gap:
    """Return the gap for a listed manifest that could not be read, or whose content could not be read."""
    gap = gap_for_error(str(entry.origin), error, hides_attestations=is_block(error))
    return replace(gap, unfetched=(entry.origin.manifest,), listed=entry.listed)


def gap_for_referrers(source: str, error: SigwardError) -> Gap:
    """Return the gap for a listing of referrers that could not be read.

    A single bad referrer can get the whole listing refused, and so hide the remaining referrers. But a response that is not
    a listing at all, such as a web page, hides nothing.
    """
    is_no_listing = error.reason.trait is Trait.NO_LISTING
    return gap_for_error(source, error, hides_attestations=isinstance(error, Refused) and not is_no_listing)
