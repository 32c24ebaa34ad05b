"""Words for an image that another webhook injects, such as the proxy of a mesh. The workload's team cannot rebuild it."""

from typing import Final

from controller.gate.decision.report import Report

INJECTED: Final = "the image is injected by another webhook"
REPLACE_INJECTED: Final = "ask the platform team for a passing image, and restart the workload"


def injected_remark(report: Report) -> str:
    """Return the words to put after a cause; empty unless the image is injected."""
    return f" ({INJECTED})" if report.container_image.is_injected else ""
