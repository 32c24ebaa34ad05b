"""Translates the parameters of Ratify 1's verifiers `notation` and `cosign` into drafts of Sigward's policies.

A verifier has trust policies, which name scopes (image patterns) and trusted signers. Its keys and certificates are in
files or in *providers*: resources of the kinds KeyManagementProvider and CertificateStore.

`run` is the state of the import. It collects a `Draft` per future policy. A check that cannot be translated *blocks* its
draft: the policy gets a requirement `untranslated`, which refuses its images until a person replaces it. Inside
`run.attempt(node, draft)`, an `UntranslatableError` blocks the draft.

A `Node` is a value in Ratify's YAML. It is false if the field is absent. The import reports the fields that it has not read;
`mark_read` prevents this report.

The meaning of the fields is from https://github.com/ratify-project/ratify (pkg/verifier).
"""

from cryptography import x509

from controller.tools.importers import notary, scopes, signers, sigstore
from controller.tools.importers.source import Node
from controller.tools.importers.translation import EVERY_IMAGE, Draft, Json, Translation, UntranslatableError

Providers = dict[str, list[Node]]
"""The `spec` of the providers, by `NAME` and by `NAMESPACE/NAME`. Several namespaces may use the same `NAME`."""


def add_notation_drafts(run: Translation, providers: Providers, parameters: Node) -> list[scopes.ImportedScope]:
    """Add the drafts of the verifier `notation`, and return their scopes."""
    first_draft = len(run.drafts)
    stores, paths = parameters["verificationCertStores"].mark_read(), parameters["verificationCerts"].mark_read()

    def read_store(node: Node, kind: str, name: str) -> list[x509.Certificate]:
        return _store_certificates(run, providers, node, kind, name, stores=stores, paths=paths)

    covered = notary.add_statements(run, parameters["trustPolicyDoc"], "ratify", read_store)
    for draft in run.drafts[first_draft:]:
        # The translation of Notation's level `skip` is the requirement named "allowed", which admits unsigned images.
        if "allowed" in draft.requirements:
            problem = "with the level skip, Ratify still demands that a signature exists"
            run.block([draft], draft.node, problem, "to admit unsigned images, delete the requirement `untranslated`")
    return covered


def _store_certificates(
    run: Translation, providers: Providers, node: Node, kind: str, name: str, *, stores: Node, paths: Node
) -> list[x509.Certificate]:
    """Return the certificates of the trust store `kind:name`, which the field `node` names.

    `stores` (`verificationCertStores`) lists providers by type and name, or in an older form only by name, for CAs. If it
    does not have the store, the files in `paths` (`verificationCerts`) are read.
    """
    is_typed = any(isinstance(store.value, dict) for store in stores.fields().values())
    references: list[Node] = []
    if is_typed:
        references = list(stores[kind][name])
    elif kind == "ca":
        references = list(stores[name])
    if references:
        pems = [_inline_pem(providers, reference) for reference in references]
        return [certificate for pem in pems for certificate in signers.certificates(run, pem, pem.text().encode())]
    if not paths:
        raise UntranslatableError(node, "this store is not in verificationCertStores", "add it")
    return [certificate for path in paths for certificate in notary.read_certificates(run, path, run.path(path))]


def add_cosign_drafts(run: Translation, providers: Providers, parameters: Node) -> list[scopes.ImportedScope]:
    """Add the drafts of the verifier `cosign`, and return their scopes. Without `trustPolicies`, it has a single key."""
    if not parameters["trustPolicies"]:
        draft = run.add(Draft(parameters, "ratify-cosign", [EVERY_IMAGE]))
        with run.attempt(parameters, draft):
            key, url = parameters["key"], parameters["rekorURL"]
            if not key:
                raise UntranslatableError(parameters, "this verifier names no signer", "add trustPolicies")
            keys = signers.first_key(run, key, signers.as_text(run.read_file(key)))
            authority = signers.key_authority(
                run, key, keys, sigstore.Instance(url, log=bool(url)).log_root(run, draft, key)
            )
            draft.require_signature(key, [draft.trust("cosign", authority)])
        return [scopes.EVERYTHING]
    # Read all scopes first: the draft for the scope `*` must exclude the scopes of the other trust policies.
    scopes_of: dict[Node, list[scopes.ImportedScope]] = {}
    for node in parameters["trustPolicies"]:
        scopes_of[node] = [_scope(run, item) for item in node["scopes"].required()]
    for node in scopes_of:
        draft = notary.add_scoped_draft(run, node, "ratify", scopes_of)
        with run.attempt(node, draft):
            _require_cosign_signature(run, providers, draft, node)
    return [scope for node_scopes in scopes_of.values() for scope in node_scopes]


