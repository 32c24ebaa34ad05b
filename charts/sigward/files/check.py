"""Send a request to the webhook as the API server does: over TLS, to the name of its Service, with the chart's CA."""

import json
import os
import ssl
import sys
import urllib.request

UID = "sigward-helm-test"
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "helm-test", "namespace": "default"},
    "spec": {"containers": [{"name": "test", "image": "registry.invalid/sigward/test:1"}]},
}
REQUEST = {
    "uid": UID,
    "kind": {"group": "", "version": "v1", "kind": "Pod"},
    "resource": {"group": "", "version": "v1", "resource": "pods"},
    "namespace": "default",
    "name": "helm-test",
    "operation": "CREATE",
    "userInfo": {"username": "helm-test"},
    "object": POD,
    "dryRun": True,
}

url = os.environ["SIGWARD_URL"]
review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": REQUEST}
trusted = ssl.create_default_context(cafile=os.environ.get("SIGWARD_CA"), cadata=os.environ.get("SIGWARD_CA_PEM"))
call = urllib.request.Request(url, json.dumps(review).encode(), {"Content-Type": "application/json"})
with urllib.request.urlopen(call, timeout=20, context=trusted) as answer:
    response = json.load(answer)["response"]
if response["uid"] != UID or not isinstance(response["allowed"], bool):
    sys.exit(f"{url} returned no verdict: {response}")
print(f"Passed: {url} has a trusted certificate and responds to admission reviews. This test does not check your policies.")
