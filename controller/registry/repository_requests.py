"""Requests for the content of a repository, sent to a single host with a single login.

`client.py` chooses the host and the login. `_send` is the only path to the transport, and answers login challenges.

Most of this module is about referrers, which have two places: the referrers API, and the *fallback tag* `sha256-<hex>`,
under which clients store an index of referrers where the API is missing. Both are requested at once; `tag` is the running
request for the fallback tag. `proof` decides whether a 403 means "absent" (`absence.py`). A `limit` is a pair of a setting's
name and a number of bytes.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec import Struct
from yarl import URL

from controller.base.concurrency.cache import current_requesters
from controller.base.errors import Code, Invalid, Refused, Undecided
from controller.base.model import media_types
from controller.base.model.reference import Digest, Repository
from controller.base.model.source import Descriptor, Manifest, PartialListing
from controller.base.structs import replace
from controller.registry.absence import LoginProof, first_tag
from controller.registry.blocks import check_not_blocked
from controller.registry.http.endpoints import Answer, Call, Endpoint, Login, SentAs, host_and_port, undecided, unreachable
from controller.registry.links import next_page
from controller.registry.manifests import fallback_tag, over_limit, read_listing, read_manifest
from controller.registry.redirects import after_redirect
from controller.registry.transport import RegistryTransport

_UNAUTHORIZED: Final = 401
_FORBIDDEN: Final = 403
_NOT_FOUND: Final = 404
_NO_REFERRERS_API: Final = frozenset({303, 400, 404, 405, 406, 501})
"""Statuses with which registries without the referrers API answer.

The specification demands 404 ("Unavailable Referrers API"). The remaining statuses occur in practice
(google/go-containerregistry issue 1962). All of them lead to the fallback tag; none of them means "no referrers".

