"""What to do about a cause that neither new evidence nor a new image ends, such as an outage or a wrong setting."""

import re
from collections.abc import Mapping
from typing import Final

from controller.base.errors import Clue, Code, Reason

_TRY_AGAIN: Final = "try again; if it fails again, contact the operators of"
_ADD_REGISTRY: Final = "ask the platform team to add this registry to the settings"
_LOOPBACK: Final = re.compile(r"(?:localhost|127(?:\.\d+){3}|\[::1\])(?::\d+)?")

BY_CODE: Final[Mapping[Code, str]] = {
    Code.INVALID_USAGE: "correct the command line; see --help",
    Code.INVALID_REFERENCE: "correct the image's name: registry/repository:tag or @sha256:…",
    Code.INVALID_KEY: "use a public key in PEM: cosign public-key --key KEY",
    Code.INVALID_POLICY: "ask the platform team to correct this policy",
    Code.INVALID_SETTINGS: "correct the settings file",
    Code.INVALID_REVIEW: "correct the object; if the API server sent it, report this error",
    Code.INVALID_MANIFEST: "correct the manifest",
    Code.INVALID_FILE: "correct the file",
    Code.UNKNOWN_KIND: "ask the platform team to add the pod template of this kind to the setting imagePaths",
    Code.INVALID_ROOT: "ask the platform team to correct this trusted root",
    Code.NOT_SUPPORTED_YET: "ask the platform team to update Sigward",
    Code.NOT_INSTALLED: "have the platform team install the extra of Sigward that this policy needs",
    Code.LIMIT_EXCEEDED: "ask the platform team to raise the limit, or build a new image whose attachments are within it",
    Code.DIGEST_MISMATCH: "the registry returned wrong content: contact the operators of the registry",
    Code.NOT_FOUND: "check the name and the tag or digest, and whether the image was pushed or has been deleted",
    Code.BLOCKED: "correct what the registry objects to, or ask the operators of the registry about its rule",
    Code.OPINION_DISAGREES: "tell the platform team, because the signature may be forged",
    Code.REVOCATION_UNKNOWN: "try again; if it fails again, tell the platform team that the CA's server is down",
    Code.EXPRESSION_FAILED: "ask the platform team which claims, labels or fields the rule needs",
    Code.ADVISORY_UNCERTAIN: "check whether the advisory affects the image, and give SBOMs exact versions and URLs",
    Code.VEX_DROPPED: "ask the OpenVEX signer whether that still holds, and for a document with a higher version",
    Code.UNSIGNED_ALLOWED: "use a signed image, so that the policy can do without unsafeAllowUnsigned",
    Code.EXCEPTED: "correct the cause before the exception expires",
    Code.ANY_SUBJECT: "ask the platform team to do without insecureAnySubject",
    Code.NOT_PINNED: "write the image as NAME@DIGEST, or try again so that Sigward adds the digest",
    Code.UNMATCHED: "check the image's name, and ask the platform team which repositories you may use",
    Code.UNREACHABLE: f"{_TRY_AGAIN} the registry",
    Code.UNAUTHORIZED: "give the workload a pull secret that may read this repository, and try again in a few seconds",
    Code.RATE_LIMITED: "try again later, or use a pull secret with a higher rate limit",
    Code.REGISTRY_ERROR: f"{_TRY_AGAIN} the registry",
    Code.CLUSTER_ERROR: f"{_TRY_AGAIN} the cluster's API server",
    Code.CONFLICT: f"{_TRY_AGAIN} the cluster's API server",
    Code.DEADLINE: "try again: the lookup continues in the background",
    Code.ADDRESS_NOT_ALLOWED: "if this is an internal registry, ask the platform team to allow its address",
    Code.NAMESPACE_UNKNOWN: f"{_TRY_AGAIN} the cluster",
    Code.POLICIES_UNKNOWN: f"{_TRY_AGAIN} Sigward",
    Code.KEY_UNAVAILABLE: "ask the platform team to restore the key that the policy refers to",
    Code.ROOT_UNAVAILABLE: f"{_TRY_AGAIN} the trusted root's mirror",
    Code.FEED_UNAVAILABLE: "ask the platform team to create or correct this feed",
    Code.FEED_STALE: "ask the platform team to check this feed and the job that builds it",
    Code.BUSY: "try again in a moment",
    Code.NOT_RECORDED: "record the image again, with this policy: sigward record IMAGE --policy FILE -o DIR",
    Code.INTERNAL: "report this error, with the time and the image",
}
_BY_CLUE: Final[Mapping[Clue, str]] = {
    Clue.CERTIFICATE_STATUS: BY_CODE[Code.REVOCATION_UNKNOWN],
    Clue.NEEDS_PLAIN_HTTP: _ADD_REGISTRY,
    Clue.NEEDS_CA_FILE: _ADD_REGISTRY,
    Clue.NEEDS_PROXY_SETTING: _ADD_REGISTRY,
    Clue.NEEDS_TOKEN_REALM: "if it is the registry's token service, have it added to tokenRealms",
    Clue.API_SERVER_FAILED: BY_CODE[Code.CLUSTER_ERROR],
    Clue.NEEDS_CHART_VALUE: "ask the platform team to let Sigward read it (chart value {0})",
}
"""`{0}` is the value of the clue."""

