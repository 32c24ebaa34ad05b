"""No result of a check keeps the evidence in memory. With a cycle through a traceback, it would wait for a collection."""

import gc
import itertools
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from types import FrameType
from typing import Final

import pytest

from controller.base.errors import SigwardError
from controller.base.model.validity import Window
from controller.base.model.verified import map_facts
from tests.support.scenes.one_fault import AUTHORITIES, Signing, chain_of
from tests.support.signers import pki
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


@pytest.mark.usefixtures("collector_off")
def test_the_test_notices_a_cycle() -> None:
    def check() -> None:
        error = ValueError()
        with suppress(ValueError):
            raise error

    assert any(name.endswith("check") for name in functions_left_in_memory(check))
