"""Translates Ratify 1, as resources or as `config.json`, into drafts of Sigward's policies.

An installation has *verifiers* (notation, cosign, or a plugin) for an artifact type, and *providers* with their keys
and certificates. Its *policy* maps artifact types to `any` or `all`: how many artifacts of the type must pass. A type that
the policy names is required. If it names no type of signature, either a notation or a cosign signature is enough.

A verifier gives *drafts* (future policies) for its scopes (image patterns). A part without a translation *blocks* drafts:
they then refuse all their images. `run` collects the drafts, and the notes for the user. An input field that is never read
blocks the drafts too, because it may be a check. `mark_read` exempts a field from this rule.

The meaning of the fields is from https://github.com/ratify-project/ratify (pkg/policyprovider/configpolicy, pkg/verifier).
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import permutations
from typing import Final

from msgspec import Struct

from controller.tools.importers import ratify_sbom, ratify_verifiers, scopes
from controller.tools.importers.source import Node, object_name
from controller.tools.importers.translation import EVERY_IMAGE, REGISTRY_ACCESS_ADVICE, Draft, Translation

_SIGNATURE_TYPES: Final = {
    "notation": ratify_sbom.NOTATION_TYPE,
    "cosign": "application/vnd.dev.cosign.artifact.sig.v1+json",
}
"""The artifact type of each verifier of signatures."""
_STORED_DOCUMENTS_ADVICE: Final = (
    "sign such documents, and require them with storedAs ('SBOMs and provenance by BuildKit and oras' in the manual)"
)
_CHART_KEY: Final = "/usr/local/ratify-certs/cosign/cosign.pub"
"""Ratify's Helm chart sets this path as the cosign key, even if the user supplied no key and the file does not exist."""


class _RatifyVerifier(Struct, frozen=True):
    """A verifier. `node` has its `name` and `artifactTypes`. In `config.json`, it is the same node as `parameters`."""

    node: Node
    parameters: Node


class _RatifyPolicy(Struct, frozen=True):
    """Ratify's policy. Its `kind` is `configPolicy` or `regoPolicy`."""

    kind: Node
    parameters: Node


@dataclass
class _Installation:
    """The parts of an installation, from all its documents."""

    verifiers: list[_RatifyVerifier] = field(default_factory=list)
    policies: list[_RatifyPolicy] = field(default_factory=list)
    providers: ratify_verifiers.Providers = field(default_factory=dict)


def translate(run: Translation, documents: Sequence[Node]) -> None:
    """Translate all documents of an installation together."""
    with run.blocking_unread_fields(documents):
        installation = _Installation()
        for document in documents:
            _collect(run, installation, document)
        first_draft = len(run.drafts)
        quantifiers: dict[str, Node] = {}  # `any` or `all`, by artifact type or `default`
        for policy in installation.policies:
            quantifiers |= policy.parameters["artifactVerificationPolicies"].fields()
        artifact_types = _translate_signature_verifiers(run, installation, quantifiers, documents[0])
        drafts = run.drafts[first_draft:]
        for policy in installation.policies:
            if policy.kind.text().lower().replace("-", "") != "configpolicy":
                run.block(drafts, policy.parameters.mark_read(), "Sigward runs no Rego", "write it as items of require")
        artifact_types += _translate_plugins(run, installation, quantifiers, drafts)
        for name, node in quantifiers.items():
            if name not in {"default", *artifact_types}:
                run.block(drafts, node, "no translated verifier reads this required type", _STORED_DOCUMENTS_ADVICE)
        _report_untrusted_signatures(run, installation, quantifiers, artifact_types, documents[0])
        report_namespaces(run, documents[0])


def _report_untrusted_signatures(
    run: Translation,
    installation: _Installation,
    quantifiers: Mapping[str, Node],
    artifact_types: Sequence[str],
    origin: Node,
) -> None:
    """Report where Ratify refuses an image with both a trusted and an untrusted signature, which Sigward admits."""
    # A verifier that the translation left out is not in `artifact_types`, but Ratify still runs it.
    has_several_types = len(artifact_types) > 1 or len(installation.verifiers) > 1
    default = quantifiers.get("default", origin.absent())
    for artifact_type in artifact_types:
        quantifier = quantifiers.get(artifact_type, default)
        all_must_pass = quantifier.choice("all", "any") == "all"
        # A type that the policy does not name falls under `default`. Such a type must pass if the image has it, even with
        # `any`. So Ratify refuses an image with a trusted cosign signature and an untrusted notation signature.
        every_type_must_pass = has_several_types and quantifier is default
        if all_must_pass or every_type_must_pass:
            problem = "an image with a trusted signature passes, even if it has an untrusted one, too"
            run.report_missing_check(quantifier, "all-signatures", problem, "revoke images with revoked.digests")


