# A cluster for trying Sigward: kind create cluster --config kind-config.yaml (docs/tutorial/quickstart.md).
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
name: sigward
nodes:
  - role: control-plane
# containerd before 2.2 (kind before 0.31) reads the local registry's hosts.toml only with this setting.
containerdConfigPatches:
  - |-
    [plugins."io.containerd.grpc.v1.cri".registry]
      config_path = "/etc/containerd/certs.d"
