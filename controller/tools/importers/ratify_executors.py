"""Translates the executors of Ratify 2, as resources or as `config.json`, into drafts of Sigward's policies.

An executor has *scopes*, verifiers, and a threshold policy that says which verifiers must pass. A scope is a repository, a
registry, `*.DOMAIN` or `*`. The executor with the most specific scope evaluates an image. Within it, a verifier has
*trust policies* with their signers and scopes, and again the most specific applies.

Sigward applies every matching policy. So every scope, of an executor or of a trust policy, gets a draft that excludes the
more specific scopes. Example: `example.com` and `example.com/shop` give two drafts: the repository, and the rest.

A *draft* is a policy before its validation. `run` collects the drafts, and notes for the user. A *blocked* draft (one with
`blockers`) refuses every image. `run.attempt` reports an `UntranslatableError`, and blocks the draft that it was given, if
any. A `Node` is a field of the original, and remembers whether the importer has read it. A field that stays unread may be
an unknown check, so `run.blocking_unread_fields` then blocks the drafts.

The meaning of the fields is from https://github.com/notaryproject/ratify (internal/executor, internal/verifier,
internal/policyenforcer/threshold).
"""

import json
from collections.abc import Iterable, Mapping, Sequence

from controller.tools.importers import notary, ratify, ratify_verifiers, scopes, signers, sigstore
from controller.tools.importers.source import Node, object_name
from controller.tools.importers.translation import (
    REGISTRY_ACCESS_ADVICE,
    Draft,
    ImageSet,
    Json,
    NoteLevel,
    Translation,
    UntranslatableError,
)


def translate(run: Translation, documents: Sequence[Node]) -> None:
    """Translate all executors of an installation together."""
    with run.blocking_unread_fields(documents):
        names: dict[Node, str] = {}  # the name for the drafts of each executor
        for document in documents:
            if document["kind"].text() == "NamespacedExecutor":
                ratify.refuse_kind(run, document)
            elif document["kind"]:  # a resource with a single executor
                names[document["spec"].required()] = f"ratify-{object_name(document)}"
            else:  # `config.json`, which has no kind and lists several executors
                names |= dict.fromkeys(document["executors"], "ratify")
        executors = _by_scope((node, node["scopes"].required()) for node in names)
        for executor, name in names.items():
            _add_drafts(run, executor, name, executors)
        # Ratify refuses an image that is in no executor's scope. An additional draft does the same.
        scopes.reject_others(run, documents[0], "Ratify", [_images(scope) for scope in executors])
        ratify.report_namespaces(run, documents[0])


def _add_drafts(run: Translation, executor: Node, name: str, executors: Mapping[str, Node]) -> None:
    """Add a draft per scope that the executor evaluates. Within a draft, a verifier has at most one trust policy.

    `executors` has all executors of the installation, by scope.
    """
    run.leave_out(executor, ["stores"], REGISTRY_ACCESS_ADVICE)
    run.leave_out(executor, ["concurrency"], "set the equivalent in Sigward's settings")
    verifiers = {item["name"].required().text(): item for item in executor["verifiers"].required()}
    trust_policies = {verifier_name: _trust_policies(executor, verifier) for verifier_name, verifier in verifiers.items()}
    all_scopes = list(dict.fromkeys([*executors, *(scope for by_scope in trust_policies.values() for scope in by_scope)]))
    first_draft = len(run.drafts)
    used: set[Node] = set()
    for scope in all_scopes:
        if _most_specific(executors, scope) is not executor:  # another executor, or none, is responsible for this scope
            continue
        more_specific = [_images(inner) for inner in all_scopes if inner != scope and scope in _enclosing(inner)]
        draft = Draft(
            executor,
            name,
            scopes.possible_images([_images(scope)]),  # the images that the draft matches
            scopes.exemptions(run, more_specific),  # the images that it excludes
            origin=("Executor", scope),
        )
        run.add(draft)
        with run.attempt(executor, draft):
            rule = _threshold_policy(executor)
            # The name of the draft's authority for each verifier.
            signer_names: dict[str, str] = {}
            for verifier_name in _named_verifiers(rule, verifiers):
                verifier = verifiers[verifier_name]
                trust_policy = _most_specific(trust_policies[verifier_name], scope)
                if not trust_policy:  # the verifier has no signer for this scope, so it cannot pass
                    continue
                used |= {verifier, trust_policy}
                # An error here blocks nothing: without this signer, the draft is only stricter.
                with run.attempt(trust_policy):
                    authority = _authority(run, draft, verifier, trust_policy)
                    signer_names[verifier_name] = draft.trust(verifier_name, authority)
            _require(run, draft, rule, signer_names)
    # The translation of a blocked draft may have stopped halfway. `used` is then incomplete.
    if not any(draft.blockers for draft in run.drafts[first_draft:]):
        _report_unused(run, verifiers, trust_policies, used)


