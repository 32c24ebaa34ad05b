"""Recognize the responses by which a registry blocks content on purpose. Such a response is final, and is not an outage.

Example: Harbor responds with 412 for an image that violates the vulnerability rule of its project. Only responses that a
public source documents are recognized (`_RULES`). After every other error, the result stays unknown.
"""

import re
from typing import Final

from msgspec import Struct

from controller.base.errors import Code, Refused, SigwardError
from controller.registry.http.calls import Response, describe_error


class _BlockRule(Struct, frozen=True):
    """A response is a block if it has a status in `statuses`, and its status text or body matches the regular expression."""

    statuses: set[int]
    pattern: str


_RULES: Final = (
    # Harbor, a project's rule about vulnerabilities or signatures: https://github.com/goharbor/harbor/issues/22650, and
    # https://github.com/goharbor/harbor/blob/main/src/server/middleware/vulnerable/vulnerable.go
    _BlockRule({412}, "PROJECTPOLICYVIOLATION"),
    # Artifactory with Xray: https://jfrog.com/help/r/
    # xray-how-to-identify-the-blocking-watches-and-policies-for-the-403-artifact-download-request-rejected-error
    _BlockRule({403}, "download blocking policy configured in Xray"),
    # Artifactory with Curation; JFrog's command line looks for the same words. The rule matches only this long phrase,
    # because Curation also refuses packages that it does not know, such as an absent evidence tag, with other words.
    _BlockRule({403}, "blocked by JFrog Packages Curation service due to the following policies violated"),
    # Nexus with Repository Firewall: https://github.com/yeoman/environment/issues/286. The words may be in the status line.
    _BlockRule({403}, "Requested item is quarantined"),
    # Azure, a quarantined or locked image: https://github.com/Azure/acr/blob/main/docs/preview/quarantine/readme.md,
    # https://github.com/Azure/acr/issues/210 and https://github.com/Azure/azure-sdk-for-net/issues/22827
    _BlockRule({403, 405}, "IMAGE_QUARANTINED|REGISTRY_DISALLOWED_OPERATION|The operation is disallowed"),
)


def check_not_blocked(response: Response, what: str) -> None:
    """Raise `Refused` (`BlockedByRegistry`) if the response blocks the content that `what` names."""
    # Responses of the referrers API (`…/referrers/DIGEST`) are skipped. A 405 there means that the registry does not have
    # that API, and must not be mistaken for Azure's 405 for a locked image.
    if response.good or response.url.parent.name == "referrers":
        return
    for rule in _RULES:
        if response.status in rule.statuses and re.search(
            rule.pattern, f"{response.phrase} {response.body!r}", re.IGNORECASE
        ):
            raise Refused(Code.BLOCKED, f"{what}: {response.host} blocks it", found=describe_error(response))


def is_block(error: SigwardError) -> bool:
    """Return whether the error says that a registry blocks the content."""
    return error.reason.code is Code.BLOCKED
