"""AWS KMS, AWS Signer, Google Cloud KMS and Azure Key Vault with their logins, in a server on loopback.

Clients reach it through a proxy on loopback, which resolves no name. So they use the clouds' real host names, and TLS.
botocore checks the signatures of requests to AWS.
"""

import base64
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

import pytest
from aiohttp import web
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import load_der_public_key

from tests.support.servers.clouds import KEY, ROLE
from tests.support.servers.proxy import Proxy
from tests.support.servers.tls import Authority
from tests.support.signers.keys import signing_key

AWS_KEY: Final = "arn:aws:kms:eu-west-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab"
GOOGLE_KEY: Final = "projects/shop/locations/europe/keyRings/ci/cryptoKeys/release"
AZURE_VAULT: Final = "shop.vault.azure.net"
_PROOF: Final = "secret-of-the-pod"


class KeyServices:
    """Every service has the same key.

    Attributes:
        key: The key.
        is_disabled: Whether the services report it as disabled.
        failure: A status with which the key services and AWS Signer respond; 0 for none.
        revoked: The ARNs and certificate hashes that AWS Signer has revoked.
        requests: The requests so far.
        settings: The settings with which Sigward reaches the services.
        proxy: The proxy in these settings.
    """

    def __init__(self) -> None:
        self.key = signing_key("release")
        self.is_disabled = False
        self.failure = 0
        self.revoked: set[str] = set()
        self.requests: list[web.BaseRequest] = []
        self.settings: dict[str, Any] = {}
        self.proxy = Proxy()
        self.logins = {
            "sts.eu-west-1.amazonaws.com": self._sts,
            "login.microsoftonline.com": self._entra,
            "127.0.0.1": self._metadata,
        }
        self.services = {
            "kms.eu-west-1.amazonaws.com": self._aws_kms,
            "data-signer.eu-west-1.amazonaws.com": self._aws_signer,
            "cloudkms.googleapis.com": self._google_kms,
            AZURE_VAULT: self._azure_vault,
        }

    async def answer(self, request: web.BaseRequest) -> web.Response:
        self.requests.append(request)
        host = request.url.host or ""
        if host in self.logins:
            return await self.logins[host](request)
        if self.failure:
            return web.json_response({"message": f"quotes {_PROOF}"}, status=self.failure)
        return await self.services[host](request)

    async def _sts(self, request: web.BaseRequest) -> web.Response:
        assert (await request.post())["WebIdentityToken"] == _PROOF
        members = {"AccessKeyId": KEY.id, "SecretAccessKey": KEY.secret, "SessionToken": KEY.session}
        return web.Response(text=f"<a>{''.join(f'<{name}>{text}</{name}>' for name, text in members.items())}</a>")

    async def _entra(self, request: web.BaseRequest) -> web.Response:
        form = await request.post()
        assert (form["client_assertion"], form["scope"]) == (_PROOF, "https://vault.azure.net/.default")
        return web.json_response({"access_token": "secret-of-entra", "expires_in": 3599})

    async def _metadata(self, request: web.BaseRequest) -> web.Response:
        assert request.headers["Metadata-Flavor"] == "Google"
        return web.json_response({"access_token": "secret-of-google", "expires_in": 3599})

    async def _aws_kms(self, request: web.BaseRequest) -> web.Response:
        await _check_signature(request, "kms")
        assert request.headers["X-Amz-Target"] == "TrentService.GetPublicKey"
        if json.loads(await request.read())["KeyId"] not in {AWS_KEY, "alias/release"}:
            return web.json_response({"__type": "NotFoundException"}, status=400)
        if self.is_disabled:
            return web.json_response({"__type": "DisabledException"}, status=400)
        return web.json_response({"KeyUsage": "SIGN_VERIFY", "PublicKey": base64.b64encode(self.key.public_der).decode()})

    async def _aws_signer(self, request: web.BaseRequest) -> web.Response:
        await _check_signature(request, "signer")
        assert (request.method, request.path) == ("GET", "/revocations")
        return web.json_response({"revokedEntities": [each for each in request.query.values() if each in self.revoked]})

    async def _google_kms(self, request: web.BaseRequest) -> web.Response:
        assert request.headers["Authorization"] == "Bearer secret-of-google"
        versions = f"{GOOGLE_KEY}/cryptoKeyVersions"
        if request.path == f"/v1/{versions}":
            assert (request.query["filter"], request.query["orderBy"]) == ("state=ENABLED", "name desc")
            listed = [{"name": f"{versions}/{number}", "state": "ENABLED"} for number in (2, 1)]
            return web.json_response({} if self.is_disabled else {"cryptoKeyVersions": listed})
        if request.path != f"/v1/{versions}/2/publicKey":
            return web.json_response({"error": {"code": 404, "status": "NOT_FOUND"}}, status=404)
        if self.is_disabled:
            message = f"{versions}/2 is not enabled, current state is: DISABLED."
            return web.json_response(
                {"error": {"code": 400, "message": message, "status": "FAILED_PRECONDITION"}}, status=400
            )
        return web.json_response({"pem": self.key.public_pem, "algorithm": "EC_SIGN_P256_SHA256"})

    async def _azure_vault(self, request: web.BaseRequest) -> web.Response:
        assert request.headers["Authorization"] == "Bearer secret-of-entra"
        if request.path not in {"/keys/release/", "/keys/release/0a1b"}:
            return web.json_response({"error": {"code": "KeyNotFound"}}, status=404)
        public = load_der_public_key(self.key.public_der)
        if isinstance(public, rsa.RSAPublicKey):
            key = {"kty": "RSA", "n": _url64(public.public_numbers().n), "e": _url64(public.public_numbers().e)}
        else:
            assert isinstance(public, ec.EllipticCurvePublicKey)
            point = public.public_numbers()
            key = {"kty": "EC-HSM", "crv": f"P-{public.key_size}", "x": _url64(point.x), "y": _url64(point.y)}
        attributes = {"enabled": not self.is_disabled}
        return web.json_response({"key": {**key, "key_ops": ["sign", "verify"]}, "attributes": attributes})


