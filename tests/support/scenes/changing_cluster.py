"""A small cluster that changes at random, for the law of the operator in `test_law_of_changes.py`.

Each policy reads one kind of input, and the images differ in their evidence. So most changes alter only some results.
The evidence in the registry never changes: an operator may use what it has cached.
"""

import random
import time
from collections.abc import Callable
from typing import Any, Final

from controller.base.model.validity import format_time
from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo import payloads
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.media_types import SIGSTORE_BUNDLE, STATEMENT_V1
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.advisories import feed_bytes, osv_record
from tests.support.builders.evidence import bill
from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook_in_cluster import holding
from tests.support.scenes.feeds import advisory_feed, push_feed
from tests.support.servers.apiserver import ApiServer
from tests.support.signers import rekor
from tests.support.signers.authorities import SUBJECT, Identity
from tests.support.signers.keyless import trust_root_of, trusting
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import PrivateSigstore

Document = dict[str, Any]
_Changes = dict[str, Callable[[], None]]

RESOURCES: Final = ("clustertrustpolicies", "trustpolicies", "trustroots", "trustexceptions", "advisoryfeeds")
WORKLOADS: Final = ("pods", "replicasets", "deployments", "statefulsets", "jobs", "cronjobs")
STEP: Final = 2 * 3600
"""Seconds by which the time advances. Everything ends in the middle of a step, so the test's own duration does not count."""
INTERVAL: Final = 4.5 * STEP
"""Seconds between regular rounds. Such a round corrects every omission, so most steps have none."""

_NAMESPACES: Final = ("shop", "pay", "lab")
_KEYS: Final = (signing_key("release"), signing_key("next"))
_PACKAGES: Final = ("left-pad", "express", "chalk")
_REVIEW: Final = "https://example.com/review/v1"
_MODES: Final = ("Enforce", "Warn", "Audit")
_CHAINS: Final = {"web": ("Deployment", "ReplicaSet"), "db": ("StatefulSet",), "nightly": ("CronJob", "Job"), "bare": ()}
"""The owners of a workload's Pods, from the top."""


