"""The images of an object that need verification, by kind and field."""

import copy
from typing import Any

import pytest

from controller.base.errors import Code, Invalid, Refused
from controller.base.settings import ImagePath, Limits
from controller.base.structs import replace
from controller.gate.admission.pods import BUILT_IN, ImageTable
from controller.gate.admission.review import Review, read_header, read_review
from tests.support.builders.reviews import KINDS, body, pod, pod_spec, resolve, review, workload

TABLE = ImageTable((), Limits())
EVERYWHERE = {
    "containers": [{"name": "app", "image": "a"}, {"name": "side", "image": "b"}],
    "initContainers": [{"name": "init", "image": "c"}],
    "ephemeralContainers": [{"name": "debug", "image": "d", "targetContainerName": "app"}],
    "volumes": [{"name": "v", "emptyDir": {}}, {"name": "w", "image": {"reference": "e", "pullPolicy": "Always"}}],
}
FOUND = [
    ("a", "containers/0/image", "app"),
    ("b", "containers/1/image", "side"),
    ("c", "initContainers/0/image", "init"),
    ("d", "ephemeralContainers/0/image", "debug"),
    ("e", "volumes/1/image/reference", ""),
]


def parsed(document: Any, **request: Any) -> Review:
    raw = body(review(document, **request))
    return read_review(raw, read_header(raw), Limits())


def images_to_verify(document: Any, *, table: ImageTable = TABLE, **request: Any) -> list[str]:
    return [subject.image for subject in table.added_images(parsed(document, **request))]


def test_the_table_contains_all_kinds_with_pods() -> None:
    assert {(group, kind): "/".join(("", *path)) for kind, (group, _, path) in KINDS.items()} == BUILT_IN


@pytest.mark.parametrize("kind", KINDS)
def test_images_are_found_in_every_list_of_every_kind(kind: str) -> None:
    document = workload(kind, EVERYWHERE, labels={"app": "web"})
    subjects = TABLE.added_images(parsed(document))
    base = "/".join(("", *KINDS[kind][2], "spec", ""))
    assert [(s.image, s.pointer.removeprefix(base), s.container) for s in subjects] == FOUND
    assert all(resolve(document, subject.pointer) == subject.image for subject in subjects)
    place = subjects[0].workload
    assert (place.namespace, place.kind, place.name, dict(place.labels)) == ("shop", kind, "web", {"app": "web"})


def test_pods_made_by_a_controller_are_named_by_their_prefix() -> None:
    document = pod("a")
    document["metadata"] = {"generateName": "web-76f-"}
    assert TABLE.added_images(parsed(document))[0].workload.name == "web-76f-*"


@pytest.mark.parametrize("operation", ["DELETE", "CONNECT"])
def test_a_deletion_or_connection_needs_no_verification(operation: str) -> None:
    assert images_to_verify(None, operation=operation, old=pod("a")) == []


@pytest.mark.parametrize(
    ("api_version", "kind", "subresource"),
    [
        ("autoscaling/v1", "Scale", "scale"),
        ("v1", "Binding", "binding"),
        ("policy/v1", "Eviction", "eviction"),
    ],
)
def test_subresources_without_a_pod_are_admitted(api_version: str, kind: str, subresource: str) -> None:
    document = {"apiVersion": api_version, "kind": kind, "metadata": {"name": "web"}}
    assert images_to_verify(document, subResource=subresource) == []
    with pytest.raises(Refused) as caught:  # without the subresource, the kind is unknown
        images_to_verify(document)
    assert caught.value.reason.code is Code.UNKNOWN_KIND


def test_the_refusal_of_an_unknown_kind_names_the_setting() -> None:
    document = {"apiVersion": "acme.example/v1", "kind": "Rollout", "metadata": {"name": "web"}, "spec": {}}
    with pytest.raises(Refused) as caught:
        images_to_verify(document)
    assert caught.value.reason.code is Code.UNKNOWN_KIND
    assert "Rollout (acme.example)" in caught.value.reason.message
    assert "imagePaths" in caught.value.reason.message


def test_a_known_kind_of_another_api_group_is_unknown() -> None:
    with pytest.raises(Refused) as caught:
        images_to_verify({**workload("Deployment", pod_spec("a")), "apiVersion": "acme.example/v1"})
    assert caught.value.reason.code is Code.UNKNOWN_KIND


