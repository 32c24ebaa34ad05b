"""Keys of Vault and OpenBao, against a fake on loopback. tests/interop has a real Vault."""

import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import yaml

from controller.tools.demo.images import Image
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import policy
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.transit import Transit, serving_transit
from tests.support.signers.keys import signing_key


@pytest.fixture
async def transit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Transit]:
    async with serving_transit(tmp_path, monkeypatch) as engine:
        yield engine


async def verify(image: Image, key: str, *more: str | Path) -> CommandResult:
    host = image.reference.repository.registry
    ran = await sigward("verify", str(image.reference), "--key", key, "--insecure-registry", host, *more)
    assert "secret-" not in ran.out + ran.err
    return ran


@pytest.mark.parametrize("name", ["hashivault://release", "openbao://release", "openbao://release/1", "openbao://release/*"])
async def test_a_soft_deleted_key_does_not_count(transit: Transit, signed: Image, name: str) -> None:
    assert (await verify(signed, name)).code == 0
    transit.key["soft_deleted"] = True
    ran = await verify(signed, name)
    assert (ran.code, "(Revoked)" in ran.out) == (1, True), ran.out


async def test_the_variables_of_openbao_and_the_saved_token_are_used(
    transit: Transit, signed: Image, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("VAULT_ADDR")
    monkeypatch.delenv("VAULT_TOKEN")
    monkeypatch.setenv("BAO_ADDR", transit.address)
    ran = await verify(signed, "openbao://release")
    assert (ran.code != 0, "vault login" in ran.out + ran.err) == (True, True), ran.out
    (tmp_path / ".vault-token").write_text("secret-of-the-user\n", encoding="utf-8")
    assert (await verify(signed, "openbao://release")).code == 0
    (tmp_path / ".vault-token").write_text("secret-expired", encoding="utf-8")
    monkeypatch.setenv("BAO_TOKEN", "secret-of-the-user")
    assert (await verify(signed, "openbao://release")).code == 0


async def test_a_key_with_many_versions_is_read_up_to_its_own_limit(transit: Transit, signed: Image, tmp_path: Path) -> None:
    transit.key["keys"] |= {str(version): {"public_key": signing_key("next").public_pem} for version in range(2, 1001)}
    assert (await verify(signed, "hashivault://release/1")).code == 0
    (tmp_path / "settings.yaml").write_text(json.dumps({"limits": {"vaultKeyBytes": 65536}}), encoding="utf-8")
    ran = await verify(signed, "hashivault://release/1", "--config", tmp_path / "settings.yaml")
    assert ran.code != 0
    assert ("KeyUnavailable" in ran.out, "raise limits.vaultKeyBytes" in ran.out) == (True, True), ran.out


@pytest.mark.usefixtures("transit")
async def test_a_flag_means_the_same_key_as_a_policy_and_never_a_file(
    signed: Image, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "hashivault:").mkdir()
    (tmp_path / "hashivault:/release").write_text(signing_key("next").public_pem, encoding="utf-8")
    assert (await verify(signed, "hashivault://release")).code == 0
    printed = yaml.safe_load((await verify(signed, "hashivault://release", "--print-policy")).out)
    assert printed["spec"]["authorities"] == [{"name": "release", "keys": [{"kms": "hashivault://release"}]}]
    assert (await verify(signed, "hashivault://release/latest")).code == 2


@pytest.mark.usefixtures("transit")
async def test_two_names_of_one_key_are_one_signer(signed: Image) -> None:
    ran = await verify(signed, "hashivault://release", "--key", "openbao://release/1", "--threshold", "2")
    assert ran.code != 0, ran.out


async def test_a_key_is_found_by_its_content_while_vault_serves_it(transit: Transit, api: ApiServer, tmp_path: Path) -> None:
    api.put("clustertrustpolicies", policy(authorities=[{"name": "ci", "keys": [{"kms": "hashivault://release"}]}]))
    command = ("verify", "--where-trusted", signing_key("release").fingerprint, "--kubeconfig", api.kubeconfig(tmp_path))
    ran = await sigward(*command)
    assert (ran.code, "KMS hashivault://release" in ran.out) == (0, True)
    transit.key["soft_deleted"] = True
    assert (await sigward(*command)).code == 3
