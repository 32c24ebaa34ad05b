"""Cases for expressions, image configurations, stored documents, tags and cloud services."""

from typing import Any

from controller.gate.admission.subject import Workload
from controller.policy.compile.kms import kms_documents
from controller.policy.predicates.image_config import ImageConfig
from controller.verify.formats.notation import JWS
from tests.support.builders import scans
from tests.support.builders.evidence import IMAGE, OTHER, image_bundle
from tests.support.builders.policies import (
    spec,
)
from tests.support.signers import aws_signer, notation
from tests.support.signers.keys import signing_key
from tests.support.tables.policy_fields.case import FieldCase
from tests.support.tables.policy_fields.documents import ANY_BUILDER, MADE, SLSA_1, billed
from tests.support.tables.policy_fields.specs import authority_of, require_field, selecting, signature_field

CASES: dict[str, FieldCase] = {}
POD_OBJECT = {"kind": "Pod", "metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web"}]}}
ADMITTED = {"workload": Workload("shop", {"app": "web"}, "Pod", object=POD_OBJECT)}


def conditional(*expressions: str) -> dict[str, Any]:
    conditions = [{"name": f"c{number}", "expression": text} for number, text in enumerate(expressions)]
    return spec(**selecting({"matchConditions": conditions}))


def validated(*rules: dict[str, Any]) -> dict[str, Any]:
    return spec(require=[{"name": "built", "attestation": {"predicateType": SLSA_1, "validations": list(rules)}}])


BY_BUILDER = {
    "expression": "predicate.runDetails.builder.id.startsWith('https://github.com/slsa-framework/')",
    "message": "built by somebody else",
}
CASES |= {
    "match.matchConditions": FieldCase(
        conditional(), conditional("namespace.labels.tier == 'dev'"), ("Deny", "Allow"), "NoEvidence", (), ADMITTED
    ),
    "match.matchConditions.expression": FieldCase(
        conditional("object.metadata.labels.app == 'web'"),
        conditional("object.metadata.labels.app == 'db'"),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
        ADMITTED,
    ),
    "require.attestation.validations": FieldCase(
        validated(), validated({"expression": "false"}), ("Allow", "Deny"), "ValidationFailed", (MADE,)
    ),
    "require.attestation.validations.expression": FieldCase(
        validated(BY_BUILDER),
        validated({**BY_BUILDER, "expression": "predicate.runDetails.builder.id == 'https://builder.example'"}),
        ("Allow", "Deny"),
        "ValidationFailed",
        (MADE,),
    ),
}


def with_config_rule(*expressions: str) -> dict[str, Any]:
    return spec(
        **require_field(
            {"name": "built", "config": {"validations": [{"expression": each, "message": "no"} for each in expressions]}}
        )
    )


AS_ROOT = {"config": ImageConfig(OTHER, {}, "root", None)}
NOT_ROOT = "config.user != 'root'"
CASES |= {
    "require.signature.minAge": FieldCase(
        spec(**signature_field()), spec(**signature_field(minAge="1h")), ("Allow", "Deny"), "TimeNotProven"
    ),
    "require.signature.signedName": FieldCase(
        spec(**signature_field()),
        spec(**signature_field(signedName="Repository")),
        ("Allow", "Deny"),
        "NameNotSigned",
        (image_bundle(signing_key()),),
    ),
    "require.signature.validations": FieldCase(
        spec(**signature_field()),
        spec(**signature_field(validations=[{"expression": "false"}])),
        ("Allow", "Deny"),
        "ValidationFailed",
    ),
    "require.signature.validations.expression": FieldCase(
        spec(**signature_field(validations=[{"expression": "signer.key != ''", "message": "no"}])),
        spec(**signature_field(validations=[{"expression": "signer.identity != ''", "message": "no"}])),
        ("Allow", "Deny"),
        "ValidationFailed",
    ),
    "require.config": FieldCase(
        spec(**require_field({"name": "built", "digests": [str(IMAGE)]})),
        with_config_rule(NOT_ROOT),
        ("Allow", "Deny"),
        "WrongConfig",
        (),
        AS_ROOT,
    ),
    "require.config.validations": FieldCase(
        with_config_rule("true"), with_config_rule("true", NOT_ROOT), ("Allow", "Deny"), "WrongConfig", (), AS_ROOT
    ),
    "require.config.validations.expression": FieldCase(
        with_config_rule("true"), with_config_rule(NOT_ROOT), ("Allow", "Deny"), "WrongConfig", (), AS_ROOT
    ),
}


def stored_as_spec(kind: str, way: str, **rule: Any) -> dict[str, Any]:
    return spec(require=[{"name": "stored", "onMissing": "Deny", kind: {**rule, "storedAs": [way]}}])


for _kind, _rule, _document in (
    ("attestation", {"predicateType": SLSA_1}, MADE),
    ("provenance", {"builders": ANY_BUILDER}, MADE),
    ("sbom", {}, billed()[1]),
    ("vulnerabilities", {}, scans.scan()),
):
    CASES[f"require.{_kind}.storedAs"] = FieldCase(
        stored_as_spec(_kind, "Attestation", **_rule),
        stored_as_spec(_kind, "SignedIndex", **_rule),
        ("Allow", "Deny"),
        "NoEvidence",
        (_document,),
    )
_WARNS_IN_SHOP = spec(namespaceModes=[{"namespaces": ["shop"], "mode": "Warn"}])
for _path, _enforces in {
    "namespaceModes": spec(),
    "namespaceModes.namespaces": spec(namespaceModes=[{"namespaces": ["dev"], "mode": "Warn"}]),
    "namespaceModes.mode": spec(namespaceModes=[{"namespaces": ["shop"], "mode": "Enforce"}]),
}.items():
    CASES[_path] = FieldCase(_enforces, _WARNS_IN_SHOP, ("Deny", "Warn"), "NoEvidence", ())
CASES["unsafeKeepTag"] = FieldCase(
    spec(), spec(unsafeKeepTag={"reason": "preloaded"}), ("Deny", "Allow"), "NotPinned", context={"unpinned": True}
)
CASES["authorities.keys.kms"] = FieldCase(
    spec(authority_of({"kms": "hashivault://foreign"})),
    spec(authority_of({"kms": "hashivault://release"})),
    ("Deny", "Allow"),
    "WrongKey",
    context={
        "documents": kms_documents({f"hashivault://{name}": signing_key(name).public_pem for name in ("foreign", "release")})
    },
)
CASES["authorities.x509.signingProfiles"] = FieldCase(
    spec(aws_signer.profile_authority(aws_signer.OTHER_ACCOUNT, revocation="Skip")),
    spec(aws_signer.profile_authority(revocation="Skip")),
    ("Deny", "Allow"),
    "WrongSubject",
    (notation.envelope_evidence(JWS, aws_signer.certificate(), aws_signer.envelope_spec()),),
)
