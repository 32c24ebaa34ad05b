"""Rows for `signature.minAge`, `signature.signedName`, `signature.validations` and `config`."""

from collections.abc import Iterator
from typing import Final

from controller.base.errors import Code
from controller.base.model.validity import format_time
from controller.tools.demo.signer import Style
from tests.support.drivers.gates import authority
from tests.support.signers.authorities import T0, Identity
from tests.support.signers.keyless import trust_root_of
from tests.support.signers.logged import SigningParties, signature_tag
from tests.support.signers.pki import DAY
from tests.support.signers.sigstore import PrivateSigstore
from tests.support.tables.advice.keyless import Pipeline
from tests.support.tables.advice.scenario import RELEASE, Scenario, Table

TABLE: Final = Table()
LOGGED: Final = T0 + 1


@TABLE.row(Code.TOO_NEW)
def too_new(scenario: Scenario) -> Iterator[None]:
    Pipeline(scenario).sign()
    scenario.require(signature={"minAge": "72h"})
    scenario.now = T0 + DAY
    yield
    scenario.now = LOGGED + 3 * DAY


@TABLE.row(Code.TIME_NOT_PROVEN)
def age_without_proof(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    scenario.require(signature={"minAge": "24h"})
    yield
    sigstore = PrivateSigstore()
    scenario.documents.append(trust_root_of(sigstore))
    scenario.spec["authorities"] = [authority("release", RELEASE, trustRoot="private")]
    signature_tag(scenario.signer, scenario.image, SigningParties(RELEASE, T0, sigstore.rekor1))
    scenario.now = T0 + DAY


@TABLE.row(Code.NAME_NOT_SIGNED)
def bundle_without_name(scenario: Scenario) -> Iterator[None]:
    scenario.signer.sign(scenario.image, RELEASE, style=Style.BUNDLE)
    scenario.require(signature={"signedName": "Repository"})
    yield
    scenario.sign()


@TABLE.row(Code.NO_EVIDENCE)
def unsigned_and_name_required(scenario: Scenario) -> Iterator[None]:
    scenario.require(signature={"signedName": "Repository"})
    yield
    scenario.sign()


@TABLE.row(Code.WRONG_IDENTITY)
def mirrored_with_its_signature(scenario: Scenario) -> Iterator[None]:
    scenario.sign()
    mirror = scenario.mirror()
    scenario.signer.copy(scenario.image, mirror)
    scenario.require(signature={"signedName": "Repository"})
    yield
    scenario.name = str(scenario.image.reference)


def _sign_for_git_tag(scenario: Scenario, pipeline: Pipeline, **claims: str) -> None:
    rule = {
        "expression": "signer.claims.sourceRepositoryRef == 'refs/tags/' + image.tag",
        "message": "the image was signed for another Git tag",
    }
    scenario.require(signature={"validations": [rule]})
    pipeline.sign(holder=pipeline.sigstore.holder(Identity(claims=claims)))


@TABLE.row(Code.VALIDATION_FAILED)
def old_release_under_a_new_tag(scenario: Scenario) -> Iterator[None]:
    _sign_for_git_tag(scenario, Pipeline(scenario), sourceRepositoryRef="refs/tags/0.9")
    yield
    scenario.name = f"{scenario.image.repository}:0.9@{scenario.image.digest}"


@TABLE.row(Code.EXPRESSION_FAILED)
def certificate_without_the_claim(scenario: Scenario) -> Iterator[None]:
    pipeline = Pipeline(scenario)
    _sign_for_git_tag(scenario, pipeline)
    yield
    _sign_for_git_tag(scenario, pipeline, sourceRepositoryRef="refs/tags/1")


@TABLE.row(Code.WRONG_CONFIG)
def image_without_user(scenario: Scenario) -> Iterator[None]:
    scenario.spec = {"require": [{"name": "rule", "config": {"validations": [{"expression": "config.user == '1000'"}]}}]}
    yield
    scenario.image = scenario.images.image("shop/web", "1", config={"User": "1000"})


def _build_with_age_limit(scenario: Scenario, created: float) -> None:
    rule = {"expression": "now - config.created < duration('240h')"}
    scenario.spec = {"require": [{"name": "rule", "config": {"validations": [rule]}}]}
    scenario.image = scenario.images.image("shop/web", "1", created=format_time(created))


@TABLE.row(Code.WRONG_CONFIG)
def old_image(scenario: Scenario) -> Iterator[None]:
    _build_with_age_limit(scenario, scenario.now - 11 * DAY)
    yield
    _build_with_age_limit(scenario, scenario.now)


@TABLE.row(Code.WRONG_CONFIG)
def reproducible_build(scenario: Scenario) -> Iterator[None]:
    _build_with_age_limit(scenario, 0)
    yield
    _build_with_age_limit(scenario, scenario.now - DAY)
