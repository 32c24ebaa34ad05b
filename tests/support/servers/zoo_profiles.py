"""The behavior of registry products, from recordings, documentation and public reports. `zoo.py` runs these profiles.

The host names only fill the table in docs/reference/registries.md: all servers run on loopback.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final, Literal


class Oddity(StrEnum):
    """A behavior that the distribution specification does not describe."""

    COUNTS_PULLS = "100 manifest `GET`s, then 429"
    TOKEN_REFUSED = "the token service responds with 403 for a private repository"
    PLACEHOLDER_SCOPE = "the challenge has a placeholder for the scope"
    STAR_SCOPE = "the challenge has the scope `*`"
    BARE_CHALLENGE = "the challenge has no service and no scope"
    ACCESS_TOKEN = "the token is only in `access_token`"
    FALLBACK_IS_IMAGE = "a missing fallback tag returns the image"
    HTML_404 = "404 is a web page"
    OWN_ERROR_CODE = "404 has the code `NOT_FOUND`"
    LISTS_SIG_TAGS = "`.sig` tags are also listed as referrers"
    EMPTY_LISTING = "the API lists no referrers of the upstream registry"
    UNKNOWN_SUBJECT_400 = "referrers of an unknown digest: 400"
    DENIES_WITH_403 = "credentials without access get 403 and no challenge"
    RELATIVE_BLOBS = "blobs redirect to a relative address"
    THROTTLES_REFERRERS = "referrers: 429 with `Retry-After`"
    FORWARDS_MANIFESTS = "manifests redirect to another registry"
    SIGNATURE_ONLY_BY_TAG = "a signature's manifest is 404 by its digest"
    TOKEN_WITHOUT_RIGHTS = "wrong credentials get a token without permissions, and that gets a Basic challenge"
    UNKNOWN_PROJECT_401 = "an unknown project gets 401 with an empty challenge"
    UNKNOWN_REPOSITORY_401 = "an unknown repository gets 401"
    UNKNOWN_REPOSITORY_404 = "an unknown repository gets 404 `NAME_UNKNOWN`"
    UNKNOWN_OWNER_404 = "an unknown owner gets 404 in plain text"
    UNKNOWN_DIGEST_500 = "an unknown digest gets 500"
    PLAIN_404 = "the 404 for referrers is plain text"
    NO_TOKEN_LIFETIME = "a token has no `expires_in`"
    PRIVATE_OWNER = "a token without access gets a Basic challenge"
    BLOB_HEAD_403 = "`HEAD` of a blob: 403 without `ecr:BatchCheckLayerAvailability`"
    BLOB_HEAD_401 = "`HEAD` of a blob: 401"
    STORAGE_ONLY_FOR_GET = "the storage responds with 403 to `HEAD`"
    LISTED_MEDIA_TYPES = "a push with an unlisted media type gets 400"


@dataclass(frozen=True, slots=True)
class Profile:
    """A registry product.

    Attributes:
        name: The product.
        referrers: The status of the referrers API.
        oddities: Additional behavior.
        login: The authentication scheme.
        token_hosts: A host of the registry and that of its token service, if they differ.
        storage: The hosts to which blobs are redirected, if any.
        absent: The status for a missing tag `sha256-…`.
        page_size: Referrers on a page.
        assumed: The parts for which no source is known.
        observed: The version whose responses were recorded; empty if the profile follows documentation and reports.
    """

    name: str
    referrers: int
    oddities: tuple[Oddity, ...] = ()
    login: Literal["token", "Basic", "none"] = "token"
    token_hosts: tuple[str, str] | None = None
    storage: str = ""
    absent: int = 404
    page_size: int = 1000
    assumed: str = ""
    observed: str = ""


DOCKER_HUB: Final = Profile(
    "Docker Hub",
    200,
    (Oddity.COUNTS_PULLS,),
    token_hosts=("docker.io", "auth.docker.io"),
    storage="`production.cloudflare.docker.com`, `production.cloudfront.docker.com`, `*.r2.cloudflarestorage.com`",
)
GITLAB: Final = Profile(
    "GitLab",
    404,
    (Oddity.FALLBACK_IS_IMAGE, Oddity.LISTED_MEDIA_TYPES),
    token_hosts=("registry.gitlab.com", "gitlab.com"),
    storage="`cdn.registry.gitlab-static.net`",
)
_GHCR: Final = (Oddity.TOKEN_REFUSED, Oddity.PLACEHOLDER_SCOPE)
_HARBOR: Final = (Oddity.OWN_ERROR_CODE, Oddity.TOKEN_WITHOUT_RIGHTS, Oddity.UNKNOWN_PROJECT_401)
HARBOR: Final = Profile("Harbor", 200, (*_HARBOR, Oddity.LISTS_SIG_TAGS), observed="2.15.2")
QUAY: Final = Profile(
    "Quay",
    200,
    (Oddity.UNKNOWN_SUBJECT_400, Oddity.UNKNOWN_REPOSITORY_401),
    storage="`cdn01.quay.io` to `cdn03.quay.io`",
    observed="after 3.18.0, self-hosted",
)
ZOT: Final = Profile("zot", 200, (Oddity.UNKNOWN_REPOSITORY_404,), login="Basic", observed="after 2.1.20")
GITEA: Final = Profile(
    "Gitea",
    404,
    (Oddity.STAR_SCOPE, Oddity.NO_TOKEN_LIFETIME, Oddity.PRIVATE_OWNER, Oddity.PLAIN_404, Oddity.UNKNOWN_OWNER_404),
    observed="1.25.5",
)
PROFILES: Final = (
    DOCKER_HUB,
    Profile("GHCR", 404, _GHCR, storage="`pkg-containers.githubusercontent.com`"),
    Profile("GHCR, earlier", 303, _GHCR, storage="`pkg-containers.githubusercontent.com`"),
    GITLAB,
    Profile("GitLab Dependency Proxy", 404, (Oddity.HTML_404,)),
    HARBOR,
    Profile("Harbor proxy cache", 200, (*_HARBOR, Oddity.EMPTY_LISTING), observed="2.15.2"),
    Profile("Artifactory", 200, absent=403, assumed="token host"),
    Profile("Nexus", 404, login="Basic", assumed="all columns"),
    QUAY,
    Profile(
        "Amazon ECR",
        200,
        (Oddity.DENIES_WITH_403, Oddity.BLOB_HEAD_403),
        login="Basic",
        storage="`prod-REGION-starport-layer-bucket.s3.REGION.amazonaws.com`",
        page_size=50,
    ),
    Profile("Amazon ECR Public", 200, (Oddity.BLOB_HEAD_401,), assumed="both statuses, and where blobs are"),
    Profile("Google Artifact Registry", 200, (Oddity.RELATIVE_BLOBS, Oddity.BARE_CHALLENGE)),
    Profile(
        "Azure Container Registry",
        200,
        (Oddity.ACCESS_TOKEN, Oddity.THROTTLES_REFERRERS),
        storage="`*.blob.core.windows.net`, `NAME.REGION.data.azurecr.io`",
    ),
    Profile(
        "registry.k8s.io",
        404,
        (Oddity.FORWARDS_MANIFESTS, Oddity.SIGNATURE_ONLY_BY_TAG),
        login="none",
        storage="S3, a CDN, `*.pkg.dev`",
    ),
    ZOT,
    Profile(
        "distribution 2 and 3",
        404,
        (Oddity.STORAGE_ONLY_FOR_GET,),
        token_hosts=("registry.example.com", "auth.example.com"),
        storage="its storage",
    ),
    Profile("distribution as a cache", 404, (Oddity.PLAIN_404, Oddity.UNKNOWN_DIGEST_500), login="none", observed="2.8.2"),
    GITEA,
    Profile("Forgejo", 404, (Oddity.STAR_SCOPE,), assumed="referrers API of the newest versions"),
    Profile(
        "Scaleway",
        404,
        token_hosts=("rg.fr-par.scw.cloud", "api.scaleway.com"),
        storage="`s3.REGION.scw.cloud`",
        assumed="both statuses",
    ),
)
