"""The compilation of AdvisoryFeeds."""

from typing import Any

import pytest

from controller.base.errors import Code, Invalid, Reason
from controller.base.settings import Limits
from controller.policy.api.files import Document
from controller.policy.compile import compile_policies
from controller.policy.compile.feeds import check_feed, feed_documents, signer_snapshot
from controller.policy.compile.references import ObjectRef, find_references
from tests.support.builders.feeds import feed_resource
from tests.support.signers.keys import signing_key

PEM = signing_key("security").public_pem
KMS = "hashivault://feeds"


def test_the_signer_of_a_feed_is_a_policy_for_its_repository_and_for_no_workload() -> None:
    snapshot = compile_policies([feed_resource()], 1, Limits())
    (policy,) = signer_snapshot(snapshot, "daily", lambda _: None).policies
    image = snapshot.feeds["daily"].image
    assert image is not None
    assert policy.scope.matches(image.repository)
    assert [requirement.name for requirement in policy.requirements] == ["signed"]
    assert snapshot.policies == ()
    assert snapshot.named_registries == {"registry.example.com"}


def test_only_image_and_authority_are_the_source() -> None:
    def source(**fields: Any) -> str:
        return compile_policies([feed_resource(**fields)], 1, Limits()).feeds["daily"].source

    assert source() == source(maxAge="1h", onStale="Deny")
    assert source() != source(image="registry.example.com/advisories:other")
    assert source() != source(authority={"keys": [{"pem": PEM, "notAfter": "2030-01-01T00:00:00Z"}]})


def test_the_keys_and_roots_of_a_feed_are_fetched_like_those_of_a_policy() -> None:
    keys = [{"kms": KMS}, {"secretKeyRef": {"namespace": "security", "name": "keys", "key": "feed.pub"}}]
    document = feed_resource(authority={"keys": keys, "trustRoot": "public-good"})
    snapshot = compile_policies([document], 1, Limits())
    assert [name.uri for name in snapshot.kms_keys] == [KMS]
    assert list(snapshot.built_in_roots) == ["public-good"]
    assert find_references([document], Limits()).objects == {ObjectRef("Secret", "security", "keys")}


@pytest.mark.parametrize(
    ("fields", "field"),
    [
        ({"image": "Not An Image"}, "spec.image"),
        ({"maxAge": "soon"}, "spec.maxAge"),
        ({"onStale": "Ignore"}, "spec.onStale"),
        ({"authority": {}}, "spec.authority"),
        ({"authority": {"keys": [{"pem": "no key"}]}}, "spec.authority.keys[0].pem"),
        ({"authority": {"keys": [{"secretKeyRef": {"name": "a", "key": "b"}}]}}, "spec.authority.keys[0].secretKeyRef"),
        ({"ignore": [{"id": "MAL-1", "reason": "ours"}]}, "spec.ignore[0].until"),
    ],
)
def test_an_invalid_feed_names_its_field_and_has_no_signer(fields: dict[str, Any], field: str) -> None:
    with pytest.raises(Invalid) as error:
        check_feed(feed_resource(**fields), Limits())
    assert error.value.field.startswith(field)
    snapshot = compile_policies([feed_resource(**fields)], 1, Limits())
    assert snapshot.feeds["daily"].invalid_reason == error.value.reason
    assert not snapshot.feed_signers


def test_feeds_over_the_limit_are_invalid() -> None:
    feeds = compile_policies([feed_resource("b"), feed_resource("a")], 1, Limits(advisory_feeds=1)).feeds
    assert feeds["a"].invalid_reason is None
    assert feeds["b"].invalid_reason is not None
    assert feeds["b"].invalid_reason.code is Code.LIMIT_EXCEEDED


def test_no_resource_can_pose_as_the_result_of_a_fetch() -> None:
    failure = Reason(Code.NOT_FOUND, "no such tag")
    (real,) = feed_documents({"daily": failure})
    forged = Document({**real.value, "fetched": {"answer": failure}})
    assert compile_policies([feed_resource(), real], 1, Limits()).feeds["daily"].fetch_failure == failure
    assert compile_policies([feed_resource(), forged], 1, Limits()).feeds["daily"].fetch_failure is None
