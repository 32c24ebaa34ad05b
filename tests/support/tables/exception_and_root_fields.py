"""For every field of TrustException and TrustRoot, two resources that differ only in this field, and their verdicts."""

import json
from pathlib import Path
from typing import Any, Final

from controller.base.errors import Reason, Undecided
from controller.gate.decision.report import Report
from controller.gate.root_refresh.mirror import fetch
from controller.policy.api.files import Document
from controller.policy.api.trust_root import Tuf
from controller.policy.compile.compiled import Snapshot
from controller.verify.roots import TrustedRoot, parse
from tests.support.builders.evidence import IMAGE, OTHER
from tests.support.builders.policies import LIMITS, at, exception, policy_document, snapshot_of, spec, verdict
from tests.support.servers.tuf import TufRepository
from tests.support.tables.policy_fields.case import FieldCase
from tests.support.tables.policy_fields.references import RIGHT, objects
from tests.support.tables.policy_fields.specs import BY_CI, PRIVATE, SPARE, keyless_spec

ELSEWHERE: Final = {"images": ["registry.example.com/other/**"], "namespaces": ["shop"]}
HERE: Final = {"images": ["registry.example.com/shop/**"], "namespaces": ["shop"]}


def excusing(before: dict[str, Any], after: dict[str, Any]) -> FieldCase:
    """Only the exception with the fields `after` turns the refusal of an unsigned image into a warning."""
    told = {"reason": "registry is down", "owner": "ops", "ticket": "OPS-1", "signingRequest": "shop/web"}
    return FieldCase({**before, **told}, {**after, **told}, ("Deny", "Warn"), "NoEvidence", ())


EXCEPTION_CASES: Final[dict[str, FieldCase]] = {
    "match.images": excusing({"match": ELSEWHERE}, {"match": HERE}),
    "match.namespaces": excusing({"match": {**HERE, "namespaces": ["other"]}}, {"match": HERE}),
    "match.digests": excusing({"match": {**HERE, "digests": [str(OTHER)]}}, {"match": {**HERE, "digests": [str(IMAGE)]}}),
    "policies": excusing({"policies": ["other"]}, {"policies": ["corp"]}),
    "requirements": excusing({"requirements": ["other"]}, {"requirements": ["signed"]}),
    "expiresAt": excusing({"expiresAt": at(-10)}, {"expiresAt": at(3600)}),
}
EXCEPTION_WITHOUT_CASE: Final = {
    "match": "is tested through its fields",
    "reason": "is shown in the warning",
    "owner": "is shown in the warning",
    "ticket": "is shown in the warning",
    "signingRequest": "is shown in the warning",
}


def root_case(before: dict[str, Any], after: dict[str, Any], code: str = "LogUntrusted") -> FieldCase:
    """Only the root of `after` knows the Sigstore in which the image was signed."""
    return FieldCase(before, after, ("Deny", "Allow"), code, BY_CI)


KNOWN, UNKNOWN = (json.dumps(each.document()) for each in (PRIVATE, SPARE))
URL: Final = "https://right.example"
TUF: Final = {"url": URL, "root": "right"}
IN_A_MAP: Final = {"configMapKeyRef": RIGHT}
ROOT_CASES: Final[dict[str, FieldCase]] = {
    "inline": root_case({"inline": UNKNOWN}, {"inline": KNOWN}),
    "configMapKeyRef": root_case({"configMapKeyRef": {**RIGHT, "key": "wrong"}}, IN_A_MAP),
    "configMapKeyRef.namespace": root_case({"configMapKeyRef": {**RIGHT, "namespace": "other"}}, IN_A_MAP),
    "configMapKeyRef.name": root_case({"configMapKeyRef": {**RIGHT, "name": "wrong"}}, IN_A_MAP),
    "configMapKeyRef.key": root_case({"configMapKeyRef": {**RIGHT, "key": "wrong"}}, IN_A_MAP),
    "tuf.url": root_case({"tuf": {**TUF, "url": "https://wrong.example"}}, {"tuf": TUF}, "TrustedRootUnavailable"),
    "tuf.root": root_case({"tuf": {**TUF, "root": "wrong"}}, {"tuf": TUF}, "TrustedRootUnavailable"),
}
ROOT_WITHOUT_CASE: Final = {"tuf": "is tested through its fields"}


def evaluate_exception(case: FieldCase, written: dict[str, Any], _: Path) -> Report:
    made = -86400.0  # before every time that was written when this module was read, however long the run takes
    return verdict([policy_document(spec()), exception(made=made, **written)], *case.evidence)


def evaluate_root(case: FieldCase, written: dict[str, Any], folder: Path) -> Report:
    metadata = {"name": "private"}
    root = Document({"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustRoot", "metadata": metadata, "spec": written})
    documents = (policy_document(keyless_spec()), root, *objects("configMapKeyRef", KNOWN, UNKNOWN))
    return verdict(_compiled(documents, folder, fetched="tuf" in written), *case.evidence)


def _compiled(documents: tuple[Document, ...], folder: Path, *, fetched: bool) -> Snapshot:
    if not fetched:
        return snapshot_of(*documents)
    published = {name: TufRepository(folder / name) for name in ("right", "wrong")}
    published["right"].publish(KNOWN.encode())
    published["wrong"].publish(UNKNOWN.encode())

    def mirrored(name: str, source: Tuf) -> TrustedRoot | Reason:
        """Really fetched and proved, from a directory: the host is the name of a repository, the root that of another."""
        at_url = published[source.url.removeprefix("https://").removesuffix(".example")]
        mirror = published[source.root].mirror(name, at_url.folder.as_uri())
        try:
            return parse(fetch(mirror, folder / "seen", 5, LIMITS), name, LIMITS)
        except Undecided as error:
            return error.reason

    return snapshot_of(*documents, mirrored=mirrored)
