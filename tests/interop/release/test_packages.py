"""Packages by npm and hatchling, with attestations of a private Sigstore, from files and from a running index."""

import hashlib
import json
import shlex
import sys
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any

import pytest
from pypi_attestations import Attestation
from sigstore.models import Bundle

from controller.tools.demo.signing_keys import SigningKey
from tests.interop.release.programs import tool
from tests.support.drivers.release import IDENTITY, outcome_of, write_json
from tests.support.signers.authorities import SUBJECT, b64
from tests.support.signers.sigstore import PrivateSigstore

pytestmark = pytest.mark.interop
OTHER = IDENTITY.replace(SUBJECT, "other@example.com")


@pytest.fixture
def index(tmp_path: Path) -> Iterator[str]:
    """Serves the working directory."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(tmp_path))) as server:
        Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def publish(path: str, document: object) -> None:
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    write_json(path, document)


def attest(file: str, name: str, algorithm: str, kind: str) -> dict[str, Any]:
    sigstore = PrivateSigstore()
    write_json("root.json", sigstore.document())
    subject = {"name": name, "digest": {algorithm: hashlib.new(algorithm, Path(file).read_bytes()).hexdigest()}}
    statement = {"_type": "https://in-toto.io/Statement/v1", "subject": [subject], "predicateType": kind, "predicate": None}
    return sigstore.sign_statement(content=json.dumps(statement).encode())


def pep740(file: str, kind: str = "https://docs.pypi.org/attestations/publish/v1") -> dict[str, Any]:
    """The attestation as PyPI's own library writes it."""
    bundle = Bundle.from_json(json.dumps(attest(file, file, "sha256", kind)))
    return dict(json.loads(Attestation.from_bundle(bundle).model_dump_json()))


@pytest.mark.parametrize("target", ["wheel", "sdist"])
def test_python_attestations(index: str, target: str) -> None:
    Path("pyproject.toml").write_text('[project]\nname = "Acme.Shop"\nversion = "1.0"\n')
    Path("acme_shop.py").touch()
    tool(f"{shlex.quote(sys.executable)} -m hatchling build -t {target} -d .")
    file = next(Path().glob("acme_shop-*")).name
    publish("attestation", pep740(file))
    publish("scan", pep740(file, "https://example.com/scan"))
    publish("provenance", {"version": 1, "attestation_bundles": [{"publisher": {}, "attestations": [pep740(file)]}]})
    local, remote = "--type python --signature attestation", f"{file} --type python --index {index}/simple/ {IDENTITY}"
    assert outcome_of(f"{file} {local} {IDENTITY}") == "Pass"
    assert outcome_of(f"{file} {local} {OTHER}") == "WrongSubject"
    assert outcome_of(f"{file} --type python --signature scan {IDENTITY}") == "WrongPredicateType"

    assert outcome_of(remote) == "NotFound"
    elsewhere = index.replace("127.0.0.1", "localhost")
    links = {None: "NoEvidence", f"{elsewhere}/provenance": "AddressNotAllowed", f"{index}/provenance": "Pass"}
    for link, expected in links.items():
        publish("simple/acme-shop/index.html", {"files": [{"filename": file, "provenance": link}]})
        assert outcome_of(remote) == expected

    renamed = Path(file).rename(file.replace("1.0", "2.0"))
    assert outcome_of(f"{renamed} {local} {IDENTITY}") == "WrongIdentity"
    Path(file).write_bytes(renamed.read_bytes() + b"!")
    assert outcome_of(remote) == "WrongDigest"


def test_npm_signatures_and_provenance(index: str) -> None:
    write_json("package.json", {"name": "@acme/ui", "version": "1.0.0"})
    (packed,) = json.loads(tool("npm pack --json --offline --no-update-notifier"))
    file, key = packed["filename"].lstrip("@").replace("/", "-"), SigningKey.generate()
    metadata, attestations = "@acme/ui/1.0.0", "./-/npm/v1/attestations/@acme/ui@1.0.0"
    signature = {"sig": b64(key.sign(f"{packed['id']}:{packed['integrity']}".encode()))}
    publish(metadata, {"dist": {"signatures": [signature], "attestations": {"url": f"{index}/{attestations}"}}})
    bundle = attest(file, "pkg:npm/%40acme/ui@1.0.0", "sha512", "https://slsa.dev/provenance/v1")
    publish(attestations, {"attestations": [{"bundle": bundle}]})
    for name, expires in (("keys", None), ("expired", "2025-01-29T00:00:00.000Z")):
        write_json(name, {"keys": [{"key": b64(key.public_der), "expires": expires}]})

    def npm(flags: str, version: str = "1.0.0") -> str:
        return outcome_of(f"{file} --type npm --package @acme/ui@{version} {flags}")

    signed, attested = f"--signature {metadata} --registry-keys keys", f"--signature {attestations} {IDENTITY}"
    assert npm(signed) == npm(attested) == npm(f"--index {index} --registry-keys keys {IDENTITY}") == "Pass"
    assert npm(f"--index {index} --registry-keys keys {OTHER}") == "WrongSubject"
    assert npm(f"--index {index} --registry-keys expired {IDENTITY}") == "OutsideValidity"
    assert npm(f"{signed} {IDENTITY}") == npm(f"{attested} --registry-keys keys") == "NoEvidence"
    assert (npm(signed, "2.0.0"), npm(attested, "2.0.0")) == ("WrongKey", "WrongIdentity")
    Path(file).write_bytes(Path(file).read_bytes() + b"!")
    assert (npm(signed), npm(attested)) == ("WrongKey", "WrongDigest")
