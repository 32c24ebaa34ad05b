"""A mutating webhook that adds a sidecar to each Pod, as a service mesh does."""

import base64
import json
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from controller.base.net.self_signed import self_signed
from tests.e2e.cluster import Cluster
from tests.e2e.shop import SCOPE


@contextmanager
def injector(cluster: Cluster, folder: Path, sidecar: str, side_effect: Callable[[], object]) -> Iterator[None]:
    """A foreign mutating webhook, called after Sigward's. It adds a container and calls `side_effect`."""
    pair = self_signed(["127.0.0.1"])
    certificate, key = pair.write(folder)

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            side_effect()
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["request"]
            step = {"op": "add", "path": "/spec/containers/-", "value": {"name": "proxy", "image": sidecar}}
            here = any(each["name"] == "proxy" for each in request["object"]["spec"]["containers"])
            patch = base64.b64encode(json.dumps([] if here else [step]).encode()).decode()
            response = {"uid": request["uid"], "allowed": True, "patchType": "JSONPatch", "patch": patch}
            body = json.dumps(
                {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}
            ).encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None: ...

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    thread = threading.Thread(target=server.serve_forever, daemon=True)
    thread.start()
    cluster.apply(_injecting(server.server_address[1], pair.certificate))
    cluster.catch_up()
    try:
        yield
    finally:
        cluster.kubectl("delete", "mutatingwebhookconfiguration", "zz-injector")
        cluster.catch_up()
        server.shutdown()
        server.server_close()
        thread.join(10)


def _injecting(port: int, ca: bytes) -> dict[str, Any]:
    webhook = {
        "name": "inject.example.com",
        "clientConfig": {"url": f"https://127.0.0.1:{port}/", "caBundle": base64.b64encode(ca).decode()},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}],
        "namespaceSelector": {"matchExpressions": [{"key": SCOPE, "operator": "Exists"}]},
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    head = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration"}
    return {
        **head,
        "metadata": {"name": "zz-injector"},
        "webhooks": [webhook],
    }  # the API server calls webhooks in the order of their names
