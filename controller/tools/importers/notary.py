"""Translates `trustpolicy.json` of the Notary Project (`notation`), with the certificates of its trust store.

The file is a list of *statements*. A statement has `registryScopes` (repositories, or `*` for the rest), a verification
level, trust stores and trusted subjects, and becomes a *draft*: a future policy of Sigward. Ratify embeds the same format,
so its translation calls the public functions, too.

`run` collects the drafts, and the notes for the user. A field that is never read, or an `UntranslatableError` inside
`run.attempt`, *blocks* a draft: its policy then refuses all its images. `run.stricter(node, difference, advice)` notes that
Sigward refuses more than the original. A `Node` is a field of the file. `node.choice(default, *others)` returns its text, or
`default` if the field is absent, and raises for a string that is not listed.

The meaning of the fields is from
https://github.com/notaryproject/specifications/blob/main/specs/trust-store-trust-policy.md.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

from cryptography import x509

from controller.tools.importers import scopes, signers
from controller.tools.importers.source import Node
from controller.tools.importers.translation import Draft, Translation, UntranslatableError

ReadStore = Callable[[Node, str, str], list[x509.Certificate]]
"""Returns the certificates for an item of `trustStores`, its type and its name."""


def translate(run: Translation, documents: Sequence[Node]) -> None:
    """Translate the trust policies, with the trust store in the file system."""
    for document in documents:
        with run.blocking_unread_fields([document]):
            covered = add_statements(run, document, "notary", partial(_read_store, run))
            scopes.reject_others(run, document, "Notary", covered)  # notation refuses images outside of all scopes


def add_statements(run: Translation, document: Node, prefix: str, read_store: ReadStore) -> list[scopes.ImportedScope]:
    """Add a draft per statement, and return their scopes. The scope `*` applies to the remaining repositories."""
    document["version"].choice("1.0")  # raises for any other version
    scopes_of: dict[Node, list[scopes.ImportedScope]] = {}
    for node in document["trustPolicies"].required():
        scopes_of[node] = [_scope(item) for item in node["registryScopes"].required()]
    for node in scopes_of:
        draft = add_scoped_draft(run, node, prefix, scopes_of)
        if node["signatureVerification"]["level"].required().choice("strict", "permissive", "audit", "skip") == "skip":
            draft.allow("level skip in the trust policy")
            continue
        with run.attempt(node, draft):
            _require_signature(run, draft, node, read_store)
    return [scope for node_scopes in scopes_of.values() for scope in node_scopes]


def add_scoped_draft(
    run: Translation, node: Node, prefix: str, scopes_of: Mapping[Node, list[scopes.ImportedScope]]
) -> Draft:
    """Add and return the draft for the statement `node`, still without requirements.

    `scopes_of` has the scopes of all statements. The statement with the scope `*` excludes the scopes of the rest.
    Ratify's trust policies for cosign have the same rules for scopes, so `node` may also be such a trust policy.
    """
    node_scopes = scopes_of[node]
    other_scopes = [scope for statement in scopes_of if statement is not node for scope in scopes_of[statement]]
    is_global = scopes.EVERYTHING in node_scopes
    if is_global and (scopes.EVERYTHING in other_scopes or len(node_scopes) > 1):
        raise node.invalid("the scope * alone, and in one statement only")
    # If a scope has no exact pattern in Sigward, the draft matches every image that is possibly in the scope. It excludes
    # only the images that are certainly in another scope. So no image escapes the check.
    excluded = scopes.exemptions(run, other_scopes) if is_global else []
    images = scopes.possible_images(node_scopes)
    # Files of several teams may use the same name for a statement. `origin` tells such drafts apart by tool and images.
    kind = "notation" if node["signatureVerification"] else "cosign"  # only notation's statements have this field
    origin = (kind, *sorted(f"{image_set.patterns} {image_set.condition}" for image_set in images))
    return run.add(Draft(node, f"{prefix}-{node['name'].text()}", images, excluded, origin=origin))


def read_certificates(run: Translation, node: Node, path: Path) -> list[x509.Certificate]:
    """Read a file with certificates, or the files of a directory."""
    files = [path]
    if path.is_dir():
        files = sorted(file for file in path.iterdir() if not file.name.startswith("."))
    certificates = []
    for file in files:
        certificates += signers.certificates(run, node, run.read_file(node, file))
    return certificates


def _read_store(run: Translation, node: Node, kind: str, name: str) -> list[x509.Certificate]:
    folder = (run.trust_store or Path(node.file).parent / "truststore") / "x509" / kind / name
    if not folder.is_dir():
        raise UntranslatableError(node, f"the directory {folder} is missing", "name the trust store with --trust-store")
    return read_certificates(run, node, folder)


def _scope(node: Node) -> scopes.ImportedScope:
    if node.text() == "*":
        return scopes.EVERYTHING
    name = f"{scopes.literal_registry(node.text())}/{node.text().partition('/')[2]}"
    if "*" in name or not scopes.is_pattern(name):
        raise node.invalid("* or the full name of a repository", ascii(node.text()[:80]))
    return scopes.ImportedScope.exactly(name)


def _require_signature(run: Translation, draft: Draft, node: Node, read_store: ReadStore) -> None:
    """Let the draft require a signature by the statement's trusted subjects, under the CAs of its trust stores."""
    options = _x509_options(run, node["signatureVerification"])
    stores: dict[str, list[x509.Certificate]] = {}
    for store in node["trustStores"].required():
        kind, _, name = store.text().partition(":")
        # The name becomes a directory, so it must not be empty, `.` or `..`, or contain a slash.
        if kind not in {"ca", "signingAuthority", "tsa"} or not name.strip(".") or "/" in name:
            raise store.invalid("ca:NAME, signingAuthority:NAME or tsa:NAME", repr(store.text()[:80]))
        stores.setdefault(kind, []).extend(read_store(store, kind, name))
    identities = node["trustedIdentities"].required()
    authority = signers.x509_authority(run, identities, stores, subjects(identities), **options)
    draft.require_signature(node, [draft.trust("notation", authority)])


