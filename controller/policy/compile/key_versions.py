"""Keys of Vault that a policy names with all their versions: `hashivault://KEY/*` (ADR 0114).

Each version is an ordinary trusted key, with a signer ID of its own. `keys.py` lists them in an authority. This module tells
the decision which of these IDs belong together.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from controller.base.errors import Invalid
from controller.base.model.kms import KmsKeyName, split_versions
from controller.policy.api.authorities import Authority
from controller.policy.compile.references import ReferencedObjects
from controller.verify import keys


def vault_names(authorities: Sequence[Authority]) -> Iterator[KmsKeyName]:
    """Yield the valid names of keys in Vault or OpenBao."""
    for authority in authorities:
        for key in authority.keys or ():
            with suppress(Invalid):  # `compile_keys` reports it
                if key.kms and (name := KmsKeyName.parse(key.kms)).is_in_vault:
                    yield name


def find_rotating_keys(authorities: Sequence[Authority], data: ReferencedObjects) -> Mapping[str, tuple[KmsKeyName, ...]]:
    """Return `CompiledPolicy.rotating_keys` for the authorities of a policy.

    The versions that the policy also names in another form are included. Each name is refreshed on its own, so after a
    rotation, `hashivault://KEY` may have the new version before `hashivault://KEY/*` does.
    """
    names = sorted(set(vault_names(authorities)))
    with_all_versions = {name.key: name for name in reversed(names) if name.has_all_versions}
    rotating_keys: dict[str, dict[KmsKeyName, None]] = defaultdict(dict)  # the values are ordered sets
    for name in names:
        if name.key not in with_all_versions or not isinstance(answer := data.find_kms_key(name), str):
            continue
        for pem in split_versions(answer).values() if name.has_all_versions else (answer,):
            with suppress(Invalid):  # such a key verifies nothing
                rotating_keys[f"key:sha256:{keys.parse(pem.encode()).spki_sha256}"][with_all_versions[name.key]] = None
    return {signer_id: tuple(found) for signer_id, found in rotating_keys.items()}
