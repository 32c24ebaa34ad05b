"""Rows for registries, the API server and Sigward itself."""

import asyncio
import base64
import json
from collections.abc import Iterator
from functools import partial
from typing import Final

from aiohttp import web

from controller.base.errors import Code
from controller.kube.options import ClusterOptions
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Style
from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers.gates import policy
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers import faults
from tests.support.signers.pki import NOW
from tests.support.tables.advice.scenario import RELEASE, Result, Scenario, Table, result_of

TABLE: Final = Table()


def in_cluster(scenario: Scenario) -> None:
    """Sign the image, and store the policy in the API server."""
    scenario.sign()
    scenario.api.put("clustertrustpolicies", policy(**scenario.spec))


@TABLE.row(Code.UNREACHABLE)
def broken_connection(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.limits["retryBase"] = "1ms"
    scenario.registry.inject(faults.reset())
    yield
    scenario.registry.heal()


@TABLE.row(Code.REGISTRY_ERROR)
def server_error(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.limits["retryBase"] = "1ms"
    scenario.registry.inject(faults.status(500))
    yield
    scenario.registry.heal()


@TABLE.row(Code.RATE_LIMITED)
def rate_limit(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.registry.inject(faults.too_many_requests("3600"))
    yield
    scenario.registry.heal()


@TABLE.row(Code.DIGEST_MISMATCH)
def wrong_content(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.registry.inject(faults.header("Docker-Content-Digest", f"sha256:{'0' * 64}"), Kind.MANIFEST, path=r"\.sig$")
    yield
    scenario.registry.heal()


@TABLE.row(Code.NOT_FOUND)
def wrong_tag(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.name += "1"
    yield
    scenario.name = str(scenario.image.reference)


@TABLE.row(Code.BLOCKED)
def project_rule(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    body = b'{"errors":[{"code":"PROJECTPOLICYVIOLATION","message":"not scanned"}]}'
    scenario.registry.inject(faults.status(412, body=body), Kind.MANIFEST)
    yield
    scenario.registry.heal()


def _log_in(scenario: Scenario, login: str) -> None:
    config = scenario.folder / "config.json"
    config.write_text(json.dumps({"auths": {scenario.registry.host: {"auth": login}}}), encoding="utf-8")
    scenario.settings["dockerConfig"] = str(config)


def _require_login(scenario: Scenario) -> str:
    login = base64.b64encode(b"robot:secret").decode()

    async def check(call: faults.Call) -> web.StreamResponse:
        known = call.request.headers.get("Authorization") == f"Basic {login}"
        return await (call.proceed() if known else faults.challenge("registry", scheme="Basic")(call))

    scenario.sign()
    scenario.registry.inject(check)
    return login


@TABLE.row(Code.UNAUTHORIZED)
def no_login(scenario: Scenario) -> Iterator[None]:
    login = _require_login(scenario)
    yield
    _log_in(scenario, login)


@TABLE.row(Code.UNAUTHORIZED)
def wrong_password(scenario: Scenario) -> Iterator[None]:
    """This webhook has no cluster, so its own credentials stand for those of the pull secret."""
    login = _require_login(scenario)
    scenario.request["object"] = workload("Deployment", {**pod_spec(scenario.name), "imagePullSecrets": [{"name": "old"}]})
    _log_in(scenario, base64.b64encode(b"robot:expired").decode())
    yield
    _log_in(scenario, login)


@TABLE.row(Code.ADDRESS_NOT_ALLOWED)
def address_of_the_node(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.name = "127.0.0.1:1/shop/web:1"
    yield
    scenario.settings["registries"]["127.0.0.1:1"] = {"mirrors": [scenario.registry.host], "mirrorsComplete": True}


@TABLE.row(Code.UNREACHABLE)
def plain_http_with_a_digest(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.name = str(scenario.image.pinned)
    scenario.reach["insecure"] = False
    yield
    scenario.reach["insecure"] = True


@TABLE.row(Code.MALFORMED)
def page_link_by_internal_name(scenario: Scenario) -> Iterator[None]:
    scenario.signer.sign(scenario.image, RELEASE, style=Style.BUNDLE)
    link = f'<{scenario.responder.url("/v2/shop/web/referrers/")}{scenario.image.digest}?page=2>; rel="next"'
    empty = b'{"schemaVersion": 2, "manifests": []}'
    headers = {"Link": link, "Content-Type": "application/vnd.oci.image.index.v1+json"}
    scenario.registry.inject(faults.status(200, headers, empty), Kind.REFERRERS)
    yield
    scenario.registry.heal()


@TABLE.row(Code.LIMIT_EXCEEDED)
def large_manifest(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.limits["manifestBytes"] = 100
    yield
    del scenario.limits["manifestBytes"]


@TABLE.row(Code.DEADLINE)
def silent_registry(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.registry.inject(faults.hang())
    scenario.ask = partial(scenario.ask_webhook, "3s")
    yield
    scenario.registry.heal()
    scenario.ask = scenario.ask_webhook


@TABLE.row(Code.BUSY)
def rate_limited(scenario: Scenario) -> Iterator[None]:
    async def beside_another_request() -> Result:
        release = asyncio.Event()

        async def hold(call: faults.Call) -> web.StreamResponse:
            await release.wait()
            return await call.proceed()

        fault = scenario.registry.inject(hold)
        async with scenario.webhook() as webhook:
            first = asyncio.create_task(webhook.validate(scenario.review()))
            await until(lambda: fault.hits)
            second = await webhook.validate(scenario.review())
            release.set()
            await first
            return result_of(webhook, second)

    scenario.sign()
    scenario.limits["requestsInFlight"] = 1
    scenario.ask = beside_another_request
    yield
    scenario.ask = scenario.ask_webhook


@TABLE.row(Code.INTERNAL)
def broken_clock(scenario: Scenario) -> Iterator[None]:
    async def ask() -> Result:
        times = [NOW]
        async with scenario.webhook(clock=lambda: times[0]) as webhook:
            times.clear()
            response = await webhook.validate(scenario.review())
            times.append(NOW)
            return result_of(webhook, response)

    scenario.sign()
    scenario.ask = ask
    yield
    scenario.ask = scenario.ask_webhook


@TABLE.row(Code.POLICIES_UNKNOWN)
def replica_is_starting(scenario: Scenario) -> Iterator[None]:
    async def ask() -> Result:
        async with scenario.webhook(within=ClusterOptions(kubeconfig=scenario.api.kubeconfig(scenario.folder))) as webhook:
            await until(lambda: scenario.api.faults or webhook.app.policies.current)
            return result_of(webhook, await webhook.validate(scenario.review()))

    in_cluster(scenario)
    scenario.api.faults["clustertrustpolicies"] = 500
    scenario.ask = ask
    yield
    scenario.api.faults.clear()


@TABLE.row(Code.CLUSTER_ERROR, "try again; if it fails again, contact the operators of the cluster's API server")
def api_server_fails(scenario: Scenario) -> Iterator[None]:
    in_cluster(scenario)
    scenario.api.faults["clustertrustpolicies"] = 500
    scenario.use_command(
        "verify",
        scenario.name,
        "--kubeconfig",
        scenario.api.kubeconfig(scenario.folder),
        "--insecure-registry",
        scenario.registry.host,
    )
    yield
    scenario.api.faults.clear()


@TABLE.row(Code.CONFLICT, "try again; if it fails again, contact the operators of the cluster's API server")
def api_server_conflict(scenario: Scenario) -> Iterator[None]:
    in_cluster(scenario)
    scenario.api.faults["clustertrustpolicies"] = 409
    scenario.use_command(
        "verify",
        scenario.name,
        "--kubeconfig",
        scenario.api.kubeconfig(scenario.folder),
        "--insecure-registry",
        scenario.registry.host,
    )
    yield
    scenario.api.faults.clear()


@TABLE.row(Code.UNREACHABLE, "the node's own address")
def address_of_the_node_that_a_policy_names(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.name, scenario.limits["retryBase"] = "127.0.0.1:1/shop/web:1", "1ms"
    scenario.spec["match"] = {"images": ["127.0.0.1:1/**"]}
    yield
    scenario.settings["registries"]["127.0.0.1:1"] = {"mirrors": [scenario.registry.host], "mirrorsComplete": True}
