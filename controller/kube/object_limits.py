"""Size limits for the Secrets and ConfigMaps that policies name, with a fair share per namespace.

Every replica keeps the data of these objects in memory, and a tenant's policies can name any amount. So there is a limit per
*scope*: a namespace with its TrustPolicies, or the cluster-scoped policies together. The data of an object that does not fit
is replaced by a `Reason`, which tells users why the key is unavailable.
"""

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from controller.base.errors import API_SERVER, Clue, Code, Reason
from controller.base.settings import Limits
from controller.kube import resources
from controller.kube.resources import ApiResource
from controller.policy.api.files import CONFIG_MAP, SECRET
from controller.policy.compile.references import MaxBytesByKey, ObjectRef, ReferencedTexts

_RESOURCES: Final[Mapping[str, ApiResource]] = {SECRET: resources.SECRETS, CONFIG_MAP: resources.CONFIG_MAPS}
CLUSTER: Final = ""
"""The `scope` of objects that cluster-scoped policies and trust roots name."""


@dataclass(slots=True, eq=False)
class ReferencedObject:
    """A Secret or ConfigMap that policies name.

    Attributes:
        scope: The namespace whose TrustPolicies name it, or `CLUSTER`.
        ref: Its kind, namespace and name.
        keys: The keys of its data that policies name.
        due_at: When to read it again (monotonic seconds).
        needs_data: Whether to read its data next time, and not only its metadata.
        is_being_read: Whether it is being read.
        version: The version of the stored data.
        length: The length of its data when it was last read, also if the data was then dropped.
        texts: The stored data, or the reason why a key is not stored.
        is_over_limit: Whether the data exceeds the limits and is not stored.
        confirmed_at: When the API server last returned it, or its absence (monotonic seconds); None before.
        failures: Number of failures in a row.
        failure: The last failure; None after a success.
        attempted: Set after the first attempt to read it, successful or not.
    """

    scope: str
    ref: ObjectRef
    keys: MaxBytesByKey
    due_at: float = 0.0
    needs_data: bool = True
    is_being_read: bool = False
    version: str = ""
    length: int = 0
    texts: ReferencedTexts | None = None
    is_over_limit: bool = False
    confirmed_at: float | None = None
    failures: int = 0
    failure: Reason | None = None
    attempted: asyncio.Event = field(default_factory=asyncio.Event)

    def __str__(self) -> str:
        return str(self.ref)

    @property
    def resource(self) -> ApiResource:
        """Secrets or ConfigMaps."""
        return _RESOURCES[self.ref.kind]

    @property
    def path(self) -> str:
        """Its path at the API server."""
        return self.resource.path(self.ref.namespace, self.ref.name)

    def schedule_data_read(self) -> None:
        """Read its data as soon as possible."""
        self.needs_data, self.due_at = True, 0.0


def apply_size_limits(objects: Iterable[ReferencedObject], limits: Limits) -> None:
    """Drop the data of objects that exceed the limits. If a dropped object fits again, schedule a new read.

    The cluster's objects may use `referenced_bytes`. All namespaces together may use the same amount, in equal shares.
    """
    by_scope: dict[str, list[ReferencedObject]] = {}
    for referenced in objects:
        by_scope.setdefault(referenced.scope, []).append(referenced)
    sizes = {scope: sum(referenced.length for referenced in members) for scope, members in by_scope.items()}
    namespace_sizes = [size for scope, size in sizes.items() if scope != CLUSTER]
    share = fair_share(namespace_sizes, total=limits.referenced_bytes, maximum=limits.referenced_bytes_per_namespace)
    for scope, members in by_scope.items():
        allowed = limits.referenced_bytes if scope == CLUSTER else share
        bytes_left = allowed
        for referenced in sorted(members, key=str):  # a fixed order, so that all replicas keep the same objects
            if referenced.length > bytes_left:
                referenced.is_over_limit = True
                referenced.texts = _too_long_placeholder(referenced, allowed, sizes[scope])
                continue
            bytes_left -= referenced.length
            if referenced.is_over_limit:  # its data was dropped earlier, and fits again
                referenced.is_over_limit = False
                referenced.schedule_data_read()


def fair_share(sizes: Iterable[int], total: int, maximum: int) -> int:
    """Return the largest equal share, up to `maximum`, with which all sizes together use at most `total`.

    Sizes below the share are stored completely, and leave more for the larger sizes. With the sizes 10, 80 and 90 and a
    total of 100, the share is 45.
    """
    ordered = sorted(min(size, maximum) for size in sizes)
    for index, size in enumerate(ordered):
        share = total // (len(ordered) - index)  # the rest of the total, divided among this size and all larger ones
        if size > share:
            return share
        total -= size
    return maximum


def unread_placeholder(referenced: ReferencedObject, reason: Reason) -> ReferencedTexts:
    """Return reasons in place of the data of an object that was never read.

    The reasons leave out the details of the failure, which differ between replicas and attempts. They become a part of the
    compiled policies (the snapshot), which must be equal on all replicas.
    """
    if reason.code is Code.UNAUTHORIZED:
        helm_value = "rbac.configMaps" if referenced.ref.kind == CONFIG_MAP else "rbac.secrets"
        problem = Reason(Code.KEY_UNAVAILABLE, "may not be read", found=f"no right ({helm_value})")
        problem = problem.noting(Clue.NEEDS_CHART_VALUE, helm_value)
    else:
        problem = Reason(Code.KEY_UNAVAILABLE, "could not be read yet", found=f"no response from {API_SERVER}")
        problem = problem.noting(Clue.API_SERVER_FAILED)
    return {"data": dict.fromkeys(referenced.keys, problem)}


def _too_long_placeholder(referenced: ReferencedObject, allowed: int, scope_size: int) -> ReferencedTexts:
    """Return reasons in place of the data of an object that exceeds the limit of its scope."""
    if referenced.scope == CLUSTER:
        policies = "cluster policies"
        settings = "limits.referencedBytes"
    else:
        policies = f"the TrustPolicies of namespace {referenced.scope}"
        settings = "limits.referencedBytesPerNamespace, limits.referencedBytes"
    text = f"was not kept: the Secrets and ConfigMaps that {policies} name are too long together"
    expected = f"at most {allowed} bytes ({settings})"
    reason = Reason(Code.KEY_UNAVAILABLE, text, expected=expected, found=f"{scope_size} bytes")
    return {"data": dict.fromkeys(referenced.keys, reason)}
