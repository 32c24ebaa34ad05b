"""The harness of `make fuzz` notices each kind of finding, and its mutations reach inner elements."""

import base64
import json
import signal
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random

import pytest

from controller.base.errors import Code, Refused
from controller.base.parsing import der
from tests.fuzz.findings import Findings
from tests.fuzz.mutations import mutate


@pytest.fixture(autouse=True)
def _restores_the_signal() -> Iterator[None]:
    handler = signal.getsignal(signal.SIGPROF)
    yield
    signal.signal(signal.SIGPROF, handler)


def refuse(data: bytes) -> None:
    raise Refused(Code.MALFORMED, "damaged", found=data.hex())


def loop(_data: bytes) -> None:
    while True:
        try:
            sum(range(1000))
        except Exception:  # noqa: BLE001, S112 - a parser that catches too much must not hide a hang
            continue


@pytest.mark.parametrize(("read", "kinds"), [(len, []), (refuse, []), (int, ["ValueError"])])
def test_only_foreign_errors_are_findings(tmp_path: Path, read: Callable[[bytes], object], kinds: list[str]) -> None:
    findings = Findings(tmp_path, seconds=600)
    findings.run(read, b"first")
    findings.run(read, b"second")
    tracebacks = list(tmp_path.glob("*.txt"))
    assert [path.name.partition("-")[0] for path in tracebacks] == kinds
    assert all(path.with_suffix("").read_bytes() == b"first" for path in tracebacks)


def test_an_endless_loop_is_a_finding(tmp_path: Path) -> None:
    Findings(tmp_path, seconds=0.05).run(loop, b"")
    assert len(list(tmp_path.glob("TooSlow-*.txt"))) == 1


def test_a_mutation_reaches_an_element_inside_der_inside_json() -> None:
    def document(text: bytes) -> bytes:
        encoded = der.encode(der.SEQUENCE, der.encode(der.SET, der.encode(der.UTF8_STRING, text)))
        return json.dumps({"material": [{"raw": base64.b64encode(encoded).decode()}]}).encode()

    mutants = {mutate(document(b"a name"), Random(seed), lambda data: data + b", longer") for seed in range(20)}
    assert document(b"a name, longer") in mutants
