"""Compiles TrustExceptions. An invalid exception has no effect.

A TrustException is the break-glass resource: for a limited time, the policies that it names only warn about its images. The
time counts from the creation of the object, and is at most `limits.exception_lifetime`.
"""

from collections.abc import Iterable
from contextlib import suppress
from typing import Final, cast

from pydantic import TypeAdapter, ValidationError

from controller.base.errors import Code, Invalid, Reason
from controller.base.model.image_pattern import ImagePattern
from controller.base.model.reference import Digest
from controller.base.model.validity import format_time
from controller.base.parsing import field_errors
from controller.base.parsing.field_errors import Problems
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.policy.api import exception
from controller.policy.api.exception import EVERY, TrustExceptionResource
from controller.policy.api.field_types import Time
from controller.policy.api.files import TRUST_EXCEPTION, Document
from controller.policy.compile.compiled import TrustException

_SECONDS_PER_HOUR: Final = 3600.0
_CLOCK_SKEW: Final = 300.0
"""Seconds by which an exception starts before its creation, so that it works at once on a replica with a slow clock."""


def compile_exceptions(
    documents: Iterable[Document], limits: Limits
) -> tuple[tuple[TrustException, ...], tuple[tuple[str, Reason], ...]]:
    """Return the valid exceptions, and the names of invalid exceptions with the reason."""
    valid: list[TrustException] = []
    invalid: list[tuple[str, Reason]] = []
    too_many = Reason(Code.LIMIT_EXCEEDED, "there are too many TrustExceptions", f"at most {limits.exceptions}")
    for document in documents:
        if document.kind != TRUST_EXCEPTION:
            continue
        compiled = _compile_or_reason(document, limits) if len(valid) < limits.exceptions else too_many
        if isinstance(compiled, TrustException):
            valid.append(compiled)
        else:
            origin_note = f" ({document.origin})" if document.origin else ""
            invalid.append((f"{document.name}{origin_note}", compiled))
    return tuple(valid), tuple(invalid)


def _compile_or_reason(document: Document, limits: Limits) -> TrustException | Reason:
    try:
        return compile_exception(document, limits)
    except Invalid as error:
        return error.reason
    except Exception as error:  # noqa: BLE001 - an internal error must disable only this TrustException
        return Reason(Code.INTERNAL, "the exception could not be compiled", found=type(error).__name__)


def compile_exception(document: Document, limits: Limits, now: float | None = None) -> TrustException:
    """Compile a TrustException.

    Args:
        document: The TrustException.
        limits: Includes `exception_lifetime`.
        now: The present time (POSIX seconds) if a user is just writing the exception; None for a stored exception.
            With `now`, the exception needs no creationTimestamp yet, and must not have expired.

    Raises:
        Invalid: The message names all invalid fields.
    """
    problems = Problems()
    try:
        resource = TrustExceptionResource.model_validate(document.value)
    except ValidationError as error:
        problems.extend(field_errors.problems_of(error, TrustExceptionResource))
        problems.check()
        raise  # not reached, because a validation error has at least one problem
    problems.extend(exception.check(resource))
    timestamp = resource.metadata.creation_timestamp
    created = now if timestamp is None else timestamp.timestamp()
    if created is None:  # the API server sets it, but a file may lack it
        expected = "the time of creation, such as 2026-01-31T00:00:00Z"
        problems.add("metadata.creationTimestamp", "is missing", expected=expected)
    else:
        _check_lifetime(created, resource.spec.expires_at.timestamp(), limits, now, problems)
    return _compile(resource, created, problems)


def with_assumed_creation(document: Document, now: float) -> Document:
    """Return an exception from a file as if it were created at `now`, or just before its expiry if that is earlier.

    So an exception that has expired in Git counts as expired, and not as invalid. Only commands may assume this time.
    """
    created = now
    spec = document.value.get("spec")
    if isinstance(spec, dict):
        with suppress(ValidationError):  # the compilation reports it
            created = min(now, TypeAdapter(Time).validate_python(spec.get("expiresAt")).timestamp() - 1)
    metadata = {**document.value["metadata"], "creationTimestamp": format_time(created)}
    return replace(document, value={**document.value, "metadata": metadata})


def _compile(resource: TrustExceptionResource, created: float | None, problems: Problems) -> TrustException:
    """Return the compiled exception, or raise `Invalid` with the earlier `problems` and those of its image patterns."""
    images = _parse_images(resource.spec.match.images, problems)
    problems.check()
    return _build_exception(resource, images, cast("float", created))  # `check` has raised if `created` is None


def _check_lifetime(created: float, expires: float, limits: Limits, now: float | None, problems: Problems) -> None:
    """Add a problem if the exception lasts too long, or ends before `now` (without `now`: before its creation)."""
    max_lifetime = limits.exception_lifetime
    if expires - created > max_lifetime:
        latest = format_time(created + max_lifetime)
        max_hours = max_lifetime / _SECONDS_PER_HOUR
        expected = (
            f"{latest} or earlier, at most {max_hours:g}h after the creation (limits.exceptionLifetime); "
            "if you need longer, change the policy"
        )
        hours = f"{(expires - created) / _SECONDS_PER_HOUR:.1f}".removesuffix(".0")
        problems.add("spec.expiresAt", "is too late", expected=expected, found=f"{hours}h")
    must_end_after = created if now is None else now
    if expires <= must_end_after:
        expected = f"a time after {format_time(must_end_after)}"
        problems.add("spec.expiresAt", "is in the past", expected=expected)


def _parse_images(patterns: Iterable[str], problems: Problems) -> tuple[ImagePattern, ...]:
    images: list[ImagePattern] = []
    for index, text in enumerate(patterns):
        with problems.at(f"spec.match.images[{index}]"):  # catches `Invalid`, and records it as a problem
            images.append(ImagePattern(text))
    return tuple(images)


def _build_exception(resource: TrustExceptionResource, images: tuple[ImagePattern, ...], created: float) -> TrustException:
    spec = resource.spec
    tickets: list[str] = []
    if spec.ticket:
        tickets.append(spec.ticket)
    if spec.signing_request:
        tickets.append(f"SigningRequest {spec.signing_request}")
    return TrustException(
        name=resource.metadata.name,
        images=images,
        namespaces=_to_name_filter(spec.match.namespaces),
        policies=_to_name_filter(spec.policies),
        requirements=_to_name_filter(spec.requirements),
        since=created - _CLOCK_SKEW,
        until=spec.expires_at.timestamp(),
        reason=spec.reason,
        owner=spec.owner or "",
        ticket=", ".join(tickets),
        digests=None if spec.match.digests is None else frozenset(map(Digest.parse, spec.match.digests)),
    )


def _to_name_filter(names: tuple[str, ...]) -> frozenset[str] | None:
    """Return the names as a set, or None for `*`, which means all."""
    return None if EVERY in names else frozenset(names)
