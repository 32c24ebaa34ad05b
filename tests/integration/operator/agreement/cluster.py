"""A cluster with one workload of each form, each in its own namespace. This module plays their controllers.

It builds Pods without the product's function, and its only judge is `/mutate` and then `/validate`.
"""

import copy
import time
from dataclasses import dataclass, field
from typing import Any, Final

import jsonpatch

from controller.base.model.reference import Reference
from controller.base.model.validity import format_time
from controller.base.settings import Limits
from controller.policy.api.files import Document
from controller.policy.api.predicate_types import VULN
from controller.policy.compile import compile_policies
from controller.tools.demo.images import AMD64, Image, ImageBuilder
from controller.tools.demo.signer import Signer
from tests.support.builders import scans
from tests.support.builders.reviews import review
from tests.support.drivers.gates import START, authority, policy
from tests.support.drivers.webhook import Response, Webhook
from tests.support.drivers.webhook_in_cluster import named, put
from tests.support.scenes.deadlines import DAY, PRIVATE, RELEASE, SCANNER, WINDOW, World
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keyless import trust_root_of

Object = dict[str, Any]

FORMS: Final = {
    "deployment": ("Deployment", "ReplicaSet"),
    "replicaset": ("ReplicaSet",),
    "replication": ("ReplicationController",),
    "statefulset": ("StatefulSet",),
    "daemonset": ("DaemonSet",),
    "job": ("Job",),
    "cronjob": ("CronJob", "Job"),
    "idle": ("Deployment", "ReplicaSet"),
    "custom": ("Database",),
    "bare": (),
}
"""The owners of a Pod, from the top, by namespace."""
RESTING: Final = frozenset({"cronjob", "idle"})
"""These have had a Pod, and want none at present."""
WITHOUT_TEMPLATE: Final = frozenset({"custom", "bare"})
DATE: Final = START + 2 * DAY
_VERSIONS: Final = {"ReplicationController": "v1", "Job": "batch/v1", "CronJob": "batch/v1", "Database": "example.com/v1"}


