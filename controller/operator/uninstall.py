"""Notices that the operator is uninstalled, and cleans up the status and reports that would become outdated (ADR 0024).

Policies outlive an uninstall, and would say `Ready` for ever. So the operator watches its own Deployment and namespace.
When either is deleted, it stops its work, sets `Ready` to `Unknown` on all of Sigward's objects, and deletes its
PolicyReports. Last, it deletes the ClusterRole that permits this cleanup, which Helm leaves behind for the purpose.
"""

import asyncio
import contextlib
import logging
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from controller.base.concurrency.background import cancel
from controller.base.errors import Code, SigwardError
from controller.base.settings import Limits
from controller.base.telemetry import Telemetry
from controller.kube import resources
from controller.kube.client import ClusterClient
from controller.kube.paging import read_items
from controller.kube.policies import SIGWARD_RESOURCES
from controller.kube.reflector import Reflector, WatchedObjects
from controller.kube.resources import ApiResource
from controller.kube.responses import NOT_FOUND
from controller.kube.watch import METADATA_MEDIA_TYPE
from controller.kube.writer import MANAGER, Writer
from controller.operator.status.calculate import with_times
from controller.policy.api.status import READY

_DEPLOYMENTS: Final = ApiResource("apps", "v1", "deployments", "Deployment", namespaced=True)
_RBAC: Final = "rbac.authorization.k8s.io"
_ROLES: Final = ApiResource(_RBAC, "v1", "clusterroles", "ClusterRole", namespaced=False)
_BINDINGS: Final = ApiResource(_RBAC, "v1", "clusterrolebindings", "ClusterRoleBinding", namespaced=False)
_SIGWARD_REPORTS_QUERY: Final = {"labelSelector": f"app.kubernetes.io/managed-by={MANAGER}"}
_UNINSTALLED: Final = {
    "type": READY,
    "status": "Unknown",
    "reason": "Uninstalled",
    "message": "Sigward's operator was uninstalled; this object has an effect only if the webhook is still installed",
}
_WRITES_AT_ONCE: Final = 16
_LONGEST_STOP: Final = 20.0
"""Seconds for the cleanup after a stop signal. The operator's Pod is killed after 30."""
_LOG: Final = logging.getLogger("sigward.uninstall")

Metadata = Mapping[str, Any]


