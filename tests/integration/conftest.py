"""Commands in these tests use neither the kubeconfig nor the registry credentials of the developer."""

from collections.abc import Iterator

import pytest


@pytest.fixture(scope="module", autouse=True)
def _empty_home_directory(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HOME", str(tmp_path_factory.mktemp("home")))
        for name in ("KUBECONFIG", "KUBERNETES_SERVICE_HOST", "DOCKER_CONFIG"):
            patch.delenv(name, raising=False)
        yield
