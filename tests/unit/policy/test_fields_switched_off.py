"""Each field is disabled in turn, and then the test case of this field must fail (rule 3).

The switch is between validation and evaluation: the document has the field, and its shape and its rules are
checked. Only then is the policy compiled with the same value of the field in every policy: its default, or
`SAME`. This finds a case that passes only because of a refusal by `policy.rules`, or because of another field.
"""

import importlib
import itertools
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import pytest
from pydantic import BaseModel, TypeAdapter

from controller.base.errors import Code
from controller.gate.decision.report import Report
from controller.policy.api.exception import TrustExceptionSpec
from controller.policy.api.resources import Spec
from controller.policy.api.trust_root import TrustRootSpec
from tests.support.builders.policies import at, key, reason_codes
from tests.support.signers import aws_signer, openpgp
from tests.support.signers.authorities import ISSUER, SUBJECT
from tests.support.tables import exception_and_root_fields, policy_fields
from tests.support.tables.policy_fields import KINDS
from tests.support.tables.policy_fields.case import FieldCase, evaluate, holds
from tests.support.tables.policy_fields.documents import SHOP
from tests.support.tables.policy_fields.references import RIGHT
from tests.support.tables.policy_fields.specs import ACME, ANCHOR, CLOCK, identity, pem
from tests.support.tables.policy_specs import fields

ALWAYS: Final = at(3600)
SAME: Final[dict[str, Any]] = {
    # Values of required fields: match everything, or fit the evidence of the cases.
    "match.images": ["*/**"],
    "matchConditions.expression": "true",
    "matchExpressions.key": "tier",
    "matchExpressions.operator": "Exists",
    "keyless.trustRoot": "private",
    "keyless.identities": [identity()],
    "x509.identities": [ACME],
    "attestation.predicateType": "slsaprovenance1",
    "validations.expression": "true",
    "config.validations": [{"expression": "true"}],
    "provenance.builders": ["https://**"],
    "source.repository": SHOP,
    "ignore.id": "CVE-2026-1",
    "ignore.until": ALWAYS,
    "ignore.package": "pkg:npm/express",
    "vex.of": ["security"],
    "knownSigners.signer": SUBJECT,
    "knownSigners.issuer": ISSUER,
    "namespaceModes.namespaces": ["shop"],
    "namespaceModes.mode": "Audit",
    "match.namespaces": ["*"],
    "policies": ["*"],
    "requirements": ["*"],
    "expiresAt": ALWAYS,
    # At least one of these fields is needed; without it there is no trusted signer.
    "authorities.keys": [key()],
    "keys.pem": key()["pem"],
    "keys.kms": "hashivault://release",
    "x509.signingProfiles": [aws_signer.PROFILE],
    "keyring.armored": openpgp.armored(openpgp.openpgp_key()),
    "ca.pem": ANCHOR["pem"],
    "signingAuthority.pem": ANCHOR["pem"],
    "tsa.pem": pem(CLOCK.root)["pem"],
    "issuer.exact": ISSUER,
    "issuer.glob": "https://token.*.com",
    "issuer.regex": "https://token.*",
    "subject.exact": SUBJECT,
    "subject.glob": "https://github.com/acme/shop/.github/workflows/*@refs/heads/main",
    "subject.regex": "https://github[.]com/acme/.*",
    "claimPatterns.name": "sourceRepositoryRef",
    "claimPatterns.glob": "refs/tags/v*",
    "claimPatterns.regex": "refs/tags/v.*",
    "inline": exception_and_root_fields.KNOWN,
    "secretKeyRef": RIGHT,
    "configMapKeyRef": RIGHT,
    **{f"{kind}.{name}": value for kind in ("secretKeyRef", "configMapKeyRef") for name, value in RIGHT.items()},
    "tuf.url": exception_and_root_fields.URL,
    "tuf.root": "right",
    # Names that other fields refer to: fixed by position.
    "authorities.name": ["release", "ci", "security"],
    "require.name": ["first", "second"],
    # Required texts for readers.
    "matchConditions.name": "another",
    "reason": "another",
}
ANOTHER_KIND: Final = {f"require.{kind}" for kind in KINDS}
"""Without one of these fields, its requirement is empty; the requirement of the other policy is of another kind."""


@dataclass(frozen=True)
class Subject:
    """A kind of resource: its fields, their cases, a function that evaluates a case, and the compiler function."""

    model: type[BaseModel]
    cases: Mapping[str, FieldCase]
    without_case: Mapping[str, str]
    evaluate: Callable[[FieldCase, dict[str, Any], Path], Report]
    module: str
    function: str


def evaluate_policy(case: FieldCase, written: dict[str, Any], _: Path) -> Report:
    return evaluate(case, written)


_compile = "controller.policy.compile"
SUBJECTS: Final = {
    "policy": Subject(
        Spec, policy_fields.CASES, policy_fields.WITHOUT_CASE, evaluate_policy, f"{_compile}.policy", "_compile"
    ),
    "exception": Subject(
        TrustExceptionSpec,
        exception_and_root_fields.EXCEPTION_CASES,
        exception_and_root_fields.EXCEPTION_WITHOUT_CASE,
        exception_and_root_fields.evaluate_exception,
        f"{_compile}.exceptions",
        "_compile",
    ),
    "root": Subject(
        TrustRootSpec,
        exception_and_root_fields.ROOT_CASES,
        exception_and_root_fields.ROOT_WITHOUT_CASE,
        exception_and_root_fields.evaluate_root,
        f"{_compile}.roots",
        "_read_source",
    ),
}
CASES: Final = [pytest.param(kind, path, id=f"{kind} {path}") for kind, of in SUBJECTS.items() for path in of.cases]
NOT_EVALUATED: Final = [
    pytest.param(kind, path, id=f"{kind} {path}")
    for kind, of in SUBJECTS.items()
    for path, why in of.without_case.items()
    if why != "is tested through its fields"
]


