"""Reads the input of the rules from the cluster, and applies them. `sigward status` and the operator call `check`.

It needs `list` on both kinds of webhook configuration, namespaces, Deployments, DaemonSets and Pods, and `get` on Services.
"""

import asyncio
import heapq
from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import suppress
from http import HTTPStatus
from itertools import islice
from typing import Any, Final

from msgspec import Struct, json

from controller.base.errors import Code, Reason, SigwardError
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.gate.admission.next_pod import next_pod, usual_request
from controller.gate.admission.pods import ImageTable
from controller.gate.admission.subject import Workload
from controller.gate.decision.match_conditions import NAME_LABEL
from controller.kube import resources
from controller.kube.client import ClusterClient
from controller.kube.paging import read_items
from controller.kube.pod_health import not_ready
from controller.kube.resources import ApiResource
from controller.operator.cold_start.rules import (
    Cause,
    Program,
    Risk,
    Service,
    Setup,
    Webhook,
    find_risks,
    looks_like_network_plugin,
)

_MAX_WEBHOOKS: Final = 500
_MAX_SERVICES: Final = 64
"""Only the webhooks that fail closed for Pods count for these two limits."""
_MAX_PLUGINS: Final = 100
_MAX_DEPLOYMENTS: Final = 200
"""In one namespace. For the Service of a later one, a running Pod takes the place of the template."""
_LONGEST_TEMPLATE: Final = 64 * 1024
"""Bytes. Of a longer template, only the labels are kept, because tenants write DaemonSets."""
_PARALLEL_NAMESPACES: Final = 8
_TOO_MANY: Final = Reason(
    Code.LIMIT_EXCEEDED,
    "the largest webhook configurations were checked only in part",
    expected=f"at most {_MAX_WEBHOOKS} webhooks that fail closed for Pods, with {_MAX_SERVICES} Services",
)


class Check(Struct, frozen=True):
    """The risks that were found, and the causes of which there may be more, each with the reason."""

    risks: list[Risk]
    incomplete: dict[Cause, Reason]


async def check(client: ClusterClient, own: Service, limits: Limits) -> Check:
    """Find the add-ons that would keep Sigward, whose Service is `own`, from starting after all Pods are lost.

    Raises:
        Undecided: The webhook configurations or the namespaces could not be read. Both rules need them.
    """
    reader, incomplete = _Reader(client, limits), dict[Cause, Reason]()
    all_webhooks = await reader.webhooks()
    services = list(dict.fromkeys([own, *(each.service for each in all_webhooks)]))
    if len(all_webhooks) > _MAX_WEBHOOKS or len(services) > _MAX_SERVICES:
        incomplete[Cause.WEBHOOK] = _TOO_MANY
    servers, unread = await reader.servers(services[:_MAX_SERVICES])
    if unread:
        incomplete[Cause.WEBHOOK] = unread[min(unread)]
    if own.namespace in unread:  # the rule for plugins asks whether a replica is ready
        incomplete[Cause.NETWORK_PLUGIN] = unread[own.namespace]
    plugins: dict[tuple[str, str], Program] = {}
    try:
        plugins = await reader.plugins()
    except SigwardError as error:
        incomplete[Cause.NETWORK_PLUGIN] = error.reason
    labels = await reader.namespace_labels({namespace for namespace, _ in (*servers, *plugins)})
    setup = Setup(own, all_webhooks[:_MAX_WEBHOOKS], servers, plugins, labels)
    return Check(await asyncio.to_thread(find_risks, setup, limits), incomplete)


