"""The variables of expressions, and their types for the checker.

Structured variables are declared field by field (`image.tag`), so that a misspelled field is found when the policy is
applied.

A table maps names to types. `dyn` is any JSON value, `map` a map of strings, `list` a list of strings, and `subjects` the
list of subjects of an in-toto statement. `compile_expression` takes `CONDITION`, or a table for validations.
"""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

IMAGE: Final[Mapping[str, str]] = MappingProxyType(
    {
        "image.name": "string",
        "image.registry": "string",
        "image.repository": "string",
        "image.tag": "string",
        "image.digest": "string",
    }
)
"""The image that is evaluated."""
ADMISSION_CONTEXT: Final[Mapping[str, str]] = MappingProxyType(
    {
        "object": "dyn",
        "namespace.name": "string",
        "namespace.labels": "map",
        "namespace.annotations": "map",
        "request.operation": "string",
        "request.name": "string",
        "request.namespace": "string",
        "request.subResource": "string",
        "request.dryRun": "bool",
        "request.kind.group": "string",
        "request.kind.kind": "string",
        "request.userInfo.username": "string",
        "request.userInfo.groups": "list",
    }
)
"""Where the image is used: the Kubernetes object, its namespace, and the admission request."""
NOW: Final[Mapping[str, str]] = MappingProxyType({"now": "timestamp"})
SIGNER: Final[Mapping[str, str]] = MappingProxyType(
    {
        "signer.authority": "string",
        "signer.identity": "string",
        "signer.issuer": "string",
        "signer.key": "string",
        "signer.claims": "map",
    }
)
"""The verified signer of a signature or statement."""
STATEMENT: Final[Mapping[str, str]] = MappingProxyType(
    {
        "statement.type": "string",
        "statement.predicateType": "string",
        "statement.subject": "subjects",
        "predicate": "dyn",
        **SIGNER,
    }
)
"""A verified in-toto statement, and its signer."""
CONDITION: Final[Mapping[str, str]] = MappingProxyType({**IMAGE, **ADMISSION_CONTEXT, **NOW})
"""The variables of a match condition."""
VALIDATION: Final[Mapping[str, str]] = MappingProxyType({**CONDITION, **STATEMENT})
"""The variables of a validation of a statement."""
SIGNATURE_VALIDATION: Final[Mapping[str, str]] = MappingProxyType({**CONDITION, **SIGNER})
"""The variables of a validation of a signature."""
CONFIG_VALIDATION: Final[Mapping[str, str]] = MappingProxyType(
    {**CONDITION, "config.labels": "map", "config.user": "string", "config.created": "timestamp"}
)
"""The variables of a validation of an image's configuration."""
