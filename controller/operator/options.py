"""The flags of `sigward operate`."""

from msgspec import Struct, field

from controller.kube.options import ClusterOptions
from controller.operator.webhooks import drift


class OperatorOptions(Struct, frozen=True):
    """The command line options of `sigward operate`.

    Attributes:
        within: The options shared with the webhook: the kubeconfig, Sigward's namespace, and the serving certificate's
            Secret.
        lease: The name of the Lease.
        service: The Service that the API server calls.
        ca_secret: The Secret with the CA of the serving certificate.
        webhooks: The name of both webhook configurations.
        metrics_host: The address for health checks and metrics.
        metrics_port: Its port; 0 for any free port.
        expected: The webhooks as the Helm chart wrote them, by the kind of their configuration. The operator warns if the
            webhooks in the cluster send fewer requests to Sigward. The default expects only that Pods are sent.
        deployment: The operator's own Deployment. When it is deleted, the operator cleans up its statuses and reports.
            Empty turns this cleanup off.
        uninstall_role: The ClusterRole for this cleanup.
        removes_webhooks: Whether the webhook configurations are deleted with the namespace.
        checks_installation: Whether the leader checks that the API server reaches the webhook.
        starts_open: Whether a first installation checks no image until the API server reaches the webhook.
    """

    within: ClusterOptions
    lease: str
    service: str
    ca_secret: str
    webhooks: str
    metrics_host: str
    metrics_port: int
    expected: drift.RenderedWebhooks = field(default_factory=lambda: drift.MINIMAL_WEBHOOKS)
    deployment: str = ""
    uninstall_role: str = ""
    removes_webhooks: bool = False
    checks_installation: bool = False
    starts_open: bool = False
