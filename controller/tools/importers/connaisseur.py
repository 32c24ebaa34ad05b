"""Translates the Helm values or configuration of Connaisseur 3 into drafts of Sigward's policies.

Connaisseur has a list of rules (`policy`). A rule has an image pattern, and names a validator with the trusted keys
(`trustRoots`). A pattern matches anywhere in the image's name. Only the most specific matching rule applies, whereas
Sigward applies every matching policy. So a rule's draft excludes the images of all rules that win over it.

A *draft* is a future policy, and `run` is the import, which collects drafts and notes for the user. If a part cannot be
translated, `run.attempt(part, draft)` catches the error and *blocks* the draft: its policy refuses every image that it
matches. A field that is never read blocks the drafts too, unless `mark_read` exempts it.

A pattern may have no exact translation, so its *scope* has two sets of images: the `possible` matches and the `certain`
matches. The rule's own draft applies to the `possible` matches. Other drafts exclude only the `certain` matches.

The meaning of the fields is from https://github.com/sse-secure-systems/connaisseur/tree/master/internal (config/config.go,
policy/match.go, validator/).
"""

from collections.abc import Mapping, Sequence
from typing import Final

from controller.base.structs import replace
from controller.tools.importers import scopes, selectors, signers, sigstore
from controller.tools.importers.source import Node
from controller.tools.importers.translation import (
    REGISTRY_ACCESS_ADVICE,
    Draft,
    Json,
    NoteLevel,
    Translation,
    UntranslatableError,
)

_NAMING: Final = scopes.Naming(long_hub=True, keeps_tag=True)
"""In the names that Connaisseur matches, Docker Hub is `index.docker.io` (`long_hub`), and a tag stays beside a digest."""
_NAMESPACE_LABEL: Final = "securesystemsengineering.connaisseur/webhook"
_CHART_ADVICE: Final = "set the equivalent in Sigward's chart ('Settings' in the manual)"


def translate(run: Translation, documents: Sequence[Node]) -> None:
    """Translate the configurations."""
    for document in documents:
        with run.blocking_unread_fields([document]):
            # Helm values have the configuration under `application`; a plain configuration file has it at the top.
            config = document["application"] or document
            first_draft = len(run.drafts)
            _report_settings(run, document)
            if config is not document:
                _report_settings(run, config)
            _add_drafts(run, config)
            _apply_features(run, config["features"], run.drafts[first_draft:])


def _report_settings(run: Translation, parent: Node) -> None:
    """Report the fields that configure Connaisseur's installation, and not its checks."""
    settings = [name for name in parent.fields() if name not in {"application", "validators", "policy", "features"}]
    run.leave_out(parent, settings, _CHART_ADVICE)


def _apply_features(run: Translation, features: Node, drafts: Sequence[Draft]) -> None:
    """Apply `features` to all drafts: the label that selects namespaces, and `detectionMode`, which only warns."""
    terms = []
    if (namespaced := features["namespacedValidation"]).value:
        mode = namespaced["mode"].choice("ignore", "validate")
        terms = [selectors.term(_NAMESPACE_LABEL, [mode], "In" if mode == "validate" else "NotIn")]
    for draft in drafts:
        draft.mode = "Warn" if features["detectionMode"].flag() else "Enforce"
        draft.selectors["namespaceSelector"] = terms
    others = [name for name in features.fields() if name not in {"detectionMode", "namespacedValidation"}]
    run.leave_out(features, others, "Sigward checks every image that a request adds, in every kind of workload")


def _add_drafts(run: Translation, config: Node) -> None:
    """Add a draft per rule, and a draft that refuses the images that no rule matches."""
    rules = list(config["policy"].required())
    scope_of = {rule: _scope(run, rule["pattern"].required()) for rule in rules}
    used_roots: dict[Node, set[str]] = {}  # the names of the trust roots that rules use, by validator
    for rule in rules:
        pattern = rule["pattern"].text()
        draft = run.add(Draft(rule, f"connaisseur-{pattern}", scopes.possible_images([scope_of[rule]])))
        for rival in rules:
            if rival is rule or not _may_overlap(pattern, rival["pattern"].text()):
                continue
            if _wins(rival["pattern"].text(), pattern):
                draft.excluded += scopes.exemptions(run, [scope_of[rival]])
            elif not _wins(pattern, rival["pattern"].text()):
                # Neither rule wins for every image, so neither excludes the other.
                problem = f"an image that also matches the rule in line {rival.line} must pass both"
                run.stricter(rule["pattern"], problem, "separate them with match.excludeImages")
        with run.attempt(rule, draft):
            validator = _find_by_name(config["validators"], rule["validator"])
            used_roots.setdefault(validator, set()).add(rule["with"]["trustRoot"].text("default"))
            with run.attempt(validator, draft):
                _apply_validator(run, draft, validator, rule["with"])
            # The translation may have stopped halfway. Do not report the unread options as unknown fields too.
            if draft.blockers:
                rule["with"].mark_read()
    _report_unused(run, config["validators"], used_roots)
    scopes.reject_others(run, config["policy"], "Connaisseur", scope_of.values())


