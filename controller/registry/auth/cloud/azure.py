"""Azure Container Registry, with a workload identity or a managed identity.

The registry exchanges a token of Microsoft Entra for its own: https://github.com/Azure/acr/blob/main/docs/AAD-OAuth.md.
"""

import json
import re
from functools import partial
from typing import Final

from controller.base.errors import Code, Refused, Undecided
from controller.registry.auth.cloud.azure_account import AUTHORITY, AzureAccount
from controller.registry.auth.cloud.identity import CloudIdentity, Context
from controller.registry.auth.cloud.services import WHAT, check, reading, token
from controller.registry.auth.cloud.tokens import Token
from controller.registry.http.calls import Call
from controller.registry.http.endpoints import Endpoint

_RESOURCE: Final = "https://containerregistry.azure.net"
"""A token for this audience opens registries only, unlike a token for the management API."""
_LIFETIME: Final = 3 * 3600.0
"""Seconds for which a registry's refresh token is valid. The response does not state it."""


class Azure(CloudIdentity):
    """The Azure identity, as it is used for a registry of ACR."""

    hosts = re.compile(r"[a-z0-9-]+(?:\.[a-z0-9]+\.geo)?\.azurecr\.(?:io|cn|us)")
    # ACR expects this fixed user name with a refresh token.
    username = "00000000-0000-0000-0000-000000000000"

    def __init__(self, context: Context, endpoint: Endpoint) -> None:
        super().__init__(context, endpoint)
        self.account = AzureAccount(self.environment, context.services)

    def missing(self) -> str:
        """Say how to set up the identity; empty if there is one for the registry's cloud."""
        # If the setting `cloudIdentity` chooses Azure, assume that there is an identity: the managed identity of a node sets
        # no environment variable that could be checked.
        if self.endpoint.settings.cloud_identity:
            return ""
        if problem := self.account.missing():
            return problem
        # Azure China (`azurecr.cn`) and Azure Government (`azurecr.us`) have other operators than the public cloud
        # (`azurecr.io`). A tenant chooses the image name, and must not make us send our token to another of these clouds.
        domain = f"azurecr.{self.account.country() or 'io'}"
        return "" if self.host.endswith(domain) else f"the Azure identity is for {domain} (see {AUTHORITY})"

    def permissions(self) -> str:
        """Name the permissions that the identity needs to read images."""
        return f"{self.account.name} needs AcrPull, or with ABAC Container Registry Repository Reader"

    def issuer(self) -> str:
        """Return the address at which the registry issues its token."""
        return str(self.endpoint.url.with_path("/oauth2/exchange"))

    async def request(self) -> Token:
        """Request the password for the registry, in exchange for a token of Microsoft Entra.

        The exchange goes to the registry's host, so it uses `context.fetch`, which refuses private addresses.
        """
        context, url = self.context, self.endpoint.url.with_path("/oauth2/exchange")
        entra_token = await context.tokens.get("Microsoft Entra", partial(self.account.token, _RESOURCE))
        form = {"grant_type": "access_token", "service": self.host, "access_token": entra_token}
        if tenant := self.environment.get("AZURE_TENANT_ID"):
            form["tenant"] = tenant
        call = Call(
            self.endpoint, url, what=WHAT, limit=context.limits.token_bytes, limit_name="limits.tokenBytes", form=form
        )
        try:
            response = await context.fetch(call)
        except Refused as error:
            # A malformed response to a login says nothing about the image, so it must not be cached as a refusal of the
            # image.
            raise Undecided(Code.UNAUTHORIZED, error.reason.message, source=self.endpoint.name) from None
        body = check(response, advice="an identity in the registry's tenant")
        with reading(url):
            return token(json.loads(body)["refresh_token"], _LIFETIME)
