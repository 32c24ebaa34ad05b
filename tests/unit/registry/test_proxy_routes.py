"""A proxy gets no route to a host whose address is private or unknown. Finding a route opens no connection."""

import pytest

from controller.base.errors import Undecided
from controller.base.settings.registries import ProxySettings
from controller.registry.http.addresses import BlockedAddressError
from controller.registry.http.endpoints import Endpoints
from controller.registry.http.proxy_routes import ProxyRoutes
from controller.registry.ping import ping_call
from tests.support.builders.evidence import LIMITS
from tests.support.servers.names import Names


@pytest.mark.parametrize(("host", "error"), [("192.0.2.1", BlockedAddressError), ("registry.example.com", Undecided)])
async def test_only_a_host_that_may_be_private_needs_no_public_address(host: str, error: type[Exception]) -> None:
    endpoints = Endpoints({})
    routes = ProxyRoutes(ProxySettings(https_proxy="http://proxy.test"), endpoints, Names(registry_example_com=[]), LIMITS)
    call = ping_call(endpoints.of(host)[0], LIMITS)
    assert await routes.find(call, call.url, is_configured=False, may_be_private=True) is not None
    with pytest.raises(error):
        await routes.find(call, call.url, is_configured=False, may_be_private=False)
