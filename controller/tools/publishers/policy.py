"""The ClusterTrustPolicy of a publisher."""

from collections.abc import Iterator
from typing import Any

from controller.policy.api.field_types import API_VERSION, Mode
from controller.tools.publishers.entries import DocumentedIdentity, Publisher, repository_uri


def policy_of(publisher: Publisher, mode: Mode) -> dict[str, Any]:
    """Return a policy that requires the publisher's signature on its images."""
    spec: dict[str, Any] = {"mode": mode.value, "match": {"images": list(publisher.images)}}
    if publisher.signature_repositories:
        spec["signatureRepositories"] = list(publisher.signature_repositories)
    spec["authorities"] = [_authority(publisher)]
    spec["require"] = [{"name": "signed", "signature": {"threshold": 1, "of": [publisher.name]}}]
    if publisher.revoked_digests:
        spec["revoked"] = {"digests": list(publisher.revoked_digests)}
    metadata = {"name": f"publisher-{publisher.name}"}
    return {"apiVersion": API_VERSION, "kind": "ClusterTrustPolicy", "metadata": metadata, "spec": spec}


def _authority(publisher: Publisher) -> dict[str, Any]:
    if publisher.keys:
        return {"name": publisher.name, "keys": [{"pem": pem} for pem in publisher.keys]}
    identities: list[dict[str, Any]] = []
    for documented in publisher.identities:
        identities.extend(_identities(documented))
    return {"name": publisher.name, "keyless": {"trustRoot": publisher.trust_root, "identities": identities}}


def _identities(documented: DocumentedIdentity) -> Iterator[dict[str, Any]]:
    """Yield the identities of a policy for a documented signer.

    `callers` are the repositories in which the signing workflow of GitHub Actions may run. A policy's claim takes a single
    value, so each caller needs an identity of its own. The caller must have run on a release ref.
    """
    kind = "glob" if "*" in documented.subject else "exact"
    identity = {"issuer": {"exact": documented.issuer}, "subject": {kind: documented.subject}}
    if not documented.callers:
        yield identity
    for caller in documented.callers:
        claims = {"sourceRepositoryURI": repository_uri(caller)}
        if "*" in documented.ref:
            yield {**identity, "claims": claims, "claimPatterns": [{"name": "sourceRepositoryRef", "glob": documented.ref}]}
        else:
            yield {**identity, "claims": {**claims, "sourceRepositoryRef": documented.ref}}
