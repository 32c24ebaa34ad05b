"""Sign images with real cosign and send them to the real webhook, as a Pod in an AdmissionReview over TLS."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any, Final

from controller.base.settings import Limits
from controller.tools.demo.signing_keys import KeyType
from tests.interop.cosign import Cosign, KeyFiles, Storage
from tests.interop.registry_client import PushedImage, Repository, push_image
from tests.interop.tools import RunningRegistry
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import local, policy
from tests.support.drivers.webhook import Webhook
from tests.support.signers.keys import signing_key

SBOM: Final = {"spdxVersion": "SPDX-2.3", "name": "web"}
SIGNED: Final = {"name": "signed", "signature": {}}
ATTESTED: Final = {"name": "attested", "attestation": {"predicateType": "spdxjson"}}

_COUNTER: Final = count()


@dataclass(frozen=True, slots=True)
class Verdict:
    """The webhook's response, with the reason code and text of the failed requirements from the audit line."""

    allowed: bool
    codes: Mapping[str, str]
    reasons: Mapping[str, str]
    message: str


@dataclass(frozen=True, slots=True)
class SignedImage:
    """An image with a signature and an SPDX attestation by the same key and cosign version."""

    image: PushedImage
    content: str
    key: KeyFiles

    def copy_without_evidence(self, *, content: str = "") -> PushedImage:
        """Push the image to a new repository, without evidence. Another `content` gives another digest."""
        repository = Repository(self.image.repository.host, f"{self.image.repository.path}/{next(_COUNTER)}")
        return push_image(repository, content=content or self.content)


class CosignCache:
    """A cache of keys and signed images, shared by all tests."""

    def __init__(self) -> None:
        self._images: dict[str, SignedImage] = {}
        self._keys: dict[str, KeyFiles] = {}

    def signed(
        self, cosign: Cosign, storage: Storage, registry: RunningRegistry, kind: KeyType = KeyType.P256
    ) -> SignedImage:
        """Return an image that this cosign signed and attested with the key `release`."""
        path = f"door/{cosign}/{storage}/{kind}"
        name = f"{registry.product} {path}"
        if name not in self._images:
            image, key = push_image(Repository(registry.host, path), content=name), self.key(cosign, "release", kind)
            cosign.sign(image.by_digest, key, storage)
            cosign.attest(image.by_digest, key, storage, "spdxjson", SBOM)
            self._images[name] = SignedImage(image, name, key)
        return self._images[name]

    def key(self, cosign: Cosign, name: str, kind: KeyType = KeyType.P256) -> KeyFiles:
        """Return a key. cosign generates P-256 keys and imports all other kinds."""
        full = f"{cosign} {name} {kind}"
        if full not in self._keys:
            file = f"{name}-{kind}"
            own = kind is KeyType.P256
            self._keys[full] = cosign.generate_key(file) if own else cosign.import_key(file, signing_key(name, kind))
        return self._keys[full]


def authority(name: str, *keys: KeyFiles) -> dict[str, Any]:
    """An authority with cosign's public keys."""
    return {"name": name, "keys": [{"pem": key.public_pem} for key in keys]}


async def validate(
    folder: Path, image: PushedImage, trusted: KeyFiles | Sequence[dict[str, Any]], *require: dict[str, Any]
) -> Verdict:
    """Start a webhook with a policy that trusts a key or these authorities. Send it a Pod with the image by tag."""
    authorities = trusted if isinstance(trusted, Sequence) else [authority("release", trusted)]
    document = policy(authorities=list(authorities), require=list(require or (SIGNED,)))
    settings = local(image.repository.host, limits=Limits(lame_duck=0, drain=5))
    async with Webhook(folder / f"webhook{next(_COUNTER)}", {"policy": document}, settings) as webhook:
        response = await webhook.validate(review(pod(image.by_tag)))
        [line] = webhook.audit_lines
    [image_line] = line["images"]
    assert "reason" not in image_line, image_line
    [policy_result] = image_line["policies"]
    reason_of = {reason["requirement"]: reason for reason in policy_result.get("reasons", ())}
    codes, reasons = ({name: reason[part] for name, reason in reason_of.items()} for part in ("code", "reason"))
    assert image_line["digest"] == image.digest
    assert bool(response.message) is not response.allowed
    return Verdict(response.allowed, codes, reasons, response.message)
