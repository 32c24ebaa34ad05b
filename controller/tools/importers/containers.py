"""Translates `policy.json` of podman and CRI-O into drafts of Sigward's policies.

The file maps *scopes* (a registry, a namespace, a repository or an image; empty for the default) to lists of requirements.
Only the most specific scope applies, with all its requirements, whereas Sigward applies every matching policy. So the draft
for `example.com` excludes `example.com/shop` if this is a scope, too.
The importer for OpenShift, whose policies have the same scopes, also calls the public functions.

A *draft* is a future policy, a `Node` is a field of the file, and `run` is the state of the import. `run.laxer` and
`run.stricter` tell the user that the translation admits more or fewer images than the original. A check that cannot be
translated *blocks* its draft: the policy refuses every image that it matches, until a person completes it.

The meaning of the fields is from https://github.com/containers/image/blob/main/docs/containers-policy.json.5.md.
"""

import base64
import re
import textwrap
from collections.abc import Mapping, Sequence
from typing import Final

from controller.tools.importers import scopes, signers, sigstore
from controller.tools.importers.source import Node
from controller.tools.importers.translation import Draft, Json, Translation, UntranslatableError

_COMPARED_BY_REPOSITORY: Final = ("matchRepository", "matchRepoDigestOrExact", "matchExact", "remapIdentity")
"""The types of `signedIdentity` that Sigward can approximate by comparing the signed repository with the image's."""


def translate(run: Translation, documents: Sequence[Node]) -> None:
    """Translate the transport `docker` of the files."""
    for document in documents:
        with run.blocking_unread_fields([document]):  # an unknown field may be a check, so it blocks the file's drafts
            transports = document["transports"]
            others = [name for name in transports.fields() if name != "docker"]
            run.leave_out(transports, others, "Kubernetes pulls images only with the transport docker")
            _add_drafts(run, _rules_by_scope(run, document))


def _rules_by_scope(run: Translation, document: Node) -> dict[str, Node]:
    """Return the lists of requirements by their scope. The file's `default` gets the empty scope, unless that is taken."""
    rules = document["transports"]["docker"].fields()
    file_default = document["default"].required()
    if "" in rules:
        run.leave_out(document, ["default"], "the transport docker has its own default")
    else:
        rules[""] = file_default
    return rules


def _add_drafts(run: Translation, rules: Mapping[str, Node]) -> None:
    """Add a draft per scope, which excludes the more specific scopes.

    The translation of a scope may be inexact. To be safe, a draft matches the images that are *possibly* in its scope, and
    excludes only the images that are *certainly* in a more specific scope.
    """
    scope_of = {name: read_scope(run, node, name) for name, node in rules.items()}
    for name, node in rules.items():
        images = scopes.possible_images([scope_of[name]])
        excluded = scopes.exemptions(run, (scope for inner_name, scope in scope_of.items() if contains(name, inner_name)))
        draft = run.add(Draft(node, f"containers-{name or 'default'}", images, excluded))
        for requirement in node.required():
            with run.attempt(requirement, draft):  # an `UntranslatableError` blocks the draft
                _add_requirement(run, draft, requirement)
        if not draft.requirements and not draft.blockers:  # every requirement was `insecureAcceptAnything`
            draft.allow("insecureAcceptAnything in policy.json")


