"""The order in which the operator replaces the CA, the caBundle and the serving certificate, without a cluster."""

import pytest
from cryptography import x509

from controller.base.net.self_signed import KeyPair
from controller.base.net.webhook_ca import issue, new_ca, read_bundle
from controller.base.settings.operator import CertificateSettings
from controller.base.structs import replace
from controller.operator.certificate.rotation import (
    CreateCa,
    IssueCertificate,
    Step,
    StoreCas,
    StoredCertificates,
    Wait,
    WriteCaBundle,
    contains,
    next_step,
    pem,
)

NOW = 1_800_000_000.0
NAMES = ("sigward.sigward.svc", "sigward.sigward")
SETTINGS = CertificateSettings(authority_lifetime=1000.0, lifetime=300.0, propagation=120.0, overlap=500.0)
OLD = new_ca("old", 100_000, NOW)
NEW = new_ca("new", 100_000, NOW)
BOTH = NEW.certificate + OLD.certificate


def served(authority: KeyPair, *, names: tuple[str, ...] = NAMES, lifetime: float = 90_000, now: float = NOW) -> KeyPair:
    return issue(authority, names, lifetime, now)


OLD_SHA256, NEW_SHA256 = (read_bundle(each.certificate)[0].sha256 for each in (OLD, NEW))
SETTLED = StoredCertificates(
    NEW.certificate, NEW.key, NEW.certificate, served(NEW), (NEW.certificate, NEW.certificate), NEW_SHA256
)
ROTATING = StoredCertificates(NEW.certificate, NEW.key, BOTH, served(OLD), (BOTH, BOTH), OLD_SHA256)


def step(stored: StoredCertificates, *, now: float = NOW, seconds_trusted: float = 1e9) -> Step:
    return next_step(stored, NAMES, SETTINGS, now, seconds_trusted)


def test_the_operator_waits_while_ca_and_certificate_are_valid() -> None:
    found = step(SETTLED)
    assert isinstance(found, Wait)
    assert 0 < found.seconds < 90_000


def test_without_stored_certificates_a_ca_is_created_first() -> None:
    assert step(StoredCertificates(b"", b"", b"", None, ())) == CreateCa((), "no CA was stored")


def trusted_hashes(found: Step) -> list[str]:
    assert isinstance(found, CreateCa | StoreCas)
    return [each.sha256 for each in found.trusted]


def test_without_a_ca_key_a_new_ca_is_created_only_when_a_certificate_must_be_issued() -> None:
    for key in (b"", OLD.key):
        unable = replace(SETTLED, ca_key=key)
        assert isinstance(step(unable), Wait)
        assert trusted_hashes(step(unable, now=NOW + 70_000)) == [read_bundle(NEW.certificate)[0].sha256]
        assert trusted_hashes(step(replace(unable, serving=None))) == [read_bundle(NEW.certificate)[0].sha256]
    assert step(SETTLED, now=NOW + 70_000) == IssueCertificate("two thirds of the last certificate's lifetime are over")


def test_a_ca_that_lost_its_key_before_it_signed_is_replaced() -> None:
    """The CA of the serving certificate stays trusted, however often the operator stops halfway."""
    assert trusted_hashes(step(replace(ROTATING, ca_key=b""))) == [read_bundle(OLD.certificate)[0].sha256]


@pytest.mark.parametrize("last_signer", [OLD_SHA256, ""], ids=["stored", "not stored"])
def test_the_ca_of_the_served_certificate_stays_trusted_after_repeated_operator_restarts(last_signer: str) -> None:
    """Each operator created a CA and stopped before it signed. Earlier versions did not store the last signer."""
    kept = StoredCertificates(OLD.certificate, b"", OLD.certificate, None, (OLD.certificate,), last_signer)
    made = OLD
    for number in range(6):
        found = step(kept)
        assert OLD_SHA256 in trusted_hashes(found)
        assert len(trusted_hashes(found)) <= (1 if last_signer else 3)
        made = new_ca(f"made {number}", 100_000, NOW)
        trusted = made.certificate + pem(found.trusted)  # type: ignore[union-attr]
        kept = replace(kept, ca=made.certificate, trusted=trusted, ca_bundles=(trusted,))
    assert isinstance(step(replace(kept, ca_key=made.key)), IssueCertificate)


