"""Translates the attestors (trusted signers) of Kyverno's `verifyImages` into authorities and quorums.

Kyverno says "`count` of these entries must sign", and an entry may be such a set again. Sigward has only flat requirements,
all of which must pass. So a set becomes a list of `Quorum`s, which the caller turns into requirements:

    entries a, b           ->  [1 of a], [1 of b]
    count 2 of a, b, c     ->  [2 of a, b, c]

A `Node` is a field of the Kyverno document. `draft` is the Sigward policy that is being built, and `run` collects the notes
of the import for the user. A *blocked* draft refuses every image, because one of its checks could not be translated.

The meaning of the fields is from kyverno, api/kyverno/v1/image_verification_types.go.
"""

from typing import Final

from msgspec import Struct

from controller.tools.importers import signers, sigstore
from controller.tools.importers.kyverno import keys as kyverno_keys
from controller.tools.importers.source import Node
from controller.tools.importers.translation import Draft, Json, Translation, UntranslatableError
from controller.verify.certificates import FULCIO_CLAIMS

_CLAIMS: Final = {
    **{name.lower(): name for name in FULCIO_CLAIMS},
    **{f"1.3.6.1.4.1.57264.1.{number}": name for name, number in FULCIO_CLAIMS.items()},
}
"""Sigward's name of each extension of Fulcio's certificates, by its name in lower case and by its OID."""


class Quorum(Struct, frozen=True):
    """`count` of the authorities `names` must sign, with these annotations."""

    names: list[str]
    count: int
    annotations: dict[str, str]


def quorums(
    run: Translation, draft: Draft, check: Node, attestors: Node, context: Node, *, for_attestation: bool = False
) -> list[Quorum]:
    """Translate a set of attestors of the item `check` of `verifyImages`. All results must be met.

    Without `count`, all entries must sign. `context` has the rule's variables.

    For a signature, Kyverno makes an entry of every key in `publicKeys` (`ExpandStaticKeys`). For an attestation it does
    not, and reads only the first key.
    """
    count, entries = attestors["count"].count(), attestors["entries"].required()  # an absent `count` is read as 0
    members: list[list[Quorum]] = []
    for entry in entries:
        # `attempt` catches and reports an `UntranslatableError`. With `count`, the entry is only an alternative, and is left
        # out. Without `count`, the entry must sign, so the draft is blocked.
        drafts_to_block = [] if count else [draft]
        with run.attempt(entry, *drafts_to_block):
            if entry["attestor"]:
                members.append(quorums(run, draft, check, entry["attestor"], context, for_attestation=for_attestation))
                continue
            # The annotations of an entry replace those of the item (`buildCosignVerifier`).
            annotations = constants(entry["annotations"]) or constants(check["annotations"])
            check["annotations"].mark_read()
            is_notary = check["type"].text() == "Notary"
            for name, authority in _authorities(run, draft, entry, context, is_notary=is_notary, one_key=for_attestation):
                # `trust` adds the authority to the policy, and returns the name that it has there.
                members.append([Quorum([draft.trust(name, authority)], count=1, annotations=annotations)])
    return combine_members(run, entries, members, count)


def combine_members(run: Translation, node: Node, members: list[list[Quorum]], count: int) -> list[Quorum]:
    """Return quorums that are all met only if `count` of the members are met. The count 0 means all members.

    A member is an entry of the set, as the quorums that it needs. Members that do not fit into a flat quorum are left
    out, which makes the policy stricter.
    """
    # All members must be met, so their quorums are simply listed together.
    if count in {0, len(members)}:
        return [quorum for member in members for quorum in member]
    # Otherwise the members are merged into one quorum. Only a member that a single signature satisfies can be merged.
    mergeable = [member[0] for member in members if _is_mergeable(member, count)]
    # The merged quorum has one set of annotations, so members with different annotations from the first are left out.
    annotations = mergeable[0].annotations if mergeable else {}
    merged = [quorum for quorum in mergeable if quorum.annotations == annotations]
    if len(merged) < len(members):
        problem = "alternatives with nested counts or with different annotations from the first are left out"
        run.stricter(node, problem, "give their images a policy of their own")
    names = [name for quorum in merged for name in quorum.names]
    return [Quorum(names, count, annotations)]


