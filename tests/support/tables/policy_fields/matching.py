"""Cases for the mode of a policy and for `match`."""

from controller.base.model.reference import Repository
from controller.gate.decision.findings import Findings, PlatformFindings
from tests.support.builders.evidence import OTHER, signature
from tests.support.builders.policies import (
    spec,
)
from tests.support.signers.keys import signing_key
from tests.support.tables.policy_fields.case import FieldCase
from tests.support.tables.policy_fields.specs import AWAY, LABELED, SIGNED, selecting

CASES: dict[str, FieldCase] = {
    "signatureRepositories": FieldCase(
        spec(),
        spec(signatureRepositories=["signatures.example.com/all"]),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
        {"further": {Repository.parse("signatures.example.com/all"): SIGNED}},
    ),
    "mode": FieldCase(
        spec(message="Ask #platform", helpUrl="https://wiki.example.com/signing"),
        spec(message="Ask #platform", helpUrl="https://wiki.example.com/signing", mode="Audit"),
        ("Deny", "Audit"),
        "WrongKey",
        (signature(signing_key("foreign")),),
    ),
    "onUnavailable": FieldCase(spec(), spec(onUnavailable="Warn"), ("Deny", "Warn"), "Unreachable", (), {"gaps": [AWAY]}),
    "platforms": FieldCase(
        spec(),
        spec(platforms="Each"),
        ("Allow", "Deny"),
        "NoEvidence",
        SIGNED,
        {"children": [OTHER], "platforms": [PlatformFindings("linux/arm64", Findings(OTHER))]},
    ),
    "match.images": FieldCase(
        spec(**selecting({"images": ["*/**"]})),
        spec(**selecting({"images": ["other.example.com/**"]})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
    ),
    "match.excludeImages": FieldCase(
        spec(),
        spec(**selecting({"excludeImages": ["registry.example.com/shop/we*"]})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
    ),
    "match.namespaceSelector": FieldCase(
        spec(),
        spec(**selecting({"namespaceSelector": {"matchLabels": {"tier": "dev"}}})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
    ),
    "match.namespaceSelector.matchLabels": FieldCase(
        spec(**selecting({"namespaceSelector": {"matchLabels": {"tier": "prod"}}})),
        spec(**selecting({"namespaceSelector": {"matchLabels": {"tier": "dev"}}})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
    ),
    "match.namespaceSelector.matchExpressions": FieldCase(
        spec(**selecting({"namespaceSelector": {"matchExpressions": []}})),
        spec(**selecting({"namespaceSelector": {"matchExpressions": [{"key": "tier", "operator": "DoesNotExist"}]}})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
    ),
    "match.namespaceSelector.matchExpressions.key": FieldCase(
        spec(**selecting({"namespaceSelector": {"matchExpressions": [{"key": "tier", "operator": "Exists"}]}})),
        spec(**selecting({"namespaceSelector": {"matchExpressions": [{"key": "level", "operator": "Exists"}]}})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
    ),
    "match.namespaceSelector.matchExpressions.operator": FieldCase(
        spec(
            **selecting({"namespaceSelector": {"matchExpressions": [{"key": "tier", "operator": "In", "values": ["prod"]}]}})
        ),
        spec(
            **selecting(
                {"namespaceSelector": {"matchExpressions": [{"key": "tier", "operator": "NotIn", "values": ["prod"]}]}}
            )
        ),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
    ),
    "match.namespaceSelector.matchExpressions.values": FieldCase(
        spec(
            **selecting({"namespaceSelector": {"matchExpressions": [{"key": "tier", "operator": "In", "values": ["prod"]}]}})
        ),
        spec(
            **selecting({"namespaceSelector": {"matchExpressions": [{"key": "tier", "operator": "In", "values": ["dev"]}]}})
        ),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
    ),
    "match.objectSelector": FieldCase(
        spec(),
        spec(**selecting({"objectSelector": {"matchLabels": {"app": "db"}}})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
        LABELED,
    ),
    "match.objectSelector.matchLabels": FieldCase(
        spec(**selecting({"objectSelector": {"matchLabels": {"app": "web"}}})),
        spec(**selecting({"objectSelector": {"matchLabels": {"app": "db"}}})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
        LABELED,
    ),
    "match.objectSelector.matchExpressions": FieldCase(
        spec(**selecting({"objectSelector": {}})),
        spec(**selecting({"objectSelector": {"matchExpressions": [{"key": "app", "operator": "DoesNotExist"}]}})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
        LABELED,
    ),
    "match.objectSelector.matchExpressions.key": FieldCase(
        spec(**selecting({"objectSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]}})),
        spec(**selecting({"objectSelector": {"matchExpressions": [{"key": "part", "operator": "Exists"}]}})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
        LABELED,
    ),
    "match.objectSelector.matchExpressions.operator": FieldCase(
        spec(**selecting({"objectSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]}})),
        spec(**selecting({"objectSelector": {"matchExpressions": [{"key": "app", "operator": "DoesNotExist"}]}})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
        LABELED,
    ),
    "match.objectSelector.matchExpressions.values": FieldCase(
        spec(**selecting({"objectSelector": {"matchExpressions": [{"key": "app", "operator": "In", "values": ["web"]}]}})),
        spec(**selecting({"objectSelector": {"matchExpressions": [{"key": "app", "operator": "In", "values": ["db"]}]}})),
        ("Deny", "Allow"),
        "NoEvidence",
        (),
        LABELED,
    ),
}
