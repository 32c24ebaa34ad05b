"""Secrets and ConfigMaps that policies refer to: which objects are read, and the result if an object is missing."""

import base64
import json
from typing import Any

import pytest

from controller.base.errors import Code
from controller.base.settings import Limits
from controller.gate.decision.report import Verdict
from controller.policy.api.files import Document, read_text
from controller.policy.compile.references import ObjectRef, find_references, keep_referenced_texts, references_of
from tests.support.builders.evidence import signature
from tests.support.builders.policies import (
    LIMITS,
    authority_for,
    config_map,
    key,
    policy_document,
    reason_codes,
    secret,
    snapshot_of,
    spec,
    trust_root,
    verdict,
)
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import PrivateSigstore, bundle_evidence
from tests.support.tables.policy_fields.specs import keyless_spec
from tests.support.tables.policy_specs import with_key

REF = {"namespace": "sec", "name": "keys", "key": "release.pem"}
SIGNED = signature(signing_key())
GOOD = secret("keys", **{"release.pem": signing_key().public_pem})
BY_SECRET = policy_document(with_key(secretKeyRef=REF))


def root_in_config_map(name: str, key: str) -> Document:
    """The TrustRoot `private`, in a ConfigMap."""
    spec = {"configMapKeyRef": {"namespace": "sec", "name": name, "key": key}}
    return Document({**trust_root("private", {}).value, "spec": spec})


def test_only_referenced_objects_are_read() -> None:
    own = policy_document(with_key(secretKeyRef={"name": "mine", "key": "k"}), "own", namespace="shop")
    root = Document(
        {**trust_root("r", {}).value, "spec": {"configMapKeyRef": {"namespace": "sec", "name": "r", "key": "k"}}}
    )
    broken = policy_document(
        {"authorities": [{"keys": [{"secretKeyRef": {"namespace": "sec", "name": "half", "key": 1}}]}]}, "half"
    )
    assert find_references([BY_SECRET, own, root, broken, GOOD], LIMITS).objects == {
        ObjectRef("Secret", "sec", "keys"),
        ObjectRef("Secret", "shop", "mine"),
        ObjectRef("ConfigMap", "sec", "r"),
        ObjectRef("Secret", "sec", "half"),
    }
    many = [policy_document(with_key(secretKeyRef={**REF, "name": f"k{number}"}), f"p{number}") for number in range(9)]
    assert len(find_references(many, Limits(referenced_objects=4)).objects) == 4


def policy_with_secrets(names: list[str], namespace: str = "", policy_name: str = "p") -> Document:
    """A policy with keys in the Secrets of these names."""
    keys = [{"secretKeyRef": {**REF, "namespace": namespace or "sec", "name": name}} for name in names]
    return policy_document(spec({"name": "release", "keys": keys}), policy_name, namespace=namespace)


def test_many_references_of_one_namespace_leave_room_for_other_policies() -> None:
    limits = Limits(referenced_objects=12, referenced_objects_per_namespace=6)
    greedy = [policy_with_secrets([f"k{number}{at}" for at in range(4)], "aaa", f"p{number}") for number in range(4)]
    own = [policy_with_secrets(["mine"], "shop"), policy_with_secrets(["corp"]), root_in_config_map("root", "r")]
    found = find_references([*greedy, *own], limits).objects
    assert {ObjectRef("Secret", "shop", "mine"), ObjectRef("Secret", "sec", "corp")} < found
    assert ObjectRef("ConfigMap", "sec", "root") in found
    assert len([ref for ref in found if ref.namespace == "aaa"]) == 6
    tight = find_references([*greedy, *own], Limits(referenced_objects=4)).objects
    assert ObjectRef("Secret", "shop", "mine") in tight, (
        "each namespace gets its first object before another gets its second"
    )
    assert len([ref for ref in tight if ref.namespace == "aaa"]) == 1


