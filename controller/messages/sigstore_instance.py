"""Points a printed command of cosign at the Sigstore instance that the policy trusts.

By default cosign sends every signature to the public transparency log, and without a key it also gets its certificate from
the public CA. Both logs keep the signer's identity for ever, and a policy with another trusted root accepts neither.
"""

from collections.abc import Collection
from typing import Final

from controller.base.structs import replace
from controller.messages.advice import KEEP_TYPE_URI, Step

NO_SIGNING_CONFIG: Final = "--use-signing-config=false"
TIMESTAMP_SERVER: Final = "--timestamp-server-url URL"
_PUBLIC: Final = "public-good"
_GITHUB: Final = "github"
_NO_ROOT: Final = ""
_OWN_INSTANCE: Final = "--signing-config FILE --trusted-root FILE"
_OWN_FILES: Final = "both files describe the policy's Sigstore instance; without them, cosign uses the public one"
_OWN_URLS: Final = "each URL is that of the policy's Sigstore instance; without it, cosign uses the public one"
_USE_ACTION: Final = "use the action actions/attest: the policy trusts GitHub's Sigstore instance, which cosign does not use"


def for_instance(step: Step, trust_roots: Collection[str]) -> Step:
    """Return the step with the flags for the authorities' `trust_roots`. "" stands for an authority without a root."""
    if "cosign sign " not in step.command and "cosign attest " not in step.command:
        return step
    has_key = " --key " in step.command
    if _has_own_instance(trust_roots):
        if NO_SIGNING_CONFIG in step.command:  # cosign writes the format of version 2 only without a signing config
            flags = "--rekor-url URL" if has_key else "--fulcio-url URL --rekor-url URL"
            return _with_flags(step, flags).adding(_OWN_URLS)
        # The signing config names the timestamp authority, and cosign rejects a second source for it.
        step = replace(step, command=step.command.replace(f" {TIMESTAMP_SERVER}", ""))
        return _with_flags(step, _OWN_INSTANCE).adding(_OWN_FILES)
    if not has_key and _GITHUB in trust_roots:
        hints = [hint for hint in step.more.split("; ") if hint != KEEP_TYPE_URI]  # that hint is about the command
        return replace(step, command="", more="; ".join(hints)).adding(_USE_ACTION)
    if " --certificate " in step.command and _PUBLIC not in trust_roots:  # the certificate names the company's signer
        flags = "--tlog-upload=false" if NO_SIGNING_CONFIG in step.command else f"--tlog-upload=false {NO_SIGNING_CONFIG}"
        return _with_flags(step, flags)
    return step


def with_own_instance(command: str, trust_roots: Collection[str]) -> str:
    """Return a plain `cosign sign` with the flags for a private instance, if `trust_roots` has one."""
    return _with_flags(Step("", command), _OWN_INSTANCE).command if _has_own_instance(trust_roots) else command


def _has_own_instance(trust_roots: Collection[str]) -> bool:
    return not {_PUBLIC, _GITHUB, _NO_ROOT}.issuperset(trust_roots)


def _with_flags(step: Step, flags: str) -> Step:
    """Add flags before the last word of the command, which is the image."""
    head, _, image = step.command.rpartition(" ")
    return replace(step, command=f"{head} {flags} {image}")