def report_namespaces(run: Translation, node: Node) -> None:
    """Report that the policies apply to all namespaces, unless `--namespace-selector` limits them.

    Gatekeeper calls Ratify only for the namespaces in its constraint, and the import does not read that constraint.
    """
    if not run.namespaces:
        advice = "name the namespaces of Gatekeeper's constraint with --namespace-selector"
        run.stricter(node, "the imported policies are enforced in all namespaces", advice)


def _collect(run: Translation, installation: _Installation, document: Node) -> None:
    """Add a document's verifiers, policies and providers to `installation`. A document without a kind is `config.json`."""
    kind, spec = document["kind"].text(), document["spec"]
    if not kind:
        run.leave_out(document, ["store"], REGISTRY_ACCESS_ADVICE)
        run.leave_out(document, ["executor", "logger"], "set the equivalent in Sigward's settings")
        installation.verifiers += [_RatifyVerifier(node, parameters=node) for node in document["verifier"]["plugins"]]
        if plugin := document["policy"]["plugin"]:
            installation.policies.append(_RatifyPolicy(plugin["name"], parameters=plugin))
        for section in ("verifier", "policy"):
            document[section]["version"].mark_read()
        return
    name = object_name(document)
    if kind == "Verifier":
        installation.verifiers.append(_RatifyVerifier(spec, spec["parameters"]))
    elif kind == "Policy":
        installation.policies.append(_RatifyPolicy(spec["type"] or document["metadata"]["name"], spec["parameters"]))
    elif kind in {"KeyManagementProvider", "CertificateStore"}:
        # A verifier refers to a provider as `NAME` or as `NAMESPACE/NAME`.
        for key in (name, f"{document['metadata']['namespace'].text()}/{name}"):
            installation.providers.setdefault(key, []).append(spec)
        run.note(spec.mark_read(), "only policies that use this provider get a copy of its content", "rotate it in them")
    elif kind in {"Store", "NamespacedStore"}:
        run.leave_out(document, ["spec"], REGISTRY_ACCESS_ADVICE)
    else:
        refuse_kind(run, document)


def refuse_kind(run: Translation, document: Node) -> None:
    """Refuse every image in the namespace of an object of an untranslated kind."""
    kind, namespace = document["kind"].text(), document["metadata"]["namespace"].text()
    draft = Draft(document, f"ratify-{object_name(document)}", [EVERY_IMAGE], namespace=namespace, origin=(kind,))
    run.block([run.add(draft)], document.mark_read(), f"the kind {kind} is not translated", "write its policy by hand")


def _translate_signature_verifiers(
    run: Translation, installation: _Installation, required: Mapping[str, Node], origin: Node
) -> list[str]:
    """Add the drafts for the verifiers of signatures, and return their artifact types.

    The keys of `required` are the types that Ratify's policy names. Notes about the whole installation point to `origin`.
    """
    verifiers = [verifier for verifier in installation.verifiers if verifier.node["name"].text() in _SIGNATURE_TYPES]
    if not any(artifact_type in required for artifact_type in _SIGNATURE_TYPES.values()):
        verifiers = _without_unused(run, verifiers)  # no type is required, so images can do without any one verifier
    artifact_types = [_SIGNATURE_TYPES[verifier.node["name"].text()] for verifier in verifiers]
    is_any_required = any(artifact_type in required for artifact_type in artifact_types)
    # Of two verifiers for the same type, Ratify may use either, so an image must pass both.
    has_repeated_type = len(set(artifact_types)) < len(artifact_types)
    are_alternatives = not is_any_required and not has_repeated_type

    covered: list[scopes.ImportedScope] = []
    drafts_by_verifier: list[list[Draft]] = []
    exact_drafts: list[Draft] = []  # translated completely, and matching no more images than their original
    for verifier, artifact_type in zip(verifiers, artifact_types, strict=True):
        if is_any_required and artifact_type not in required:
            run.note(verifier.node.mark_read(), "is left out", "the policy requires signatures of another type")
            continue
        first_draft = len(run.drafts)
        verifier_scopes = _add_drafts(run, installation, verifier, artifact_type)
        drafts = run.drafts[first_draft:]
        drafts_by_verifier.append(drafts)
        # If a scope has no exact pattern in Sigward, its draft matches more than the images that Ratify certainly matches.
        certain_images = set(scopes.certain_images(verifier_scopes))
        exact_drafts += [draft for draft in drafts if certain_images.issuperset(draft.images) and not draft.blockers]
        covered += verifier_scopes
        if not are_alternatives:  # this verifier must pass, so it refuses the images outside of its scopes
            scopes.reject_others(run, verifier.node, "Ratify", verifier_scopes)
    if are_alternatives:
        _share_signers(run, drafts_by_verifier, exact_drafts)
        unmatched = scopes.reject_others(run, origin, "Ratify", covered)
        if not verifiers:
            run.block([unmatched], origin, "found no verifier for cosign or notation", "import all resources in one command")
    return artifact_types


