"""Shows the progress of a rollout, and the events of its Pods if it is slow or fails."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from tests.nodes.cluster import Cluster, Object
from tests.nodes.commands import CommandError, wait_until

_SHOW_EVENTS_AFTER: Final = 90
"""Seconds. A healthy start also has warnings, such as failed readiness probes, so the events are not shown at once."""
_POLL_SECONDS: Final = 5
_FAILED: Final = frozenset({"ImagePullBackOff", "ErrImageNeverPull", "CrashLoopBackOff"})


@contextmanager
def watching(cluster: Cluster, namespace: str, say: Callable[[str], None]) -> Iterator[None]:
    """Report the namespace's Pods until the block ends. A `CommandError` of the block gets the namespace's events."""
    ended = threading.Event()

    def report() -> None:
        events_at, last = time.monotonic() + _SHOW_EVENTS_AFTER, ""
        while not ended.wait(_POLL_SECONDS):
            with suppress(CommandError):
                pods = cluster.items("pods", f"--namespace={namespace}", "--selector=!job-name")
                line = f"  {sum(map(is_ready, pods))} of {len(pods)} Pods in {namespace} are ready"
                if line != last:
                    say(last := line)
            if time.monotonic() >= events_at:
                say(f"Still waiting; Ctrl-C stops. {_events(cluster, namespace)}")
                events_at += _SHOW_EVENTS_AFTER

    thread = threading.Thread(target=report, daemon=True)
    thread.start()
    try:
        yield
    except CommandError as error:
        raise CommandError(f"{error}\n{_events(cluster, namespace)}") from None
    finally:
        ended.set()
        thread.join()


def deploy(cluster: Cluster, namespace: str, name: str, image: str, say: Callable[[str], None]) -> Object:
    """Create a Deployment, and return its Pod once it is ready.

    Raises:
        CommandError: The Pod cannot start.
    """

    def settled() -> Object | None:
        pods = cluster.items("pods", f"--namespace={namespace}", f"--selector=app={name}")
        return next((pod for pod in pods if is_ready(pod) or _failure(pod)), None)

    cluster.kubectl("create", "deployment", name, f"--namespace={namespace}", f"--image={image}")
    with watching(cluster, namespace, say):
        pod = wait_until(f"the Pod of {name} is ready", settled)
        if failure := _failure(pod):
            raise CommandError(f"The Pod of {image} does not start: {failure}")
    return pod


def is_ready(pod: Object) -> bool:
    return any(each["type"] == "Ready" and each["status"] == "True" for each in pod["status"].get("conditions", ()))


def _failure(pod: Object) -> str:
    reasons = (each["state"].get("waiting", {}).get("reason") for each in pod["status"].get("containerStatuses", ()))
    return next((reason for reason in reasons if reason in _FAILED), "")


def _events(cluster: Cluster, namespace: str) -> str:
    done = cluster.attempt("events", "--types=Warning", f"--namespace={namespace}")
    return f"The events in {namespace}:\n{done.stdout}{done.stderr}"