def read_scope(run: Translation, node: Node, name: str) -> scopes.ImportedScope:
    """Return the images of the scope `name`."""
    host, _, path = name.partition("/")
    if not name:
        return scopes.EVERYTHING
    if re.fullmatch(r"\*(\.[a-z0-9-]+)+", name):
        return scopes.ImportedScope.exactly(f"{name}/**", f"{name}:*/**")  # a wildcard ignores the port
    registry = scopes.literal_registry(f"{host}/")
    canonical = registry + name.removeprefix(host)
    has_tag_or_digest = bool(re.search(r"[:@]", path))
    is_literal = bool(registry) and not re.search(r"[*?]", name)
    is_valid = is_literal and (has_tag_or_digest or scopes.is_pattern(f"{canonical}/**"))
    if not is_valid:
        raise node.invalid("a registry, *.DOMAIN, or the full name of a namespace, repository or image", ascii(name[:80]))
    if has_tag_or_digest:
        scope = scopes.glob_scope(run, node, canonical, scopes.Naming())
    else:
        # The scope covers the repository of this name and all below it. A bare registry is not a repository, and is filtered
        # out.
        scope = scopes.ImportedScope.exactly(*filter(scopes.is_pattern, (canonical, f"{canonical}/**")))
    if registry == host:
        return scope
    # The host is an alias such as `index.docker.io`, which Sigward reads as `docker.io`. The original might apply a wider
    # scope to images of `docker.io` instead. So no image is *certainly* in this scope, and the wider drafts apply as well.
    run.stricter(node, f"Sigward reads {host} as {registry}, so this scope exempts nothing", f"write {registry}")
    return scopes.ImportedScope(possible=scope.possible, certain=())


def contains(outer: str, inner: str) -> bool:
    """Whether `inner` is a more specific scope within `outer`."""
    if outer == inner:
        return False
    if not outer:  # the default scope
        return True
    if outer.startswith("*"):
        return re.split(r"[:/]", inner)[0].endswith(outer[1:])
    separators = "/:@" if "/" in outer else "/"  # after a bare host, `:` would begin the port of another registry
    return inner.startswith(tuple(outer + separator for separator in separators))


def _add_requirement(run: Translation, draft: Draft, node: Node) -> None:
    """Add a scope's requirement to the draft. `insecureAcceptAnything` adds nothing."""
    match node["type"].required().choice("insecureAcceptAnything", "reject", "signedBy", "sigstoreSigned"):
        case "reject":
            draft.reject("The policy refuses these images.")
        case "signedBy":
            # Raises for any other value.
            node["keyType"].choice("GPGKeys")
            _check_openpgp_identity(run, draft, node["signedIdentity"])
            keyring = "".join(map(_armored, _read_contents(run, node, "key")))
            authority = signers.validate_authority(run, node, {"openpgp": {"keyring": {"armored": keyring}}})
            draft.require_signature(node, [draft.trust("openpgp", authority)])
            run.note(node, "registries.d is not read", "copy its lookaside addresses to registries.HOST.lookaside")
        case "sigstoreSigned":
            identity = node["signedIdentity"]
            name = signed_name(run, draft, identity, identity["type"].text("matchRepoDigestOrExact"), identity)
            draft.require_signature(node, [draft.trust("sigstore", _sigstore_authority(run, draft, node))], signedName=name)
        case _:
            pass


def signed_name(run: Translation, draft: Draft, node: Node, kind: str, remap: Node) -> str:
    """Translate `signedIdentity`, which says how the image name inside a cosign signature must match the image.

    Return the value for Sigward's `signedName`, which compares only the repository; empty if the name is not compared.
    `node` is the `signedIdentity`, and `kind` is its type. `remap` is the field that contains `prefix` and `signedPrefix`.
    """
    # The name is not compared in two cases. If the user passed `--without signed-name`, `block_missing_check` only adds a
    # note. Otherwise Sigward does not support this `kind`, and the call blocks the draft.
    if "signed-name" in run.without or kind not in _COMPARED_BY_REPOSITORY:
        run.block_missing_check([draft], node.mark_read(), "signed-name")
        return ""
    if kind in {"matchRepoDigestOrExact", "matchExact"}:
        problem = "the signed repository is compared, but not the tag: any signed image of a repository passes with any tag"
        run.laxer(node, problem, "revoke retired images with revoked.digests")
    elif kind == "remapIdentity":
        mirror, original = remap["prefix"].required().text(), remap["signedPrefix"].required().text()
        problem = "the signed tag is not compared, and the signed repository is that of the Pod until the settings remap it"
        run.laxer(node, problem, f"add `{mirror}: {original}` to the remap setting")
    return "Repository"


