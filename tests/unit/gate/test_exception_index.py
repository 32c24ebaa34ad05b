"""The index finds the same exceptions as a comparison with each of them, and a forecast looks only at the last ones."""

from hypothesis import given
from hypothesis import strategies as st

from controller.base.model.image_pattern import ImagePattern
from controller.base.model.reference import Digest, Repository
from controller.gate.decision.exceptions import MatchedExceptions, last_to_expire
from controller.policy.compile.compiled import TrustException
from controller.policy.compile.exception_index import ExceptionIndex
from tests.support.builders.policies import exception, policy_document, snapshot_of, spec

PATTERNS = [ImagePattern(each) for each in ("a.io/shop/web", "a.io/shop/**", "a.io/*/web", "*/**", "b.io/shop/w*")]
REPOSITORIES = [Repository.parse(each) for each in ("a.io/shop/web", "a.io/shop/web2", "a.io/lab/web", "b.io/shop/web")]
DIGESTS = [Digest.of(bytes([number])) for number in range(3)]
NAMESPACES = ["shop", "lab", ""]
TIMES = st.integers(0, 4).map(float)
EXCEPTIONS = st.builds(
    TrustException,
    name=st.uuids().map(str),
    images=st.lists(st.sampled_from(PATTERNS), min_size=1, max_size=2).map(tuple),
    namespaces=st.none() | st.frozensets(st.sampled_from(NAMESPACES[:2]), min_size=1),
    policies=st.none(),
    requirements=st.none(),
    since=TIMES,
    until=TIMES,
    reason=st.just(""),
    digests=st.none() | st.frozensets(st.sampled_from(DIGESTS), min_size=1),
)


@given(
    st.lists(EXCEPTIONS, max_size=8),
    st.lists(st.sampled_from(REPOSITORIES), min_size=1, max_size=2),
    st.sampled_from(NAMESPACES),
    st.none() | st.sampled_from(DIGESTS),
    st.tuples(TIMES, TIMES),
)
def test_the_index_agrees_with_a_comparison_of_each_exception(
    exceptions: list[TrustException],
    names: list[Repository],
    namespace: str,
    digest: Digest | None,
    times: tuple[float, float],
) -> None:
    index = ExceptionIndex(exceptions)
    first, second = (MatchedExceptions(index, index.match(names, namespace), now) for now in times)
    matching = [each for each in exceptions if any(each.matches(name, namespace) for name in names)]

    # Those for every digest come first.
    begun = [each for each in matching if each.since <= first.now]
    for_every_digest = [each for each in begun if each.digests is None]
    assert first.for_digest(digest) == for_every_digest + [each for each in begun if digest in (each.digests or ())]
    assert first.without_digests().for_digest(digest) == for_every_digest
    assert first.any_in_force == any(first.now < each.until for each in begun)

    # A cached report is found again only while the same exceptions have begun and expired.
    states = [[(each.since <= now, each.until <= now) for each in matching] for now in times]
    assert first.key != second.key or states[0] == states[1]


def test_only_the_last_exception_for_each_requirement_can_cause_a_deadline() -> None:
    require = [{"name": "signed", "signature": {}}, {"name": "bill", "sbom": {}}]
    match = {"images": ["*/**"], "namespaces": ["shop"], "digests": [str(DIGESTS[0])]}
    snapshot = snapshot_of(
        policy_document(spec(require=require)),
        *(exception(f"both-{hours}", ends=hours * 3600) for hours in (1, 2, 3)),
        *(exception(f"signed-{hours}", ends=hours * 3600, requirements=["signed"]) for hours in (4, 5)),
        exception("digest", ends=9 * 3600, match=match),
        exception("other-policy", ends=8 * 3600, policies=["other"]),
    )
    found = last_to_expire(snapshot.exceptions, snapshot.policies[0])
    assert {each.name for each in found} == {"both-3", "signed-5", "digest"}