def _add_drafts(
    run: Translation, installation: _Installation, verifier: _RatifyVerifier, artifact_type: str
) -> list[scopes.ImportedScope]:
    """Add the drafts of a verifier of signatures, and return their scopes."""
    listed_types = verifier.node["artifactTypes"]
    if artifact_type not in listed_types.text(artifact_type).split(","):
        raise listed_types.invalid(artifact_type, repr(listed_types.text()[:80]))
    verifier.node["version"].mark_read()
    if artifact_type == _SIGNATURE_TYPES["notation"]:
        return ratify_verifiers.add_notation_drafts(run, installation.providers, verifier.parameters)
    return ratify_verifiers.add_cosign_drafts(run, installation.providers, verifier.parameters)


def _translate_plugins(
    run: Translation, installation: _Installation, required: Mapping[str, Node], drafts: Sequence[Draft]
) -> list[str]:
    """Translate the verifiers of documents, such as SBOMs. Return their artifact types."""
    artifact_types = []
    for verifier in installation.verifiers:
        node, parameters = verifier.node, verifier.parameters
        if ratify_sbom.reads_signed_sboms(node, parameters):
            artifact_types.append(ratify_sbom.SPDX_TYPE)
            with run.attempt(node, *drafts):
                ratify_sbom.require(run, drafts, node, parameters, is_required=ratify_sbom.SPDX_TYPE in required)
        elif node["name"].text() not in _SIGNATURE_TYPES:
            run.block(
                drafts,
                node.mark_read(),
                "Sigward runs no plugins, and reads no unsigned documents",
                _STORED_DOCUMENTS_ADVICE,
            )
    return artifact_types


def _without_unused(run: Translation, verifiers: list[_RatifyVerifier]) -> list[_RatifyVerifier]:
    """Leave out the verifiers without signers. Ratify's chart renders both verifiers by default."""
    unused = [verifier for verifier in verifiers if _has_no_signers(run, verifier.parameters)]
    # If no verifier has signers, keep them all, so that their translation reports what is missing.
    if len(unused) == len(verifiers):
        return verifiers
    for verifier in unused:
        node = verifier.node.mark_read()
        if verifier.parameters["key"]:
            problem = f"this verifier is left out, because {_CHART_KEY} is missing"
            run.stricter(node, problem, "if you sign with this key, name the directory with its copy with --root")
        else:
            run.note(node, "this verifier is left out, because it has no certificates", "it admits no image")
    return [verifier for verifier in verifiers if verifier not in unused]


def _has_no_signers(run: Translation, parameters: Node) -> bool:
    """Whether a verifier is as the chart renders it without values: with a missing key file, or with empty stores."""
    if parameters["key"].text() == _CHART_KEY:
        return not parameters["trustPolicies"] and not run.path(parameters["key"]).exists()
    stores = parameters["verificationCertStores"]
    if not stores or parameters["verificationCerts"]:
        return False
    return not any(store.value for store in stores.fields().values())


def _share_signers(run: Translation, drafts_by_verifier: Sequence[Sequence[Draft]], exact_drafts: Sequence[Draft]) -> None:
    """Make the two verifiers alternatives: a notation draft also trusts the signers of cosign drafts, and the reverse.

    Signers are copied only from `exact_drafts` that cover all images of the receiving draft. Otherwise they would be
    trusted for images for which Ratify does not trust them.
    """
    # Copy the authorities first, because the loop adds to them.
    original_authorities = {id(draft): dict(draft.authorities) for draft in exact_drafts}
    for receiving_drafts, source_drafts in permutations(drafts_by_verifier, 2):
        for draft in receiving_drafts:
            if "signed" not in draft.requirements:  # there is no list of signers to extend
                continue
            added_names = []
            for source in source_drafts:
                if id(source) in original_authorities and _covers(source, draft):
                    added_names += [
                        draft.trust(name, authority) for name, authority in original_authorities[id(source)].items()
                    ]
            draft.requirements["signed"]["signature"]["of"].extend(dict.fromkeys(added_names))
            if not added_names:
                problem = "a signature for the other verifier does not replace this one"
                run.stricter(draft.node, problem, "give both the same scopes, or separate them with match.excludeImages")


def _covers(outer: Draft, inner: Draft) -> bool:
    """Whether `outer` matches every image, or exactly the same images as `inner`."""
    if outer.images == [EVERY_IMAGE] and not outer.excluded:
        return True
    return outer.images == inner.images and outer.excluded == inner.excluded
