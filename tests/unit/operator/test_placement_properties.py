"""Laws of the choice of responses for the Secrets, on generated stores that overflow."""

import random

import msgspec
import pytest

from controller.base.structs import replace
from controller.kube.shared_evidence import EVIDENCE_SECRETS, secret_of
from controller.operator.outages.placement import Group, Held, Placement, place
from controller.registry.replay.answer_format import SharedAnswer

ROOM = 8000
pytestmark = [pytest.mark.slow, pytest.mark.parametrize("seed", range(10))]


class Store:
    def __init__(self, seed: int) -> None:
        self.chance = random.Random(seed)
        self.held: dict[bytes, Held] = {}
        self.groups: list[Group] = []

    def add(self, namespace: str, *sizes: int, can_deny: bool = True, is_running: bool = True, prefix: bytes = b"") -> Group:
        """Add a listing, and content of these sizes. `prefix` chooses their Secret."""
        keys = [(prefix + self.chance.randbytes(32))[:32] for _ in range(len(sizes) + 1)]
        for key, size in zip(keys, (20, *sizes), strict=True):
            needs = tuple(keys[1:]) if key == keys[0] else ()
            self.held[key] = Held(SharedAnswer(0.0, bytes(size), key, needs, namespace), size, is_content=not needs)
        self.groups.append(Group(namespace, keys, can_deny, is_running))
        return self.groups[-1]

    def fill(self) -> None:
        chance = self.chance
        for _ in range(150):
            sizes = chance.choices((100, 500, 2000, 5000, 9000), (9, 9, 4, 2, 1), k=chance.randint(1, 5))
            self.add(chance.choice("aaaabbc"), *sizes, can_deny=chance.random() < 0.7, is_running=chance.random() < 0.7)

    def place(self, *, has_server: bool = False) -> Placement:
        return place(self.groups, self.held, ROOM, has_server=has_server)

    def keep_bytes_of(self, keys: set[bytes]) -> None:
        for key, held in self.held.items():
            held.answer = replace(held.answer, packed=bytes(held.packed_bytes if key in keys else 0))


@pytest.mark.parametrize("has_server", [False, True])
def test_groups_are_whole_and_every_secret_fits(seed: int, *, has_server: bool) -> None:
    store = Store(seed)
    store.fill()
    placement = store.place(has_server=has_server)
    store.keep_bytes_of(placement.whole)
    for number in range(EVIDENCE_SECRETS):
        answers = {key: store.held[key].answer for key in placement.placed if secret_of(key) == number}
        assert len(msgspec.msgpack.encode(answers)) <= ROOM
    for listing, *contents in (group.keys for group in store.groups):
        for chosen in (placement.whole, placement.placed):
            assert chosen.isdisjoint(contents) or chosen.issuperset([listing, *contents])
        assert (listing in placement.placed) == (listing in placement.whole)
    assert set() < placement.whole < set(store.held)
    assert has_server or placement.placed == placement.whole


def test_what_cannot_deny_displaces_nothing_that_can(seed: int) -> None:
    store = Store(seed)
    store.fill()
    denying = {key for group in store.groups if group.can_deny for key in group.keys}
    before = store.place().whole & denying
    for _ in range(200):
        store.add(store.chance.choice("abc"), 50, can_deny=False)
    assert store.place().whole & denying == before


@pytest.mark.parametrize("has_server", [False, True])
def test_only_what_fits_is_downloaded_again(seed: int, *, has_server: bool) -> None:
    store = Store(seed)
    store.fill()
    store.keep_bytes_of(store.place(has_server=has_server).whole)
    assert not store.place(has_server=has_server).wanted
    store.groups = store.groups[::2]
    placement = store.place(has_server=has_server)
    assert placement.wanted
    store.keep_bytes_of(placement.whole | placement.wanted)
    assert store.place(has_server=has_server).whole >= placement.wanted


@pytest.mark.parametrize("prefix", [b"", b"\0\0"], ids=["all Secrets", "one Secret"])
def test_a_greedy_namespace_gets_the_unused_share_and_no_more(seed: int, prefix: bytes) -> None:
    store = Store(seed)
    greedy = [store.add("greedy", 300, prefix=prefix) for _ in range(800)]
    modest = store.add("modest", 1500, is_running=False, prefix=prefix)
    whole = store.place().whole
    assert whole.issuperset(modest.keys)
    assert prefix or sum(whole.issuperset(group.keys) for group in greedy) > 200


def test_running_images_come_before_past_ones_and_small_before_large(seed: int) -> None:
    store, one = Store(seed), b"\0\0"
    past, large = store.add("a", 2000, is_running=False, prefix=one), store.add("a", 5000, prefix=one)
    small = [store.add("a", 3000, prefix=one) for _ in range(2)]
    store.chance.shuffle(store.groups)
    whole = store.place().whole
    assert [whole.issuperset(group.keys) for group in (*small, large, past)] == [True, True, False, False]