def _scope(run: Translation, node: Node) -> scopes.ImportedScope:
    """Translate an item of `scopes`. The only wildcard that it may have is a `*` at the end, which also matches `/`."""
    if scopes.literal_prefix(node.text()) != node.text().removesuffix("*"):
        raise node.invalid("an image, or a prefix with * at the end", repr(node.text()[:80]))
    # Ratify compares a scope with the image after resolving its tag, and takes `docker.io/nginx` for `library/nginx`.
    return scopes.glob_scope(
        run, node, scopes.across_segments(node.text()), scopes.Naming(resolves=True, short_library=True)
    )


def _require_cosign_signature(run: Translation, providers: Providers, draft: Draft, node: Node) -> None:
    node["version"].choice("1.0.0")  # raises for any other version
    keyless = node["keyless"]
    log, sct = node["tLogVerify"].flag(default=True), keyless["ctLogVerify"].flag(default=True)
    instance = sigstore.Instance(node["rekorURL"], log=log, sct=sct)
    if node["keys"].value:
        keys = []
        for key in node["keys"]:
            with run.attempt(key):  # blocks no draft: leaving out one of the keys only makes the policy stricter
                keys += _keys(run, providers, key)
        authority = signers.key_authority(run, node["keys"], keys, instance.log_root(run, draft, node))
    else:
        identity = signers.identity(run, keyless, ("certificateOIDCIssuer", "certificateIdentity"))
        authority = instance.keyless_authority(run, draft, keyless, [identity])
    draft.require_signature(node, [draft.trust("cosign", authority)])


def _keys(run: Translation, providers: Providers, key: Node) -> list[Json]:
    """Translate an item of `keys`. Without a name, it means all keys of its provider."""
    if key["file"]:
        return signers.first_key(run, key, signers.as_text(run.read_file(key["file"])))
    spec = _provider(providers, key["provider"])
    if spec["type"].text() != "azurekeyvault":
        return signers.first_key(run, key, _inline_pem(providers, key["provider"]).text())
    listed = list(spec["parameters"]["keys"])
    if key["name"]:
        wanted = (key["name"].text(), key["version"].text())
        listed = [entry for entry in listed if (entry["name"].text(), entry["version"].text()) == wanted]
    if not listed:
        raise UntranslatableError(key, "the provider does not list this key", "use the name and version that it lists")
    return [vault_key(run, spec["parameters"]["vaultURI"], entry) for entry in listed]


def vault_key(run: Translation, vault: Node, key: Node) -> Json:
    """Return the reference to a key with `name` and `version` in the Azure Key Vault at the address `vault`."""
    host = vault.required().text().removeprefix("https://").rstrip("/")
    uri = f"azurekms://{host}/{key['name'].required().text()}/{key['version'].text()}"
    return signers.kms_key(run, key, uri.rstrip("/"))


def _inline_pem(providers: Providers, reference: Node) -> Node:
    """Return the PEM text of an inline provider."""
    spec = _provider(providers, reference)
    kind = spec["type"] or spec["provider"]
    if kind.text() != "inline":
        raise UntranslatableError(
            kind, "Sigward reads no certificates from a key vault", "export them to an inline provider"
        )
    return spec["parameters"]["value"]


def _provider(providers: Providers, reference: Node) -> Node:
    specs = providers.get(reference.text(), [])
    if len(specs) != 1:
        raise UntranslatableError(reference, f"the files have {len(specs)} providers of this name", "import exactly one")
    return specs[0]
