"""Runs the webhook of Sigstore's policy-controller as the peer.

A real API server would take CPU time from the peer, so a read-only simulation responds. The peer runs as a replica that
is not the leader: its policy is already compiled.
"""

import base64
import json
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any
from urllib.parse import urlsplit

from bench.compare.client import ComparisonError, Endpoint
from bench.compare.responder import Responder, response
from bench.compare.sides import Webhook
from bench.compare.testbed import Testbed
from bench.compare.workloads import DENIED_PACKAGE, Workload

_NAMESPACE = "cosign-system"
_CORE = f"/api/v1/namespaces/{_NAMESPACE}"
_PORT = 8443
"""Its flag `--secure-port` has no effect."""
_EMPTY_LISTS = {
    "admissionregistration.k8s.io/v1/mutatingwebhookconfigurations": "MutatingWebhookConfiguration",
    "admissionregistration.k8s.io/v1/validatingwebhookconfigurations": "ValidatingWebhookConfiguration",
    "apiextensions.k8s.io/v1/customresourcedefinitions": "CustomResourceDefinition",
    "policy.sigstore.dev/v1alpha1/clusterimagepolicies": "ClusterImagePolicy",
    "policy.sigstore.dev/v1alpha1/trustroots": "TrustRoot",
}
_NO_DENIED_PACKAGE = f"""package sigstore
default isCompliant = false
isCompliant {{ not denied }}
denied {{ input.predicate.components[_].purl == "{DENIED_PACKAGE}" }}
"""
_SILENT_WATCH = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n"


class _ApiServer(Responder):
    def __init__(self, documents: dict[str, Any]) -> None:
        super().__init__()
        self._answers = {path: response(200, json.dumps(document).encode()) for path, document in documents.items()}

    def answer(self, method: str, target: str, /) -> bytes:
        url = urlsplit(target)
        if method != "GET" or "sendInitialEvents" in url.query:  # without streaming lists, the client lists and watches
            return response(403, b"", "text/plain")
        if "watch=true" in url.query:
            return _SILENT_WATCH
        return self._answers.get(url.path) or response(404, b"", "text/plain")


@asynccontextmanager
async def webhook(bed: Testbed, program: str) -> AsyncIterator[Webhook]:
    """Run the simulated API server, and yield the webhook, which is not started yet."""
    _require_isolation()
    async with _ApiServer(_documents(bed)).listening("127.0.0.1") as port:
        # With a proxy, client-go keeps 25 connections to a server without TLS open, instead of 2.
        cluster = dict.fromkeys(("server", "proxy-url"), f"http://127.0.0.1:{port}")
        document = {
            "clusters": [{"name": "bench", "cluster": cluster}],
            "contexts": [{"name": "bench", "context": {"cluster": "bench"}}],
            "current-context": "bench",
        }
        kubeconfig = bed.folder / "kubeconfig"
        kubeconfig.write_text(json.dumps(document), encoding="utf-8")
        environment = {"KUBECONFIG": str(kubeconfig), "SYSTEM_NAMESPACE": _NAMESPACE}
        environment |= {"METRICS_DOMAIN": "sigstore.dev/policy", "WEBHOOK_NAME": "webhook"}
        endpoint = Endpoint("policy-controller", "127.0.0.1", _PORT, "/mutations", "/validations")
        # It verifies bundles only with keyless authorities.
        workloads = (Workload.SIGNATURE, Workload.SBOM_IN_TAGS)
        yield Webhook(endpoint, [program, "--disable-tuf"], environment, workloads=workloads)


def _require_isolation() -> None:
    command = ["ip", "-json", "link", "show", "up"]
    links = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
    if any(link and link["ifname"] != "lo" for link in links):
        raise ComparisonError(
            "policy-controller listens on all addresses and needs a network namespace with only loopback: use `make compare`"
        )


def _documents(bed: Testbed) -> dict[str, Any]:
    """Return the content of the API server by path."""
    # The form of a compiled ClusterImagePolicy: pkg/webhook/clusterimagepolicy. Without `ctlog`, Rekor is not contacted.
    authority: dict[str, Any] = {"name": "release", "key": {"data": bed.key.public_pem, "hashAlgorithm": "sha256"}}
    sbom = {"name": "sbom", "predicateType": "cyclonedx", "type": "rego", "data": _NO_DENIED_PACKAGE}
    policies = {
        "signed": _compiled(f"{bed.host}/**", authority),
        "sbom": _compiled(f"{bed.host}/sbom/**", authority | {"attestations": [sbom]}),
    }
    contents: dict[str, dict[str, str]] = {"image-policies": policies}
    contents |= {name: {} for name in ("leader-election", "logging", "observability", "policy-controller", "sigstore-keys")}
    maps = [_object("ConfigMap", f"config-{name}", data=data) for name, data in contents.items()]
    files = {"server-key.pem": bed.tls_key, "server-cert.pem": bed.tls_cert, "ca-cert.pem": bed.tls_cert}
    encoded = {name: base64.b64encode(path.read_bytes()).decode() for name, path in files.items()}
    return {
        "/version": {"gitVersion": "v1.33.0"},
        f"{_CORE}/secrets": _list("v1", "Secret", _object("Secret", "webhook-certs", data=encoded)),
        f"{_CORE}/configmaps": _list("v1", "ConfigMap", *maps),
        **{f"{_CORE}/configmaps/{item['metadata']['name']}": item for item in maps},
        **{f"/apis/{path}": _list(path.rpartition("/")[0], kind) for path, kind in _EMPTY_LISTS.items()},
    }


def _compiled(glob: str, authority: dict[str, Any]) -> str:
    return json.dumps({"images": [{"glob": glob}], "authorities": [authority], "mode": "enforce"})


def _object(kind: str, name: str, **members: Any) -> dict[str, Any]:
    metadata = {"name": name, "namespace": _NAMESPACE, "resourceVersion": "1"}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **members}


def _list(version: str, kind: str, *items: dict[str, Any]) -> dict[str, Any]:
    return {"apiVersion": version, "kind": f"{kind}List", "metadata": {"resourceVersion": "1"}, "items": items}
