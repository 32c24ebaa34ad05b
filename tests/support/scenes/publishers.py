"""A publisher with images on a local registry, and a workflow that signs with a private Sigstore."""

from typing import Any

from tests.support.signers.authorities import Identity

SHARED_WORKFLOW = "https://github.com/acme/workflows/.github/workflows/release.yml"


def entry(host: str, **changes: Any) -> dict[str, Any]:
    """An entry for `shop/web`. With `keys` among the changes, it has no identity."""
    identities = [] if "keys" in changes else [{"subject": f"{SHARED_WORKFLOW}@refs/tags/v*", "callers": ["acme/web"]}]
    origin = {"source": "https://acme.example/verify", "read": "2026-01-01"}
    return {"name": "acme", "images": [f"{host}/shop/web"], "identities": identities, **origin, **changes}


def run_of(caller: str = "acme/web", ref: str = "refs/tags/v1", built: str = "refs/tags/v7") -> Identity:
    """The identity of the shared workflow at `ref`, when a repository calls it on its own ref `built`."""
    claims = {"sourceRepositoryURI": f"https://github.com/{caller}", "sourceRepositoryRef": built}
    return Identity(f"{SHARED_WORKFLOW}@{ref}", claims=claims)
