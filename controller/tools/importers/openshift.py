"""Translates ClusterImagePolicy and ImagePolicy of OpenShift, which the cluster turns into the `policy.json` of its nodes.

A policy has *scopes* (registries, repositories or images) and a single trusted signer. Only the most specific scope applies,
whereas Sigward applies every matching policy. So a policy's draft excludes the more specific scopes of all policies
that apply in its namespace. In OpenShift, a ClusterImagePolicy also wins over an ImagePolicy.

A *draft* is a translated policy before it is written. `run` collects the drafts and the notes for the user. A `Node` is a
field of an input document. An untranslatable or unknown field *blocks* a draft, which then refuses all its images.

The meaning of the fields is from https://github.com/openshift/api/blob/master/config/v1/types_image_policy.go.
"""

from collections.abc import Sequence

from controller.base.structs import replace
from controller.tools.importers import containers, scopes, signers, sigstore
from controller.tools.importers.source import Node, object_name
from controller.tools.importers.translation import Draft, ImageSet, Json, Translation


def translate(run: Translation, documents: Sequence[Node]) -> None:
    """Translate all policies of a cluster together."""
    images_of = {node: containers.read_scope(run, node, node.required().text()) for node in _scopes(documents)}
    cluster_scopes = _scopes([policy for policy in documents if not _namespace(policy)])
    for document in documents:
        with run.blocking_unread_fields([document]):
            namespace = _namespace(document)
            # The scopes that apply together with this policy: those of cluster policies (no namespace) and of its own
            # namespace.
            competing_scopes = _scopes([policy for policy in documents if _namespace(policy) in {"", namespace}])
            # Each scope excludes the more specific scopes within it, but exclusions apply to a whole policy. So the scopes
            # are grouped by their exclusions, and each group becomes a draft.
            by_exclusions: dict[tuple[ImageSet, ...], list[ImageSet]] = {}
            for scope in _scopes([document]):
                more_specific = [
                    images_of[other] for other in competing_scopes if containers.contains(scope.text(), other.text())
                ]
                # A scope's translation may be inexact. To be safe, exclude only the images that are certainly in a scope,
                # and match all images that are possibly in it.
                exclusions = tuple(scopes.exemptions(run, more_specific))
                by_exclusions.setdefault(exclusions, []).extend(images_of[scope].possible)
                if namespace and any(_covers(other.text(), scope.text()) for other in cluster_scopes):
                    problem = "OpenShift ignores this scope, because a ClusterImagePolicy covers it; Sigward applies both"
                    run.stricter(scope, problem, "remove the scope")

            draft = Draft(document, object_name(document), images=[], namespace=namespace, origin=("OpenShift",))
            with run.attempt(document["spec"]["policy"], draft):  # blocks the draft if this cannot be translated
                _require_signature(run, draft, document["spec"]["policy"].required())
            for excluded, matched in by_exclusions.items():
                run.add(replace(draft, images=matched, excluded=list(excluded)))


def _scopes(documents: Sequence[Node]) -> list[Node]:
    return [scope for document in documents for scope in document["spec"]["scopes"].required()]


def _namespace(document: Node) -> str:
    return document["metadata"]["namespace"].required().text() if document["kind"].text() == "ImagePolicy" else ""


def _covers(outer: str, inner: str) -> bool:
    return outer == inner or containers.contains(outer, inner)


def _require_signature(run: Translation, draft: Draft, policy: Node) -> None:
    """Let the draft require a signature by the policy's `rootOfTrust`."""
    identity = policy["signedIdentity"]
    kind = identity["matchPolicy"].choice("MatchRepoDigestOrExact", "MatchRepository", "ExactRepository", "RemapIdentity")
    # policy.json has the same names, with a small first letter.
    name = containers.signed_name(run, draft, identity, kind[0].lower() + kind[1:], identity["remapIdentity"])
    authority = _authority(run, draft, policy["rootOfTrust"].required())
    draft.require_signature(policy, [draft.trust("sigstore", authority)], signedName=name)


def _authority(run: Translation, draft: Draft, root: Node) -> Json:
    kind = root["policyType"].required().choice("PublicKey", "FulcioCAWithRekor", "PKI")
    if kind == "PKI":
        raise containers.private_pki_error(root["pki"])
    if kind == "PublicKey":
        node = root["publicKey"].required()
        rekor = signers.as_text(node["rekorKeyData"].decoded())
        # OpenShift names no address of Rekor (`absent`), and demands a log entry only if it has Rekor's key.
        log_root = sigstore.Instance(node.absent(), log=bool(rekor), rekor=rekor).log_root(run, draft, node)
        return signers.key_authority(run, node, signers.first_key(run, node, _pem(node["keyData"])), log_root)
    node = root["fulcioCAWithRekor"].required()
    issuer, email = (node["fulcioSubject"][name].required() for name in ("oidcIssuer", "signedEmail"))
    if ":" in email.text() or "@" not in email.text():
        raise email.invalid("an email address", repr(email.text()[:80]))
    instance = sigstore.Instance(
        node.absent(), sct=False, rekor=_pem(node["rekorKeyData"]), fulcio=_pem(node["fulcioCAData"])
    )
    return instance.keyless_authority(
        run, draft, node, [{"issuer": {"exact": issuer.text()}, "subject": {"exact": email.text()}}]
    )


def _pem(node: Node) -> str:
    text = signers.as_text(node.required().decoded())
    if "-----BEGIN" not in text:
        raise node.invalid("PEM in base64")
    return text
