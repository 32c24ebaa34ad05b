"""A repository with its own token service does not affect the remaining repositories of its registry."""

from pathlib import Path

import pytest
from aiohttp import web

from controller.base.settings import Limits
from controller.tools.demo.authentication import TokenScope
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key


class ServicePerProject(TokenAuthentication):
    """Each project has a service that gives tokens for this project only. The service of `broken` gives none."""

    def challenge(self, request: web.Request, scope: TokenScope) -> str | None:
        self.service = scope.repository.partition("/")[0]
        return super().challenge(request, scope)

    async def token(self, request: web.Request) -> web.StreamResponse:
        service = request.query["service"]
        if service == "broken" or not request.query["scope"].startswith(f"repository:{service}/"):
            return web.Response(status=403)
        return await super().token(request)


@pytest.mark.slow
@pytest.mark.parametrize("projects", [("broken", "shop", "bank"), ("shop", "bank", "broken")])
async def test_each_repository_is_read_with_its_own_token_service(tmp_path: Path, projects: tuple[str, ...]) -> None:
    corp = policy(authorities=[authority("release", signing_key())])
    async with (
        FaultyRegistry(authentication=ServicePerProject(Account("", ""))) as registry,
        Webhook(tmp_path, {"corp": corp}, local(registry.host, limits=Limits(lame_duck=0))) as webhook,
    ):
        for tag in ("1", "2", "unsigned"):
            for project in projects:
                image = ImageBuilder(registry).image(f"{project}/web", tag)
                if tag != "unsigned":
                    Signer(registry).sign(image, signing_key())
                response = await webhook.validate(review(pod(f"{image.reference}@{image.digest}")))
                assert response.allowed is (project != "broken" and tag != "unsigned"), response.message
        assert [request.status for request in registry.requests.of(Kind.TOKEN)].count(200) == 2