_COMMAND_BY_CODE: Final[Mapping[Code, str]] = {
    Code.UNMATCHED: "correct match.images or the other match fields of the policy, or write a policy for this image",
    Code.UNAUTHORIZED: "log in to this registry with an account that may pull the image: docker login",
    Code.RATE_LIMITED: "try again later, or log in with an account that has a higher rate limit",
    Code.DEADLINE: "raise --timeout, or check that the registry answers",
    Code.FEED_STALE: "check this AdvisoryFeed, the job that builds it, and that you can pull its image",
    Code.FEED_UNAVAILABLE: "create or correct this feed; with --policy, add its AdvisoryFeed to the policy files",
}
"""The user of a command can correct flags and policy files, and reads registries with their own credentials."""
_COMMAND_BY_CLUE: Final[Mapping[Clue, str]] = {
    Clue.NEEDS_PLAIN_HTTP: "if {0} has no TLS, add --insecure-registry {0}",
    Clue.NEEDS_CA_FILE: (
        "set the CA that issued its certificate: caFile for {0} in the settings file (--config). A settings file "
        "replaces those of a cluster, and allows images that no policy matches unless it has unmatchedImages: Deny"
    ),
    Clue.NEEDS_PRIVATE_ADDRESS: "if {0} is an internal registry, add --private-registry {0}",
    Clue.NEEDS_NAMESPACE_LABELS: "add a v1 Namespace `{0}` with its labels to the policy files",
    Clue.NEEDS_NAMESPACE: "set the namespace of the workload with -n",
    Clue.NEEDS_CLUSTER_POLICY: "to try a TrustPolicy without the cluster's policies, add --unmatched allow",
    Clue.NEEDS_PERMITTED_USER: (
        "ask {0} to run this command, ask for this right ('Access' in the manual), or pass policies that contain "
        "the key itself with --policy"
    ),
}
_COMMAND_BY_VARIABLE: Final = {
    "namespace": "set the namespace with -n; with --policy, add its v1 Namespace to the policy files",
    "object": "the rule reads the workload: check its manifest with -f",
    "request": "the rule reads the admission request: check the workload with kubectl apply --dry-run=server",
}
_CLUSTER_BY_CODE: Final = {
    Code.UNAUTHORIZED: "log in to the cluster: kubectl auth whoami",
    Code.NOT_FOUND: "check --context and --namespace, and whether Sigward is installed: kubectl sigward status",
    Code.UNREACHABLE: "check whether the cluster answers (--kubeconfig, $KUBECONFIG): kubectl get --raw /readyz",
}


def own_advice(reason: Reason) -> str:
    """Return the advice of the code that knows a rare cause, unless it is only for an administrator."""
    return "" if reason.has(Clue.EXTENDS_TRUST) else reason.advice


def remedy(reason: Reason, *, for_command: bool) -> str:
    """Return what to do, for the user of a command or for the author of a workload."""
    if advice := own_advice(reason):
        return advice
    if for_command and (text := _COMMAND_BY_VARIABLE.get(reason.value_of(Clue.UNKNOWN_VARIABLE))):
        return text
    if not for_command and _LOOPBACK.fullmatch(host := reason.value_of(Clue.NEEDS_PRIVATE_ADDRESS)):  # Zarf, MicroK8s
        setting = f'registries: {{"{host}": {{mirrors: [THE_REGISTRY_SERVICE], mirrorsComplete: true}}}}'
        return f"this is the node's own address, which Sigward's Pod cannot reach: ask the platform team to set {setting}"
    for clue, text in ({**_BY_CLUE, **_COMMAND_BY_CLUE} if for_command else _BY_CLUE).items():
        if reason.has(clue):
            return text.format(reason.value_of(clue))
    usual = BY_CODE.get(reason.code, "ask its publisher to create and push it again")
    return _COMMAND_BY_CODE.get(reason.code, usual) if for_command else usual


def cluster_remedy(reason: Reason) -> str:
    """Return what to do if the Kubernetes API server did not answer a command, or rejected it."""
    if reason.has(Clue.FORBIDDEN):
        return "ask an administrator of the cluster for the missing permission ('Access' in the manual)"
    return _CLUSTER_BY_CODE.get(reason.code, BY_CODE[Code.CLUSTER_ERROR])