class Uninstall:
    """Cleans up when the operator's Deployment or namespace is deleted. A restart or an upgrade deletes neither.

    Args:
        client: Sends the requests.
        namespace: The namespace of Sigward.
        deployment: The operator's Deployment.
        role: The name of the ClusterRole and ClusterRoleBinding that permit the cleanup. Both are deleted last. If the name
            is empty, no role is deleted.
        limits: Limits of watches and lists.
        telemetry: Counts failed writes.
    """

    def __init__(
        self, client: ClusterClient, namespace: str, deployment: str, role: str, limits: Limits, telemetry: Telemetry
    ) -> None:
        self._client = client
        self._role = role
        self._limits = limits
        self._writer = Writer(client, telemetry)
        self._write_slots = asyncio.Semaphore(_WRITES_AT_ONCE)
        self._changed = asyncio.Event()
        self._needs_cleanup = False  # the operator was seen installed, and no cleanup has succeeded since

        def watch(resource: ApiResource, name: str) -> Reflector[bool]:
            """Watch a single object, and store the result of `_is_alive` in place of the object."""
            wanted = WatchedObjects(resource, _is_alive, namespace, name, metadata_only=True)
            return Reflector(client, wanted, self._changed.set, limits)

        self._deployment_watch = watch(_DEPLOYMENTS, deployment)
        self._reflectors = (self._deployment_watch, watch(resources.NAMESPACES, namespace))

    async def run(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run `work`, the operator's ordinary tasks, and clean up after an uninstall. This continues until it is canceled.

        `work` is stopped before the cleanup, because it would write the status and the reports again.
        """
        for reflector in self._reflectors:
            reflector.start()
        try:
            while True:
                task = asyncio.ensure_future(work())
                try:
                    # The Deployment must be seen before its absence counts. Otherwise a wrong name or a missing permission
                    # would look like an uninstall.
                    await self._wait_until(installed=True)
                    self._needs_cleanup = True
                    await self._wait_until(installed=False)
                finally:
                    await cancel(task)
                await self._clean_up()
                await self._wait_until(installed=True)  # if Sigward is installed again before this Pod ends, resume the work
        finally:
            await asyncio.gather(*(reflector.stop() for reflector in self._reflectors))

    async def finish(self) -> None:
        """Do the cleanup at shutdown, if this is an uninstall and `run` was canceled before it had cleaned up.

        The stop signal may arrive before the watch reports the deleted Deployment, so the API server is asked as well.
        """
        if not self._needs_cleanup:
            return
        with contextlib.suppress(SigwardError, TimeoutError):
            async with asyncio.timeout(_LONGEST_STOP):
                if await self._is_uninstalled():
                    await self._clean_up()

    async def _is_uninstalled(self) -> bool:
        """Return whether the watches, or else the API server, report an uninstall."""
        return not self._is_installed() or await self._deployment_is_deleted()

    def _is_installed(self) -> bool:
        """Return whether the watches show both the Deployment and the namespace, and neither is being deleted."""
        for reflector in self._reflectors:
            is_alive_by_name = reflector.objects or {}  # empty if the object does not exist, or was not read yet
            if not any(is_alive_by_name.values()):
                return False
        return True

    async def _wait_until(self, *, installed: bool) -> None:
        while self._is_installed() is not installed:
            self._changed.clear()
            await self._changed.wait()

    async def _deployment_is_deleted(self) -> bool:
        """Ask the API server directly, because the watch may be behind."""
        wanted = self._deployment_watch.watched
        response = await self._client.get(wanted.path, wanted.query, seconds=self._limits.lease_retry)
        return not any(_is_alive(wanted.resource, deployment) for deployment in response.json().get("items") or ())

    async def _clean_up(self) -> None:
        """Mark every status, delete every report, then delete the role. If a status or report fails, `finish` retries."""
        reports = (resources.POLICY_REPORTS, resources.OPEN_REPORTS)
        succeeded = await asyncio.gather(
            *(self._for_all(resource, {}, self._mark_uninstalled) for resource in SIGWARD_RESOURCES),
            *(self._for_all(resource, _SIGWARD_REPORTS_QUERY, self._delete) for resource in reports),
        )
        if not all(succeeded):
            return
        _LOG.info("the operator is uninstalled: its reports are deleted, and every status is marked")
        if self._role:
            # This lists a single role. `_delete_role` needs the UID from its metadata.
            await self._for_all(_ROLES, {"fieldSelector": f"metadata.name={self._role}"}, self._delete_role)
        self._needs_cleanup = False

    async def _for_all(
        self, resource: ApiResource, query: Mapping[str, str], write: Callable[[ApiResource, Metadata], Awaitable[None]]
    ) -> bool:
        """Call `write` for every object, and return whether all requests succeeded."""

        async def attempt(metadata: Metadata) -> bool:
            try:
                async with self._write_slots:
                    await write(resource, metadata)
            except SigwardError as error:
                _LOG.warning("%s %s was not cleaned up: %s", resource.kind, metadata["name"], error.reason)
                return error.reason.code is Code.NOT_FOUND  # an object that is gone needs no cleanup
            return True

        try:
            objects = await self._list(resource, query)
            successes = await asyncio.gather(*(attempt(metadata) for metadata in objects))
            return all(successes)
        except SigwardError as error:
            _LOG.warning("%s were not cleaned up: %s", resource.plural, error.reason)
            return False

    async def _list(self, resource: ApiResource, query: Mapping[str, str]) -> list[Metadata]:
        """Return the metadata of all objects that match the query, from all pages."""
        items = read_items(
            self._client,
            resource.path(),
            query,
            self._limits,
            longest=self._limits.cluster_page_bytes,
            accept=METADATA_MEDIA_TYPE.format("List"),
            parse=lambda response: {} if response.status == NOT_FOUND else response.json(),  # the kind may not be installed
        )
        # `policy_fields` works for any kind. It drops the large parts of the metadata, such as annotations.
        return [resources.policy_fields(resource, item)["metadata"] async for item in items]

    async def _mark_uninstalled(self, resource: ApiResource, metadata: Metadata) -> None:
        """Replace the status with `Uninstalled`. Server-side apply removes all other fields that the operator wrote."""
        status = with_times(
            {"conditions": [_UNINSTALLED]}, old_status={}, generation=metadata.get("generation"), now=time.time()
        )
        head = {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": {"name": metadata["name"]}}
        await self._writer.apply(resource, {**head, "status": status}, metadata.get("namespace", ""), "status")

    async def _delete(self, resource: ApiResource, metadata: Metadata) -> None:
        await self._writer.delete(resource, metadata.get("namespace", ""), metadata["name"])

    async def _delete_role(self, resource: ApiResource, metadata: Metadata) -> None:
        """Delete the ClusterRole of the cleanup, and its binding.

        Deleting either ends the permission to delete the other. So the role is first made the owner of the binding, and the
        garbage collector deletes the binding after the role.
        """
        if not await self._is_uninstalled():
            return  # Sigward was installed again during the cleanup, and the new release needs the role
        owner = {"apiVersion": resource.api_version, "kind": resource.kind, "name": self._role, "uid": metadata["uid"]}
        await self._writer.merge(_BINDINGS, {"metadata": {"ownerReferences": [owner]}}, "", self._role)
        await self._delete(resource, metadata)


def _is_alive(_: ApiResource, value: Mapping[str, Any]) -> bool:
    """Return whether an object has no `deletionTimestamp`."""
    return not value["metadata"].get("deletionTimestamp")