def test_settings_add_custom_kinds() -> None:
    table = ImageTable((ImagePath(group="acme.example", kind="Rollout", template="/spec/pod~1template/~0x"),), Limits())
    document = {
        "apiVersion": "acme.example/v1",
        "kind": "Rollout",
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"pod/template": {"~x": {"metadata": {"labels": {"a": "b"}}, "spec": pod_spec("nginx")}}},
    }
    (subject,) = table.added_images(parsed(document))
    assert subject.pointer == "/spec/pod~1template/~0x/spec/containers/0/image"
    assert resolve(document, subject.pointer) == "nginx"
    assert subject.workload.labels == {"a": "b"}
    document["spec"] = {"template": {"spec": pod_spec("nginx")}}
    for wrong in (parsed(document), parsed(document, operation="UPDATE", old=document)):  # nothing equals nothing
        with pytest.raises(Invalid) as caught:
            table.added_images(wrong)
        assert caught.value.field == "/spec/pod~1template"


@pytest.mark.parametrize("spec", [{"workloadRef": {"kind": "Deployment", "name": "web"}}, {"template": None}, {}])
def test_a_missing_template_is_refused_unless_it_is_optional(spec: dict[str, Any]) -> None:
    """An Argo Rollout may refer to a Deployment instead. The Deployment and the Pods are evaluated themselves."""
    document = {"apiVersion": "argoproj.io/v1", "kind": "Rollout", "metadata": {"namespace": "shop"}, "spec": spec}
    path = ImagePath(group="argoproj.io", kind="Rollout", template="/spec/template")
    with pytest.raises(Invalid) as caught:
        ImageTable((path,), Limits()).added_images(parsed(document))
    assert caught.value.field == "/spec/template"
    table = ImageTable((path.model_copy(update={"optional": True}),), Limits())
    assert table.added_images(parsed(document)) == ()
    assert table.added_images(parsed(document, operation="UPDATE", old=document)) == ()
    document["spec"] = {**spec, "template": {"spec": pod_spec("nginx")}}
    assert [subject.image for subject in table.added_images(parsed(document))] == ["nginx"]
    document["spec"] = {**spec, "template": {}}
    with pytest.raises(Invalid):
        table.added_images(parsed(document))


@pytest.mark.parametrize(
    ("path", "message"),
    [
        (ImagePath(group="apps", kind="Deployment", template="/spec/other"), "is built in"),
        (ImagePath(group="x.example", kind="Y", template="spec/template"), "not a JSON pointer"),
    ],
)
def test_bad_image_paths_are_invalid(path: ImagePath, message: str) -> None:
    with pytest.raises(Invalid, match=message) as caught:
        ImageTable((path,), Limits())
    assert caught.value.reason.code is Code.INVALID_SETTINGS


SPEC = "/spec/template/spec"


@pytest.mark.parametrize(
    ("spec", "pointer"),
    [
        (None, SPEC),
        ([], SPEC),
        ("x", SPEC),
        ({}, f"{SPEC}/containers"),
        ({"containers": []}, f"{SPEC}/containers"),
        ({"containers": None}, f"{SPEC}/containers"),
        ({"containers": {}}, f"{SPEC}/containers"),
        ({"containers": "nginx"}, f"{SPEC}/containers"),
        ({"containers": ["nginx"]}, f"{SPEC}/containers/0"),
        ({"containers": [None]}, f"{SPEC}/containers/0"),
        ({"containers": [{"name": "a"}]}, f"{SPEC}/containers/0/image"),
        ({"containers": [{"image": ""}]}, f"{SPEC}/containers/0/image"),
        ({"containers": [{"image": None}]}, f"{SPEC}/containers/0/image"),
        ({"containers": [{"image": ["nginx"]}]}, f"{SPEC}/containers/0/image"),
        ({"containers": [{"image": {"reference": "nginx"}}]}, f"{SPEC}/containers/0/image"),
        ({"containers": [{"image": 0}]}, f"{SPEC}/containers/0/image"),
        ({"containers": [{"image": "a", "name": 1}]}, f"{SPEC}/containers/0/name"),
        ({**pod_spec("a"), "initContainers": {"a": {"image": "b"}}}, f"{SPEC}/initContainers"),
        ({**pod_spec("a"), "initContainers": [{}]}, f"{SPEC}/initContainers/0/image"),
        ({**pod_spec("a"), "ephemeralContainers": 1}, f"{SPEC}/ephemeralContainers"),
        ({**pod_spec("a"), "ephemeralContainers": [[]]}, f"{SPEC}/ephemeralContainers/0"),
        ({**pod_spec("a"), "volumes": {}}, f"{SPEC}/volumes"),
        ({**pod_spec("a"), "volumes": ["x"]}, f"{SPEC}/volumes/0"),
        ({**pod_spec("a"), "volumes": [{"image": "x"}]}, f"{SPEC}/volumes/0/image"),
        ({**pod_spec("a"), "volumes": [{}, {"image": {"reference": []}}]}, f"{SPEC}/volumes/1/image/reference"),
        ({**pod_spec("a"), "volumes": [{"image": {"reference": 1}}]}, f"{SPEC}/volumes/0/image/reference"),
    ],
)
def test_wrong_types_are_refused_by_pointer(spec: Any, pointer: str) -> None:
    with pytest.raises(Invalid) as caught:
        images_to_verify(workload("Deployment", spec))
    assert (caught.value.reason.code, caught.value.field) == (Code.INVALID_MANIFEST, pointer)


