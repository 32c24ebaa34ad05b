# The presets of the value `platform` (docs/guides/operations/platforms/).
#   namespaces:   excluded by webhook.platformNamespaces. Never add a name to a released list: with Always, an upgrade would exclude it.
#   extended:     additional namespaces, for FirstInstall and AlwaysExtended. The same rule applies.
#   controlPlane: added to networkPolicy.webhookFrom.
#   egress:       added to networkPolicy.egress, for the cloud identity.
eks:
  namespaces: [amazon-guardduty]
  egress:
    - to: [{ipBlock: {cidr: 169.254.170.23/32}}, {ipBlock: {cidr: "fd00:ec2::23/128"}}]
      ports: [{port: 80, protocol: TCP}]
gke: &gke
  namespaces: [gke-gmp-system, gke-managed-cim, gke-managed-filestorecsi, gke-managed-system, gke-managed-volumepopulator, gmp-system]
  extended:
    - gke-managed-ambient
    - gke-managed-checkpointing
    - gke-managed-dpv2-observability
    - gke-managed-lustrecsi
    - gke-managed-mldiagnostics
    - gke-managed-networking-dra-driver
    - gke-managed-otel
    - gke-managed-parallelstorecsi
    - gke-managed-pod-snapshots
    - gke-managed-slurm
    - gkebackup
  controlPlane:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
      podSelector: {matchLabels: {k8s-app: konnectivity-agent}}
  egress:
    - to: [{ipBlock: {cidr: 169.254.169.252/32}}]
      ports: [{port: 987, protocol: TCP}, {port: 988, protocol: TCP}]
    - to: [{ipBlock: {cidr: 169.254.169.254/32}}]
      ports: [{port: 80, protocol: TCP}, {port: 8080, protocol: TCP}]
gke-autopilot: *gke
aks:
  namespaces: [aks-istio-system, app-routing-system, calico-system, gatekeeper-system, tigera-operator]
  extended: [aks-command]
  controlPlane:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
      podSelector: {matchLabels: {app: konnectivity-agent}}
  egress:
    - to: [{ipBlock: {cidr: 169.254.169.254/32}}]
      ports: [{port: 80, protocol: TCP}]
openshift:
  controlPlane:
    - namespaceSelector: {matchLabels: {policy-group.network.openshift.io/host-network: ""}}
  namespaces:
    - openshift-apiserver
    - openshift-apiserver-operator
    - openshift-authentication
    - openshift-authentication-operator
    - openshift-catalogd
    - openshift-cloud-controller-manager
    - openshift-cloud-controller-manager-operator
    - openshift-cloud-credential-operator
    - openshift-cloud-network-config-controller
    - openshift-cluster-csi-drivers
    - openshift-cluster-machine-approver
    - openshift-cluster-node-tuning-operator
    - openshift-cluster-olm-operator
    - openshift-cluster-samples-operator
    - openshift-cluster-storage-operator
    - openshift-cluster-version
    - openshift-config-operator
    - openshift-console
    - openshift-console-operator
    - openshift-controller-manager
    - openshift-controller-manager-operator
    - openshift-dns
    - openshift-dns-operator
    - openshift-etcd
    - openshift-etcd-operator
    - openshift-image-registry
    - openshift-ingress
    - openshift-ingress-canary
    - openshift-ingress-operator
    - openshift-insights
    - openshift-kube-apiserver
    - openshift-kube-apiserver-operator
    - openshift-kube-controller-manager
    - openshift-kube-controller-manager-operator
    - openshift-kube-scheduler
    - openshift-kube-scheduler-operator
    - openshift-kube-storage-version-migrator
    - openshift-kube-storage-version-migrator-operator
    - openshift-machine-api
    - openshift-machine-config-operator
    - openshift-marketplace
    - openshift-monitoring
    - openshift-multus
    - openshift-network-console
    - openshift-network-diagnostics
    - openshift-network-node-identity
    - openshift-network-operator
    - openshift-oauth-apiserver
    - openshift-operator-controller
    - openshift-operator-lifecycle-manager
    - openshift-ovn-kubernetes
    - openshift-route-controller-manager
    - openshift-sdn
    - openshift-service-ca
    - openshift-service-ca-operator
  extended:
    - openshift-infra
    - openshift-kni-infra
    - openshift-nutanix-infra
    - openshift-openstack-infra
    - openshift-ovirt-infra
    - openshift-user-workload-monitoring
    - openshift-vsphere-infra
rancher:
  namespaces: [calico-system, cattle-fleet-system, cattle-system, tigera-operator]
kind:
  namespaces: [local-path-storage]