def _report_unused(run: Translation, validators: Node, used_roots: Mapping[Node, set[str]]) -> None:
    for validator in validators:
        if validator not in used_roots:
            run.note(validator.mark_read(), "is left out", "no rule uses this validator")
            continue
        for root in validator["trustRoots"]:
            if used_roots[validator].isdisjoint({"*", root["name"].text()}):
                run.note(root.mark_read(), "is left out", "no rule uses this trust root")


def _scope(run: Translation, node: Node) -> scopes.ImportedScope:
    """Return the images of a rule's pattern. It may match in the middle of a name, so it gets a wildcard at both ends."""
    glob = scopes.across_segments(f"{node.text()}*")
    if not scopes.literal_registry(glob):
        return scopes.glob_scope(run, node, f"**{glob}", _NAMING)
    # Connaisseur searches the whole name, so `example.com/*` also matches `evil.test/example.com/x`. The rule checks such
    # an image too (`anywhere`). But rules with a lower priority exclude only the images of `example.com` (`anchored`).
    host, _, path = glob.partition("/")
    # Connaisseur's `index.` before `docker.io` affects the match only for a pattern such as `index.docker.io/library/*`.
    naming = replace(_NAMING, long_hub=host.endswith(".docker.io"))
    anchored = scopes.glob_scope(run, node, glob, naming)
    anywhere = scopes.glob_scope(run, node, f"**{host.lower()}/{path}", naming)
    return scopes.ImportedScope(anchored.possible + anywhere.possible, anchored.certain, anchored.if_exempted)


def _may_overlap(pattern: str, rival: str) -> bool:
    """Whether an image may match both patterns. Only two patterns with different literal beginnings cannot."""
    if not scopes.literal_registry(pattern) or not scopes.literal_registry(rival):
        return True
    # `index.docker.io` and `docker.io` are the same registry.
    prefix = scopes.literal_prefix(pattern).removeprefix("index.")
    rival_prefix = scopes.literal_prefix(rival).removeprefix("index.")
    return prefix.startswith(rival_prefix) or rival_prefix.startswith(prefix)


def _wins(pattern: str, rival: str) -> bool:
    """Whether Connaisseur prefers `pattern` to `rival` for every image that matches both.

    It prefers more segments, then segments with a longer common prefix with the image, then longer segments.
    """
    segments, rival_segments = pattern.split("/"), rival.split("/")
    if len(segments) != len(rival_segments):
        return len(segments) > len(rival_segments)
    return _has_longer_segments(segments, rival_segments) or _continues_at_wildcard(pattern, rival)


def _has_longer_segments(segments: Sequence[str], rival_segments: Sequence[str]) -> bool:
    """Whether `segments` win by their length, as `*/web*` does against `*/*`."""
    # Connaisseur first compares the common prefixes with the image. A segment cannot lose that comparison if its text before
    # the first wildcard begins with that text of the rival's segment.
    for segment, rival_segment in zip(segments, rival_segments, strict=True):
        if not scopes.literal_prefix(segment).startswith(scopes.literal_prefix(rival_segment)):
            return False
    # The first segments that differ in length decide.
    return [len(segment) for segment in segments] > [len(segment) for segment in rival_segments]


def _continues_at_wildcard(pattern: str, rival: str) -> bool:
    """Whether `pattern` has literal text at the first wildcard of `rival`: `example.com/shop*` against `example.com/*`."""
    prefix, rival_prefix = scopes.literal_prefix(pattern), scopes.literal_prefix(rival)
    if not scopes.literal_registry(rival) or not prefix.startswith(rival_prefix):
        return False
    rest_of_segment = prefix.removeprefix(rival_prefix).partition("/")[0]
    return bool(rest_of_segment)


