"""The identity services of AWS, Google Cloud and Azure, and a registry that accepts their tokens, in a server on loopback.

The services check requests as their documentation describes.
"""

import base64
import calendar
import secrets
import time
from collections import Counter
from fnmatch import fnmatchcase
from pathlib import Path

from aiohttp import web
from aiohttp.typedefs import Handler

from controller.registry.auth.cloud.aws_signature import AccessKey, signed_headers
from controller.tools.demo.authentication import TokenScope
from tests.support.servers.authentication import BasicAuthentication, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry

ROLE = "arn:aws:iam::111122223333:role/sigward"
KEY = AccessKey("ASIATEST", "secret-key", "secret-session")
_AUDIENCE = "https://containerregistry.azure.net"


class Cloud(FaultyRegistry):
    """Call `prepare` first.

    Attributes:
        calls: The number of requests by service.
        failures: Statuses with which a service responds to its next requests.
        error: The name of the error in these responses.
        passwords: The valid passwords.
        readable: The repositories that the identity may read.
    """

    def prepare(self, kind: str, folder: Path) -> dict[str, str]:
        """Become the registry for a kind of identity, and return the variables of a Pod. All addresses lead here."""
        self.kind, self.token_file = kind, folder / "token"
        self.token_file.write_text("secret-of-the-pod\n", encoding="utf-8")
        self.calls: Counter[str] = Counter()
        self.failures: dict[str, list[int]] = {}
        self.error = "AccessDenied"
        self.passwords: set[str] = set()
        self.readable = "shop/*"
        self.user = {"aws": "AWS", "google": "_token", "azure": "00000000-0000-0000-0000-000000000000"}[
            kind.split(maxsplit=1)[0]
        ]
        self._is_basic = kind.startswith("aws") and kind != "aws public"
        self.authentication = BasicAuthentication() if self._is_basic else TokenAuthentication()
        file = str(self.token_file)
        irsa = {"AWS_ROLE_ARN": ROLE, "AWS_WEB_IDENTITY_TOKEN_FILE": file}
        identities = {
            "aws irsa": irsa,
            "aws public": irsa,
            "aws pod": {
                "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{self.url}/agent",
                "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": file,
            },
            "aws key": {"AWS_ACCESS_KEY_ID": KEY.id, "AWS_SECRET_ACCESS_KEY": KEY.secret, "AWS_SESSION_TOKEN": KEY.session},
            "azure workload": {"AZURE_TENANT_ID": "tenant", "AZURE_FEDERATED_TOKEN_FILE": file},
        }
        return identities.get(kind, {}) | {
            "AWS_REGION": "eu-west-1",
            "AWS_ENDPOINT_URL_STS": f"{self.url}/sts",
            "AWS_ENDPOINT_URL_ECR": f"{self.url}/ecr",
            "AWS_ENDPOINT_URL_ECR_PUBLIC": f"{self.url}/ecr-public",
            "GCE_METADATA_HOST": self.host,
            "AZURE_CLIENT_ID": "client",
            "AZURE_AUTHORITY_HOST": f"{self.url}/",
            "AZURE_POD_IDENTITY_AUTHORITY_HOST": self.url,
        }

    def expire(self) -> None:
        """End all passwords and tokens before their time."""
        self.passwords.clear()
        if isinstance(self.authentication, TokenAuthentication):
            self.authentication.revoke_all()

    async def serve(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        services = {
            "/sts": self._sts,
            "/agent": self._agent,
            "/ecr": self._ecr,
            "/ecr-public": self._ecr,
            "/computeMetadata/v1/instance/service-accounts/default/token": self._google,
            "/tenant/oauth2/v2.0/token": self._entra,
            "/metadata/identity/oauth2/token": self._managed,
            "/oauth2/exchange": self._exchange,
        }
        if request.path == "/token":
            return self._bearer(request)
        if service := services.get(request.path):
            name = service.__name__[1:]
            self.calls[name] += 1
            if self.failures.get(name):
                error = {"error": self.error, "message": "quotes secret-of-the-pod"}
                return web.json_response(error, status=self.failures[name].pop(0), headers={"Location": "/moved"})
            return await service(request)
        return await super().serve(request, handler)

    def authenticate(self, request: web.Request) -> None:
        """ECR refuses a login without a challenge: with 403, or in its public registry with 400."""
        if self._is_basic and self._may_read(request, request.path.removeprefix("/v2/")):
            return
        try:
            super().authenticate(request)
        except web.HTTPException:
            if not self.kind.startswith("aws") or "Authorization" not in request.headers:
                raise
            refusal = web.HTTPForbidden if self._is_basic else web.HTTPBadRequest
            raise refusal(text='{"errors":[{"code":"DENIED"}]}') from None

    def _may_read(self, request: web.Request, path: str) -> bool:
        user, password = login_of(request.headers.get("Authorization", ""))
        return user == self.user and password in self.passwords and fnmatchcase(path, self.readable)

    def _bearer(self, request: web.Request) -> web.Response:
        scope = TokenScope.parse(request.query["scope"])
        assert isinstance(self.authentication, TokenAuthentication)
        if self._may_read(request, scope.repository) or scope.repository.startswith("public/"):
            return web.json_response({"token": self.authentication.issue(scope), "expires_in": 300})
        return web.Response(status=401)

    def _password(self) -> str:
        self.passwords.add(password := f"secret-{secrets.token_hex(8)}")
        return password

    def _proof(self) -> str:
        return self.token_file.read_text(encoding="utf-8").strip()

    async def _sts(self, request: web.Request) -> web.Response:
        assert dict(await request.post()) == {
            "Action": "AssumeRoleWithWebIdentity",
            "Version": "2011-06-15",
            "RoleArn": ROLE,
            "RoleSessionName": "sigward",
            "WebIdentityToken": self._proof(),
        }
        return web.Response(
            text='<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">'
            f"<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>{KEY.id}</AccessKeyId>"
            f"<SecretAccessKey>{KEY.secret}</SecretAccessKey><SessionToken>{KEY.session}</SessionToken>"
            "</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
        )

    async def _agent(self, request: web.Request) -> web.Response:
        assert (request.method, request.headers["Authorization"]) == ("GET", self._proof())
        return web.json_response({"AccessKeyId": KEY.id, "SecretAccessKey": KEY.secret, "Token": KEY.session})

    async def _ecr(self, request: web.Request) -> web.Response:
        public = self.kind == "aws public"
        target = "SpencerFrontendService" if public else "AmazonEC2ContainerRegistry_V20150921"
        expected = signed_headers(
            KEY,
            request.url,
            {"content-type": "application/x-amz-json-1.1", "x-amz-target": f"{target}.GetAuthorizationToken"},
            await request.read(),
            region="us-east-1" if public else "eu-west-1",
            service=request.path[1:],
            now=calendar.timegm(time.strptime(request.headers["X-Amz-Date"], "%Y%m%dT%H%M%SZ")),
        )
        assert {name: request.headers[name] for name in expected} == expected
        login = base64.b64encode(f"AWS:{self._password()}".encode()).decode()
        data = {"authorizationToken": login, "expiresAt": time.time() + 43200}
        return web.json_response({"authorizationData": data if public else [data]})

    async def _google(self, request: web.Request) -> web.Response:
        assert request.headers["Metadata-Flavor"] == "Google"
        return web.json_response({"access_token": self._password(), "expires_in": 3599})

    async def _entra(self, request: web.Request) -> web.Response:
        assert dict(await request.post()) == {
            "grant_type": "client_credentials",
            "client_id": "client",
            "client_assertion_type": "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
            "client_assertion": self._proof(),
            "scope": f"{_AUDIENCE}/.default",
        }
        return web.json_response({"access_token": "secret-of-entra", "expires_in": 3599})

    async def _managed(self, request: web.Request) -> web.Response:
        assert request.headers["Metadata"] == "true"
        assert dict(request.query) == {"api-version": "2018-02-01", "resource": _AUDIENCE, "client_id": "client"}
        return web.json_response({"access_token": "secret-of-entra", "expires_in": "86399"})

    async def _exchange(self, request: web.Request) -> web.Response:
        form = await request.post()
        assert (form["grant_type"], form["service"], form["access_token"]) == ("access_token", self.host, "secret-of-entra")
        return web.json_response({"refresh_token": self._password()})


def login_of(header: str) -> tuple[str, str]:
    """Return user and password of a Basic header."""
    user, _, password = base64.b64decode(header.removeprefix("Basic ")).decode().partition(":")
    return user, password
