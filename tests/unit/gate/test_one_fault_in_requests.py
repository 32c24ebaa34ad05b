"""Admission requests that differ in one point from a request with special treatment."""

from typing import Any

import pytest

from controller.base.errors import Code
from controller.base.settings import ImagePath
from controller.gate.admission.mirror_pods import ANNOTATION, creates_mirror_pod
from controller.gate.admission.pods import ImageTable, is_placeholder
from controller.gate.admission.reapplied import pinned_names_to_restore
from controller.gate.admission.review import Review, read_header, read_review
from tests.support.builders.evidence import IMAGE, LIMITS, OTHER
from tests.support.builders.policies import IMAGE_NAME
from tests.support.builders.reviews import body, pod, review
from tests.support.scenes.one_fault import outcome

TABLE = ImageTable((), LIMITS)
NODE = {"username": "system:node:one", "groups": ["system:nodes"]}
MIRROR_POD = pod(IMAGE_NAME, nodeName="one") | {"metadata": {"annotations": {ANNOTATION: "hash"}}}


def parsed(document: dict[str, Any], **request: Any) -> Review:
    raw = body(review(document, **request))
    return read_review(raw, read_header(raw), LIMITS)


@pytest.mark.parametrize(
    "change",
    [
        {"userInfo": {**NODE, "groups": []}},
        {"userInfo": {**NODE, "username": "system:node:two"}},
        {"document": MIRROR_POD | {"apiVersion": "acme.example/v1"}},
        {"operation": "UPDATE", "old": MIRROR_POD},
        {"subResource": "ephemeralcontainers"},
    ],
)
def test_only_its_node_creates_a_mirror_pod(change: dict[str, Any]) -> None:
    valid: dict[str, Any] = {"document": MIRROR_POD, "userInfo": NODE}
    assert creates_mirror_pod(parsed(**valid))
    assert not creates_mirror_pod(parsed(**valid | change))


@pytest.mark.parametrize("groups", ["system:nodes", [1]])
def test_groups_must_be_a_list_of_names(groups: object) -> None:
    assert outcome(parsed, MIRROR_POD, userInfo={**NODE, "groups": groups}) is Code.INVALID_REVIEW


@pytest.mark.parametrize(
    ("old", "new", "is_restored"),
    [
        (f":1@{IMAGE}", ":1", True),
        (f":1@{IMAGE}", f":1@{OTHER}", False),
        (f":1@{IMAGE}", "2:1", False),
        (":latest", "", False),
    ],
)
def test_a_digest_is_restored_only_for_the_same_name(old: str, new: str, *, is_restored: bool) -> None:
    document = pod(IMAGE_NAME + new)
    update = parsed(document, operation="UPDATE", old=pod(IMAGE_NAME + old))
    added = TABLE.image_fields(update.kind, document, namespace="shop")
    assert bool(pinned_names_to_restore(update, added, TABLE, lambda _: None)) is is_restored


def test_a_pod_has_no_placeholders() -> None:
    (subject,) = TABLE.image_fields(("", "Pod"), pod("auto"), namespace="shop")
    assert [is_placeholder(kind, subject) for kind in (("apps", "Deployment"), ("", "Pod"))] == [True, False]


def test_an_unknown_kind_has_no_template() -> None:
    old, new = (pod(f"{IMAGE_NAME}:{tag}") | {"kind": "Other"} for tag in "12")
    assert not TABLE.changes_template(parsed(new, operation="UPDATE", old=old))


PATH = ImagePath(group="acme.example", kind="Task", image="/spec/images/*")


@pytest.mark.parametrize(
    ("images", "code"),
    [([IMAGE_NAME], None), ({IMAGE_NAME: "other"}, Code.INVALID_MANIFEST), ([[IMAGE_NAME]], Code.INVALID_MANIFEST)],
)
def test_a_value_of_another_type_hides_no_image(images: object, code: Code | None) -> None:
    table = ImageTable([PATH], LIMITS)
    assert (
        outcome(table.image_fields, (PATH.group, PATH.kind), {"metadata": {}, "spec": {"images": images}}, namespace="shop")
        is code
    )


def test_a_path_is_listed_once() -> None:
    assert outcome(ImageTable, [PATH, PATH], LIMITS) is Code.INVALID_SETTINGS
