"""The configuration and the command lines of a node's services."""

import json
from pathlib import Path

from tests.nodes.commands import program
from tests.nodes.lab.layout import CONTROL_PLANE, DNS_SERVICE, PAUSE, PLAIN_REGISTRY, PODS, SERVICES, UNPACKED, Files, Node


def configure(files: Files, node: Node) -> list[list[str]]:
    """Write the configuration files, and return the commands."""
    commands = [_containerd(files.settings(node), node), _kubelet(files, node), _kube_proxy(files)]
    return [*_control_plane(files), *commands] if node == CONTROL_PLANE else commands


def _control_plane(files: Files) -> list[list[str]]:
    pki = files.pki
    return [
        [str(program("etcd")), "--data-dir=/var/lib/etcd"],
        [
            str(program("kube-apiserver")),
            "--etcd-servers=http://127.0.0.1:2379",
            f"--advertise-address={CONTROL_PLANE.address}",
            f"--service-cluster-ip-range={SERVICES}",
            f"--tls-cert-file={pki}/apiserver.crt",
            f"--tls-private-key-file={pki}/apiserver.key",
            f"--client-ca-file={pki}/ca.crt",
            f"--kubelet-client-certificate={pki}/admin.crt",
            f"--kubelet-client-key={pki}/admin.key",
            "--kubelet-preferred-address-types=InternalIP",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={pki}/tokens.key",
            f"--service-account-signing-key-file={pki}/tokens.key",
            "--authorization-mode=Node,RBAC",
            "--enable-admission-plugins=NodeRestriction",
        ],
        [
            str(program("kube-controller-manager")),
            f"--kubeconfig={files.kubeconfig('controller-manager')}",
            f"--root-ca-file={pki}/ca.crt",
            f"--service-account-private-key-file={pki}/tokens.key",
            "--use-service-account-credentials",
            "--flex-volume-plugin-dir=/var/lib/volume-plugins",
            "--leader-elect=false",
            "--secure-port=0",
        ],
        [
            str(program("kube-scheduler")),
            f"--kubeconfig={files.kubeconfig('scheduler')}",
            "--leader-elect=false",
            "--secure-port=0",
        ],
    ]


def _containerd(folder: Path, node: Node) -> list[str]:
    addresses = {"type": "host-local", "dataDir": "/run/cni-ipam", "subnet": node.pods, "routes": [{"dst": "0.0.0.0/0"}]}
    # Unlike a bridge, `ptp` sends all packets through kube-proxy's rules without the kernel module br_netfilter.
    network = {"cniVersion": "1.0.0", "name": "lab", "plugins": [{"type": "ptp", "ipam": addresses}]}
    _write(folder / "cni" / "lab.conflist", json.dumps(network))
    _write(folder / "registries" / PLAIN_REGISTRY / "hosts.toml", f'[host."http://{PLAIN_REGISTRY}"]\n')
    settings = f"""
        version = 2
        disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"] # write /opt, load a module
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "{PAUSE}"
        disable_apparmor = true # would load a profile into the machine's kernel
        disable_hugetlb_controller = true
        restrict_oom_score_adj = true # root may lack CAP_SYS_RESOURCE
        cni = {{bin_dir = "{UNPACKED}/cni", conf_dir = "{folder}/cni"}}
        registry = {{config_path = "{folder}/registries"}}
    """
    return [str(UNPACKED / "bin" / "containerd"), f"--config={_write(folder / 'containerd.toml', settings)}"]


def _kubelet(files: Files, node: Node) -> list[str]:
    files.static_pods(node).mkdir(parents=True, exist_ok=True)
    settings = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {"x509": {"clientCAFile": f"{files.pki}/ca.crt"}},
        "cgroupDriver": "cgroupfs",
        "failCgroupV1": False,
        "failSwapOn": False,
        "oomScoreAdj": 0,
        "clusterDNS": [DNS_SERVICE],
        "clusterDomain": "cluster.local",
        "staticPodPath": str(files.static_pods(node)),
        "volumePluginDir": "/var/lib/volume-plugins",
        # The space is shared with the machine. However little is left, that is not a reason to remove images or Pods.
        "imageGCHighThresholdPercent": 100,
        "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%", "nodefs.inodesFree": "0%"},
    }
    return [
        str(program("kubelet")),
        f"--config={_write(files.settings(node) / 'kubelet.json', json.dumps(settings))}",
        f"--kubeconfig={files.kubeconfig(node.name)}",
        f"--node-ip={node.address}",
    ]


def _kube_proxy(files: Files) -> list[str]:
    return [
        str(program("kube-proxy")),
        f"--kubeconfig={files.kubeconfig('proxy')}",
        f"--cluster-cidr={PODS}",
        "--proxy-mode=iptables",
        "--conntrack-max-per-core=0",  # the size of the table belongs to the machine
        "--oom-score-adj=0",
    ]


def _write(path: Path, text: str) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path
