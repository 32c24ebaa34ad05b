"""Images as Docker's reusable workflows write them, and the policy of the guide for them.

The workflows sign the attestation manifest of each platform, with a bundle as its referrer. They sign neither the index nor
the platforms' images: https://github.com/docker/github-builder/issues/104.
"""

from collections.abc import Sequence

from controller.tools.demo.images import Image
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.stored_documents import SLSA, DocumentBuilder, scanned, stored_statement
from tests.support.scenes.suggest import PRIVATE
from tests.support.signers.authorities import Identity
from tests.support.signers.keyless import SHAPES, Attach

_BUILDKIT = "https://github.com/moby/buildkit/blob/master/docs/attestations/slsa-definitions.md"


def builder_run(file: str = "build.yml", caller: str = "acme/shop", built: str = "refs/heads/main") -> Identity:
    """The identity of a run of Docker's workflow `file`, which the repository `caller` has called for the ref `built`."""
    subject = f"https://github.com/docker/github-builder/.github/workflows/{file}@refs/tags/v1"
    return Identity(subject, claims={"sourceRepositoryURI": f"https://github.com/{caller}", "sourceRepositoryRef": built})


def built_by_docker(
    registry: EmbeddedRegistry, tag: str, signers: Sequence[Identity | None], attach: Attach = SHAPES["bundle, Rekor 1"]
) -> Image:
    """Push an index with a platform for each of `signers`, who signs its SBOM and provenance. None leaves them unsigned."""
    builder = DocumentBuilder(registry)
    platforms = builder.platforms(tag)[: len(signers)]
    provenance = {
        "buildDefinition": {"buildType": _BUILDKIT, "externalParameters": {}},
        "runDetails": {"builder": {"id": "https://github.com/acme/shop/actions/runs/1/attempts/1"}},
    }
    manifests = []
    for platform, signer in zip(platforms, signers, strict=True):
        statements = (stored_statement(platform, scanned("express")), stored_statement(platform, provenance, SLSA))
        manifests.append(builder.attestation_manifest(*statements, subject=platform))
        if signer:
            attach(registry, manifests[-1], PRIVATE, PRIVATE.holder(signer))
    return builder.index(platforms, manifests, tag)
