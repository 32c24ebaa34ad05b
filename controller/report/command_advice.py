"""The next step for the command line, where the user can correct flags and policy files.

The webhook's answer says "ask the platform team to add this registry to the settings". For the same error, a command says
"add --insecure-registry HOST". Such cases are recognised by the texts `expected` and `found` of the error's `Reason`. All
other errors get the same step as in the webhook's answer.
"""

import re
from collections.abc import Mapping
from typing import Final

from controller.base.errors import Code
from controller.report.advice import TRY_AGAIN, Step
from controller.report.requirement_advice import next_step

_REGISTRY_HOST: Final = re.compile(r" for (\S+) in the settings")
_NAMESPACE_LABELS: Final = re.compile(r"the labels of namespace ([^ ,]+)")

_PERMITTED_USER: Final = re.compile(r"a user who may get \w+ in namespace [-a-z0-9]+")
# The error of policy/cel/evaluation.py for a variable that a command was not given.
_UNKNOWN_VARIABLE: Final = re.compile(r"(namespace|object|request)[.\w]* is not known here")
_VARIABLE_STEPS: Final[Mapping[str, Step]] = {
    "namespace": Step("set the namespace with -n; with --policy, add its v1 Namespace to the policy files"),
    "object": Step("the rule reads the workload: check its manifest with -f"),
    "request": Step("the rule reads the admission request: check the workload with kubectl apply --dry-run=server"),
}
_RAISE_TIMEOUT: Final = Step("raise --timeout, or check that the registry answers")
"""Unlike in a replica, no lookup continues after a command has ended."""
# The keys are the words with which registry/transport.py begins `expected`.
_REGISTRY_FLAGS: Final[Mapping[str, str]] = {
    "TLS": "if {host} has no TLS, add --insecure-registry {host}",
    "a certificate": (
        "set the CA that issued its certificate: caFile for {host} in the settings file (--config). A settings file "
        "replaces those of a cluster, and allows images that no policy matches unless it has unmatchedImages: Deny"
    ),
    "a public address": "if {host} is an internal registry, add --private-registry {host}",
}


def command_line_step(
    code: Code, kind: str = "", expected: str = "", found: str = "", authorities: str = "", *, predicate_type: str = ""
) -> Step:
    """Return the next step for a user of the command line.

    Args:
        code: The reason code.
        kind: The kind of requirement, such as `signature`; empty without a requirement.
        expected: `Reason.expected`.
        found: `Reason.found`.
        authorities: Descriptions of the trusted signers, one per line.
        predicate_type: The type of statement that the policy requires.
    """
    if code in {Code.UNREACHABLE, Code.ADDRESS_NOT_ALLOWED} and (registry_step := _registry_flag_step(expected)):
        return registry_step
    if code in {Code.UNMATCHED, Code.NAMESPACE_UNKNOWN}:
        return _unmatched_step(expected)
    if code is Code.EXPRESSION_FAILED and (variable := _UNKNOWN_VARIABLE.fullmatch(found)):
        return _VARIABLE_STEPS[variable[1]]
    # If `expected` names the setting `tokenRealms`, the registry's token service is not allowed, and no login would
    # help.
    if code is Code.UNAUTHORIZED and ".tokenRealms" not in expected:
        return Step("log in to this registry with an account that may pull the image", "docker login")
    # The user has no permission to read the Secret or ConfigMap with the key. `found` then contains a text such as
    # "a user who may get Secrets in namespace shop".
    if code is Code.KEY_UNAVAILABLE and (permitted_user := _PERMITTED_USER.search(found)):
        return Step(
            f"ask {permitted_user[0]} to run this command, or pass policies that contain the key itself with --policy"
        )
    step = next_step(code, kind, expected, found, authorities, predicate_type=predicate_type)
    return _RAISE_TIMEOUT if code is Code.DEADLINE else step


def _registry_flag_step(expected: str) -> Step | None:
    """Return the step for a registry that needs a setting. `expected` then reads like "TLS … for HOST in the settings"."""
    host = _REGISTRY_HOST.search(expected)
    if host is None:
        return None
    for prefix, text in _REGISTRY_FLAGS.items():
        if expected.startswith(prefix):
            return Step(text.format(host=host[1]))
    return None


def _unmatched_step(expected: str) -> Step:
    """The next step if no policy matches: users of the command line can correct policies and namespaces themselves."""
    if namespace := _NAMESPACE_LABELS.match(expected):
        return Step(f"add a v1 Namespace `{namespace[1]}` with its labels to the policy files")
    if expected.startswith("a namespace"):
        return Step("set the namespace of the workload with -n")
    return Step("correct match.images or the other match fields of the policy, or write a policy that matches this image")


def cluster_step(code: Code) -> Step:
    """Return the next step if the Kubernetes API server did not answer a command, or rejected it."""
    if code is Code.UNAUTHORIZED:
        return Step("log in to the cluster, or ask for the missing permission", "kubectl auth whoami")
    if code is Code.NOT_FOUND:
        return Step("check --context and --namespace, and whether Sigward is installed", "kubectl sigward status")
    if code is Code.UNREACHABLE:
        return Step(
            "check whether the cluster answers with this kubeconfig (--kubeconfig, $KUBECONFIG)", "kubectl get --raw /readyz"
        )
    return Step(f"{TRY_AGAIN} the cluster's API server")
