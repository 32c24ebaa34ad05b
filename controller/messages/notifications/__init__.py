"""Notifications about denials and failing workloads, sent to an HTTPS receiver."""

from controller.messages.notifications.notifier import Notifier

__all__ = ["Notifier"]