def test_the_ca_that_signed_last_is_stored_and_never_dropped() -> None:
    assert step(replace(SETTLED, last_signer="")) == StoreCas(tuple(read_bundle(NEW.certificate)), NEW_SHA256)
    more = b"".join(new_ca(f"made {number}", 100_000, NOW).certificate for number in range(4))
    for bundle in (OLD.certificate + more, more + OLD.certificate):
        found = trusted_hashes(step(replace(ROTATING, trusted=NEW.certificate + bundle, serving=None)))
        assert {OLD_SHA256, NEW_SHA256} < set(found)
        assert len(found) == 4


def test_a_new_ca_is_trusted_before_it_signs() -> None:
    assert isinstance(step(replace(ROTATING, ca_bundles=(OLD.certificate, BOTH))), WriteCaBundle)
    assert isinstance(step(ROTATING, seconds_trusted=-1.0), Wait)
    assert step(ROTATING, seconds_trusted=100.0) == Wait(20.0)
    assert step(ROTATING, seconds_trusted=120.0) == IssueCertificate("there is a newer CA")


def test_a_missing_certificate_is_replaced_after_a_short_wait_during_a_rotation() -> None:
    assert step(replace(ROTATING, serving=None), seconds_trusted=1.0) == Wait(4.0)
    assert step(replace(ROTATING, serving=None), seconds_trusted=5.0) == IssueCertificate("no usable certificate was stored")


def test_an_unusable_certificate_is_replaced_at_once() -> None:
    for serving in (None, served(new_ca("foreign", 100_000, NOW)), served(NEW, names=("another.svc",))):
        assert isinstance(step(replace(SETTLED, serving=serving), seconds_trusted=-1.0), IssueCertificate)
    expired = replace(SETTLED, serving=served(NEW, lifetime=100))
    assert step(expired, now=NOW + 101, seconds_trusted=-1.0) == IssueCertificate("the last certificate has expired")


def test_the_old_ca_is_dropped_after_the_overlap() -> None:
    kept = replace(ROTATING, serving=served(NEW), last_signer=NEW_SHA256)
    assert isinstance(step(kept), Wait)
    found = step(kept, now=NOW + 501)
    assert isinstance(found, StoreCas)
    assert len(found.trusted) == 1


def test_an_expired_ca_is_removed_from_the_ca_bundle() -> None:
    gone = new_ca("gone", 100, NOW - 1000)
    found = step(
        replace(SETTLED, trusted=NEW.certificate + gone.certificate, ca_bundles=(NEW.certificate + gone.certificate,))
    )
    assert isinstance(found, WriteCaBundle)
    assert len(found.trusted) == 1


def test_a_certificate_expires_no_later_than_its_ca() -> None:
    short = new_ca("short", 50, NOW)
    assert read_bundle(served(short).certificate)[0].expires == read_bundle(short.certificate)[0].expires


@pytest.mark.parametrize("bundle", [b"", b"no certificate", OLD.certificate])
def test_a_bundle_without_a_certificate_does_not_contain_it(bundle: bytes) -> None:
    assert not contains(bundle, NEW.certificate)
    assert contains(bundle + NEW.certificate if bundle == OLD.certificate else NEW.certificate, NEW.certificate)


def test_a_ca_is_created_for_the_longest_names_of_a_service_and_a_namespace() -> None:
    name = f"{'s' * 63}.{'n' * 63} CA"
    first, second = (x509.load_pem_x509_certificate(new_ca(name, 3600, NOW).certificate) for _ in range(2))
    assert first.subject != second.subject


@pytest.mark.parametrize("has_key", [False, True])
@pytest.mark.parametrize(("ca_ahead", "serving_ahead"), [(0, 1200), (1200, 1200), (1200, 0), (-200_000, -200_000)])
def test_what_a_wrong_clock_has_issued_is_replaced(ca_ahead: int, serving_ahead: int, *, has_key: bool) -> None:
    ca = new_ca("wrong", 100_000, NOW + ca_ahead)
    serving = served(ca, now=NOW + serving_ahead)
    stored = StoredCertificates(ca.certificate, ca.key if has_key else b"", ca.certificate, serving, (ca.certificate,))
    stored = replace(stored, last_signer=read_bundle(ca.certificate)[0].sha256)
    assert isinstance(step(stored), IssueCertificate if has_key and not ca_ahead else CreateCa)
