"""The interface that the identities of AWS, Google Cloud and Azure implement."""

import re
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import ClassVar

from controller.base.settings import Limits
from controller.registry.auth.cloud.services import IdentityServices
from controller.registry.auth.cloud.tokens import Token, Tokens
from controller.registry.http.calls import Call, Response
from controller.registry.http.endpoints import Endpoint


@dataclass(frozen=True, slots=True, repr=False)
class Context:
    """The environment and the connections of a process. `fetch` sends a request to a registry."""

    environment: Mapping[str, str]
    services: IdentityServices
    tokens: Tokens
    fetch: Callable[[Call], Awaitable[Response]]
    limits: Limits


class CloudIdentity(ABC):
    """The identity of this process in a cloud, as it is used for one registry.

    Attributes:
        hosts: Matches the host names of the cloud's registries. These hosts receive our token, so the pattern must not
            match a host that a customer of the cloud controls, such as a storage bucket.
        username: The user name to send with the token as password.
        expiry_statuses: The statuses with which the registry responds to an expired token.
        host: The cloud's own name for the registry. That is the host in the image name, unless the image uses an alias and
            the setting `cloudHost` gives the real name.
    """

    hosts: ClassVar[re.Pattern[str]]
    username: ClassVar[str]
    expiry_statuses: ClassVar[frozenset[int]] = frozenset({401})

    def __init__(self, context: Context, endpoint: Endpoint) -> None:
        self.context = context
        self.environment = context.environment
        self.endpoint = endpoint
        self.host = endpoint.settings.cloud_host or endpoint.name

    @abstractmethod
    def missing(self) -> str:
        """Return advice on setting up the identity if it is missing, else an empty text. This sends no request."""

    @abstractmethod
    def permissions(self) -> str:
        """Name the identity, and the permissions that it needs to read images."""

    @abstractmethod
    def issuer(self) -> str:
        """Return the address that issues the token. Registries with the same issuer share a token."""

    @abstractmethod
    async def request(self) -> Token:
        """Request the password for the registry.

        Raises:
            Undecided: The cloud gave none.
        """