@pytest.mark.parametrize(
    ("metadata", "pointer"),
    [
        ([], "/metadata"),
        ({"namespace": "other"}, "/metadata/namespace"),
        ({"namespace": ["shop"]}, "/metadata/namespace"),
        ({"labels": []}, "/metadata/labels"),
        ({"labels": {"a": 1}}, "/metadata/labels"),
    ],
)
def test_wrong_metadata_is_refused_by_pointer(metadata: Any, pointer: str) -> None:
    with pytest.raises(Invalid) as caught:
        images_to_verify({**pod("a"), "metadata": metadata})
    assert (caught.value.reason.code, caught.value.field) == (Code.INVALID_MANIFEST, pointer)


def test_a_namespaced_kind_without_a_namespace_is_refused() -> None:
    document = pod("a")
    del document["metadata"]["namespace"]
    with pytest.raises(Invalid) as caught:
        images_to_verify(document, namespace="")
    assert (caught.value.reason.code, caught.value.field) == (Code.INVALID_REVIEW, "request.namespace")


def test_the_number_of_images_per_object_is_limited() -> None:
    table = ImageTable((), Limits(images_per_object=3))
    assert images_to_verify(pod("a", "b", "c"), table=table) == ["a", "b", "c"]
    with pytest.raises(Refused) as caught:
        images_to_verify(pod("a", "b", "c", "d"), table=table)
    assert (caught.value.reason.code, caught.value.reason.expected) == (
        Code.LIMIT_EXCEEDED,
        "at most 3 (limits.imagesPerObject)",
    )


def nested(levels: int) -> Any:
    value: Any = 1
    for _ in range(levels):
        value = [value]
    return value


def placed(place: str, entries: dict[str, str]) -> dict[str, Any]:
    """A pod spec with these images in the same list; `entries` maps names to images."""
    if place == "volumes":
        volumes = [{"name": name, "image": {"reference": image}} for name, image in entries.items()]
        return pod_spec("always", volumes=volumes)
    items = [{"name": name, "image": image} for name, image in entries.items()]
    return {"containers": items} if place == "containers" else pod_spec("always", **{place: items})