class _Reader:
    def __init__(self, client: ClusterClient, limits: Limits) -> None:
        self._client = client
        self._limits = limits
        self._table = ImageTable((), limits)

    def _list(self, resource: ApiResource, namespace: str = "", **query: str) -> AsyncIterator[Any]:
        limits = self._limits
        return read_items(self._client, resource.path(namespace), query, limits, longest=limits.cluster_page_bytes)

    async def webhooks(self) -> list[Webhook]:
        """Return the webhooks that can block Pods. Those of small configurations are first, so a huge one hides no other."""
        by_configuration = [
            list(islice(filter(None, map(Webhook.of, configuration.get("webhooks") or ())), _MAX_WEBHOOKS + 1))
            for resource in (resources.MUTATING_WEBHOOKS, resources.VALIDATING_WEBHOOKS)
            async for configuration in self._list(resource)
        ]
        by_configuration.sort(key=lambda webhooks: (len(webhooks), sum(len(each.conditions) for each in webhooks)))
        return [webhook for webhooks in by_configuration for webhook in webhooks]

    async def servers(self, services: Collection[Service]) -> tuple[dict[Service, Program], dict[str, Reason]]:
        """Return the programs behind the Services, and the namespaces that could not be read."""
        found: dict[Service, Program] = {}
        unread: dict[str, Reason] = {}
        slots = asyncio.Semaphore(_PARALLEL_NAMESPACES)
        # The API server accepts any text for the Service of a webhook.
        valid = [service for service in services if all(map(resources.is_name, service))]

        async def read(namespace: str) -> None:
            try:
                async with slots:
                    found.update(await self._servers_in(namespace, [each for each in valid if each.namespace == namespace]))
            except SigwardError as error:
                unread[namespace] = error.reason

        await asyncio.gather(*map(read, {each.namespace for each in valid}))
        return found, unread

    async def _servers_in(self, namespace: str, services: Collection[Service]) -> dict[Service, Program]:
        """Prefer a Deployment's template to a Pod: it exists during the deadlock, and no webhook has changed it."""
        selectors: dict[Service, dict[str, str]] = {}
        for service in services:
            response = await self._client.get(resources.SERVICES.path(*service))
            if response.status != HTTPStatus.NOT_FOUND and (selector := response.json()["spec"].get("selector")):
                selectors[service] = selector
        if not selectors:
            return {}
        found: dict[Service, Program] = {}
        page = await self._client.get(
            resources.DEPLOYMENTS.path(namespace), {"limit": str(_MAX_DEPLOYMENTS)}, limit=self._limits.cluster_list_bytes
        )
        for deployment in (each for each in page.json()["items"] if each["spec"].get("replicas")):
            labels = deployment["spec"]["template"]["metadata"].get("labels") or {}
            for service in (each for each in selectors.keys() - found.keys() if selectors[each].items() <= labels.items()):
                is_ready = bool((deployment.get("status") or {}).get("readyReplicas"))
                found[service] = Program(self._next_pod(resources.DEPLOYMENTS, deployment), is_ready)
        for service in selectors.keys() - found.keys():
            found[service] = await self._selected_pod(namespace, selectors[service])
        return found

    async def _selected_pod(self, namespace: str, labels: Mapping[str, str]) -> Program:
        """Return a Pod with these labels. If there is none, nothing more is known of the next one."""
        query = {"labelSelector": ",".join(f"{key}={value}" for key, value in labels.items()), "limit": "1"}
        for pod in (await self._client.get(resources.PODS.path(namespace), query)).json()["items"][:1]:
            metadata = pod["metadata"]
            creator = next((each["kind"] for each in metadata.get("ownerReferences") or () if each.get("controller")), "")
            request = usual_request("Pod", creator)
            workload = Workload(namespace, metadata.get("labels") or {}, object=pod, usual_request=request)
            return Program(workload, is_ready=not not_ready(pod))
        return Program(_with_only_labels(namespace, labels, "ReplicaSet"), is_ready=False)

    async def plugins(self) -> dict[tuple[str, str], Program]:
        """Return the DaemonSets that look like a network plugin. Of too many, the ready and then the old ones are kept."""
        kept: list[tuple[bool, str, tuple[str, str], Program]] = []
        async for daemon_set in self._list(resources.DAEMON_SETS):
            metadata = daemon_set["metadata"]
            if looks_like_network_plugin(((daemon_set.get("spec") or {}).get("template") or {}).get("spec") or {}):
                is_ready = bool((daemon_set.get("status") or {}).get("numberReady"))
                program = Program(self._next_pod(resources.DAEMON_SETS, daemon_set), is_ready)
                key = metadata["namespace"], metadata["name"]
                kept.append((not is_ready, metadata.get("creationTimestamp", ""), key, program))
                kept = heapq.nsmallest(_MAX_PLUGINS, kept, key=lambda entry: entry[:3])
        return {key: program for _, _, key, program in kept}

    def _next_pod(self, resource: ApiResource, value: Mapping[str, Any]) -> Workload:
        namespace, template = value["metadata"]["namespace"], value["spec"]["template"]
        if len(json.encode(template)) <= _LONGEST_TEMPLATE:
            with suppress(SigwardError):  # such as for too many images
                document = {**value, "apiVersion": resource.api_version, "kind": resource.kind}
                subjects = self._table.image_fields((resource.group, resource.kind), document, namespace)
                return replace(next_pod(subjects[:1], is_applied=True)[0].workload, created_through=())
        creator = "ReplicaSet" if resource is resources.DEPLOYMENTS else resource.kind
        return _with_only_labels(namespace, template["metadata"].get("labels") or {}, creator)

    async def namespace_labels(self, names: Collection[str]) -> dict[str, Mapping[str, str]]:
        """Return the labels of these namespaces."""
        if not names:
            return {}
        listed = self._list(resources.NAMESPACES, labelSelector=f"{NAME_LABEL} in ({','.join(sorted(names))})")
        labels = {each["metadata"]["name"]: each["metadata"].get("labels") or {} async for each in listed}
        return {name: {**labels.get(name, {}), NAME_LABEL: name} for name in names}


def _with_only_labels(namespace: str, labels: Mapping[str, str], creator: str) -> Workload:
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": namespace, "labels": labels}}
    return Workload(namespace, labels, object=pod, usual_request=usual_request("Pod", creator))
