"""A mutating webhook that rewrites the images of Pods to a mirror. It runs in the hub.

Arguments: address, port, certificate, key, the prefix to replace, and its replacement. The path of a request is written
into the annotation `rewritten-by`, so that a test sees which configuration is in force.
"""

import base64
import json
import socketserver
import ssl
import sys
from http.server import BaseHTTPRequestHandler
from typing import Any


def patch_for(pod: dict[str, Any], name: str, origin: str, copy: str) -> list[dict[str, Any]]:
    annotations = {**pod["metadata"].get("annotations", {}), "rewritten-by": name}
    patch: list[dict[str, Any]] = [{"op": "add", "path": "/metadata/annotations", "value": annotations}]
    for number, container in enumerate(pod["spec"]["containers"]):
        if container["image"].startswith(f"{origin}/"):
            image = copy + container["image"].removeprefix(origin)
            patch.append({"op": "replace", "path": f"/spec/containers/{number}/image", "value": image})
    return patch


def serve(address: str, port: str, certificate: str, key: str, origin: str, copy: str) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            request, name = review.pop("request"), self.path.partition("?")[0].strip("/")
            patch = base64.b64encode(json.dumps(patch_for(request["object"], name, origin, copy)).encode()).decode()
            review["response"] = {"uid": request["uid"], "allowed": True, "patchType": "JSONPatch", "patch": patch}
            body = json.dumps(review).encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    with socketserver.ThreadingTCPServer((address, int(port)), Handler) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        print("ready", flush=True)  # noqa: T201 - the test waits for this line
        server.serve_forever()


if __name__ == "__main__":
    serve(*sys.argv[1:])