class TestUpdate:
    """Rule 9."""

    @pytest.mark.parametrize(
        ("old", "new", "evaluated"),
        [
            ({"a": "x", "b": "y"}, {"b": "y", "a": "x"}, []),
            ({"a": "x"}, {"a": "x", "b": "x"}, ["b"]),
            ({"a": "x", "b": "y"}, {"a": "y", "b": "x"}, ["a", "b"]),
            ({"a": "x"}, {"renamed": "x"}, ["renamed"]),
            ({"a": "x:1"}, {"a": "x:2"}, ["a"]),
            ({"a": "x:1@sha256:0"}, {"a": "x:1@sha256:0"}, []),
            ({"a": "x:1@sha256:0"}, {"a": "x:1"}, ["a"]),
            ({"a": "x", "b": "y"}, {"a": "x"}, []),
        ],
        ids=["reordered", "added", "exchanged", "renamed", "changed", "pinned", "no longer pinned", "removed"],
    )
    @pytest.mark.parametrize("kind", KINDS)
    @pytest.mark.parametrize("place", ["containers", "initContainers", "ephemeralContainers", "volumes"])
    def test_an_image_is_evaluated_where_its_name_is_new_or_its_text_changed(
        self, kind: str, place: str, old: dict[str, str], new: dict[str, str], evaluated: list[str]
    ) -> None:
        before, after = (workload(kind, placed(place, entries)) for entries in (old, new))
        subjects = TABLE.added_images(parsed(after, operation="UPDATE", old=before))
        assert [subject.volume or subject.container for subject in subjects] == evaluated

    def test_a_container_moved_to_another_list_is_not_evaluated_again(self) -> None:
        """Kubernetes allows a name once among all containers of a pod; the container may become an init container."""
        old = pod_spec("x", initContainers=[{"name": "proxy", "image": "y"}])
        new = {"containers": [*old["containers"], {"name": "proxy", "image": "y"}]}
        assert images_to_verify(workload("Deployment", new), operation="UPDATE", old=workload("Deployment", old)) == []

    def test_a_container_with_the_name_of_an_old_volume_is_evaluated(self) -> None:
        old = placed("volumes", {"a": "x"})
        assert images_to_verify(
            workload("Pod", placed("containers", {"a": "x"})), operation="UPDATE", old=workload("Pod", old)
        ) == ["x"]

    @pytest.mark.parametrize("name", [{}, {"name": "same"}])
    def test_each_old_container_without_a_unique_name_covers_a_single_new_one(self, name: dict[str, str]) -> None:
        """Custom kinds may omit names, or repeat them."""
        x, y = ({**name, "image": image} for image in "xy")
        for old, new, evaluated in (
            ([x, y], [y, x], []),
            ([x, y], [x, x], ["x"]),
            ([x], [x, x, x], ["x", "x"]),
            ([x, x], [x], []),
        ):
            before, after = (workload("Deployment", {"containers": each}) for each in (old, new))
            assert images_to_verify(after, operation="UPDATE", old=before) == evaluated

    def test_a_volume_whose_name_cannot_be_read_is_evaluated_as_unnamed(self) -> None:
        volume = {"name": ["v"], "image": {"reference": "x"}}
        old, new = (pod_spec("a", volumes=[volume] * count) for count in (1, 2))
        assert images_to_verify(workload("Pod", new), operation="UPDATE", old=workload("Pod", old)) == ["x"]

    def test_a_change_of_labels_needs_no_evaluation(self) -> None:
        old = pod("a")
        new = copy.deepcopy(old)
        new["metadata"]["labels"] = {"more": "yes"}
        assert images_to_verify(new, operation="UPDATE", old=old) == []

    def test_an_image_with_a_changed_spelling_is_evaluated(self) -> None:
        assert images_to_verify(pod("nginx"), operation="UPDATE", old=pod("docker.io/library/nginx")) == ["nginx"]

    def test_the_old_object_is_ignored_on_create(self) -> None:
        assert images_to_verify(pod("a"), operation="CREATE", old=pod("a")) == ["a"]

    @pytest.mark.parametrize("old", [None, "", "None", [], {}, {"spec": []}, {"metadata": {}, "spec": {"containers": "a"}}])
    def test_an_unreadable_old_object_covers_no_image(self, old: Any) -> None:
        assert images_to_verify(pod("a"), operation="UPDATE", old=old) == ["a"]

    def test_an_invalid_spec_is_accepted_only_if_it_is_unchanged(self) -> None:
        broken = workload("Deployment", {"containers": []})
        assert images_to_verify({**broken, "metadata": {"name": "x"}}, operation="UPDATE", old=broken) == []
        with pytest.raises(Invalid):
            images_to_verify(broken)
        with pytest.raises(Invalid):
            images_to_verify(broken, operation="UPDATE", old=workload("Deployment", {"containers": [], "volumes": []}))

    def test_specs_too_deep_to_compare_count_as_changed(self) -> None:
        old, new = parsed(pod("a")), parsed(pod("a", "b"), operation="UPDATE", old={})
        assert old.object is not None
        assert new.object is not None
        for document in (old.object, new.object):
            document["spec"]["deep"] = nested(5000)
        assert [s.image for s in TABLE.added_images(replace(new, old_object=old.object))] == ["b"]

    def test_an_unknown_kind_is_refused_even_if_unchanged(self) -> None:
        document = {"apiVersion": "acme.example/v1", "kind": "Rollout", "metadata": {}, "spec": {}}
        with pytest.raises(Refused) as caught:
            images_to_verify(document, operation="UPDATE", old=document)
        assert caught.value.reason.code is Code.UNKNOWN_KIND