@dataclass
class Cluster:
    """`app` is the image in the templates. `sidecar` is injected, and `debug` is an ephemeral container with its state."""

    api: ApiServer
    registry: FaultyRegistry
    forms: tuple[str, ...]
    app: str = ""
    sidecar: str = ""
    debug: tuple[str, str] | None = None
    annotations: Object = field(default_factory=dict)
    settings: Object = field(default_factory=dict)
    match: Object = field(default_factory=dict)
    spec: Object = field(default_factory=dict)
    ignored: list[Object] = field(default_factory=list)
    replaced: dict[str, str] = field(default_factory=dict)
    pod_patch: list[Object] = field(default_factory=list)
    stored: list[Object] = field(default_factory=list)
    _builds: int = 0

    def push(self, name: str, *findings: str, is_signed: bool = True, places: tuple[str, str] | None = None) -> Image:
        """Move the tag to a new image. With findings, it passes until `DATE`. `places` are those of an index's two scans."""
        self._builds += 1
        builder, content = ImageBuilder(self.registry), b"%d" % self._builds
        image = (
            builder.index(f"shop/{name}", "1", platforms=(AMD64,))
            if places
            else builder.image(f"shop/{name}", "1", content=content)
        )
        if is_signed:
            Signer(self.registry).sign(image, RELEASE)
        scanned = image.platforms[0] if places else image
        for days_ago, found, place in zip((12, 0.1), ((), findings), places or ("", ""), strict=True):
            at = format_time(START - days_ago * DAY)
            report = scans.trivy(*map(scans.trivy_vulnerability, found), CreatedAt=at)
            report["Metadata"]["RepoDigests"] = [str(scanned.pinned)]
            predicate = scans.predicate(report, scanStartedOn=at, scanFinishedOn=at)
            World(self.registry, scanned if place == "platform" else image).attest(VULN, predicate, days_ago)
        return image

    def name(self, name: str) -> str:
        return f"{self.registry.host}/shop/{name}:1"

    def except_digest(self, image: Image, until: float) -> None:
        match = {"images": [str(image.repository)], "digests": [str(image.digest)], "namespaces": list(FORMS)}
        spec = {
            "match": match,
            "policies": ["corp"],
            "requirements": ["*"],
            "reason": "rebuild",
            "expiresAt": format_time(until),
        }
        metadata = {"name": "postponed", "creationTimestamp": format_time(START - 3600)}
        self._apply({"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustException", "metadata": metadata, "spec": spec})

    def apply_policy(self) -> None:
        authorities = [
            authority("release", RELEASE),
            authority("scanner", SCANNER, trustRoot="private", transparencyLog="Optional"),
        ]
        rule = {"of": ["scanner"], **WINDOW, **({"ignore": self.ignored} if self.ignored else {})}
        require = [
            {"name": "signed", "signature": {"of": ["release"]}},
            {"name": "scan", "platforms": "IndexOrEach", "onMissing": "Deny", "vulnerabilities": rule},
        ]
        match = {"images": [f"{self.registry.host}/**"], **self.match}
        self._apply(*map(named, self.forms), trust_root_of(PRIVATE))
        document = policy(match=match, authorities=authorities, require=require, **self.spec)
        (compiled,) = compile_policies([Document(trust_root_of(PRIVATE)), Document(document)], 1, Limits()).policies
        assert bool(compiled.invalid_reason) == ("unknown" in self.spec), "all would agree on refusing everything"
        self._apply(document)

    def _apply(self, *documents: Object) -> None:
        """Also keep the objects in `stored`, for the commands that read policies only from files."""
        self.stored += copy.deepcopy(documents)
        put(self.api, *documents)

    def objects(self, form: str, *, wanted: int = 1, present: int = 1) -> list[Object]:
        """Return a workload, the objects that it creates, and at last its Pod before any webhook."""
        containers = [{"name": "app", "image": self.replaced.get(form, self.app)}]
        template: Object = {
            "metadata": {"labels": {"app": "web"}, "annotations": self.annotations},
            "spec": {"containers": containers},
        }
        objects: list[Object] = []
        for kind in (*FORMS[form], "Pod"):
            name = "web" + "-x" * len(objects)
            owners = [
                {key: each[key] for key in ("apiVersion", "kind")}
                | {key: each["metadata"][key] for key in ("name", "uid")}
                | {"controller": True}
                for each in objects[-1:]
            ]
            metadata = {"name": name, "namespace": form, "uid": f"{form}-{name}", "ownerReferences": owners}
            if kind == "Job":
                template["metadata"]["labels"]["job-name"] = name
            body = {"spec": {"replicas": wanted, "template": template}, "status": {"replicas": present}}
            if kind == "Pod":
                body = {"apiVersion": "v1", "metadata": template["metadata"] | metadata, "spec": template["spec"]}
            elif kind == "CronJob":
                body = {"spec": {"jobTemplate": {"spec": {"template": template}}}}
            elif kind in {"Job", "DaemonSet"}:
                status = {"active": present, "currentNumberScheduled": present, "desiredNumberScheduled": wanted}
                body = {"spec": {"template": template}, "status": status}
            objects.append(
                copy.deepcopy({"apiVersion": _VERSIONS.get(kind, "apps/v1"), "kind": kind, "metadata": metadata, **body})
            )
        return objects

    async def create_pod(self, webhook: Webhook, form: str) -> tuple[Object, Response]:
        """Return the next Pod after all mutations, and the webhook's response to it or to its Job."""
        *owners, pod = self.objects(form)
        pod = jsonpatch.apply_patch(pod, self.pod_patch)
        if self.sidecar:
            pod["spec"]["containers"].append({"name": "proxy", "image": self.sidecar})
        pod = jsonpatch.apply_patch(pod, (await webhook.mutate(review(pod, namespace=form))).patch)
        if form == "cronjob" and not (response := await webhook.validate(review(owners[-1], namespace=form))).allowed:
            return pod, response
        return pod, await webhook.validate(review(pod, namespace=form))

    async def start(self, webhook: Webhook, form: str) -> None:
        """Run a Pod even if it is refused, as if it were older than the policy."""
        pod, _ = await self.create_pod(webhook, form)
        pod["metadata"]["creationTimestamp"] = format_time(time.time())
        pod["status"] = {"phase": "Running", "containerStatuses": list(map(self._status, pod["spec"]["containers"]))}
        if self.debug:
            container = {"name": "debugger", "image": self.debug[0]}
            pod["spec"]["ephemeralContainers"] = [container]
            pod["status"]["ephemeralContainerStatuses"] = [self._status(container) | {"state": {self.debug[1]: {}}}]
        self._store(*self.objects(form)[:-1], pod)

    def _status(self, container: Object) -> Object:
        reference = Reference.parse(container["image"])
        manifest = self.registry.manifest(reference.repository.path, reference.digest or "1")
        assert manifest
        return {"name": container["name"], "imageID": f"{reference.repository}@{manifest.digest}"}

    def rest(self, form: str) -> None:
        """Scale to zero, or let the Job of a CronJob end."""
        *owners, pod = self.objects(form, wanted=0, present=0)
        if form == "cronjob":
            self.api.delete("jobs", owners.pop()["metadata"]["name"], form)
        self._store(*owners)
        self.api.delete("pods", pod["metadata"]["name"], form)

    async def lose_pod(self, webhook: Webhook, form: str) -> None:
        """Delete the Pod, and let its controller try to replace it."""
        *owners, pod = self.objects(form, present=0)
        self.api.delete("pods", pod["metadata"]["name"], form)
        _, response = await self.create_pod(webhook, form)
        if response.allowed:
            await self.start(webhook, form)
            return
        if owners[-1]["kind"] in {"ReplicaSet", "ReplicationController"}:
            message = f'admission webhook "validate.sigward.dev" denied the request: {response.message}'
            owners[-1]["status"]["conditions"] = [{"type": "ReplicaFailure", "status": "True", "message": message}]
        self._store(*owners)

    def _store(self, *objects: Object) -> None:
        for each in objects:
            if each["kind"] != "Database":
                self.api.put(f"{each['kind'].lower()}s", each)
