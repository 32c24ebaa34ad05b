"""The admission of a Pod as the API server runs it: `/mutate`, then `/validate` with the patched image."""

from tests.support.builders.reviews import pod, review
from tests.support.drivers.webhook import Response, Webhook, reasons

ADMITTED: tuple[bool, list[str]] = (True, [])


async def create_pod(webhook: Webhook, image: object) -> Response:
    """Return the response of `/validate`."""
    patch = (await webhook.mutate(review(pod(str(image))))).patch
    return await webhook.validate(review(pod(patch[-1]["value"] if patch else str(image))))


async def pod_verdict(webhook: Webhook, image: object) -> tuple[bool, list[str]]:
    """Return whether the Pod is admitted, and the reason codes."""
    response = await create_pod(webhook, image)
    return response.allowed, reasons(webhook, response)