def subjects(identities: Node) -> list[str]:
    """Return the subjects in `trustedIdentities`; none if it trusts every subject."""
    if identities.texts() == ["*"]:
        return []
    return [identity.removeprefix("x509.subject:").strip() for identity in identities.texts()]


def _x509_options(run: Translation, node: Node) -> dict[str, str]:
    """Translate `signatureVerification` into the weakest options of an x509 authority that enforce all that it enforces.

    The level says whether a failed check refuses the image (enforce) or is only logged. `override` changes single checks.

        level       authenticity  authenticTimestamp  expiry   revocation
        strict      enforce       enforce             enforce  enforce
        permissive  enforce       log                 log      log
        audit       log           log                 log      log

    Sigward always enforces authenticity. Its option `level` covers both checks of time, and `revocation` the last column.
    """
    level, override = node["level"].text(), node["override"]
    # `override` may set a check to either action. A check that it does not list gets the level's action.
    default_action, other_action = ("enforce", "log") if level == "strict" else ("log", "enforce")
    time_actions = {override[name].choice(default_action, other_action) for name in ("authenticTimestamp", "expiry")}
    enforces_time = "enforce" in time_actions
    options = {"level": "Strict" if enforces_time else "Permissive"}
    if len(time_actions) > 1:
        run.stricter(override, "both expiry and authenticTimestamp are enforced", "x509.level: Permissive enforces neither")
    default_authenticity = "log" if level == "audit" else "enforce"
    if override["authenticity"].text(default_authenticity) != "enforce":
        run.stricter(node, "an untrusted signer is refused", "mode: Warn admits it, but also unsigned images")
    revocation = override["revocation"].choice(default_action, other_action, "skip")
    if revocation == "skip":
        options["revocation"] = "Skip"
    elif revocation == "enforce":
        options["revocation"] = "Strict"
    elif enforces_time:
        # The action is `log`. Only `level: Permissive` can just log a revocation, and does so by default. Here the level is
        # Strict, for which `revocation: Soft` is the closest option.
        options["revocation"] = "Soft"
        run.stricter(override, "a revoked certificate is refused", "x509.revocation: Skip makes no check")
    if node["verifyTimestamp"].choice("always", "afterCertExpiry") != "always":
        options["verifyTimestamp"] = "AfterCertExpiry"
    return options
