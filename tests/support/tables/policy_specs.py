"""Small valid and invalid specs, the error of a spec, and the list of its fields."""

from collections.abc import Iterator
from types import UnionType
from typing import Annotated, Any, Union, get_args, get_origin

import pytest
from pydantic import BaseModel

from controller.base.errors import Invalid
from controller.policy.api.field_types import Mode
from controller.policy.api.resources import Spec
from controller.policy.compile import compile_policy
from tests.support.builders.policies import LIMITS, authority_for, policy_document, spec


def refusal(written: Any, namespace: str = "") -> Invalid:
    with pytest.raises(Invalid) as caught:
        compile_policy(policy_document(written, namespace=namespace), LIMITS)
    return caught.value


def with_key(**fields: Any) -> dict[str, Any]:
    return spec({"name": "release", "keys": [fields]})


def with_require(*items: Any, **fields: Any) -> dict[str, Any]:
    return spec(authority_for("release", role="dev"), authority_for("ci"), require=list(items), **fields)


def signed(**rule: Any) -> dict[str, Any]:
    return with_require({"name": "signed", "signature": {"of": ["release", "ci"], **rule}})


def matching(**fields: Any) -> dict[str, Any]:
    return spec(match={"images": ["registry.example.com/**"], **fields})


def _models(annotation: Any) -> Iterator[type[BaseModel]]:
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        yield annotation
    elif get_origin(annotation) in {Union, UnionType, tuple, Annotated}:
        for inner in get_args(annotation):
            yield from _models(inner)


def fields(model: type[BaseModel], path: str = "") -> Iterator[str]:
    """The fields below `model` by their paths without indexes."""
    for name, info in model.model_fields.items():
        where = f"{path}.{info.alias or name}".lstrip(".")
        yield where
        for inner in _models(info.annotation):
            yield from fields(inner, where)


SPEC_FIELDS = list(fields(Spec))


BROKEN = [
    (spec(signatureRepositories=["signatures"]), Mode.ENFORCE, True, False),
    (spec(mode="Audit", signatureRepositories=["signatures"]), Mode.AUDIT, True, False),
    (spec(mode="enforce"), Mode.ENFORCE, True, False),
    (spec(mode=["Audit"]), Mode.ENFORCE, True, False),
    (spec(match={"images": ["registry.example.com/**", "nginx"]}), Mode.ENFORCE, True, True),
    (spec(match={"images": []}), Mode.ENFORCE, True, True),
    (spec(match={"image": ["registry.example.com/**"]}), Mode.ENFORCE, True, True),
    (spec(match="everything"), Mode.ENFORCE, True, True),
    (spec(match={"images": ["registry.example.com/**"], "excludeImages": [1]}), Mode.ENFORCE, True, False),
    (spec(match={"images": ["*/**"], "excludeImage": ["registry.example.com/**"]}), Mode.ENFORCE, True, True),
    (spec(match={"images": ["*/**"], "excludeImages": ["docker.io/**"], "x": 1}), Mode.ENFORCE, True, False),
    ("spec", Mode.ENFORCE, True, True),
    (None, Mode.ENFORCE, True, True),
]
