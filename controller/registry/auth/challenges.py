"""Log in at registries with Basic and Bearer (distribution specification, "Token Authentication"; RFC 6750).

A registry responds to a request without a login with 401 and a *challenge*. For Bearer, the challenge names a token service
(`realm`), which exchanges the credential for a token. `repository_requests.py` calls `prepare` before each request, and
`answer` after a 401.

The challenge of a repository is remembered, so that later requests carry their `Authorization` at once. To save a round
trip, the first challenge of a registry is also tried for its new repositories, until the registry names a second token
service.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, NamedTuple

from cachetools import LRUCache

from controller.base.concurrency.lookup import current_lookup
from controller.base.errors import Code, Undecided
from controller.base.model.reference import Repository
from controller.base.settings import Limits
from controller.registry.auth.bearer_tokens import BearerTokens, TokenKey, basic_header
from controller.registry.auth.challenge_syntax import Challenge, parse_challenges
from controller.registry.http.calls import Call, Credential, Response, read_url
from controller.registry.http.endpoints import Endpoint

_MAX_PARAMETER_LENGTH: Final = 1024
"""The longest `scope` or `service` that is passed on to a token service."""
_PLACEHOLDER_SCOPES: Final = frozenset({"", "*", "repository:user/image:pull"})
"""Values of `scope` in a challenge that name no real repository. Gitea and GHCR send the last two as placeholders."""


class _RepositoryKey(NamedTuple):
    registry: str
    path: str
    credential: Credential | None


class _RegistryKey(NamedTuple):
    registry: str
    credential: Credential | None


class Authenticator:
    """Makes `Authorization` headers. All clients of a transport share the same authenticator.

    Args:
        fetch: Sends a request.
        limits: `tokens` limits the size of every cache.
        refusal_ttl: A repository that rejects every token without a Bearer challenge costs one token in so many seconds.
    """

    def __init__(self, fetch: Callable[[Call], Awaitable[Response]], limits: Limits, refusal_ttl: float) -> None:
        self._limits = limits
        self._tokens = BearerTokens(fetch, limits, refusal_ttl)
        # The challenge that `prepare` answers in advance. It is dropped if its token service fails.
        self._expected_challenges: LRUCache[_RepositoryKey, Challenge] = LRUCache(limits.tokens)
        # The last challenge that led to a header. It stays while its token service fails, so that
        # `respond_to_last_challenge` still knows that the repository needs a token.
        self._answered_challenges: LRUCache[_RepositoryKey, Challenge] = LRUCache(limits.tokens)
        # The challenge to try for a new repository; None for a registry with several token services.
        self._default_challenges: LRUCache[_RegistryKey, Challenge | None] = LRUCache(limits.tokens)
        # By registry and repository path, the token scope to request in place of `repository:PATH:pull`.
        self._scopes: LRUCache[tuple[str, str], str] = LRUCache(limits.tokens)

    async def close(self) -> None:
        """Cancel all token requests."""
        await self._tokens.close()

    async def prepare(self, endpoint: Endpoint, repository: Repository, credential: Credential | None) -> str:
        """Return the `Authorization` that the registry probably requires.

        It is empty if no challenge is remembered, or if the remembered token service gives no token. The caller then sends
        its request without a header. It calls `answer` if the status is 401, and otherwise `respond_to_last_challenge`.

        Raises:
            Undecided: Sigward is busy, or the token service used up the time of the lookup.
        """
        with current_lookup(self._limits.lookup_timeout) as lookup:
            try:
                return await self._answer_expected_challenge(endpoint, repository, credential)
            except Undecided as error:
                # `Busy` means that Sigward's own queues held back the token request, so the challenge is not at fault.
                # And after the lookup's deadline, there is no time for another request.
                if error.reason.code is Code.BUSY or lookup.remaining <= 0:
                    raise
                return ""  # a request without a header may work, or bring a newer challenge

    async def answer(
        self,
        endpoint: Endpoint,
        repository: Repository,
        credential: Credential | None,
        refusal: Response,
        sent_header: str,
        *,
        pushes: bool = False,
    ) -> str:
        """Return the `Authorization` for a second attempt after the 401 `refusal`.

        The result is empty if there is no header to try except `sent_header`, which the first attempt had.

        A challenge need not name a scope (RFC 6750 section 3). Then a token for pulls is requested. `pushes` says that the
        caller uploads, so that the token must allow pushes too.

        Raises:
            Undecided: The token service gave no token, or the credential must not be sent to it.
        """
        if credential and credential.registry_token:  # the credential is itself the token, so there is no other to try
            return ""
        challenge = _choose_challenge(refusal, credential)
        # While its database is down, Harbor issues tokens without rights. Afterwards it rejects them with a Basic challenge.
        # So that challenge is remembered only if a new token is rejected, too. An empty challenge is not about the token.
        names_token_service = challenge is not None and challenge.scheme == "bearer"
        if not names_token_service and not refusal.has_empty_challenge and self._tokens.replace(sent_header):
            if challenge:
                return await self._answer_challenge(challenge, endpoint, repository, credential)
            header = await self._answer_expected_challenge(endpoint, repository, credential)
            return "" if header == sent_header else header
        if challenge is None:
            return ""
        # Note the scope that `_answer_challenge` requests for this repository: the challenge's own, if it is usable.
        scope = challenge.parameters.get("scope", "")
        if scope not in _PLACEHOLDER_SCOPES and len(scope) <= _MAX_PARAMETER_LENGTH and scope.isprintable():
            self._scopes[endpoint.name, repository.path] = scope
        elif pushes:
            self._scopes[endpoint.name, repository.path] = f"repository:{repository.path}:pull,push"
        self.drop_token(sent_header)
        header = await self._answer_challenge(challenge, endpoint, repository, credential)
        repository_key = _RepositoryKey(endpoint.name, repository.path, credential)
        self._expected_challenges[repository_key] = self._answered_challenges[repository_key] = challenge
        # The first challenge of a registry is also tried for its other repositories. A second token service ends that.
        registry_key = _RegistryKey(endpoint.name, credential)
        default_challenge = self._default_challenges.setdefault(registry_key, challenge)
        if default_challenge and default_challenge.token_service != challenge.token_service:
            self._default_challenges[registry_key] = None
        return "" if header == sent_header else header

    async def respond_to_last_challenge(
        self, endpoint: Endpoint, repository: Repository, credential: Credential | None
    ) -> str:
        """Answer the last challenge of the repository again; return an empty header if it never had a challenge.

        A registry may respond with 404 or an empty listing to a request without a token, although the content exists. So the
        caller repeats such a request with this header.

        Raises:
            Undecided: The token service gave no token.
        """
        repository_key = _RepositoryKey(endpoint.name, repository.path, credential)
        challenge = self._answered_challenges.get(repository_key)
        if challenge is None:
            return ""
        header = await self._answer_challenge(challenge, endpoint, repository, credential)
        self._expected_challenges.setdefault(repository_key, challenge)
        return header

    def forget_last_challenge(self, endpoint: Endpoint, repository: Repository, credential: Credential | None) -> None:
        """Stop `respond_to_last_challenge` for a public repository. Call this if a manifest was read without a token."""
        self._answered_challenges.pop(_RepositoryKey(endpoint.name, repository.path, credential), None)

    async def renew(
        self, endpoint: Endpoint, repository: Repository, credential: Credential | None, sent_header: str
    ) -> str:
        """Return an `Authorization` with a new token in place of `sent_header`; empty if there is none.

        Call this if a token may have expired, but there is no new challenge to answer. Some registries respond to an expired
        token with 403. The remembered challenge is used.

        Raises:
            Undecided: The token service gave no token.
        """
        self.drop_token(sent_header)
        header = await self._answer_expected_challenge(endpoint, repository, credential)
        return "" if header == sent_header else header

    async def anonymous_header(self, endpoint: Endpoint, path: str, refusal: Response) -> str:
        """Return an `Authorization` with an anonymous token for the repository `path`; empty without a Bearer challenge.

        `refusal` is the 401 of a host to which the registry redirected. That host must not get the registry's credential.

        Raises:
            Undecided: The token service gave no token.
        """
        challenge = _choose_challenge(refusal, credential=None)
        if challenge is None:
            return ""
        receiver = f"{endpoint.name} at {refusal.host}"
        return await self._bearer_header(challenge, endpoint, receiver, scope=f"repository:{path}:pull", credential=None)

    def drop_token(self, sent_header: str) -> None:
        """Forget the token in an `Authorization` header that was rejected."""
        self._tokens.drop(sent_header)

    async def _answer_expected_challenge(
        self, endpoint: Endpoint, repository: Repository, credential: Credential | None
    ) -> str:
        """Answer the remembered challenge, if any. Forget it if its token service gives no token."""
        if credential and credential.registry_token:
            return f"Bearer {credential.registry_token}"
        repository_key = _RepositoryKey(endpoint.name, repository.path, credential)
        registry_key = _RegistryKey(endpoint.name, credential)
        challenge = self._expected_challenges.get(repository_key) or self._default_challenges.get(registry_key)
        if challenge is None:
            return ""
        # If this is the registry's default, the repository keeps it as its own, even if the default is dropped later.
        self._expected_challenges[repository_key] = challenge
        try:
            header = await self._answer_challenge(challenge, endpoint, repository, credential)
        except Undecided as error:
            if error.reason.code is not Code.BUSY:  # `Busy` is Sigward's own overload, and no failure of the service
                self._expected_challenges.pop(repository_key, None)
                if self._default_challenges.get(registry_key) is challenge:
                    del self._default_challenges[registry_key]
            raise
        self._answered_challenges[repository_key] = challenge
        return header

    async def _answer_challenge(
        self, challenge: Challenge, endpoint: Endpoint, repository: Repository, credential: Credential | None
    ) -> str:
        """Return the header that answers `challenge`."""
        if credential and credential.cloud:
            # A cloud login has no password yet. `authorize` fetches it, and calls this method with an ordinary credential.
            realm = challenge.parameters["realm"] if challenge.scheme == "bearer" else ""
            answer_with_password = partial(self._answer_challenge, challenge, endpoint, repository)
            return await credential.cloud.authorize(realm, answer_with_password)
        if challenge.scheme == "basic":
            return basic_header(credential)
        scope = self._scopes.get((endpoint.name, repository.path), f"repository:{repository.path}:pull")
        return await self._bearer_header(challenge, endpoint, endpoint.name, scope, credential)

    async def _bearer_header(
        self, challenge: Challenge, endpoint: Endpoint, receiver: str, scope: str, credential: Credential | None
    ) -> str:
        """Return the header with a token from the challenge's service. `receiver` names the host that will get it."""
        address = challenge.parameters["realm"]
        realm = read_url(address)
        # A credential is never sent over plain HTTP, except for registries that the settings call insecure.
        allowed_schemes = {"https", "http"} if endpoint.settings.insecure else {"https"}
        if realm is None or realm.scheme not in allowed_schemes:
            raise Undecided(
                Code.REGISTRY_ERROR,
                f"{endpoint.name} names a token service with an address that is not allowed",
                source=endpoint.name,
                expected="an https address",
                found=repr(address[:120]),
            )
        service = challenge.parameters.get("service", "")[:_MAX_PARAMETER_LENGTH]
        return await self._tokens.header(endpoint, TokenKey(receiver, realm, service, scope, credential))


def _choose_challenge(refusal: Response, credential: Credential | None) -> Challenge | None:
    """Choose a challenge of a 401. Prefer Bearer to Basic: a stolen token does less harm than a stolen password."""
    challenges = parse_challenges(refusal.headers.getall("WWW-Authenticate", []))
    for challenge in challenges:
        if challenge.scheme == "bearer" and challenge.parameters.get("realm"):
            return challenge
    if credential and credential.username:
        for challenge in challenges:
            if challenge.scheme == "basic":
                return challenge
    return None
