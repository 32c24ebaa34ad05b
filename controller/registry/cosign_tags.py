"""The names and the usual payload of the signatures that cosign stores under tags."""

from itertools import product
from typing import Final

from controller.base.model.reference import DEFAULT_REGISTRY, Digest, Repository
from controller.base.model.source import Descriptor

_COSIGN_PAYLOAD: Final = (
    '{"critical":{"identity":{"docker-reference":"%s"},"image":{"docker-manifest-digest":"%s"},'
    '"type":"cosign container image signature"},"optional":%s}'
)


def cosign_tag(digest: Digest, suffix: str) -> str:
    """Return a tag such as `sha256-<hex>.sig` for the suffix `sig` (cosign, SIGNATURE_SPEC, "Tag-based Discovery")."""
    return f"{digest.algorithm}-{digest.hex}.{suffix}"


def predicted_payload(layer: Descriptor, repository: Repository, image: Digest) -> bytes | None:
    """Guess the payload of a cosign signature, to save the request for its blob; None if no guess fits.

    Without annotations, the payload depends only on the image's name and digest (cosign, SIGNATURE_SPEC, "Simple Signing").
    Each known spelling is tried, and accepted only if it has the size and the digest of `layer`. Names and digests contain
    no character that JSON escapes.
    """
    # The spellings: Docker Hub as `docker.io` or `index.docker.io`, the name with or without `@DIGEST`, and the field
    # `optional` as `null` or `{}`.
    hosts = [repository.registry]
    if repository.registry == DEFAULT_REGISTRY:
        hosts.append("index.docker.io")
    for host, digest_suffix, optional in product(hosts, ("", f"@{image}"), ("null", "{}")):
        docker_reference = f"{host}/{repository.path}{digest_suffix}"
        payload = (_COSIGN_PAYLOAD % (docker_reference, image, optional)).encode()
        if len(payload) == layer.size and Digest.of(payload, layer.digest.algorithm) == layer.digest:
            return payload
    return None