def _url64(number: int) -> str:
    return base64.urlsafe_b64encode(number.to_bytes((number.bit_length() + 7) // 8, "big")).decode().rstrip("=")


async def _check_signature(request: web.BaseRequest, service: str) -> None:
    authorization = request.headers["Authorization"]
    names = authorization.partition("SignedHeaders=")[2].partition(",")[0].split(";")
    headers = {name: request.headers[name] for name in names}
    signed = AWSRequest(request.method, f"https://{request.host}{request.raw_path}", headers, await request.read())
    signed.context["timestamp"] = request.headers["X-Amz-Date"]
    auth = SigV4Auth(Credentials(KEY.id, KEY.secret, KEY.session), service, "eu-west-1")
    assert authorization.endswith(auth.signature(auth.string_to_sign(signed, auth.canonical_request(signed)), signed))


@asynccontextmanager
async def key_services(folder: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[KeyServices]:
    """Run the services, and give this process an identity per cloud."""
    services, ca, proof = KeyServices(), Authority.create(folder), folder / "token"
    proof.write_text(_PROOF, encoding="utf-8")
    runner = web.ServerRunner(web.Server(services.answer))
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=ca.issue(*services.logins, *services.services).context()).start()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    environment = {
        "AWS_REGION": "eu-west-1",
        "AWS_ROLE_ARN": ROLE,
        "AWS_WEB_IDENTITY_TOKEN_FILE": str(proof),
        "GCE_METADATA_HOST": f"127.0.0.1:{runner.addresses[1][1]}",
        "AZURE_CLIENT_ID": "client",
        "AZURE_TENANT_ID": "tenant",
        "AZURE_FEDERATED_TOKEN_FILE": str(proof),
        "SSL_CERT_FILE": str(ca.certificate),
    }
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    try:
        async with services.proxy as proxy:
            proxy.port = runner.addresses[0][1]
            services.settings = {"proxy": {"httpsProxy": proxy.url}, "limits": {"retries": 0, "lameDuck": 0}}
            yield services
    finally:
        await runner.cleanup()