class Switch:
    """Sets field `path` of a spec to its neutral value; `used` counts the replaced values."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.used = 0

    def off(self, part: Any, path: Sequence[str], place: int = 0) -> Any:
        """Return `part` with the neutral value in the field at `path`, wherever the field is set."""
        if isinstance(part, tuple):
            return tuple(self.off(item, path, index) for index, item in enumerate(part))
        if not isinstance(part, BaseModel):
            return part
        name = next(name for name, info in type(part).model_fields.items() if info.alias == path[0])
        if name not in part.model_fields_set:
            return part
        written = getattr(part, name)
        inner = self.off(written, path[1:]) if path[1:] else self._same(type(part), name, place)
        self.used += inner != written
        return part.model_copy(update={name: inner})

    def _same(self, model: type[BaseModel], name: str, place: int) -> Any:
        info = model.model_fields[name]
        ends = [end for end in SAME if f".{self.path}".endswith(f".{end}")]
        if ends:
            value = SAME[max(ends, key=len)]
            value = value[place] if self.path.endswith(".name") and isinstance(value, list) else value
            return TypeAdapter[Any](info.annotation or Any).validate_python(value)
        assert not info.is_required(), f"add the neutral value of {self.path} to SAME"
        return info.get_default(call_default_factory=True)


def switched_off(of: Subject, path: str, monkeypatch: pytest.MonkeyPatch) -> Switch:
    module, switch = importlib.import_module(of.module), Switch(path)
    real = getattr(module, of.function)

    def blind(resource: Any, *rest: Any) -> Any:
        if resource.metadata.name == "cover":
            return real(resource, *rest)
        return real(resource.model_copy(update={"spec": switch.off(resource.spec, path.split("."))}), *rest)

    monkeypatch.setattr(module, of.function, blind)
    return switch


def reports(of: Subject, case: FieldCase, folder: Path) -> tuple[Report, Report]:
    (folder / "before").mkdir(parents=True)
    (folder / "after").mkdir()
    return of.evaluate(case, case.before, folder / "before"), of.evaluate(case, case.after, folder / "after")


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "path"), CASES)
def test_the_case_of_a_field_fails_while_the_field_is_disabled(
    kind: str, path: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    of = SUBJECTS[kind]
    case = of.cases[path]
    with monkeypatch.context() as patch:
        switch = switched_off(of, path, patch)
        before, after = reports(of, case, tmp_path / "own")
        assert switch.used, "no policy of the case sets the field"
        assert not holds(case, before, after), f"{path} is disabled, and its case does not fail"
        assert before.verdict is after.verdict or path in ANOTHER_KIND, "a disabled field makes no difference"
        ours = {Code.INTERNAL, Code.INVALID_POLICY} - {case.code}
        assert not ours & (reason_codes(before) | reason_codes(after)), "the switch broke the policy"
        for other in unaffected(of, path):
            assert holds(other, *reports(of, other, tmp_path / "other")), "the switch turned off more than this field"


def unaffected(of: Subject, path: str) -> tuple[FieldCase, ...]:
    """Return the next case that does not set the field; none if every case sets it."""
    names = [*of.cases]
    start = names.index(path)
    others = (of.cases[name] for name in names[start + 1 :] + names[:start])
    return tuple(itertools.islice((case for case in others if not writes(case, path)), 1))


def writes(case: FieldCase, path: str) -> bool:
    return any(_stands(written, path.split(".")) for written in (case.before, case.after))


def _stands(written: Any, path: Sequence[str]) -> bool:
    if isinstance(written, list):
        return any(_stands(item, path) for item in written)
    if not path:
        return True
    return isinstance(written, dict) and path[0] in written and _stands(written[path[0]], path[1:])


@pytest.mark.parametrize(("kind", "path"), NOT_EVALUATED)
def test_a_field_without_effect_changes_no_verdict(
    kind: str, path: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    of = SUBJECTS[kind]
    written = [case for case in of.cases.values() if writes(case, path)]
    switch = switched_off(of, path, monkeypatch)
    for number, case in enumerate(written):
        assert holds(case, *reports(of, case, tmp_path / str(number))), f"{path} has an effect, but no case"
    assert switch.used, "no case writes it"


@pytest.mark.parametrize("kind", ["exception", "root"])
def test_every_field_has_a_case(kind: str) -> None:
    """`policy_fields` checks the same for the fields of policies."""
    of = SUBJECTS[kind]
    assert set(fields(of.model)) == set(of.cases) | set(of.without_case)
    assert not set(of.cases) & set(of.without_case)


@pytest.mark.parametrize("kind", ["exception", "root"])
def test_each_case_changes_the_verdict_as_expected(kind: str, tmp_path: Path) -> None:
    of = SUBJECTS[kind]
    for path, case in of.cases.items():
        assert holds(case, *reports(of, case, tmp_path / path)), path