def test_each_referenced_text_has_the_size_limit_of_its_content() -> None:
    limits = Limits(key_bytes=100, keyring_bytes=200, trusted_root_bytes=300)
    ref = ObjectRef("Secret", "sec", "keys")
    ring = {"name": "ring", "openpgp": {"keyring": {"secretKeyRef": {**REF, "key": "ring"}}}}
    store = {
        "name": "pki",
        "x509": {"stores": {"ca": {"pem": {"secretKeyRef": {**REF, "key": "ca"}}}}, "identities": ["C=US"]},
    }
    written = policy_document(
        spec({"name": "release", "keys": [{"secretKeyRef": REF}, {"secretKeyRef": {**REF, "key": 1}}]}, ring, store)
    )
    assert references_of(written, limits) == {ref: {"release.pem": 100, "ring": 200, "ca": 256 * 1024}}
    assert references_of(root_in_config_map("r", "root"), limits) == {ObjectRef("ConfigMap", "sec", "r"): {"root": 300}}
    assert find_references([written], limits).cluster == references_of(written, limits)


@pytest.mark.parametrize("kind", ["Secret", "ConfigMap"])
def test_unreferenced_and_oversized_texts_are_not_kept(kind: str) -> None:
    pem = signing_key().public_pem
    ref = {"namespace": "sec", "name": "keys", "key": "release.pem"}
    corp = policy_document(with_key(**{"secretKeyRef" if kind == "Secret" else "configMapKeyRef": ref}))
    make = secret if kind == "Secret" else config_map
    longest = LIMITS.key_bytes
    for text, expected in ((pem.ljust(longest), set()), (pem.ljust(longest + 1), {Code.KEY_UNAVAILABLE})):
        whole = make("keys", **{"release.pem": text, "other": "x" * 1000})
        (keys,) = references_of(corp, LIMITS).values()
        parts = keep_referenced_texts(whole.value, keys, secret=kind == "Secret")
        assert len(str(parts)) < (1000 if expected else len(str(whole.value)) - 1000)
        report = verdict([corp, Document({**whole.value, **parts})], SIGNED)
        assert reason_codes(report) == expected
        if expected:
            message = f"{kind} sec/keys is too long in the key release.pem: expected at most {longest} bytes"
            assert message in str(report.policies[0].requirements[0].reason)


def test_a_namespaced_policy_cannot_refer_to_another_namespace() -> None:
    """Row 21: the object is not fetched, and it is not used even if it is among the documents."""
    foreign = policy_document(with_key(secretKeyRef=REF), "own", namespace="shop")
    assert find_references([foreign], LIMITS).objects == frozenset()
    report = verdict([foreign, GOOD], SIGNED)
    assert report.verdict is Verdict.DENY
    assert "can only refer to objects in its own namespace" in str(report.policies[0].reason)


@pytest.mark.parametrize(
    ("documents", "found"),
    [
        ((), "Secret sec/keys not found"),
        ((config_map("keys", **{"release.pem": signing_key().public_pem}),), "Secret sec/keys not found"),
        ((secret("keys", other=signing_key().public_pem),), "Secret sec/keys has no text in this key"),
        ((secret("keys", **{"release.pem": "hush"}),), "key release.pem of Secret sec/keys"),
    ],
)
@pytest.mark.parametrize("mode", ["Deny", "Warn"])
def test_a_missing_key_makes_the_result_unknown_and_on_unavailable_does_not_apply(
    documents: tuple[Document, ...], found: str, mode: str
) -> None:
    report = verdict([policy_document({**with_key(secretKeyRef=REF), "onUnavailable": mode}), *documents], SIGNED)
    assert (report.verdict, report.undecided) == (Verdict.DENY, True)
    assert reason_codes(report) == {Code.KEY_UNAVAILABLE}
    assert found in str(report.policies[0].requirements[0].reason)
    assert "hush" not in str(report)  # a message never contains the content of a Secret