class ChangingCluster:
    """Fills an API server and a registry. `changes` has a function for each kind of change. `log` describes the changes."""

    def __init__(self, api: ApiServer, registry: EmbeddedRegistry, chance: random.Random, *, has_idle: bool = True) -> None:
        self._replicas = (0, 2, 2, 3) if has_idle else (2, 3)
        self._api, self._registry, self._chance = api, registry, chance
        self._started, self._shift, self._feeds = time.time(), 0, 0
        self._sigstores = (PrivateSigstore("first"), PrivateSigstore("second"))
        self._images = [ImageBuilder(registry).image(f"shop/app-{number // 2}", str(number)) for number in range(4)]
        self.log: list[str] = []
        self.changes: _Changes = {
            "pod": self._change_pod,
            "workload": self._change_workload,
            "label": lambda: self._toggle_in_namespace("labels"),
            "annotation": lambda: self._toggle_in_namespace("annotations"),
            "namespace": self._replace_namespace,
            "policy": self._change_policy,
            "tenant": self._change_trust_policy,
            "key": self._change_key,
            "revocation": self._change_revocation,
            "root": self._change_root,
            "exception": self._change_exception,
            "feed": self._change_feed,
            "time": self._let_time_pass,
        }
        for number in range(3):  # the last image has no evidence
            self._add_evidence(number)
        for namespace in _NAMESPACES:
            self._create_namespace(namespace)
        for name in self._policy_specs():
            self._put_policy(name)
        for kind in ("key", "root", "exception", "feed", "tenant"):
            self.changes[kind]()

    def now(self) -> float:
        """The clock of the operators."""
        return time.time() + self._shift

    def workloads(self, unlisted: str = "") -> set[tuple[str, str, str]]:
        """Return namespace, kind and name of the workloads that run or create Pods, without the objects `unlisted`."""
        found = set()
        for plural in set(WORKLOADS) - {"deployments", unlisted}:  # the ReplicaSets of a Deployment create its Pods
            for each in self._api.all(plural):
                is_idle = each["spec"].get("suspend") or each["spec"].get("replicas") == 0
                if not is_idle:  # the fake API server also lists finished Pods
                    found.add(self._top_owner(each.get("kind", "Pod"), each["metadata"]))
        return found

    def _top_owner(self, kind: str, metadata: Document) -> tuple[str, str, str]:
        for owner in metadata.get("ownerReferences", ()):
            stored = self._api.get(f"{owner['kind'].lower()}s", owner["name"], metadata["namespace"])
            return self._top_owner(
                owner["kind"], stored["metadata"] if stored else {**metadata, **owner, "ownerReferences": []}
            )
        return metadata["namespace"], kind, metadata["name"]

    def keep_policies(self, *names: str) -> None:
        """Delete the other cluster policies, so that more workloads pass."""
        for name in sorted(self._policy_specs().keys() - names):
            self._deletes("clustertrustpolicies", name, probability=1)

    def _add_evidence(self, number: int) -> None:
        image, signer, package = self._images[number], Signer(self._registry), _PACKAGES[number]
        signer.sign(image, _KEYS[number % 2])
        sbom = bill(CYCLONEDX, name=package, version="1.3.0", purl=f"pkg:npm/{package}@1.3.0")
        signer.attest(image, _KEYS[0], predicate_type=CYCLONEDX, predicate=sbom)
        sigstore, at = self._sigstores[number % 2], int(self._started)
        holder = sigstore.ca.certify(signing_key("ci"), Identity(SUBJECT), time=at)
        statement = {"_type": STATEMENT_V1, "subject": [payloads.subject(image.digest)], "predicateType": _REVIEW}
        envelope = payloads.envelope(payloads.encode({**statement, "predicate": {}}), holder.key)
        entry = sigstore.rekor1.entry(rekor.dsse(payloads.encode(envelope), envelope, holder.pem), at)
        bundle = {"mediaType": SIGSTORE_BUNDLE, "verificationMaterial": sigstore.material(holder, [entry], [])}
        signer.refer(image, SIGSTORE_BUNDLE, payloads.encode({**bundle, **payloads.bundle_envelope(envelope)}), {})

    def _put(self, plural: str, document: Document, detail: object = "") -> Document:
        metadata = document["metadata"]
        self.log.append(f"put {plural} {metadata.get('namespace', '')}/{metadata['name']} {detail}")
        return self._api.put(plural, document)

    def _deletes(self, plural: str, name: str, namespace: str = "", probability: float = 0.25) -> bool:
        """Delete an object by chance, and return whether that happened."""
        if self._chance.random() >= probability or not self._api.get(plural, name, namespace):
            return False
        self.log.append(f"delete {plural} {namespace}/{name}")
        self._api.delete(plural, name, namespace)
        return True

    def _some_namespace(self) -> str:
        return str(self._chance.choice(self._api.all("namespaces"))["metadata"]["name"])

    def _some_labels(self) -> dict[str, str]:
        return {name: "on" for name in ("verify", "team") if self._chance.random() < 0.5}

    def _some_spec(self) -> Document:
        images = self._chance.sample(self._images, self._chance.randint(1, 2))
        return pod_spec(*(str(self._chance.choice((image.reference, image.pinned))) for image in images))

    def _some_end(self) -> int:
        """Return the seconds from the start of the test to the middle of one of the next steps."""
        return self._shift + STEP // 2 + STEP * self._chance.randrange(3)

    def _let_time_pass(self) -> None:
        self._shift += STEP
        if self._shift == 4 * STEP:  # the policy `now` begins to match, which only a regular round notices (ADR 0080)
            self._shift += 4 * STEP
        self.log.append(f"the time is {self._shift} s after the start")

    def _create_namespace(self, namespace: str) -> None:
        metadata = {"name": namespace, "labels": self._some_labels(), "annotations": self._some_labels()}
        self._put("namespaces", {"metadata": metadata}, metadata)
        for name in self._chance.sample(list(_CHAINS), 2):
            self._put_workload(namespace, name, pods=2)

    def _replace_namespace(self) -> None:
        namespace = self._chance.choice(_NAMESPACES[1:])
        for plural in (*WORKLOADS, "trustpolicies"):
            for each in self._api.all(plural):
                self._deletes(plural, each["metadata"]["name"], namespace, probability=1)
        if self._api.get("reports", "sigward", namespace):
            self._api.delete("reports", "sigward", namespace)
        if not self._deletes("namespaces", namespace, probability=1):
            self._create_namespace(namespace)

    def _toggle_in_namespace(self, part: str) -> None:
        namespace, name = self._chance.choice(self._api.all("namespaces")), self._chance.choice(("verify", "team", "tier"))
        entries = namespace["metadata"][part]
        if not entries.pop(name, None):
            entries[name] = "on"
        self._put("namespaces", namespace, {part: entries})

    def _put_workload(self, namespace: str, name: str, pods: int) -> None:
        """Give a workload a new template, and replace this many Pods. It may be idle, or be missing Pods."""
        spec, labels, wanted = self._some_spec(), self._some_labels(), self._chance.choice(self._replicas)
        owners: list[Document] = []
        for kind in _CHAINS[name]:
            document = workload(kind, spec, labels=labels, namespace=namespace)
            document["metadata"] |= {"name": name, "uid": f"{kind}-{namespace}", "ownerReferences": owners}
            document["spec"] |= {"suspend": not wanted} if "Job" in kind else {"replicas": wanted}
            document["status"] = {"active": pods} if kind == "Job" else {"replicas": 2}
            stored = self._put(f"{kind.lower()}s", document, (wanted, labels, spec))
            owner = {"apiVersion": stored["apiVersion"], "kind": kind, "name": name, "uid": stored["metadata"]["uid"]}
            owners = [owner | {"controller": True}]
        for number in range(pods):
            self._deletes("pods", f"{name}-{number}", namespace, probability=1)
            metadata = {"name": f"{name}-{number}", "namespace": namespace, "labels": labels, "ownerReferences": owners}
            self._put("pods", {"metadata": metadata, "spec": spec, "status": {"phase": "Running"}}, (labels, spec))

    def _change_workload(self) -> None:
        namespace, name = self._some_namespace(), self._chance.choice(list(_CHAINS))
        if not any(self._deletes(f"{kind.lower()}s", name, namespace) for kind in _CHAINS[name]):
            self._put_workload(namespace, name, pods=self._chance.randrange(3))

    def _change_pod(self) -> None:
        pods = [pod for pod in self._api.all("pods") if pod["status"]["phase"] == "Running"]
        if not pods:
            return
        pod = self._chance.choice(pods)
        metadata, container, image = pod["metadata"], pod["spec"]["containers"][0], self._chance.choice(self._images)
        if self._deletes("pods", metadata["name"], metadata["namespace"], probability=0.15):
            return
        reported = {"name": container["name"], "image": container["image"], "imageID": str(image.pinned)}
        edits: list[tuple[Document, str, object]] = [
            (metadata, "labels", self._some_labels()),
            (metadata, "annotations", {} if metadata.get("annotations") else {"verify": "on"}),
            (metadata, "ownerReferences", []),
            (container, "image", str(image.reference)),
            (pod["status"], "containerStatuses", [reported | {"state": {"running": {}}}]),
            (pod["status"], "phase", "Succeeded"),
        ]
        part, name, value = self._chance.choice(edits)
        part[name] = value
        self._put("pods", pod, {name: value})

    def _policy_specs(self) -> dict[str, Document]:
        def condition(expression: str) -> Document:
            return {"match": {"matchConditions": [{"name": "only", "expression": expression}]}}

        def requiring(**rule: Document) -> Document:
            return {"require": [{"name": "signed", "onMissing": "Deny", "onFailure": "Deny", **rule}]}

        end, selector = format_time(self._started + self._some_end()), {"matchLabels": {"verify": "on"}}
        key = {"secretKeyRef": {"namespace": "shop", "name": "keys", "key": "pub"}}
        validations = [{"expression": "'team' in namespace.annotations || 'tier' in namespace.annotations"}]
        recent = {"predicateType": _REVIEW, "maxAge": f"{self._some_end()}s"}
        return {
            "secret": {"authorities": [{"name": "release", "keys": [key]}]},
            "namespace-selector": {"match": {"namespaceSelector": selector}},
            "object-selector": {"match": {"objectSelector": selector}},
            "label": condition("'tier' in namespace.labels"),
            "annotation": condition("'verify' in namespace.annotations"),
            "object": condition("has(object.metadata.annotations) && 'verify' in object.metadata.annotations"),
            "now": condition(f"now > timestamp('{format_time(self._started + 3.5 * STEP)}')"),
            "validation": requiring(attestation={"predicateType": "cyclonedx", "validations": validations}),
            "max-age": {"authorities": [trusting()], **requiring(attestation=recent)},
            "not-after": {"authorities": [{"name": "release", "keys": [{"pem": _KEYS[0].public_pem, "notAfter": end}]}]},
            "feed": requiring(sbom={"advisories": ["daily"]}),
        }

    def _put_policy(self, name: str) -> None:
        choice = self._chance.choice
        spec = {"authorities": [authority("release", *_KEYS)], "mode": choice(_MODES), **self._policy_specs()[name]}
        spec["match"] = {"images": [f"{self._registry.host}/shop/app-{choice('01*')}"], **spec.get("match", {})}
        spec["namespaceModes"] = [{"namespaces": [choice(_NAMESPACES)], "mode": choice(_MODES)}]
        self._put("clustertrustpolicies", policy(name, **spec), {**spec, "authorities": "…"})

    def _change_policy(self) -> None:
        name = self._chance.choice(list(self._policy_specs()))
        if not self._deletes("clustertrustpolicies", name):
            self._put_policy(name)

    def _change_trust_policy(self) -> None:
        namespace, key, mode = self._some_namespace(), self._chance.randrange(2), self._chance.choice(_MODES)
        if not self._deletes("trustpolicies", "own", namespace):
            own = policy("own", kind="TrustPolicy", namespace=namespace, mode=mode, authorities=[authority("a", _KEYS[key])])
            self._put("trustpolicies", own, (mode, key))

    def _change_key(self) -> None:
        key = self._chance.randrange(2)
        if not self._deletes("secrets", "keys", "shop"):
            self._put("secrets", holding("keys", "shop", {"pub": _KEYS[key].public_pem.encode()}), key)

    def _change_revocation(self) -> None:
        choice = self._chance.choice
        document = choice(self._api.all("clustertrustpolicies"))
        revoked = choice(({"keys": [choice(_KEYS).fingerprint]}, {"digests": [str(choice(self._images).digest)]}))
        document["spec"]["revoked"] = {} if document["spec"].get("revoked") else revoked
        self._put("clustertrustpolicies", document, {"revoked": document["spec"]["revoked"]})

    def _change_root(self) -> None:
        number = self._chance.randrange(2)
        if not self._deletes("trustroots", "private"):
            self._put("trustroots", trust_root_of(self._sigstores[number]), number)

    def _change_exception(self) -> None:
        name = self._chance.choice(("urgent", "vendor"))
        if self._deletes("trustexceptions", name):
            return
        spec = {
            "match": {"images": [f"{self._registry.host}/shop/**"], "namespaces": [self._some_namespace()]},
            "policies": self._chance.sample(list(self._policy_specs()), 8),
            "requirements": ["signed"],
            "expiresAt": format_time(self._started + self._some_end()),
            "reason": "the signing service is down",
            "owner": "alice",
        }
        metadata = {"name": name, "creationTimestamp": format_time(self._started)}
        document = {"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustException", "metadata": metadata, "spec": spec}
        self._put("trustexceptions", document, spec)

    def _change_feed(self) -> None:
        if self._deletes("advisoryfeeds", "daily", probability=0.1):
            return
        self._feeds += 1
        package, built_at = self._chance.choice(_PACKAGES), self._started + self._shift + self._feeds
        push_feed(self._registry, feed_bytes(osv_record("MAL-2026-1", "npm", package), built_at=built_at))
        self.log.append(f"push a feed with {package}")
        if not self._api.get("advisoryfeeds", "daily"):
            on_stale = self._chance.choice(("Warn", "Deny"))
            self._put("advisoryfeeds", advisory_feed(self._registry, maxAge=f"{3 * STEP // 2}s", onStale=on_stale), on_stale)
