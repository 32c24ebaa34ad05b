"""No result of a check keeps the evidence in memory. With a cycle through a traceback, it would wait for a collection."""

import gc
import itertools
import json
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from types import FrameType
from typing import Final

import pytest

from controller.base.errors import SigwardError
from controller.base.model.validity import Window
from controller.base.model.verified import Facts, NeedsStatus, map_facts
from controller.gate.pipeline.checks.check_threads import CheckKey, run_check
from controller.policy.api.predicate_types import CYCLONEDX
from controller.verify import keys
from controller.verify.authorities.public_keys import KeyedAuthority
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.keys import NamedKey
from tests.support.builders.evidence import IMAGE, statement
from tests.support.scenes.keyed_under_a_root import stamped_bundle
from tests.support.scenes.one_fault import AUTHORITIES, Signing, chain_of, in_layer
from tests.support.signers import pki
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import bundle_evidence
from tests.support.signers.timestamps import TimestampAuthority

LONG_AGO: Final = pki.NOW - 2 * pki.DAY
FOREIGN_TOKEN: Final = TimestampAuthority("foreign").token(b"other")
FAULTS: Final[dict[str, dict[str, object]]] = {
    "none": {},
    "expired key or CA": {"window": Window(end=LONG_AGO)},
    "expired certificate": {"signer": chain_of("signer", leaf={"start": LONG_AGO - pki.DAY, "end": LONG_AGO})},
    "revoked CA": {"revoked": frozenset({chain_of("signer").chain[1].read.key.spki_sha256})},
    "expired timestamp authority": {"tsa_window": Window(end=LONG_AGO)},
    "foreign timestamp": {"change_token": lambda _: FOREIGN_TOKEN},
    "invalid signature": {"spoil": lambda signature: signature[::-1]},
}


@pytest.fixture
def collector_off() -> Iterator[None]:
    gc.collect(0)
    gc.disable()
    gc.set_debug(gc.DEBUG_SAVEALL)
    yield
    gc.set_debug(0)
    gc.garbage.clear()
    gc.enable()


def functions_left_in_memory(check: Callable[[], object]) -> set[str]:
    """Run a check as the gate does, and return the functions whose local variables only a collection would free."""
    gc.collect(0)
    gc.garbage.clear()
    try:
        map_facts(lambda: (check(), ())[1], tuple, tuple)
    except SigwardError as error:
        error.drop_frames()
    gc.collect(0)  # while the collector is off, all new objects are in the youngest generation
    return {each.f_code.co_qualname for each in gc.garbage if isinstance(each, FrameType)}


@pytest.mark.usefixtures("collector_off")
@pytest.mark.parametrize("authority", AUTHORITIES)
def test_no_fault_and_no_pair_of_faults_leaves_a_payload_behind(authority: str) -> None:
    for first, second in itertools.combinations(FAULTS, 2):
        signing = Signing(**FAULTS[first] | FAULTS[second])  # type: ignore[arg-type] # as named
        assert not functions_left_in_memory(partial(AUTHORITIES[authority], signing)), (first, second)


def unreadable_statement() -> Facts:
    key = signing_key("release")
    with_duplicate = statement(CYCLONEDX, {"a": 1, "b": 2}).replace(b'"b"', b'"a"')
    bundle = json.loads(stamped_bundle(with_duplicate, key, pki.NOW))
    trusted_key = NamedKey("", keys.parse(key.public_pem.encode()))
    return KeyedAuthority("ci", [trusted_key]).verify(bundle_evidence(bundle), IMAGE, pki.NOW)


def certificate_with_status() -> Facts:
    signing = Signing(signer=chain_of("signer", leaf={"ocsp": ("http://ocsp.example/",)}))
    stores = TrustAnchors(ca=(signing.signer.chain[-1].read,))
    return X509Authority("pki", stores, None).verify(in_layer(signing), IMAGE, pki.NOW)


@pytest.mark.usefixtures("collector_off")
@pytest.mark.parametrize("verify", [unreadable_statement, certificate_with_status])
def test_an_error_that_is_no_refusal_leaves_no_payload_behind(verify: Callable[[], Facts]) -> None:
    def check() -> None:
        # A worker thread, too, has the result in a local variable.
        result = run_check(partial(map_facts, verify, tuple), "ci", CheckKey("", "", IMAGE))
        assert isinstance(result, NeedsStatus) or (isinstance(result, tuple) and result[0].problem)

    assert not functions_left_in_memory(check)


@pytest.mark.usefixtures("collector_off")
def test_the_test_notices_a_cycle() -> None:
    def check() -> None:
        error = ValueError()
        with suppress(ValueError):
            raise error

    assert any(name.endswith("check") for name in functions_left_in_memory(check))