def _find_by_name(items: Node, name: Node) -> Node:
    """Return the item that the field `name` refers to. An absent field refers to the item called `default`."""
    wanted = name.text("default")
    for item in items:
        if item["name"].text() == wanted:
            return item
    advice = "import all values (`helm get values --all`)"
    raise UntranslatableError(name, f"{items.path} has no entry {wanted}", advice)


def _apply_validator(run: Translation, draft: Draft, validator: Node, options: Node) -> None:
    """Add the requirements of a validator to the draft. `options` is the rule's `with`."""
    kind = validator["type"].required().text()
    run.leave_out(validator, ["auth", "cert"], REGISTRY_ACCESS_ADVICE)
    if options["mode"].choice("mutate", "insecureValidateOnly") == "insecureValidateOnly":
        draft.keep_tag_reason = "mode insecureValidateOnly of Connaisseur"
    if kind == "static":
        if validator["approve"].flag():
            draft.allow("static validator of Connaisseur")
        else:
            draft.reject("The policy refuses these images.")
        return
    if kind not in {"cosign", "notation"}:
        raise UntranslatableError(validator["type"], f"Sigward does not verify {kind}", "sign with cosign or notation")
    if validator["trust_roots"]:
        raise UntranslatableError(validator["trust_roots"], "this is the format of Connaisseur 2", "convert it to version 3")
    roots = validator["trustRoots"].required()
    uses_all = options["trustRoot"].text() == "*"
    chosen = list(roots) if uses_all else [_find_by_name(roots, options["trustRoot"])]
    if kind == "notation":
        draft.require_signature(roots, [draft.trust("notation", _notation_authority(run, validator, chosen, options))])
    else:
        _require_cosign(run, draft, validator["host"], chosen, options)


def _require_cosign(run: Translation, draft: Draft, host: Node, roots: Sequence[Node], options: Node) -> None:
    """Trust the keys or identities in `roots`, and require signatures as the options `required` and `threshold` say."""
    instance = sigstore.Instance(
        host["rekor"],
        log=options["verifyInTransparencyLog"].flag(default=True),
        sct=options["verifySCT"].flag(default=True),
        rekor=host["rekorPubkey"].text(),
        fulcio=host["fulcioCert"].text(),
        ct_log=host["ctLogPubkey"].text(),
    )
    names: dict[str, str] = {}  # the name of the authority, by the name of the trust root
    for root in roots:
        with run.attempt(root):
            if key := root["key"]:
                keys = signers.first_key(run, key, key.text())
                authority = signers.key_authority(run, key, keys, instance.log_root(run, draft, root))
            else:
                authority = instance.keyless_authority(
                    run, draft, root, [signers.identity(run, root["keyless"], suffix="Regex")]
                )
            names[root["name"].text()] = draft.trust(root["name"].text(), authority)
    threshold, required = options["threshold"].count(), options["required"].texts()
    for name in required:
        # An unknown or untranslated trust root has no authority. An empty list raises an error, which blocks the draft.
        authority_names = [names[name]] if name in names else []
        draft.require_signature(options["required"], authority_names)
    # If the rule has `required` and no `threshold`, the signatures above are enough. Otherwise `count` roots must sign.
    if threshold or not required:
        count = 1  # the rule names a single trust root
        if options["trustRoot"].text() == "*":  # the rule names all trust roots: `threshold` of them, by default all
            count = threshold or len(roots)
        draft.require_signature(options, names.values(), count)


def _notation_authority(run: Translation, validator: Node, roots: Sequence[Node], options: Node) -> Json:
    """Return an x509 authority with the certificates of the trust roots."""
    advice = "the level is Strict; set x509.level and x509.verifyTimestamp to relax it"
    run.leave_out(options, ["verificationLevel", "verifyTimestamp"], advice, NoteLevel.STRICTER)
    stores: Json = {}
    for root in roots:
        for store, pem in (("ca", root["cert"]), ("tsa", root["tsCert"])):
            if pem:
                # Connaisseur reads one PEM block (internal/validator/notation/trust_store.go).
                first, *others = signers.certificates(run, pem, pem.text().encode())
                stores.setdefault(store, []).append(first)
                if others:
                    run.note(pem, "only the first certificate counts, as in the original", "add others that you trust")
    return signers.x509_authority(run, validator, stores)
