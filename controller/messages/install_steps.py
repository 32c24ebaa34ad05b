"""The step that installs policies which a command has printed.

`kubectl apply`, or a new version of a file in Git, replaces an installed policy of the same name with its mode and edits.
`kubectl create` leaves that policy alone. Git has no such check: of two files with the same policy, Argo CD applies the
last. `sigward lint` fails for a directory that has both, and only warns if they are in different directories.
"""

from typing import Final

from controller.base.settings import Unmatched

_CREATE: Final = "kubectl create --save-config -f"
_ENFORCE: Final = rf"sed 's/^\( *mode:\) .*/\1 Enforce/' FILE | {_CREATE} -"
"""Also changes the entries of `namespaceModes`, which an import may have."""
_NEVER_REPLACE: Final = "Applying them, or overwriting a file, may replace an installed policy"
WITH_GIT: Final = (
    "With GitOps, add them as a new file instead, also to your kustomization.yaml, and run `sigward lint DIRECTORY` on "
    "a directory that contains all policies of the cluster. Commit only if it passes without the warning duplicate-name. "
    "If a name occurs twice, keep the old copy, add any signer or revocation that it is missing, and remove the new one"
)
CREATE: Final = f"next: install the policies with `{_CREATE} FILE`. {_NEVER_REPLACE}. {WITH_GIT}"
"""The step for policies that admit no additional image under any setting."""
_WHY: Final = "because in Audit or Warn mode they would admit unsigned images"
UNDER_DENY: Final = f"next: under unmatchedImages: Deny, run `{_ENFORCE}` instead, {_WHY}"


def for_unenforced_policies(unmatched: Unmatched | None) -> list[str]:
    """Return the steps for policies in mode Audit or Warn. `unmatched` is the setting `unmatchedImages`, if it is known."""
    if unmatched is Unmatched.DENY:
        return [f"next: install the policies in Enforce mode, {_WHY}. Run `{_ENFORCE}`. {_NEVER_REPLACE}. {WITH_GIT}"]
    if unmatched is None:
        return [CREATE, UNDER_DENY]
    return [CREATE]