def _report_unused(
    run: Translation, verifiers: Mapping[str, Node], trust_policies: Mapping[str, Mapping[str, Node]], used: set[Node]
) -> None:
    for name, verifier in verifiers.items():
        # An unused verifier is reported as a whole; of a used one, only the unused trust policies.
        parts = trust_policies[name].values() if verifier in used else [verifier]
        for part in parts:
            if part not in used:
                run.note(part.mark_read(), "is left out", "the executor's policy does not use it for any image")


def _trust_policies(executor: Node, verifier: Node) -> dict[str, Node]:
    """Return the trust policies of a verifier, by scope.

    A cosign verifier lists them, and a trust policy without scopes has those of the executor. Any other verifier has a
    single trust policy: its `parameters`, which apply to `*` if they name no scopes.
    """
    parameters = verifier["parameters"]
    if verifier["type"].required().text() == "cosign":
        policies = parameters["trustPolicies"].required()
        return _by_scope((policy, policy["scopes"] if policy["scopes"].value else executor["scopes"]) for policy in policies)
    if not parameters["scopes"].value:
        return {"*": parameters}
    return _by_scope([(parameters, parameters["scopes"])])


def _by_scope(owners: Iterable[tuple[Node, Node]]) -> dict[str, Node]:
    """Map every scope to the executor or trust policy that lists it."""
    owner_of: dict[str, Node] = {}
    for owner, items in owners:
        for item in items:
            scope = _canonical(item)
            if owner_of.setdefault(scope, owner) is not owner:
                raise item.invalid("each scope in one place only", repr(scope[:80]))
    return owner_of


def _canonical(item: Node) -> str:
    """Check a scope, and return it with Sigward's spelling of the registry."""
    scope = item.required().text()
    host, slash, path = scope.removeprefix("*.").partition("/")
    registry = scopes.literal_registry(f"{host}/")
    is_domain_wildcard = scope.startswith("*.") and not slash and "*" not in host and scopes.is_pattern(f"{scope}/**")
    if scope == "*" or is_domain_wildcard:
        return scope
    if registry and "*" not in scope and scopes.is_pattern(f"{registry}/{path or '**'}"):
        return registry + slash + path
    raise item.invalid("*, *.DOMAIN, a registry, or the full name of a repository", ascii(scope[:80]))


def _enclosing(scope: str) -> list[str]:
    """Return the scope, followed by the ever wider scopes that contain it.

    `a.example.com/shop` gives itself, `a.example.com`, `*.example.com` and `*`. `*.` stands for exactly one label of a host.
    """
    registry = scope.partition("/")[0]
    domain = registry.partition(".")[2]
    return list(dict.fromkeys([scope, registry, f"*.{domain}" if domain else "*", "*"]))


def _most_specific(owners: Mapping[str, Node], scope: str) -> Node | None:
    for enclosing in _enclosing(scope):
        if enclosing in owners:
            return owners[enclosing]
    return None


def _images(scope: str) -> scopes.ImportedScope:
    """Return the images of a scope. Sigward's `*.` matches several labels of a host, so CEL limits it to one."""
    if scope == "*":
        return scopes.EVERYTHING
    if not scope.startswith("*."):
        return scopes.ImportedScope.exactly(scope if "/" in scope else f"{scope}/**")
    one_label = json.dumps(f"^[^.]+{scopes.glob_regex(scope.removeprefix('*'))}$")
    images = (ImageSet((f"{scope}/**",), f"image.registry.matches({one_label})"),)
    return scopes.ImportedScope(images, images)  # the same set serves a draft's match and a draft's exclusions


def _threshold_policy(executor: Node) -> Node:
    enforcer = executor["policyEnforcer"]
    if enforcer["type"].text() != "threshold-policy":
        raise UntranslatableError(enforcer, "only a threshold-policy is translated", "add one that names the verifiers")
    return enforcer["parameters"]["policy"].required()


def _named_verifiers(rule: Node, verifiers: Mapping[str, Node]) -> list[str]:
    """Return the names of the verifiers in a rule of the threshold policy, and in its nested rules."""
    name = rule["verifierName"]
    if name and name.text() not in verifiers:
        raise name.invalid("the name of a verifier", repr(name.text()[:80]))
    if name and rule["rules"].value:
        advice = "require such documents with storedAs ('SBOMs and provenance by BuildKit and oras' in the manual)"
        raise UntranslatableError(rule, "rules for the referrers of a signature are not translated", advice)
    if name:
        return [name.text()]
    return [verifier_name for inner in rule["rules"].required() for verifier_name in _named_verifiers(inner, verifiers)]