def _is_mergeable(member: list[Quorum], outer_count: int) -> bool:
    """Whether the names of a member can join a flat quorum with `outer_count`."""
    if len(member) != 1 or member[0].count != 1:
        return False
    # Merging the member "1 of a, b" into "2 of ..." would let a and b satisfy it alone, although they are the same member.
    return outer_count == 1 or len(member[0].names) == 1


def constants(node: Node) -> dict[str, str]:
    """Read a mapping whose values have no wildcards and no variables."""
    for value in node.fields().values():
        if any(mark in value.text() for mark in ("*", "?", "{{")):
            raise UntranslatableError(value, "Sigward compares this value exactly", "write out the value")
    return {name: value.text() for name, value in node.fields().items()}


def identity(run: Translation, node: Node) -> Json:
    """Read issuer, subject and extensions."""
    return signers.identity(run, node, wildcards=True) | claims(node)


def claims(node: Node) -> Json:
    """Read `additionalExtensions` as the field `claims` of an identity."""
    values: dict[str, str] = {}
    for name, value in constants(node["additionalExtensions"]).items():
        # An extension can be written by its name or by its OID, so the same claim may appear twice.
        if values.setdefault(_CLAIMS.get(name.lower(), name), value) != value:
            raise UntranslatableError(node["additionalExtensions"], f"{name} has two values", "remove one of them")
    return {"claims": values} if values else {}


def _authorities(
    run: Translation, draft: Draft, entry: Node, context: Node, *, is_notary: bool, one_key: bool
) -> list[tuple[str, Json]]:
    """Translate an entry with `keys`, `keyless` or `certificates`. Return a name and an authority per signer.

    The entry's signature repository is added to the draft. With `one_key`, only the first of several keys is used.
    """
    draft.repositories.append(entry["repository"].text())
    node = (entry["keys"] or entry["keyless"] or entry["certificates"]).required()
    for parent in (entry, node):
        if parent["signatureAlgorithm"].text("sha256") != "sha256":
            run.leave_out(parent, ["signatureAlgorithm"], signers.HASH_ADVICE)
    if is_notary:
        pem = f"{node['cert'].text()}\n{node['certChain'].text()}".encode()
        return [("notary", signers.x509_authority(run, node, {"ca": signers.certificates(run, node, pem)}))]
    rekor, ct_log = node["rekor"], node["ctlog"]
    instance = sigstore.Instance(
        rekor["url"],
        log=not rekor["ignoreTlog"].flag(),
        sct=not ct_log["ignoreSCT"].flag(),
        rekor=rekor["pubkey"].text(),
        fulcio="" if entry["keys"] else entry["keyless"]["roots"].text(),
        ct_log=ct_log["pubkey"].text(),
        tsa=ct_log["tsaCertChain"].text(),
    )
    if entry["keys"]:
        log_root = instance.log_root(run, draft, node)
        keys = _keys(run, draft, node, context, one_key=one_key)
        return [("key", signers.key_authority(run, node, [key], log_root)) for key in keys]
    if entry["keyless"]:
        return [("keyless", instance.keyless_authority(run, draft, node, [identity(run, node)]))]
    log_root = instance.log_root(run, draft, node)
    return [
        ("certificates", kyverno_keys.cosign_certificates(run, node["cert"], node["certChain"], log_root, sct=instance.sct))
    ]


def _keys(run: Translation, draft: Draft, node: Node, context: Node, *, one_key: bool) -> list[Json]:
    """Translate an entry's `keys`. `publicKeys` wins over `secret`, and `secret` over `kms`."""
    if not node["publicKeys"] and node["secret"]:
        secret = node["secret"]
        return [signers.secret_key(run, secret, secret["namespace"].text(), secret["name"].text())]
    source = node["publicKeys"] or node["kms"]
    # Whichever field it is from, the text can be a variable for a ConfigMap's entry, the URI of a KMS key, or PEM.
    if config_map_keys := kyverno_keys.from_context(run, source, context):
        return config_map_keys
    if kms_keys := kyverno_keys.kms_key(run, draft, source, source.text()):
        return kms_keys
    read_keys = signers.first_key if one_key else signers.public_keys
    return read_keys(run, source, source.text())
