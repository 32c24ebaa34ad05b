"""A serving certificate from a Secret also loads in builds of Python without `memfd_create`."""

import os

import pytest

from controller.base.errors import Invalid
from controller.base.net.self_signed import self_signed, validity
from controller.webhook.tls import ServingCertificate


@pytest.mark.skipif(not os.access("/dev/shm", os.W_OK), reason="needs /dev/shm")
def test_a_certificate_loads_without_memfd_create(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(os, "memfd_create", raising=False)
    pair, other = self_signed(["localhost"]), self_signed(["localhost"])
    assert ServingCertificate.of(pair.certificate, pair.key, None, "Secret tls").expires == validity(pair.certificate)[1]
    with pytest.raises(Invalid, match="Secret tls cannot be used"):
        ServingCertificate.of(pair.certificate, other.key, None, "Secret tls")