GitHub answers 303 and redirects to the package's web page: the registry has no content for this address (RFC 9110, section
15.4.4). The redirect is not followed, because the web page is often missing or rate-limited."""


class RepositoryRequests(Struct, frozen=True):
    """Reads manifests, blobs and referrers. All methods except `request` raise `Undecided` if the host rejects the login.

    Attributes:
        transport: Sends the requests.
        endpoint: The registry itself, or a mirror.
        repository: The repository, by its name at this host.
        login: The login.
        note: Explains in error messages why there may be no better login; may be empty.
    """

    transport: RegistryTransport
    endpoint: Endpoint
    repository: Repository
    login: Login
    note: str = ""

    async def manifest(self, name: Digest | str, proof: LoginProof | None = None) -> Manifest | None:
        """Return a manifest; None if it is absent. `proof` is set for the tags of an image's evidence."""
        what = f"manifest {name.short if isinstance(name, Digest) else name} of {self.repository}"
        limit = ("limits.manifestBytes", self.transport.limits.manifest_bytes)
        accept = media_types.ACCEPT_BY_DIGEST if isinstance(name, Digest) else media_types.ACCEPT_MANIFEST
        if isinstance(name, str) and proof is None:
            # The tag of an image. `request` might trust a HEAD and use a kept copy; here the bytes are always fetched.
            answer = await self._send(Call(self.endpoint, self._url(f"manifests/{name}"), what, limit[1], limit[0], accept))
        else:
            answer = await self.request(f"manifests/{name}", what, limit, accept=accept, proof=proof)
        if answer.absent:
            return None
        self.check(answer, what)
        expected = name if isinstance(name, Digest) else None
        manifest = read_manifest(
            answer.body, self.transport.limits, content_type=answer.headers.get("Content-Type", ""), expected=expected
        )
        _check_announced(answer, what)
        return manifest

    async def tag(self, tag: str) -> Manifest | Digest | None:
        """Return the digest that a HEAD announces for a tag, or else the manifest; None if the tag is absent."""
        what, url = f"manifest {tag} of {self.repository}", self._url(f"manifests/{tag}")
        answer = await self._send(Call(self.endpoint, url, what, 0, "", media_types.ACCEPT_MANIFEST, head=True))
        # After an error that a GET would only repeat, stop here. Any other unusable answer leads to the GET at the end.
        if answer.is_final_for_head:
            if answer.absent:
                return None
            self.check(answer, what)
        kind = answer.headers.get("Content-Type", "").partition(";")[0].strip()
        if answer.good and kind in media_types.IMAGES | media_types.INDEXES:
            with suppress(Invalid):
                digest = Digest.parse(answer.headers.get("Docker-Content-Digest", ""))
                if digest.algorithm == "sha256":  # evidence is stored under the sha256 digest, which a GET would yield
                    return digest
        return await self.manifest(tag)

    async def sees(self, image: Digest, *, holds_image: bool) -> bool:
        """Return whether the login can read the image or, in a repository that holds evidence only, list a tag."""
        what = f"manifest {image.short} of {self.repository}" if holds_image else f"tags of {self.repository}"
        limit = ("limits.manifestBytes", self.transport.limits.manifest_bytes)
        path = f"manifests/{image}" if holds_image else "tags/list?n=1"
        answer = await self.request(path, what, limit, accept=media_types.ACCEPT_MANIFEST if holds_image else "*/*")
        if answer.absent:
            return False
        self.check(answer, what)
        if holds_image:
            return Digest.of(answer.body, image.algorithm) == image  # false for a web page with a login form
        # A registry may answer a login without rights with an empty listing.
        return bool(first_tag(answer, self.repository, self.transport.limits))

    async def blob(self, descriptor: Descriptor, limit: int) -> bytes | None:
        """Return a blob of at most `limit` bytes; None if it is absent."""
        what = f"blob {descriptor.digest.short} of {self.repository}"
        if descriptor.size > limit:
            raise over_limit(what, "the limit for its kind", limit, descriptor.size)
        url = self._url(f"blobs/{descriptor.digest}")
        is_long = descriptor.size > self.transport.limits.large_payload_bytes
        answer = await self._send(
            Call(self.endpoint, url, what, descriptor.size, "the size in its descriptor", is_long=is_long)
        )
        if answer.absent:
            return None
        self.check(answer, what)
        descriptor.digest.check(answer.body, what)
        return answer.body

    async def referrers(self, digest: Digest, proof: LoginProof, *, renewed: bool = False) -> tuple[Descriptor, ...]:
        """Return the referrers from the API and the fallback tag, which are requested at the same time.

        `renewed` marks the second attempt, with a renewed login.
        """
        tag = asyncio.create_task(self._request_fallback(digest))
        # Retrieve the exception even if the API fails first: asyncio would log it otherwise.
        tag.add_done_callback(lambda done: done.cancelled() or done.exception())
        try:
            return await self._pages(digest, proof, tag, renewed=renewed)
        finally:
            tag.cancel()

    async def _pages(
        self, digest: Digest, proof: LoginProof, tag: Awaitable[Answer], *, renewed: bool
    ) -> tuple[Descriptor, ...]:
        """Read all pages of the referrers API, and combine them with the fallback tag, or use that tag in their place."""
        limits = self.transport.limits
        what = f"referrers of {digest.short} in {self.repository}"
        referrers: dict[Digest, Descriptor] = {}
        path, bytes_read = f"referrers/{digest}", 0
        for page in range(limits.referrer_pages):
            # All pages together are one listing, so they share its limits.
            limit = ("limits.manifestBytes", limits.manifest_bytes - bytes_read)
            answer = await self.request(path, what, limit, accept=media_types.OCI_INDEX, see_other=False)
            if page == 0 and answer.status in _NO_REFERRERS_API:
                tagged, _ = await self._fallback(digest, proof, tag)
                return tagged
            if page == 0 and proof.can_explain(answer):
                listed = await self._after_forbidden(digest, proof, tag, answer, renewed=renewed)
                if listed is not None:
                    return listed
            self.check(answer, what)
            if page == 0 and not answer.is_json:
                return await self._after_web_page(digest, proof, tag, answer)
            bytes_read += len(answer.body)
            referrers |= {entry.digest: entry for entry in read_listing(answer.body, limits)}
            if len(referrers) > limits.referrer_entries:
                raise over_limit(what, "limits.referrerEntries", limits.referrer_entries, "more")
            links = ", ".join(answer.headers.getall("Link", []))
            path = links and next_page(links, self._url(path), self.repository)
            if not path:  # this was the last page
                return await self._beside_api(digest, proof, tag, tuple(referrers.values()))
        raise over_limit(what, "limits.referrerPages", limits.referrer_pages, "more")

    async def _beside_api(
        self, digest: Digest, proof: LoginProof, tag: Awaitable[Answer], listed: tuple[Descriptor, ...]
    ) -> tuple[Descriptor, ...]:
        """Add the referrers that only the fallback tag lists, as in proxy caches and in registries that got the API later.

        Everybody with push access can write the tag, and must not be able to spoil the API's listing by it. So a tag that is
        no listing is ignored. And the tag's entries lose their annotations: the newest entries are read first, so a forged
        date could push the API's entries out of the round.
        """
        try:
            answer = await self._soon(digest, tag)
            if answer.status in _NO_REFERRERS_API - {_NOT_FOUND}:  # the tag has another media type, for instance
                return listed
            tagged, _ = await self._fallback(digest, proof, tag)
        except Refused:  # also if the registry blocks it: everybody with push access can cause that
            return listed
        except Undecided as error:
            raise PartialListing(error, listed) from None
        # If the API lists nothing, the tag's entries displace nothing, so they keep their annotations.
        if not listed:
            return tagged
        known = {entry.digest for entry in listed}
        return (*(replace(entry, annotations={}) for entry in tagged if entry.digest not in known), *listed)

    async def _soon(self, digest: Digest, tag: Awaitable[Answer]) -> Answer:
        """Wait only briefly for the fallback tag, so that time is left for the evidence that the API lists."""
        request, seconds = asyncio.ensure_future(tag), self.transport.limits.connect_timeout
        while not request.done():
            await asyncio.wait([request], timeout=seconds)
            # Give up only if the registry was slow. If the request waited in Sigward's own queues, which a tenant can fill,
            # wait again: that must not look like an outage.
            if not request.done() and not current_requesters().delay_within(seconds):
                found = f"no answer {seconds:g} s after the referrers API (limits.connectTimeout)"
                raise unreachable(self._fallback_name(digest), host_and_port(self.endpoint.url), found)
        return request.result()

    async def _after_forbidden(
        self, digest: Digest, proof: LoginProof, tag: Awaitable[Answer], refusal: Answer, *, renewed: bool
    ) -> tuple[Descriptor, ...] | None:
        """Return the referrers in the fallback tag after the API answered 403; None if that 403 rejects the login.

        A registry that answers 403 for absent content may lack the referrers API. A registry that answers 404 for an absent
        tag uses 403 for forbidden content only: there, the login can read manifests, but may not list referrers.
        """
        found, answer = await self._fallback(digest, proof, tag)
        await proof.wait_for_reads()  # their answers, too, show whether this registry uses 404
        if answer.sent_as == refusal.sent_as:
            # The login that got the 403 works. If this registry says "absent" with 404, its 403 was a real rejection.
            return None if proof.uses_404 else found
        # The tag was read with a newer token, so the 403 may have been due to the old one. Ask the API once more.
        return None if renewed else await self.referrers(digest, proof, renewed=True)

    async def _after_web_page(
        self, digest: Digest, proof: LoginProof, tag: Awaitable[Answer], answer: Answer
    ) -> tuple[Descriptor, ...]:
        """Return the referrers in the fallback tag after the API answered 200 with a web page.

        Registries behind a portal do this (sigstore/sigstore-js pull 1187). If the fallback tag lists nothing either, the
        registry has not answered that there are no referrers. So the answer is refused, and not taken for an empty listing.
        """
        found, _ = await self._fallback(digest, proof, tag)
        if found:
            return found
        raise Refused(
            Code.MALFORMED,
            f"referrers of {digest.short} in {self.repository} are not a listing",
            expected=media_types.OCI_INDEX,
            found=answer.headers.get("Content-Type", "")[:80],
        )

    def _fallback_name(self, digest: Digest) -> str:
        return f"fallback tag {fallback_tag(digest)[:19]}… of {self.repository}"

    async def _request_fallback(self, digest: Digest, sent_as: SentAs | None = None) -> Answer:
        path, limit = f"manifests/{fallback_tag(digest)}", ("limits.manifestBytes", self.transport.limits.manifest_bytes)
        return await self.request(path, self._fallback_name(digest), limit, accept=media_types.OCI_INDEX, sent_as=sent_as)

    async def _fallback(
        self, digest: Digest, proof: LoginProof, tag: Awaitable[Answer]
    ) -> tuple[tuple[Descriptor, ...], Answer]:
        """Return the referrers in the fallback tag, and the registry's answer."""
        answer = await proof.explain(await tag, lambda renewed: self._request_fallback(digest, renewed))
        if answer.absent:
            return (), answer
        self.check(answer, self._fallback_name(digest))
        if Digest.of(answer.body, digest.algorithm) == digest:
            # GitLab takes `sha256-<hex>` for the digest and answers with the image itself: the tag does not exist.
            return (), answer
        return read_listing(answer.body, self.transport.limits), answer

    async def request(
        self,
        path: str | URL,
        what: str,
        limit: tuple[str, int],
        *,
        accept: str = "*/*",
        see_other: bool = True,
        sent_as: SentAs | None = None,
        proof: LoginProof | None = None,
    ) -> Answer:
        """Send a request and return the answer, also if its status is an error.

        The request carries the token of `sent_as`, by default the current token of the login. `proof` finds out whether a
        403 means that the content is absent.
        """
        url = self._url(path) if isinstance(path, str) else path
        call = Call(self.endpoint, url, what, limit[1], limit[0], accept, see_other=see_other)
        if isinstance(path, str) and path.startswith("manifests/"):
            answer = await self._pull(call, path.removeprefix("manifests/"), sent_as)
        else:
            answer = await self._send(call, sent_as)
        if proof is None:
            return answer
        return await proof.explain(answer, lambda renewed: self.request(path, what, limit, accept=accept, sent_as=renewed))

    async def _pull(self, call: Call, name: str, sent_as: SentAs | None) -> Answer:
        """Request a manifest. At a registry with a pull quota, try a HEAD and a kept copy first (`http/quotas.py`)."""
        quotas, repository = self.transport.quotas, Repository(self.endpoint.name, self.repository.path)
        if repository.registry in quotas.registries:
            saved = await quotas.without_pull(repository, name, partial(self._send, replace(call, head=True), sent_as))
            if saved:
                return saved
        answer = await self._send(call, sent_as)
        if answer.good and repository.registry in quotas.registries:
            quotas.keep(repository, answer.body)
        return answer

    async def _send(self, call: Call, sent_as: SentAs | None = None) -> Answer:
        """Send a request with the login, and answer a challenge. Raise `Refused` if the host blocks the content."""
        url, what, authenticator = call.url, call.what, self.transport.authenticator
        sent = sent_as.authorization if sent_as else await self._authorize(authenticator.prepare)
        call = replace(call, authorization=sent)
        answer = await self.transport.fetch(call)
        # The request had no token, and the registry demanded none. But some registries answer such a request with 404 or an
        # empty listing. So unless a manifest came back, repeat it with a token if this repository needed one before.
        if not sent and not sent_as and answer.status != _UNAUTHORIZED:
            if answer.good and url.raw_path.rpartition("/")[0].endswith("/manifests"):
                authenticator.needs_no_token(self.endpoint, self.repository, self.login)
            elif sent := await self._authorize(authenticator.as_before):
                call = replace(call, authorization=sent)
                answer = await self.transport.fetch(call)
        # The host itself demands a login: answer its challenge, and send the request once more.
        if answer.status == _UNAUTHORIZED and answer.url.origin() == url.origin():

            async def answer_challenge(endpoint: Endpoint, repository: Repository, login: Login) -> str:
                return await authenticator.answer(endpoint, repository, login, answer, sent)

            if new_header := await self._authorize(answer_challenge):
                answer, sent = await self.transport.fetch(replace(call, authorization=new_header)), new_header
        answer = replace(answer, sent_as=SentAs(self.login, sent, host_and_port(url)))
        if sent and self.login and self.login.cloud:
            answer = await self.login.cloud.repeat_if_expired(answer, what, lambda: self._repeat(call, sent))
        # A 401 or 404 from the target of a redirect needs another interpretation (`redirects.py`).
        if answer.status in {_UNAUTHORIZED, _NOT_FOUND} and answer.url.origin() != url.origin():
            answer = await after_redirect(self.transport, call, answer)
        if "RateLimit-Remaining" in answer.headers:
            self.transport.quotas.note(self.endpoint.name, answer)
        check_not_blocked(answer, what)
        return answer

    async def _repeat(self, call: Call, sent: str) -> Answer | None:
        """Repeat a request with a newer `Authorization` than `sent`; None if there is none."""
        renewed = await self._authorize(partial(self.transport.authenticator.renew, sent=sent))
        if not renewed:
            return None
        answer = await self.transport.fetch(replace(call, authorization=renewed))
        return replace(answer, sent_as=SentAs(self.login, renewed, host_and_port(call.url)))

    async def _authorize(self, authorize: Callable[[Endpoint, Repository, Login], Awaitable[str]]) -> str:
        """Return an `Authorization` header. If the token service rejects the login, add `note` to the error."""
        try:
            return await authorize(self.endpoint, self.repository, self.login)
        except Undecided as error:
            reason = error.reason
            if reason.code is not Code.UNAUTHORIZED or not self.note:
                raise
            message = f"{reason.message}; {self.note}"
            raise Undecided(
                reason.code, message, source=error.source, expected=reason.expected, found=reason.found
            ) from None

    def check(self, answer: Answer, what: str) -> None:
        """Raise `Undecided` for every status except 200, with details that help to find the cause.

        Call this after `answer.absent` was handled.
        """
        if answer.good:
            return
        hint = ""
        if answer.status == _UNAUTHORIZED and answer.host != answer.sent_as.host:
            hint = f"no login follows a redirect: name this host in the image, or in registries.{self.endpoint.name}.mirrors"
        elif answer.status in {_UNAUTHORIZED, _FORBIDDEN}:
            hint = f"sent {'with' if self.login else 'without'} credentials"
            hint += f"; {self.note}" if self.note else ""
        raise undecided(answer, what, hint=hint)

    def _url(self, path: str) -> URL:
        # The parts match the grammar of references, are constants, or come encoded from a Link header.
        target = f"/v2/{self.repository.path}/{path}"
        if "?" in path:
            return self.endpoint.url.join(URL(target, encoded=True))
        return self.endpoint.url.with_path(target, encoded=True)  # this saves parsing the text


def _check_announced(answer: Answer, what: str) -> None:
    """Compare the manifest with the digest in the `Docker-Content-Digest` header.

    A registry that contradicts itself is not trusted: a container runtime that pulls by tag may rely on the header
    (CVE-2022-47633 and similar vulnerabilities).
    """
    try:
        announced = Digest.parse(answer.headers.get("Docker-Content-Digest", ""))
    except Invalid:
        return  # the header is missing or has an unsupported algorithm: it is only a hint
    announced.check(answer.body, f"{what} (Docker-Content-Digest)")
