"""The next step for the command line, where the user can correct flags and policy files.

The webhook's answer says "ask the platform team to add this registry to the settings". For the same error, a command says
"add --insecure-registry HOST". Such cases are recognised by the clues of the error's `Reason`. All other
errors get the same step as in the webhook's answer.
"""

from collections.abc import Mapping
from typing import Final

from controller.base.errors import Clue, Code, Reason
from controller.gate.decision.report import Demand
from controller.messages.advice import TRY_AGAIN, Step
from controller.messages.requirement_advice import NO_DEMAND, next_step

_VARIABLE_STEPS: Final[Mapping[str, Step]] = {
    "namespace": Step("set the namespace with -n; with --policy, add its v1 Namespace to the policy files"),
    "object": Step("the rule reads the workload: check its manifest with -f"),
    "request": Step("the rule reads the admission request: check the workload with kubectl apply --dry-run=server"),
}
_RAISE_TIMEOUT: Final = Step("raise --timeout, or check that the registry answers")
"""Unlike in a replica, no lookup continues after a command has ended."""
_FEED_STEPS: Final[Mapping[Code, Step]] = {
    Code.FEED_STALE: Step("check this AdvisoryFeed, the job that builds it, and that you can pull its image"),
    Code.FEED_UNAVAILABLE: Step(
        "correct advisories in the policy, or create or correct this feed; with --policy, add its AdvisoryFeed to the "
        "policy files"
    ),
}
"""A command fetches feeds itself, with the user's login, and its policies may come from files."""
_REGISTRY_FLAGS: Final[Mapping[Clue, str]] = {
    Clue.NEEDS_PLAIN_HTTP: "if {host} has no TLS, add --insecure-registry {host}",
    Clue.NEEDS_CA_FILE: (
        "set the CA that issued its certificate: caFile for {host} in the settings file (--config). A settings file "
        "replaces those of a cluster, and allows images that no policy matches unless it has unmatchedImages: Deny"
    ),
    Clue.NEEDS_PRIVATE_ADDRESS: "if {host} is an internal registry, add --private-registry {host}",
}


def command_line_step(reason: Reason, kind: str = "", demand: Demand = NO_DEMAND) -> Step:
    """Return the next step for a user of the command line. The arguments are those of `next_step`."""
    code = reason.code
    if code in {Code.UNREACHABLE, Code.ADDRESS_NOT_ALLOWED}:
        for clue, host in reason.clues:
            if clue in _REGISTRY_FLAGS and host:
                return Step(_REGISTRY_FLAGS[clue].format(host=host))
    if code in {Code.UNMATCHED, Code.NAMESPACE_UNKNOWN}:
        return _unmatched_step(reason)
    if step := _VARIABLE_STEPS.get(reason.value_of(Clue.UNKNOWN_VARIABLE)) or _FEED_STEPS.get(code):
        return step
    # If the registry's token service is not allowed, no login would help.
    if code is Code.UNAUTHORIZED and not reason.has(Clue.NEEDS_TOKEN_REALM):
        return Step("log in to this registry with an account that may pull the image", "docker login")
    if code is Code.KEY_UNAVAILABLE and (user := reason.value_of(Clue.NEEDS_PERMITTED_USER)):
        return Step(
            f"ask {user} to run this command, ask for this right ('Access' in the manual), or pass policies that contain "
            "the key itself with --policy"
        )
    return _RAISE_TIMEOUT if code is Code.DEADLINE else next_step(reason, kind, demand)


def _unmatched_step(reason: Reason) -> Step:
    """The next step if no policy matches: users of the command line can correct policies and namespaces themselves."""
    if namespace := reason.value_of(Clue.NEEDS_NAMESPACE_LABELS):
        return Step(f"add a v1 Namespace `{namespace}` with its labels to the policy files")
    if reason.has(Clue.NEEDS_NAMESPACE):
        return Step("set the namespace of the workload with -n")
    return Step("correct match.images or the other match fields of the policy, or write a policy that matches this image")


def cluster_step(reason: Reason) -> Step:
    """Return the next step if the Kubernetes API server did not answer a command, or rejected it."""
    code = reason.code
    if reason.has(Clue.FORBIDDEN):
        return Step("ask an administrator of the cluster for the missing permission ('Access' in the manual)")
    if code is Code.UNAUTHORIZED:
        return Step("log in to the cluster", "kubectl auth whoami")
    if code is Code.NOT_FOUND:
        return Step("check --context and --namespace, and whether Sigward is installed", "kubectl sigward status")
    if code is Code.UNREACHABLE:
        return Step(
            "check whether the cluster answers with this kubeconfig (--kubeconfig, $KUBECONFIG)", "kubectl get --raw /readyz"
        )
    return Step(f"{TRY_AGAIN} the cluster's API server")
