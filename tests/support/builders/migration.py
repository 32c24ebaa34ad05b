"""Reads the cases in this directory, and creates their files and images.

A case has the `documents` of a tool, or a `spec` that is merged into the first document of the file's first case. `$name` is
a value of `World.values`. The keys of `verdicts` are `REPOSITORY[:TAG] [EVIDENCE …] [in=NAMESPACE] [label=KEY=VALUE]`. The
values are the verdict of the tool, followed by that of Sigward if it differs.
"""

import base64
import json
import ssl
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from string import Template
from typing import Any

import yaml

from controller.tools.demo.certificates import CertificateAuthority
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.notary import Notary
from controller.tools.demo.openpgp import ExtensionRegistry, Vendor
from controller.tools.demo.setup import OTHER_WORKFLOW, RELEASE_WORKFLOW
from controller.tools.demo.signer import Signer
from controller.tools.demo.sigstore import Sigstore
from tests.support.builders.stored_documents import DocumentBuilder, scanned
from tests.support.signers import aws_signer, pki
from tests.support.signers.keys import signing_key

REVIEW = "https://example.com/review/v1"
OPTED_IN = {"policy.sigstore.dev/include": "true", "securesystemsengineering.connaisseur/webhook": "validate"}
"""The labels with which a namespace opts in to the imported policies."""
_ATTESTATIONS = {
    "approved": (REVIEW, {"result": {"state": "approved"}, "team": "shop", "score": 9}),
    "declined": (REVIEW, {"result": {"state": "declined"}, "team": "lab", "score": 2, "at": "2020-01-01T00:00:00Z"}),
    "custom": ("cosign.sigstore.dev/attestation/v1", {}),
    "tested": ("https://example.com/test/v1", {}),
}


@dataclass(frozen=True)
class MigrationCase:
    tool: str
    name: str
    documents: list[Any]
    verdicts: dict[str, str]
    notes: list[str] = field(default_factory=list)
    without: list[str] = field(default_factory=list)
    flags: list[str] = field(default_factory=list)
    status: int = 0
    tester: bool = False

    def __str__(self) -> str:
        return f"{self.tool}: {self.name}"


def _read() -> Iterator[MigrationCase]:
    for path in sorted((Path(__file__).parents[2] / "data" / "migration").glob("*.yaml")):
        entries = yaml.safe_load(path.read_text(encoding="utf-8"))
        base = entries[0]["documents"][0]
        for entry in entries:
            if spec := entry.pop("spec", None):
                entry["documents"] = [base | {"spec": base["spec"] | spec}, *entry.get("documents", ())]
            yield MigrationCase(path.stem, **entry)


CASES = tuple(_read())


class Signers:
    """The signers, and a directory with their keys and certificates."""

    def __init__(self, host: str, folder: Path) -> None:
        self.folder = folder
        self.sigstore, self.vendor = Sigstore(), Vendor("tools")
        self._ca = CertificateAuthority.create("C=DE, O=Acme, CN=root", datetime.now(UTC))
        self.notary = Notary("C=DE, ST=Berlin, O=Acme, CN=release", authority=self._ca)
        root = self.sigstore.trusted_root()
        fulcio = root["certificateAuthorities"][0]["certChain"]["certificates"][0]["rawBytes"]
        rekor = textwrap.fill(root["tlogs"][0]["publicKey"]["rawBytes"], 64)
        pems = {name: signing_key(name).public_pem for name in ("alice", "bob", "carol")} | {
            "ca": self.notary.root_pem,
            "aws": pki.root("AWS").pem.decode(),
            "fulcio": ssl.DER_cert_to_PEM_cert(base64.b64decode(fulcio)),
            "rekor": f"-----BEGIN PUBLIC KEY-----\n{rekor}\n-----END PUBLIC KEY-----\n",
        }
        self.values = {
            "host": host,
            "issuer": RELEASE_WORKFLOW.issuer,
            "subject": RELEASE_WORKFLOW.subject,
            "review": REVIEW,
            "profile": aws_signer.PROFILE,
        }
        self.values |= pems | {f"{name}64": base64.b64encode(pem.encode()).decode() for name, pem in pems.items()}
        body = self.vendor.keyring.partition("\n\n")[2].splitlines()
        self.values["vendor64"] = "".join(line for line in body if not line.startswith(("=", "-")))
        files = {"keys/alice.pub": pems["alice"], "keys/vendor.asc": self.vendor.keyring}
        for name, text in (files | {"truststore/x509/ca/acme/root.pem": pems["ca"]}).items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text, encoding="utf-8")

    def write(self, documents: list[Any]) -> list[Path]:
        """Write a file per document."""
        escaped = {name: json.dumps(value)[1:-1] for name, value in self.values.items()}
        paths = [self.folder / f"input-{number}.json" for number in range(len(documents))]
        for path, document in zip(paths, documents, strict=True):
            path.write_text(Template(json.dumps(document, indent=1)).safe_substitute(escaped), encoding="utf-8")
        return paths

    def push(self, registry: ExtensionRegistry, description: str) -> tuple[str, list[str]]:
        """Create an image, and return its name and the flags of `verify` for its Pod."""
        name, *words = description.split()
        path, _, tag = name.partition(":")
        image = ImageBuilder(registry).image(path, tag or "1", content=description.encode())
        reference, flags = f"{registry.host}/{path}:{tag or '1'}", ["--namespace=shop"]
        for word in words:
            if "=" in word:
                flags.append("--" + word.replace("in=", "namespace="))
            elif word == "pinned":
                reference += f"@{image.digest}"
            else:
                self._sign(registry, image, word)
        return reference, flags

    def _notarize(self, registry: ExtensionRegistry, image: Image, evidence: str) -> None:
        signer = Signer(registry)
        kind, name, *signature = evidence.split(":")
        if kind == "aws":
            aws_signer.sign_with_profile(signer, image, aws_signer.PROFILE if name == "own" else aws_signer.OTHER_ACCOUNT)
        elif kind == "sbom":
            document = scanned("left-pad")
            for package in document["packages"]:
                package["licenseConcluded"] = name
            manifest = DocumentBuilder(registry, image.path).attach(image, document)
            if signature:
                self.notary.sign(signer, manifest)
        elif name == "other-ca":
            Notary("C=DE, ST=Berlin, O=Acme, CN=release").sign(signer, image)
        else:
            Notary(f"C=DE, ST=Berlin, O={name}, CN=release", authority=self._ca).sign(signer, image)

    def _sign(self, registry: ExtensionRegistry, image: Image, evidence: str) -> None:
        signer = Signer(registry)
        match evidence.split(":"):
            case ["workflow", name]:
                self.sigstore.sign(signer, image, RELEASE_WORKFLOW if name == "release" else OTHER_WORKFLOW)
            case ["notation" | "aws" | "sbom", *_]:
                self._notarize(registry, image, evidence)
            case [key, "copied"]:
                signer.sign(image, signing_key(key), docker_reference="vendor.example/web")
            case ["certificate"]:
                self.notary.cosign(signer, image)
            case ["openpgp", name]:
                registry.add(image, (self.vendor if name == "vendor" else Vendor(name)).signature(image))
            case [key, "prod"]:
                signer.sign(image, signing_key(key), annotations={"env": "prod"})
            case [key, attestation]:
                kind, predicate = _ATTESTATIONS[attestation]
                now = datetime.now(UTC).isoformat()
                signer.attest(image, signing_key(key), predicate_type=kind, predicate={"at": now, **predicate})
            case _:
                signer.sign(image, signing_key(evidence))