def _check_openpgp_identity(run: Translation, draft: Draft, node: Node) -> None:
    """Check the `signedIdentity` of an OpenPGP signature. For these, Sigward always applies `matchRepoDigestOrExact`."""
    kind = node["type"].text("matchRepoDigestOrExact")
    if kind == "matchRepository":
        run.stricter(node, "the signed tag must also be the tag of the Pod", "use the signed tag, or only the digest")
    elif kind != "matchRepoDigestOrExact":
        advice = "for a mirror, add the remap setting; then remove signedIdentity, and import again"
        run.block([draft], node.mark_read(), "Sigward compares names only as matchRepoDigestOrExact does", advice)


def _read_contents(run: Translation, node: Node, stem: str) -> list[bytes]:
    """Read the fields `keyPath`, `keyPaths`, `keyData` and `keyDatas`, if `stem` is `key`. At most one may exist."""
    path, paths, data, datas = (node[stem + ending] for ending in ("Path", "Paths", "Data", "Datas"))
    present_fields = [field for field in (path, paths, data, datas) if field]
    if len(present_fields) > 1:
        raise node.invalid(f"only one of {stem}Path, {stem}Paths, {stem}Data and {stem}Datas")
    from_files = [run.read_file(file) for file in (path, *paths) if file]
    inline = [encoded.decoded() for encoded in (data, *datas) if encoded]
    return from_files + inline


def _armored(keyring: bytes) -> str:
    """Return a key ring in ASCII armor, whose checksum is optional (RFC 9580 section 6.1)."""
    if "-----BEGIN PGP" in (text := signers.as_text(keyring)):
        return "\n".join(text[text.index("-----BEGIN PGP") :].splitlines()) + "\n"
    lines = textwrap.fill(base64.b64encode(keyring).decode(), 64)
    return f"-----BEGIN PGP PUBLIC KEY BLOCK-----\n\n{lines}\n-----END PGP PUBLIC KEY BLOCK-----\n"


def private_pki_error(node: Node) -> UntranslatableError:
    """Return the error for certificates of a company's own CA."""
    advice = "write an x509 authority with the signer's subject ('Certificates' in the manual)"
    return UntranslatableError(node, "Sigward selects no certificates by email or host name", advice)


def _sigstore_authority(run: Translation, draft: Draft, node: Node) -> Json:
    """Return the authority of a requirement `sigstoreSigned`: keyless if it has `fulcio`, and otherwise with keys."""
    if node["pki"]:
        raise private_pki_error(node["pki"])
    fulcio = node["fulcio"]
    rekor_keys = [signers.as_text(pem) for pem in _read_contents(run, node, "rekorPublicKey")]
    rekor = rekor_keys[0] if rekor_keys else ""  # without a key of Rekor, no log entry is needed
    further_rekor_keys = rekor_keys[1:]
    ca = "\n".join(map(signers.as_text, _read_contents(run, fulcio, "ca")))
    if further_rekor_keys and not rekor:  # the first of several keys is empty, which would turn off the log check
        raise node.invalid("a public key of Rekor in each file")
    # policy.json has no field for the address of Rekor, so `node.absent()` gives an empty one. `sct` is off because
    # podman does not check that a certificate is in a certificate transparency log.
    instance = sigstore.Instance(
        node.absent(), log=bool(rekor), sct=False, rekor=rekor, further_rekor=further_rekor_keys, fulcio=ca
    )
    if not fulcio:
        keys = [
            key for pem in _read_contents(run, node, "key") for key in signers.first_key(run, node, signers.as_text(pem))
        ]
        return signers.key_authority(run, node, keys, instance.log_root(run, draft, node))
    issuer, email = (fulcio[name].required().text() for name in ("oidcIssuer", "subjectEmail"))
    if not ca or not rekor or ":" in email:  # a subject with `:` would match a URI, but the original matches only emails
        raise fulcio.invalid("a CA, a public key of Rekor, and an email address")
    return instance.keyless_authority(run, draft, fulcio, [{"issuer": {"exact": issuer}, "subject": {"exact": email}}])
