"""Compiles authorities with public keys.

A key in the policy itself must be valid, or the policy is invalid. A key in a Secret, ConfigMap or KMS can disappear or
change later, which must not break the whole policy. So the verifier depends on which keys could be read:

- all: `KeyedAuthority`;
- some: `IncompleteAuthority`. A signature by a readable key is accepted; without such a signature, the result is unknown;
- none: `UnavailableAuthority`. The result is always unknown.

A key that its KMS reports as disabled is left out. If all keys are disabled, the verifier is a `DisabledAuthority`.
"""

from datetime import datetime

from controller.base.errors import Code, Invalid, Reason
from controller.base.model.kms import DisabledKey, KmsKeyName
from controller.base.model.validity import Window
from controller.base.settings import Limits
from controller.policy.api.authorities import Authority, Key
from controller.policy.compile.context import AuthorityContext, ExternalText
from controller.policy.compile.references import without_content
from controller.policy.compile.requirements import CompiledAuthority, SignerKind
from controller.verify import keys
from controller.verify.authorities.public_keys import KeyedAuthority
from controller.verify.authorities.unavailable import (
    DisabledAuthority,
    IncompleteAuthority,
    UnavailableAuthority,
    is_forbidden,
)
from controller.verify.keys import NamedKey
from controller.verify.roots import TrustedRoot


def compile_keys(
    authority: Authority, field: str, context: AuthorityContext, root: TrustedRoot | None
) -> CompiledAuthority | None:
    """Compile an authority with public keys. `root` contains the trusted logs and timestamp authorities.

    Return None if the policy is wrong. `context.problems` then contains the reason.
    """
    readable_keys: list[NamedKey] = []
    unavailable_verifiers: list[UnavailableAuthority] = []  # one for every key that could not be read
    disabled_uris: list[str] = []
    for index, key in enumerate(authority.keys or ()):
        key_field = f"{field}.keys[{index}]"
        validity = Window(_to_posix_seconds(key.not_before), _to_posix_seconds(key.not_after))
        external_key = _read_external_key(key, key_field, context)
        if isinstance(external_key, DisabledKey):
            disabled_uris.append(key.kms or "")
        elif isinstance(external_key, ExternalText):
            parsed = _parse_external_key(external_key.content, context.limits)
            if isinstance(parsed, Reason):
                unavailable_verifiers.append(
                    UnavailableAuthority(authority.name, external_key.source, parsed, code=Code.KEY_UNAVAILABLE)
                )
            else:
                readable_keys.append(NamedKey(key.name or key.kms or "", parsed, validity))
        elif key.pem is not None:
            pem_field = f"{key_field}.pem"
            with context.problems.at(pem_field):  # catches `Invalid`, and records it as a problem
                readable_keys.append(NamedKey(key.name or "", keys.parse(key.pem.encode(), pem_field), validity))

    role = authority.role or ""
    # If several keys are unavailable, users see only one reason. A missing permission comes first, because it tells
    # `--print-exception` that the cluster may know more than the command.
    first_unavailable = max(unavailable_verifiers, key=lambda each: is_forbidden(each.undecided().reason), default=None)
    if readable_keys:
        keyed = KeyedAuthority(
            authority.name, readable_keys, root=root, log_required=authority.log_required, limits=context.limits
        )
        verifier = keyed if first_unavailable is None else IncompleteAuthority(keyed, first_unavailable)
        # A signature that a key verifies never causes a warning, and the key alone identifies its signer.
        return CompiledAuthority(verifier, role, may_warn=False, signers_are_keys=True, signer_kind=SignerKind.KEY)
    if first_unavailable is not None:
        return CompiledAuthority(first_unavailable, role)
    if disabled_uris:
        return CompiledAuthority(DisabledAuthority(authority.name, disabled_uris), role, signer_kind=SignerKind.KEY)
    # The caller drops an authority that is None. Make sure that the policy is then invalid.
    if not context.problems:
        context.problems.add(field, "has no key")
    return None


def _read_external_key(key: Key, field: str, context: AuthorityContext) -> ExternalText | DisabledKey | None:
    """Read a key from a Secret, ConfigMap or KMS.

    Return None for a key that is in the policy itself, and for an invalid KMS name, which is added to `context.problems`.
    """
    may_use_kms = not context.namespace  # only a ClusterTrustPolicy; the validation reports `kms` in a TrustPolicy
    if key.kms is None or not may_use_kms:
        return context.read_reference(key.secret_key_ref, key.config_map_key_ref)
    try:
        answer = context.roots.data.find_kms_key(KmsKeyName.parse(key.kms))
    except Invalid as error:
        reason = error.reason
        context.problems.add(f"{field}.kms", reason.message, expected=reason.expected, found=reason.found, code=reason.code)
        return None
    if isinstance(answer, DisabledKey):
        return answer
    pem_or_reason = answer.encode() if isinstance(answer, str) else answer
    return ExternalText(source=f"key {key.kms}", content=pem_or_reason)


def _parse_external_key(content: bytes | Reason, limits: Limits) -> keys.PublicKey | Reason:
    """Parse the text of an external key, or pass on the reason why there is none. No reason quotes the text."""
    if isinstance(content, Reason):
        return content
    if len(content) > limits.key_bytes:
        expected = f"at most {limits.key_bytes} bytes (limits.keyBytes)"
        return Reason(Code.LIMIT_EXCEEDED, "is too long for a key", expected, f"{len(content)} bytes")
    try:
        return keys.parse(content)
    except Invalid as error:
        return without_content(error)


def _to_posix_seconds(time: datetime | None) -> float | None:
    return None if time is None else time.timestamp()
