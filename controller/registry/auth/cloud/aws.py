"""Amazon ECR, private and public.

See https://docs.aws.amazon.com/AmazonECR/latest/APIReference/API_GetAuthorizationToken.html. The host names follow the
kubelet's provider: https://github.com/kubernetes/cloud-provider-aws/blob/63ec440c/cmd/ecr-credential-provider/main.go.

`Aws` exchanges the AWS identity of this process (`aws_account.py`) for the password of a registry such as
`123456789012.dkr.ecr.eu-west-1.amazonaws.com`. `logins.py` is the caller.
"""

import base64
import json
import re
import time
from typing import Final

from controller.registry.auth.cloud.aws_account import AwsAccount
from controller.registry.auth.cloud.aws_endpoints import PARTITIONS, endpoint_variable, service_address
from controller.registry.auth.cloud.aws_signature import signed_headers
from controller.registry.auth.cloud.identity import CloudIdentity, Context
from controller.registry.auth.cloud.services import reading, service_url, token
from controller.registry.auth.cloud.tokens import Token
from controller.registry.http.endpoints import Endpoint

_PUBLIC_HOSTS: Final = ("public.ecr.aws", "ecr-public.aws.com")


def _hosts_pattern() -> re.Pattern[str]:
    """Return the pattern of all hosts. For a private registry, the only group that matches is the region."""
    alternatives = [re.escape(host) for host in _PUBLIC_HOSTS]
    for partition in PARTITIONS:
        alternatives.append(rf"[0-9]{{12}}\.dkr\.ecr(?:-fips)?\.({partition.regions})\.{re.escape(partition.domain)}")
        if partition.registry_domain:
            alternatives.append(
                rf"[0-9]{{12}}\.dkr-ecr(?:-fips)?\.({partition.regions})\.{re.escape(partition.registry_domain)}"
            )
    return re.compile("|".join(alternatives))


class Aws(CloudIdentity):
    """The AWS identity, as it is used for a registry of ECR."""

    hosts = _hosts_pattern()
    username = "AWS"
    expiry_statuses = frozenset({400, 401, 403})  # the registry may respond to an expired token with any of these

    def __init__(self, context: Context, endpoint: Endpoint) -> None:
        super().__init__(context, endpoint)
        self._account = AwsAccount(self.environment, context.services)
        self._region = self._find_region()
        self._is_public = self.host in _PUBLIC_HOSTS
        self._service = "ecr-public" if self._is_public else "ecr"

    def _find_region(self) -> str:
        """Return the region of the registry's API."""
        if self.host in _PUBLIC_HOSTS:
            return "us-east-1"
        match = self.hosts.fullmatch(self.host)
        if match is None:  # the setting `cloudIdentity` gives the AWS identity to a host with another name
            return self._account.own_region
        return next(region for region in match.groups() if region)

    def missing(self) -> str:
        """Return advice on setting up an identity; empty if the process has one for the registry's AWS partition."""
        return self._account.missing(
            self._region, region_advice=f"set registries.{self.endpoint.name}.cloudHost or AWS_REGION"
        )

    def permissions(self) -> str:
        """Name the permissions that the identity needs to read images; empty for the public registry, which needs none."""
        actions = "ecr:BatchGetImage, ecr:GetDownloadUrlForLayer and ecr:BatchCheckLayerAvailability"
        return "" if self._is_public else f"{self._account.name} needs {actions}"

    def issuer(self) -> str:
        """Return the address, service and region that issue the token."""
        return f"{self.api()} {self._service} {self._region}"

    def api(self) -> str:
        """Return the address of ECR's API."""
        dual_stack = ".dkr-ecr" in self.host or self.host == "ecr-public.aws.com"
        fips = "ecr-fips." in self.host
        return service_address(self.environment, self._service, self._region, fips=fips, dual_stack=dual_stack)

    def sts(self) -> str:
        """Return the address of the Security Token Service."""
        return self._account.sts(self._region)

    async def request(self) -> Token:
        """Request the password for the registry."""
        url = service_url(self.api(), endpoint_variable(self._service))
        # AWS's internal names for the two APIs.
        target = "SpencerFrontendService" if self._is_public else "AmazonEC2ContainerRegistry_V20150921"
        headers = {"content-type": "application/x-amz-json-1.1", "x-amz-target": f"{target}.GetAuthorizationToken"}
        key = await self._account.access_key(self._region)
        headers = signed_headers(key, url, headers, b"{}", region=self._region, service=self._service, now=time.time())
        needed_permissions = f"{self._service}:GetAuthorizationToken"
        if self._is_public:
            needed_permissions += " and sts:GetServiceBearerToken"
        body = await self.context.services.call(
            url, f"{needed_permissions} for {self._account.name}", headers=headers, body=b"{}"
        )
        with reading(url):  # turns a parsing error into `Unauthorized`, without quoting the secret response
            data = json.loads(body)["authorizationData"]
            if not self._is_public:  # the private API wraps the object in a list
                data = data[0]
            # The token is the base64 of `AWS:PASSWORD`.
            password = base64.b64decode(data["authorizationToken"]).decode().partition(":")[2]
            return token(password, lifetime=data["expiresAt"] - time.time())