def test_the_other_keys_and_authorities_still_count() -> None:
    both = spec({"name": "release", "keys": [{"secretKeyRef": REF}, key("next")]})
    by_next, by_untrusted = signature(signing_key("next")), signature(signing_key("foreign"))
    assert verdict(policy_document(both), by_next).verdict is Verdict.ALLOW
    refused = verdict(policy_document(both), by_untrusted)
    assert (refused.verdict, reason_codes(refused)) == (Verdict.DENY, {Code.KEY_UNAVAILABLE})
    either = [{"name": "signed", "signature": {"of": ["gone", "release"]}}]
    gone = {"name": "gone", "keys": [{"secretKeyRef": REF}]}
    assert verdict(policy_document(spec(gone, authority_for("release"), require=either)), SIGNED).verdict is Verdict.ALLOW


def test_a_changed_secret_is_another_snapshot_and_an_unrelated_key_is_not() -> None:
    first = snapshot_of(BY_SECRET, GOOD)
    same = secret("keys", **{"release.pem": signing_key().public_pem, "unrelated": "x"})
    assert snapshot_of(BY_SECRET, same).fingerprint == first.fingerprint
    assert snapshot_of(BY_SECRET, GOOD, secret("another", x="y")).fingerprint == first.fingerprint
    changed = secret("keys", **{"release.pem": signing_key("next").public_pem})
    assert snapshot_of(BY_SECRET, changed).fingerprint != first.fingerprint
    assert snapshot_of(BY_SECRET).fingerprint != first.fingerprint
    assert verdict([BY_SECRET, GOOD], SIGNED).verdict is Verdict.ALLOW
    assert reason_codes(verdict([BY_SECRET, changed], SIGNED)) == {Code.WRONG_KEY}


def test_a_trust_root_in_a_config_map() -> None:
    sigstore = PrivateSigstore("mapped")
    root = root_in_config_map("roots", "root")
    by_ci = bundle_evidence(sigstore.sign_statement())
    corp = policy_document(keyless_spec())
    content = json.dumps(sigstore.document())
    assert verdict([corp, root, config_map("roots", root=content)], by_ci).verdict is Verdict.ALLOW
    for documents in (
        [corp, root],
        [corp, root, config_map("roots", root="{")],
        [corp, root, config_map("roots", other="x")],
    ):
        assert reason_codes(verdict(documents, by_ci)) == {Code.ROOT_UNAVAILABLE}


def test_the_string_data_of_a_secret_overwrites_its_data_as_in_a_cluster() -> None:
    def secret_with(data: str, string_data: str) -> Document:
        encoded = base64.b64encode(signing_key(data).public_pem.encode()).decode()
        head = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "keys", "namespace": "sec"}}
        texts = {"data": {"release.pem": encoded}, "stringData": {"release.pem": signing_key(string_data).public_pem}}
        return Document(head | texts)

    assert verdict([BY_SECRET, secret_with(data="other", string_data="release")], SIGNED).verdict is Verdict.ALLOW
    assert verdict([BY_SECRET, secret_with(data="release", string_data="other")], SIGNED).verdict is Verdict.DENY


def test_a_policy_directory_may_contain_secrets_and_config_maps() -> None:
    text = "apiVersion: v1\nkind: Secret\nmetadata: {name: keys, namespace: sec}\nstringData: {release.pem: |\n  PEM}\n"
    pem = json.dumps(signing_key().public_pem)
    (found,) = read_text(text.replace("|\n  PEM", pem).encode(), "secret.yaml", LIMITS)
    assert verdict([BY_SECRET, found], SIGNED).verdict is Verdict.ALLOW
    binary: dict[str, Any] = dict(config_map("keys").value)
    binary["binaryData"] = {"release.pem": base64.b64encode(signing_key().public_pem.encode()).decode()}
    by_map = policy_document(with_key(configMapKeyRef=REF))
    assert verdict([by_map, Document(binary)], SIGNED).verdict is Verdict.ALLOW


def test_an_object_without_a_namespace_is_refused() -> None:
    with pytest.raises(Exception, match=r"metadata\.namespace is missing"):
        read_text(b"apiVersion: v1\nkind: Secret\nmetadata: {name: keys}\n", "secret.yaml", LIMITS)
