"""An uninstallation of the chart while Pods are being created."""

from tests.e2e.background import Loop
from tests.e2e.cluster import Own
from tests.e2e.load import Load
from tests.e2e.objects import pod
from tests.e2e.processes import until
from tests.e2e.replicas import Installation
from tests.e2e.shop import Shop


def uninstall_under_load(release: Installation, shop: Shop, own: Own, loop: Loop) -> None:
    """Uninstall the release while Pods of a signed image are created, before and after: none may be refused."""
    image = shop.signed()
    with release.replica():
        release.configure()
        shop.enforce()
        shop.settles(image, admitted=True)
        load = Load(own, pod("load", shop.namespace, f"{image.reference}@{image.digest}"), pause=0.05)
        with loop.beside(load.run()):
            until(lambda: load.admitted > 10, "admissions")
            release.uninstall()
            before = load.admitted
            until(lambda: load.admitted > before + 10 or bool(load.failed), "admissions afterwards")
    assert load.failed == []
