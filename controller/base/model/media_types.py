"""Media types of manifests, artifacts and layers."""

import re
from typing import Final

OCI_MANIFEST: Final = "application/vnd.oci.image.manifest.v1+json"
OCI_INDEX: Final = "application/vnd.oci.image.index.v1+json"
DOCKER_MANIFEST: Final = "application/vnd.docker.distribution.manifest.v2+json"
DOCKER_LIST: Final = "application/vnd.docker.distribution.manifest.list.v2+json"
OCI_ARTIFACT: Final = "application/vnd.oci.artifact.manifest.v1+json"
"""A manifest type that only drafts of OCI 1.1 had. Pre-releases of notation 1.0 stored signatures in it."""

IMAGES: Final = frozenset({OCI_MANIFEST, DOCKER_MANIFEST})
INDEXES: Final = frozenset({OCI_INDEX, DOCKER_LIST})
REFERRERS: Final = IMAGES | {OCI_ARTIFACT}
"""The manifests that can hold evidence."""

SCHEMA1: Final = frozenset(
    {
        "application/vnd.docker.distribution.manifest.v1+json",
        "application/vnd.docker.distribution.manifest.v1+prettyjws",
    }
)
"""Docker schema 1. These manifests are refused: registries convert them, so they have no stable digest."""

ACCEPT_MANIFEST: Final = f"{OCI_INDEX}, {OCI_MANIFEST}, {DOCKER_LIST}, {DOCKER_MANIFEST}"
"""The `Accept` header for a manifest that is requested by tag."""
ACCEPT_BY_DIGEST: Final = f"{ACCEPT_MANIFEST}, {OCI_ARTIFACT}"
"""The `Accept` header for a manifest that is requested by digest. It may be a referrer, so `OCI_ARTIFACT` is added."""

SIMPLE_SIGNING: Final = "application/vnd.dev.cosign.simplesigning.v1+json"
DSSE: Final = "application/vnd.dsse.envelope.v1+json"
IN_TOTO: Final = "application/vnd.in-toto+json"
IN_TOTO_NAMED: Final = re.compile(r"application/vnd\.in-toto(?:\.[A-Za-z0-9][A-Za-z0-9._-]{0,100})?\+(json|dsse)")
"""Statements (`+json`) and envelopes (`+dsse`), with or without a predicate's name (in-toto, spec/v1/envelope.md)."""
COSIGN_SIGNATURE_ARTIFACT: Final = "application/vnd.dev.cosign.artifact.sig.v1+json"
BUNDLE_PREFIX: Final = "application/vnd.dev.sigstore.bundle"
"""The beginning of the media types of all Sigstore bundles: `….v0.3+json`, `…+json;version=0.1`.

Bundles of an unknown version are read, too, so that they are refused with a reason and not ignored.
"""

NOTATION: Final = "application/vnd.cncf.notary.signature"
JOSE: Final = "application/jose+json"
COSE: Final = "application/cose"

UNSPECIFIC_ARTIFACTS: Final = frozenset(
    {
        "",
        "application/vnd.oci.empty.v1+json",
        "application/vnd.oci.image.config.v1+json",
        "application/vnd.docker.container.image.v1+json",
        "application/vnd.unknown.config.v1+json",
    }
)
"""Values of `artifactType` that do not describe the artifact: nothing, or the media type of a config.

go-containerregistry writes such values into the fallback tag, which lists the referrers on registries without a referrers
API (sigstore/cosign issue 4641). The manifest of such an entry must be read to find out its type.
"""

OPENPGP_MESSAGE: Final = "application/x-openpgp-message"
"""A media type that Sigward assigns to OpenPGP signatures, because lookaside servers and registries give them none."""

SIGNED_ARTIFACTS: Final = frozenset({COSIGN_SIGNATURE_ARTIFACT, SIMPLE_SIGNING, DSSE, NOTATION})
"""The artifact types of signatures and attestations. Bundles are recognized by `BUNDLE_PREFIX` instead."""

SCAN_PREDICATE: Final = "https://cosign.sigstore.dev/attestation/vuln/v1"
DOCUMENTS: Final = {
    "application/spdx+json": "https://spdx.dev/Document",
    "text/spdx+json": "https://spdx.dev/Document",
    "application/vnd.cyclonedx+json": "https://cyclonedx.org/bom",
    "sbom/cyclone-dx": "https://cyclonedx.org/bom",  # https://kyverno.io/docs/policy-types/image-validating-policy/
    "application/vnd.aquasec.trivy.report+json": SCAN_PREDICATE,
}
"""The predicate types of SBOMs and scans that are stored without an in-toto statement, by their media types."""

UNSPECIFIC_LAYERS: Final = frozenset(
    {"application/vnd.oci.image.layer.v1.tar", "application/json", "application/octet-stream"}
)
"""Layer types that say nothing about the content. For such a layer, the artifact type of its manifest is used instead.

`oras attach` uses `application/vnd.oci.image.layer.v1.tar` for a file that was given no type.
"""

PREDICATE_TYPE_ANNOTATION: Final = "in-toto.io/predicate-type"
"""The annotation of a layer that names the predicate type of its statement (BuildKit, attestation-storage.md)."""


def without_parameters(media_type: str) -> str:
    """Return type and subtype in lower case, without parameters such as `;version=1.6` (RFC 9110, 8.3.1)."""
    return media_type.partition(";")[0].strip().lower()
