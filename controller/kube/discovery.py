"""Whether a cluster has a kind, for a user who may not list it."""

from controller.base.errors import Code, Reason, Undecided
from controller.kube.client import ClusterClient
from controller.kube.resources import ApiResource
from controller.kube.responses import NOT_FOUND


async def is_not_installed(client: ClusterClient, resource: ApiResource, failure: Reason) -> bool:
    """Whether a listing has failed because the cluster has no definition of its kind.

    The API server checks the permission first, so it responds with 403 even for a kind that does not exist. The discovery
    document, which every user may read, tells the two apart. If that cannot be read, the kind may exist.
    """
    if failure.code is not Code.UNAUTHORIZED:
        return failure.code is Code.NOT_FOUND
    try:
        response = await client.get(resource.path().removesuffix(f"/{resource.plural}"))
        if response.status == NOT_FOUND:
            return True
        served = response.json().get("resources")
    except Undecided:
        return False
    return isinstance(served, list) and not any(
        isinstance(each, dict) and each.get("name") == resource.plural for each in served
    )
