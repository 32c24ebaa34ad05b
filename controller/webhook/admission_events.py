"""Events about refused requests and used exceptions.

A refused object does not exist, so it cannot have an Event. The Event is written on an object that exists: its owner, the
object before the change, or the policy that refused it.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from controller.gate.admission.pods import ImageTable
from controller.gate.admission.review import Review, describe_kind
from controller.gate.decision.report import Report
from controller.kube.events import NewEvent, Regarding
from controller.kube.owners import controller_of
from controller.messages.denial import in_one_line
from controller.policy.api.field_types import API_VERSION
from controller.policy.compile.effect import Effect

_ACTION: Final = "Admission"

UidOf = Callable[[str, str, str], str]
"""Returns the uid of a policy or exception by kind, namespace and name; empty if unknown."""


def refusal_event(
    review: Review, message: str, reports: Sequence[Report], uid_of: UidOf, table: ImageTable
) -> NewEvent | None:
    """Return the Event of a refused request.

    Return None if there is no object to write it on: the object is new and has no owner, and no policy refused it. That
    happens with an invalid image name, for example.
    """
    regarding = _existing_object(review, table) or _first_refusing_policy(reports, uid_of)
    if regarding is None:
        return None

    # A controller retries with a new generated name each time (`web-x7k2p`). The note has only the prefix (`web-…`), so that
    # the retries give equal Events, which are counted as one.
    metadata = (review.object or {}).get("metadata")
    prefix = metadata.get("generateName") if isinstance(metadata, dict) else None
    name = review.name
    if isinstance(prefix, str) and prefix and name.startswith(prefix):
        name = f"{prefix}…"
    full_name = f"{review.namespace}/{name}" if name else review.namespace
    note = f"{describe_kind(review.kind)} {full_name}: {in_one_line(message)}"
    return NewEvent(regarding, "ImageRefused", note, _ACTION, origin=review.namespace)


def exception_events(review: Review, reports: Sequence[Report], uid_of: UidOf) -> Iterator[NewEvent]:
    """Yield an Event for every use of a TrustException that admitted an image.

    The recorder that writes them merges all uses of an exception in a namespace into a single Event with a count.
    """
    for report in reports:
        for policy in report.policies:
            for exception in policy.exceptions:
                uid = uid_of("TrustException", "", exception.name)  # exceptions have no namespace
                regarding = Regarding(API_VERSION, "TrustException", exception.name, uid=uid)
                admitted = f"admitted {report.container_image.image} into namespace {review.namespace}"
                note = f"{admitted} although policy {policy.policy} refuses it"
                # `reserved` gives it a separate rate limit, so that a flood of refusals cannot crowd it out.
                yield NewEvent(regarding, "ExceptionUsed", note, _ACTION, origin=review.namespace, reserved=True)


def _existing_object(review: Review, table: ImageTable) -> Regarding | None:
    """Return the owner of the object, or the object before the change. A new object without an owner does not exist yet."""
    metadata = (review.object or {}).get("metadata")
    if not isinstance(metadata, dict) or not review.namespace:
        return None
    # `controller_of` returns `fallback` if the object has no owner, and otherwise takes the owner's namespace from it. So a
    # new object needs a fallback, too: a placeholder with only the namespace, which is recognized by its empty kind.
    fallback = _stored_object(review) or Regarding(api_version="", kind="", name="", namespace=review.namespace)
    regarding = controller_of(metadata, fallback, table)
    return regarding if regarding.kind else None


def _stored_object(review: Review) -> Regarding | None:
    """Return the object before an update; None for a new object."""
    old_metadata = review.old_object.get("metadata") if isinstance(review.old_object, dict) else None
    uid = old_metadata.get("uid") if isinstance(old_metadata, dict) else None
    if not isinstance(uid, str) or not uid or not review.name:
        return None
    _, kind = review.kind
    api_version = (review.object or {}).get("apiVersion")
    return Regarding(str(api_version or ""), kind, review.name, review.namespace, uid)


def _first_refusing_policy(reports: Sequence[Report], uid_of: UidOf) -> Regarding | None:
    for report in reports:
        for result in report.policies:
            if result.effect is Effect.DENY:
                policy = result.policy
                uid = uid_of(policy.kind, policy.namespace, policy.name)
                return Regarding(API_VERSION, policy.kind, policy.name, policy.namespace, uid)
    return None
