"""The choice of a proxy, and the chart's values for it. Nothing is sent."""

from typing import Any

import pytest
import yaml
from yarl import URL

from controller.base.errors import Invalid, Undecided
from controller.base.net.proxies import Proxies
from controller.base.settings import Limits, parse
from controller.base.settings.registries import ProxySettings
from controller.registry.http.addresses import BlockedAddressError
from controller.registry.http.calls import Call
from controller.registry.http.endpoints import Endpoints
from controller.registry.http.proxy_routes import ProxyRoutes, Route
from tests.support.drivers import chart
from tests.support.servers.names import Names

PROXY = "http://proxy.test:3128"


@pytest.mark.parametrize(
    ("entry", "direct", "proxied"),
    [
        ("a.test", "a.test b.a.test:5000", "ba.test a.test.b"),
        (".a.test", "b.a.test", "a.test"),
        ("*.a.test", "c.b.a.test", "a.test"),
        (" A.test:443 ,, b.test:5000", "a.test b.test:5000", "a.test:5000 b.test"),
        ("10.0.0.1/8,fd00::/8", "10.9.9.9:6443 [fd00::1]", "192.0.2.1 10.test"),
        ("10.0.0.1:80,[fd00::1]:443,fd00::2", "10.0.0.1:80 [fd00::1] [fd00::2]:1", "10.0.0.1 [fd00::1]:1"),
        ("bücher.test", "xn--bcher-kva.test", "bucher.test"),
        ("0.1", "localhost 127.0.0.2 [::1]", "10.0.0.1"),
        ("x,*", "a.test", ""),
    ],
)
def test_no_proxy(entry: str, direct: str, proxied: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("https_proxy", "proxy.test:3128")
    monkeypatch.setenv("NO_PROXY", entry)
    monkeypatch.setenv("no_proxy", "*")
    found = {host: Proxies().proxy_for(URL(f"https://{host}")) for host in f"{direct} {proxied}".split()}
    assert found == dict.fromkeys(direct.split()) | dict.fromkeys(proxied.split(), URL(PROXY))


def test_settings_replace_the_variables_and_spare_the_api_server(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"HTTP_PROXY": PROXY, "NO_PROXY": "*", "KUBERNETES_SERVICE_HOST": "10.96.0.1"}.items():
        monkeypatch.setenv(name, value)
    proxies, urls = Proxies(ProxySettings(https_proxy=PROXY)), ("https://a.test", "http://a.test", "https://10.96.0.1")
    assert [proxies.proxy_for(URL(url)) for url in urls] == [URL(PROXY), None, None]


@pytest.mark.parametrize("wrong", [{"httpProxy": "jane:s3cret@a:b"}, {"fromEnvironment": True}, {"caFile": "missing.pem"}])
def test_an_error_names_the_field_and_no_password(wrong: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "socks5://jane:s3cret@proxy.test")
    with pytest.raises(Invalid) as raised:
        Proxies(parse({"proxy": wrong}).proxy)
    assert next(iter(wrong)) in str(raised.value)
    assert "s3cret" not in str(raised.value)


async def test_without_dns_only_a_trusted_registry_leads_to_public_names() -> None:
    endpoints = Endpoints({})
    routes = ProxyRoutes(ProxySettings(https_proxy=PROXY, trusted_registries=("ours.test",)), endpoints, Names(), Limits())

    async def find(registry: str, host: str) -> Route | None:
        call = Call(endpoints.of(registry)[0], URL(f"https://{host}/"), "blob", 1, "limit")
        return await routes.find(call, call.url, is_configured=False, may_be_private=False)

    route = await find("ours.test", "cdn.example.com")
    assert route
    assert route.url.host == "cdn.example.com"
    with pytest.raises(Undecided, match=r"theirs\.test in proxy\.trustedRegistries"):
        await find("theirs.test", "cdn.example.com")
    for internal in ("vault", "db.shop.svc", "a.b.internal.", "a.home.arpa", "0x7f.1"):
        with pytest.raises(Undecided):
            await find("ours.test", internal)
    for private in ("10.0.0.1", "[fd00::1]", "2130706433"):
        with pytest.raises(BlockedAddressError):
            await find("ours.test", private)


def test_the_chart_gives_the_proxy_to_both_processes() -> None:
    values = {"proxy": {"httpProxy": PROXY, "noProxy": ["a.test"], "existingSecret": "login", "caBundle": "a\nb\n"}}
    files = chart.one("ConfigMap", values=values)["data"]
    own = parse(yaml.safe_load(files["config.yaml"])).proxy
    assert own
    assert (own.http_proxy, own.no_proxy, own.from_environment) == (PROXY, ("a.test", ".svc", ".cluster.local"), True)
    for name in ("sigward", "sigward-operator"):
        (container,) = chart.one("Deployment", name, values)["spec"]["template"]["spec"]["containers"]
        (mount,) = [each for each in container["volumeMounts"] if each["mountPath"] == str(own.ca_file)]
        assert files[mount["subPath"]] == "a\nb\n"
        assert container["envFrom"] == [{"secretRef": {"name": "login"}}]
    assert "proxy" not in yaml.safe_load(chart.one("ConfigMap")["data"]["config.yaml"])


def test_the_chart_keeps_passwords_out_of_the_config_map() -> None:
    with pytest.raises(Exception, match=r"use proxy\.existingSecret"):
        chart.documents({"proxy": {"httpsProxy": "http://jane:s3cret@proxy.test"}})
