"""The compilation of `namespaceModes`."""

from itertools import permutations, product
from typing import Any

import pytest

from controller.policy.api.field_types import Mode, describe_modes
from controller.policy.compile.compiled import CompiledPolicy
from tests.support.builders.policies import policy_document, snapshot_of, spec
from tests.support.signers import pki
from tests.support.tables.policy_fields.specs import ACME, pem


def compiled(written: dict[str, Any], namespace: str = "") -> CompiledPolicy:
    (policy,) = snapshot_of(policy_document(written, namespace=namespace)).policies
    return policy


def in_dev(mode: str) -> list[dict[str, Any]]:
    return [{"namespaces": ["dev"], "mode": mode}]


def effects(policy: CompiledPolicy) -> object:
    limits = [
        (each.ceiling, each.on_missing, each.on_failure, each.enforced_missing, each.enforced_failure)
        for each in policy.requirements
    ]
    return policy.mode, policy.on_unavailable, policy.enforced_unavailable, policy.new_signers, policy.would_pin, limits


@pytest.mark.parametrize(("mode", "other"), list(permutations([mode.value for mode in Mode], 2)))
@pytest.mark.parametrize("on_unavailable", ["Deny", "Warn"])
def test_a_policy_has_the_effects_of_the_mode_of_its_namespace(mode: str, other: str, on_unavailable: str) -> None:
    findings = ("Deny", "Warn", "Ignore")
    choices = product((None, "Audit"), findings, findings)
    require: list[dict[str, object]] = [
        {"name": f"r{number}", "sbom": {}, "onMissing": on_missing, "onFailure": on_failure, "mode": own_mode}
        for number, (own_mode, on_missing, on_failure) in enumerate(choices)
    ]
    written = spec(require=require, onUnavailable=on_unavailable)
    varying = compiled({**written, "mode": mode, "namespaceModes": in_dev(other)})
    assert varying.invalid_reason is None
    for namespace, its_mode in (("shop", mode), ("dev", other)):
        assert effects(varying.in_namespace(namespace)) == effects(compiled({**written, "mode": its_mode}))


def test_a_policy_must_be_valid_for_its_strictest_mode() -> None:
    x509 = {"level": "Audit", "stores": {"ca": pem(pki.root())}, "identities": [ACME]}
    untrusting = spec({"name": "release", "x509": x509}, mode="Warn")
    assert compiled(untrusting).invalid_reason is None
    assert "accepts untrusted signers" in str(compiled({**untrusting, "namespaceModes": in_dev("Enforce")}).invalid_reason)

    warning = spec(mode="Audit", require=[{"name": "signed", "signature": {}, "mode": "Warn"}])
    assert "is stricter" in str(compiled(warning).invalid_reason)
    assert compiled({**warning, "namespaceModes": in_dev("Enforce")}).invalid_reason is None


@pytest.mark.parametrize(
    ("entries", "namespace", "problem", "mode"),
    [
        ([*in_dev("Warn"), *in_dev("Audit")], "", "namespaceModes[1].namespaces[0]: occurs twice", Mode.WARN),
        ([{"namespaces": ["prod-*"], "mode": "Enforce"}], "", "namespaceModes[0].namespaces[0]", Mode.ENFORCE),
        ([{"namespaces": [], "mode": "Warn"}], "", "namespaceModes[0].namespaces", Mode.WARN),
        (in_dev("enforce"), "", "namespaceModes[0].mode", Mode.ENFORCE),
        ({"dev": "Warn"}, "", "namespaceModes", Mode.ENFORCE),
        (in_dev("Warn"), "dev", "only a ClusterTrustPolicy", Mode.WARN),
    ],
)
def test_invalid_modes_leave_the_strictest_everywhere(entries: object, namespace: str, problem: str, mode: Mode) -> None:
    policy = compiled(spec(mode="Audit", namespaceModes=entries), namespace)
    assert problem in str(policy.invalid_reason)
    assert policy.modes == {mode}


def test_many_namespaces_are_counted() -> None:
    modes = {**dict.fromkeys("abcd", "Audit"), "staging": "Warn", "dev": "Warn"}
    assert describe_modes(modes) == "Warn in dev, staging; Audit in 4 namespaces"
