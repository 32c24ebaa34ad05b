"""Fulcio (API v2) and Rekor (API v1) of a `PrivateSigstore`, on loopback."""

import json
import time
from base64 import b64decode, urlsafe_b64encode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from types import SimpleNamespace
from typing import Any, Final

from aiohttp import web
from aiohttp.test_utils import TestServer
from cryptography import x509

from controller.tools.demo.signing_keys import SigningKey
from tests.support.signers import rekor
from tests.support.signers.authorities import Identity
from tests.support.signers.sigstore import PrivateSigstore

ISSUER: Final = "https://cluster.example.com"
SUBJECT: Final = "https://kubernetes.io/namespaces/sigward/serviceaccounts/sigward-signing"
_CLAIMS: Final = {"iss": ISSUER, "sub": "system:serviceaccount:sigward:sigward-signing", "aud": ["sigstore"]}
TOKEN: Final = ".".join(
    urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=")
    for part in ({"alg": "RS256"}, {**_CLAIMS, "iat": 1, "exp": 2**33}, "signature")
)


def trust_config(instance: PrivateSigstore, url: str) -> str:
    """The ClientTrustConfig of an instance with services at `url`."""
    urls = [{"url": url, "majorApiVersion": 1, "validFor": {"start": "2020-01-01T00:00:00Z"}, "operator": "example.com"}]
    signing = {"mediaType": "application/vnd.dev.sigstore.signingconfig.v0.2+json", "caUrls": urls, "rekorTlogUrls": urls}
    kind = "application/vnd.dev.sigstore.clienttrustconfig.v0.1+json"
    return json.dumps({"mediaType": kind, "trustedRoot": instance.document(), "signingConfig": signing})


@asynccontextmanager
async def serving(instance: PrivateSigstore) -> AsyncIterator[str]:
    """Yield the URL of both services."""

    async def certify(request: web.Request) -> web.Response:
        if request.headers["Authorization"] != f"Bearer {TOKEN}":
            return web.json_response({"message": "unknown token"}, status=401)
        csr = x509.load_pem_x509_csr(b64decode((await request.json())["certificateSigningRequest"]))
        public_half: Any = SimpleNamespace(public_key=csr.public_key)
        leaf = instance.ca.certify(SigningKey(public_half), Identity(SUBJECT, ISSUER, ISSUER), time=int(time.time()) - 1)
        chain = [each.pem.decode() for each in (leaf, instance.ca.intermediate, instance.ca.root)]
        return web.json_response({"signedCertificateEmbeddedSct": {"chain": {"certificates": chain}}})

    async def log(request: web.Request) -> web.Response:
        body = await request.json()
        if body["kind"] == "dsse":
            content = body["spec"]["proposedContent"]
            envelope = content["envelope"]
            body = rekor.dsse(envelope.encode(), json.loads(envelope), b64decode(content["verifiers"][0]))
        return web.json_response({"uuid": _log_entry(instance.rekor1.entry(body, int(time.time())))}, status=201)

    app = web.Application()
    app.add_routes([web.post("/api/v2/signingCert", certify), web.post("/api/v1/log/entries", log)])
    async with TestServer(app, host="127.0.0.1") as server:
        yield str(server.make_url(""))


def _log_entry(entry: dict[str, Any]) -> dict[str, Any]:
    proof = entry["inclusionProof"]
    inclusion = {
        **{name: int(proof[name]) for name in ("logIndex", "treeSize")},
        "rootHash": b64decode(proof["rootHash"]).hex(),
        "hashes": [b64decode(each).hex() for each in proof["hashes"]],
        "checkpoint": proof["checkpoint"]["envelope"],
    }
    return {
        **{name: int(entry[name]) for name in ("logIndex", "integratedTime")},
        "body": entry["canonicalizedBody"],
        "logID": b64decode(entry["logId"]["keyId"]).hex(),
        "verification": {**entry["inclusionPromise"], "inclusionProof": inclusion},
    }
