"""The tests that need OpenSSL are skipped if `openssl` is another program."""

from pathlib import Path

import pytest

from tests.support.signers.opensslca import find_openssl


@pytest.mark.parametrize(("version", "is_used"), [("OpenSSL 3.0.17 1 Jul 2025", True), ("LibreSSL 3.3.6", False)])
def test_libressl_is_not_taken_for_openssl(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, version: str, *, is_used: bool
) -> None:
    (tmp_path / "openssl").write_text(f"#!/bin/sh\necho {version}\n")
    (tmp_path / "openssl").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert (find_openssl() is not None) == is_used
