"""The responses to requests that the webhook could not read or evaluate."""

import logging
from http import HTTPStatus
from typing import Final

from aiohttp import web

from controller.base.errors import Code, SigwardError
from controller.base.telemetry import Telemetry
from controller.gate.admission.review import MAX_MESSAGE, ReviewResponse, clean
from controller.policy.api.installation_check import NOT_EVALUATED

_LOG: Final = logging.getLogger("sigward.admission")


def deny(error: BaseException, uid: str, help_text: str, telemetry: Telemetry) -> ReviewResponse:
    """Deny a request that was not evaluated. An internal error is only logged; the message refers to it by the uid."""
    if isinstance(error, SigwardError):
        code, message = error.reason.code, str(error)
    elif isinstance(error, TimeoutError):
        code, message = Code.DEADLINE, "no verdict in time; try again"
    else:
        _LOG.error("request %s failed", uid, exc_info=error)
        code, message = Code.INTERNAL, f"internal error; see request {uid} in the log of the controller"
    telemetry.admission_errors.labels(code).inc()
    if help_text:
        message += f". Help: {help_text}"
    return ReviewResponse(allowed=False, message=f"{NOT_EVALUATED} {message}", audit={"code": code})


def reject(error: BaseException, telemetry: Telemetry) -> web.Response:
    """Respond to a request without a readable uid: HTTP 400, which the API server counts as a failed call."""
    if isinstance(error, SigwardError):
        telemetry.admission_errors.labels(error.reason.code).inc()
        message = clean(str(error), MAX_MESSAGE)
    else:
        telemetry.admission_errors.labels(Code.INVALID_REVIEW).inc()
        message = "the request could not be read"
        is_connection_problem = isinstance(error, (TimeoutError, OSError, web.RequestPayloadError))
        if not is_connection_problem:
            _LOG.error("a request could not be read", exc_info=error)
    response = plain_text(HTTPStatus.BAD_REQUEST, message)
    response.force_close()  # do not wait for the rest of the body
    return response


def plain_text(status: HTTPStatus, text: str) -> web.Response:
    """Respond with a line of text instead of an AdmissionReview."""
    return web.Response(status=status, text=f"{text}\n")