def _require(run: Translation, draft: Draft, rule: Node, signer_names: Mapping[str, str]) -> None:
    """Add the requirements for a rule of the threshold policy.

    A rule names a verifier, or says that `threshold` of its nested `rules` must pass. Sigward can express "all of these
    rules" and "N of these verifiers", but not "N of these groups of verifiers".

    `signer_names` has the authority of every verifier that has a signer for the draft's images.
    """
    rules = [rule] if rule["verifierName"] else list(rule["rules"])
    # Without a threshold, all rules must pass.
    needed = rule["threshold"].count() or len(rules)
    if needed == len(rules) and not rule["verifierName"]:  # all nested rules must pass: each adds its own requirements
        for inner in rules:
            _require(run, draft, inner, signer_names)
        return
    if not all(nested["verifierName"] for nested in rules):
        raise UntranslatableError(rule, "Sigward has no choice between sets of requirements", "name verifiers in its rules")
    for nested in rules:
        # A threshold has no effect in a rule that names a verifier. It is read only so that it does not block the draft.
        nested["threshold"].count()
    verifier_names = [nested["verifierName"].text() for nested in rules]
    names = [signer_names[name] for name in verifier_names if name in signer_names]
    if len(names) < needed:
        run.note(rule, "too few verifiers have signers for some images of the executor", "its policy refuses these images")
        draft.reject("No verifier that was imported from Ratify has a signer for this image.")
    else:
        draft.require_signature(rule, names, needed)


def _authority(run: Translation, draft: Draft, verifier: Node, trust_policy: Node) -> Json:
    if verifier["type"].text() == "notation":
        return _notation_authority(run, trust_policy)
    if verifier["type"].text() != "cosign":
        raise UntranslatableError(verifier["type"], "only the verifiers notation and cosign are translated", "remove it")
    # Only the `ignoreTLog` of a trust policy is translated. The verifier's field of the same name is dropped with a note.
    run.leave_out(verifier["parameters"], ["ignoreTLog"], "set it in each trust policy", NoteLevel.STRICTER)
    log, sct = not trust_policy["ignoreTLog"].flag(), not trust_policy["ignoreCTLog"].flag()
    # Ratify has no field for Rekor's address. `absent()` stands for that field, and selects the public Sigstore instance.
    instance = sigstore.Instance(trust_policy.absent(), log=log, sct=sct)
    ignore_time = trust_policy["ignoreObserverTimestamps"]
    needs_time = not ignore_time.flag()  # Ratify reads this only for keys
    if not trust_policy["keys"].value:
        identity = signers.identity(run, trust_policy, ("certificateOIDCIssuer", "certificateIdentity"), "Regex")
        return instance.keyless_authority(run, draft, trust_policy, [identity])
    if needs_time and not log:  # a required log entry proves the time; without it, only a timestamp does
        if ignore_time:
            run.block_missing_check([draft], ignore_time, "signing-time")
        else:
            problem = "without ignoreObserverTimestamps, Ratify may demand a timestamp, and Sigward does not"
            run.report_missing_check(trust_policy["ignoreTLog"], "signing-time", problem, "set notAfter for a retired key")
    providers = trust_policy["keys"]
    keys: list[Json] = []
    if pem := providers["inline"]["keys"]:
        keys += signers.public_keys(run, pem, pem.text())
    if vault := providers["azurekeyvault"]:
        run.leave_out(vault, ["clientID", "tenantID"], "Sigward uses its own identity")
        keys += [ratify_verifiers.vault_key(run, vault["vaultURL"], key) for key in vault["keys"]]
    return signers.key_authority(run, providers, keys, instance.log_root(run, draft, trust_policy))


def _notation_authority(run: Translation, parameters: Node) -> Json:
    """Return the authority of a notation verifier. Ratify 2 always uses the level strict."""
    run.leave_out(parameters, ["crl"], "Sigward has its own cache of CRLs")
    stores: Json = {}
    for store in parameters["certificates"].required():
        if vault := store["azurekeyvault"]:
            raise UntranslatableError(vault, "Sigward reads no certificates from a key vault", "put them into inline.certs")
        certificates = stores.setdefault(store["type"].choice("ca", "tsa", "signingAuthority"), [])
        inline = store["inline"]
        pem = inline["certs"] if isinstance(inline.value, dict) else inline
        if pem:
            certificates += signers.certificates(run, pem, pem.text().encode())
        for path in store["files"]:
            certificates += notary.read_certificates(run, path, run.path(path))
    identities = parameters["trustedIdentities"]
    return signers.x509_authority(run, identities, stores, notary.subjects(identities))
