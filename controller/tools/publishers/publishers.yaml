# Who signs the images of well-known projects. `entries.py` describes the fields, and docs/contributing/conventions.md how to add an entry.
# Each signer was read in a copy of `source`, which may be older than `read`. No entry was verified against its registry.

- name: argo-cd
  images: [quay.io/argoproj/argocd]
  identities:
  - subject: https://github.com/argoproj/argo-cd/.github/workflows/image-reuse.yaml@refs/tags/v*
    callers: [argoproj/argo-cd]
  companions:
  - ghcr.io/dexidp/dex
  - public.ecr.aws/docker/library/redis
  - ecr-public.aws.com/docker/library/redis
  source: https://github.com/argoproj/argo-cd/blob/HEAD/docs/operator-manual/signed-release-assets.md
  read: 2026-12-26

- name: cert-manager
  images:
  - quay.io/jetstack/cert-manager-acmesolver
  - quay.io/jetstack/cert-manager-cainjector
  - quay.io/jetstack/cert-manager-controller
  - quay.io/jetstack/cert-manager-startupapicheck
  - quay.io/jetstack/cert-manager-webhook
  keys:
  - |
    -----BEGIN PUBLIC KEY-----
    MIICIjANBgkqhkiG9w0BAQEFAAOCAg8AMIICCgKCAgEAsZZKaaIRjOpzbiWYIDKO
    yry9XGBqAfve1iOGmt5VO1jpjNoEseT6zewozHfWTM7osxayy2WjN8G+QV39MlT3
    Vxo91/31g+Zcq8KcvxG+iB8GRaD9pNgLmghorv+eYDiPYMO/+fhsLImyG5WEoPct
    MeCBD7umZ/A2t96U9DQxVDqQbTHlsNludno1p1wsgRnfUM3QHexNljDvJg5FcDMo
    dCpVLpRNvbw0lbJVfybJ4siJ5o/MmXzy0QCJpw+yMIqvqMc8qgKJ1yooJtuTVF4t
    4/luP+EG/oVIiSWCFeRMqYdbJ3R+CJi+4LN7vFNYQM1Q/NwOB52RteaR7wnqmcBz
    qSYK32MM8xdPCQ5tioWwnPTRbPZuzsZsRmJsKBO9JUrBYdDntZX1xY5g4QNSufxi
    QgJgJSU7E4VGMvagEzB1JzvOr6A/qNFCO1Z6JsA3jw3cJLV1rSHfxqfSXBACTLDf
    6bOPWRILRKydTJA6uLKNKmo1/nFm3jvd5tHKOjy4VAQLJ/Vx9wBsAAiLa+06veun
    Oz3AJ9sNh3wLp21RL11u9TuOKRBipE/TYsBYp8jpIyWPXDSV+JcD/TZqoT8y0Z6S
    0damfUmspuK9DTQFL2crpeaqJSG9RA+OuPZLxGD1IMURTsPJB7kXhPtmceeirBnw
    sVcRHHDitVt8oO/x4Wus1c0CAwEAAQ==
    -----END PUBLIC KEY-----
  note: Signed since version 1.8, without a transparency log.
  source: https://cert-manager.io/docs/installation/code-signing/
  read: 2026-12-26

- name: chainguard
  images: [cgr.dev/chainguard/**]
  samples: [cgr.dev/chainguard/static:latest]
  identities:
  - subject: https://github.com/chainguard-images/images/.github/workflows/release.yaml@refs/heads/main
    callers: [chainguard-images/images]
  note: Only the public images. Those for customers have other signers.
  source: https://github.com/chainguard-dev/edu/blob/0cd695a805f1b5694eaad30681c63e7fa5e063bf/content/chainguard/chainguard-images/reference/static/provenance_info.md
  read: 2026-12-26

- name: cilium
  images:
  - quay.io/cilium/cilium
  - quay.io/cilium/clustermesh-apiserver
  - quay.io/cilium/hubble-relay
  - quay.io/cilium/operator
  - quay.io/cilium/operator-alibabacloud
  - quay.io/cilium/operator-aws
  - quay.io/cilium/operator-azure
  - quay.io/cilium/operator-generic
  - docker.io/cilium/cilium
  - docker.io/cilium/clustermesh-apiserver
  - docker.io/cilium/hubble-relay
  - docker.io/cilium/operator
  - docker.io/cilium/operator-alibabacloud
  - docker.io/cilium/operator-aws
  - docker.io/cilium/operator-azure
  - docker.io/cilium/operator-generic
  identities:
  - subject: https://github.com/cilium/cilium/.github/workflows/build-images-releases.yaml@refs/tags/v*
    callers: [cilium/cilium]
  unsigned:
  - quay.io/cilium/certgen
  - quay.io/cilium/hubble-ui
  - quay.io/cilium/hubble-ui-backend
  - quay.io/cilium/startup-script
  companions: [quay.io/cilium/cilium-envoy]
  note: Signed since version 1.13.
  source: https://docs.cilium.io/en/stable/configuration/verify-image-signatures/
  read: 2026-12-26

- name: cloudnative-pg
  images: [ghcr.io/cloudnative-pg/cloudnative-pg]
  identities:
  - subject: https://github.com/cloudnative-pg/cloudnative-pg/.github/workflows/release-publish.yml@refs/tags/v*
    callers: [cloudnative-pg/cloudnative-pg]
  companions: [ghcr.io/cloudnative-pg/postgresql]
  note: The operator, not the database images.
  source: https://github.com/cloudnative-pg/cloudnative-pg/blob/HEAD/docs/src/security.md
  read: 2026-12-31

- name: cloudnative-pg-postgresql
  images: [ghcr.io/cloudnative-pg/postgresql]
  samples: [ghcr.io/cloudnative-pg/postgresql:17-minimal-trixie]
  identities:
  - subject: https://github.com/cloudnative-pg/postgres-containers/.github/workflows/bake_targets.yml@refs/heads/main
    callers: [cloudnative-pg/postgres-containers]
  note: The database images, not the operator.
  source: https://github.com/cloudnative-pg/postgres-containers/blob/HEAD/.github/workflows/bake_targets.yml
  read: 2026-12-26

- name: dex
  images: [ghcr.io/dexidp/dex]
  identities:
  - subject: https://github.com/dexidp/dex/.github/workflows/artifacts.yaml@refs/tags/v*
    callers: [dexidp/dex]
  unsigned: [docker.io/dexidp/dex]
  source: https://github.com/dexidp/dex/blob/HEAD/.github/workflows/artifacts.yaml
  read: 2026-12-26

- name: distroless
  images: [gcr.io/distroless/**]
  samples: [gcr.io/distroless/static:latest]
  identities:
  - subject: keyless@distroless.iam.gserviceaccount.com
    issuer: https://accounts.google.com
  source: https://github.com/GoogleContainerTools/distroless#readme
  read: 2026-12-26

- name: envoy-gateway
  images: [docker.io/envoyproxy/gateway]
  identities:
  - subject: https://github.com/envoyproxy/gateway/.github/workflows/release.yaml@refs/tags/v*
    callers: [envoyproxy/gateway]
  companions: [docker.io/envoyproxy/envoy]
  note: Older releases have no signature.
  source: https://gateway.envoyproxy.io/latest/install/verify-images/
  read: 2026-12-26

- name: external-secrets
  images: [ghcr.io/external-secrets/external-secrets]
  identities:
  - subject: https://github.com/external-secrets/external-secrets/.github/workflows/release.yml@refs/heads/main
    callers: [external-secrets/external-secrets]
  source: https://github.com/external-secrets/external-secrets/blob/HEAD/docs/guides/security-best-practices.md
  read: 2026-12-26

- name: falco
  images:
  - docker.io/falcosecurity/falco
  - docker.io/falcosecurity/falco-driver-loader
  - public.ecr.aws/falcosecurity/falco
  - public.ecr.aws/falcosecurity/falco-driver-loader
  identities:
  - subject: https://github.com/falcosecurity/falco/.github/workflows/reusable_publish_docker.yaml@refs/tags/*
    callers: [falcosecurity/falco]
  companions: [docker.io/falcosecurity/falcoctl]
  source: https://github.com/falcosecurity/falco/blob/HEAD/.github/workflows/reusable_publish_docker.yaml
  read: 2026-12-26

- name: falcoctl
  images: [docker.io/falcosecurity/falcoctl]
  identities:
  - subject: https://github.com/falcosecurity/falcoctl/.github/workflows/docker-image.yaml@refs/tags/v*
    callers: [falcosecurity/falcoctl]
  source: https://github.com/falcosecurity/falcoctl/blob/013ba9772e9565e6a4a7a3112e22d6feaf6d8077/.github/workflows/docker-image.yaml
  read: 2026-12-26

- name: flux
  images:
  - ghcr.io/fluxcd/helm-controller
  - ghcr.io/fluxcd/image-automation-controller
  - ghcr.io/fluxcd/image-reflector-controller
  - ghcr.io/fluxcd/kustomize-controller
  - ghcr.io/fluxcd/notification-controller
  - ghcr.io/fluxcd/source-controller
  - docker.io/fluxcd/helm-controller
  - docker.io/fluxcd/image-automation-controller
  - docker.io/fluxcd/image-reflector-controller
  - docker.io/fluxcd/kustomize-controller
  - docker.io/fluxcd/notification-controller
  - docker.io/fluxcd/source-controller
  identities:
  - subject: https://github.com/fluxcd/gha-workflows/.github/workflows/controller-release.yaml@refs/tags/v*
    callers:
    - fluxcd/helm-controller
    - fluxcd/image-automation-controller
    - fluxcd/image-reflector-controller
    - fluxcd/kustomize-controller
    - fluxcd/notification-controller
    - fluxcd/source-controller
  companions: [ghcr.io/fluxcd/source-watcher, docker.io/fluxcd/source-watcher]
  note: Older releases were signed by a workflow in each controller's repository, and do not pass.
  source: https://github.com/fluxcd/gha-workflows/blob/HEAD/.github/workflows/controller-release.yaml
  read: 2026-12-26

- name: flux-operator
  images: [ghcr.io/controlplaneio-fluxcd/flux-operator]
  identities:
  - subject: https://github.com/controlplaneio-fluxcd/flux-operator/.github/workflows/release.yaml@refs/tags/v*
    callers: [controlplaneio-fluxcd/flux-operator]
  source: https://github.com/controlplaneio-fluxcd/flux-operator/blob/HEAD/.github/workflows/release.yaml
  read: 2026-12-26

- name: frr-k8s
  images: [quay.io/metallb/frr-k8s]
  identities:
  - subject: https://github.com/metallb/frr-k8s/.github/workflows/publish.yaml@refs/tags/v*
    callers: [metallb/frr-k8s]
  companions: [quay.io/frrouting/frr]
  source: https://github.com/metallb/frr-k8s/blob/021c13e92b4046cacd9a3c58a97165bea2067aae/.github/workflows/publish.yaml
  read: 2026-12-26

- name: headlamp
  images: [ghcr.io/headlamp-k8s/headlamp]
  identities:
  - subject: https://github.com/kubernetes-sigs/headlamp/.github/workflows/container-publish.yml@refs/tags/v*
    callers: [kubernetes-sigs/headlamp]
  note: Only images that were built for a release tag are signed.
  source: https://github.com/kubernetes-sigs/headlamp/blob/HEAD/.github/workflows/container-publish.yml
  read: 2026-12-26

- name: istio
  images: [docker.io/istio/install-cni, docker.io/istio/pilot, docker.io/istio/proxyv2, docker.io/istio/ztunnel]
  keys:
  - |
    -----BEGIN PUBLIC KEY-----
    MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEj6YdFZi8UFCfLNzpID7wMjGWRJZl
    AkGSsA6FLpfpMG0dkkYqmQbIuJYTeBM0P6s+mPW7b6M1XpYadZLU4+o21g==
    -----END PUBLIC KEY-----
  note: >-
    This is https://istio.io/misc/istio-key-v2.pub, which signs version 1.31.1 and later. Earlier releases do not pass,
    unless you add https://istio.io/misc/istio-key.pub to the keys.
  source: https://istio.io/latest/docs/ops/best-practices/image-signing-validation/
  read: 2026-12-31

- name: karpenter
  images: [public.ecr.aws/karpenter/controller]
  identities:
  - subject: https://github.com/aws/karpenter-provider-aws/.github/workflows/release.yaml@refs/tags/v*
    callers: [aws/karpenter-provider-aws]
  note: The documentation names this signer for the chart. The same release script signs the image.
  source: https://karpenter.sh/docs/getting-started/getting-started-with-karpenter/
  read: 2026-12-26

- name: keda
  images: [ghcr.io/kedacore/keda, ghcr.io/kedacore/keda-admission-webhooks, ghcr.io/kedacore/keda-metrics-apiserver]
  identities:
  - subject: https://github.com/kedacore/keda/.github/workflows/release-build.yml@refs/tags/v*
    callers: [kedacore/keda]
  source: https://github.com/kedacore/keda/blob/HEAD/.github/workflows/release-build.yml
  read: 2026-12-26

- name: knative
  images: [gcr.io/knative-releases/**]
  samples: [gcr.io/knative-releases/knative.dev/serving/cmd/controller]
  identities:
  - subject: signer@knative-releases.iam.gserviceaccount.com
    issuer: https://accounts.google.com
  source: https://knative.dev/docs/reference/security/verifying-images
  read: 2026-12-26

- name: kubernetes
  images:
  - registry.k8s.io/kube-apiserver
  - registry.k8s.io/kube-controller-manager
  - registry.k8s.io/kube-proxy
  - registry.k8s.io/kube-scheduler
  identities:
  - subject: krel-trust@k8s-releng-prod.iam.gserviceaccount.com
    issuer: https://accounts.google.com
  companions: [registry.k8s.io/coredns/coredns, registry.k8s.io/etcd]
  note: >-
    The documentation covers the images of a Kubernetes release. The entry kubernetes-addons has common add-ons. In
    Google Cloud outside us-central1, registry.k8s.io may not serve the signatures of new releases, which are then
    refused: https://github.com/kubernetes-sigs/promo-tools/issues/1949
  source: https://kubernetes.io/docs/tasks/administer-cluster/verify-signed-artifacts/
  read: 2026-12-26

- name: kubernetes-addons
  images:
  - registry.k8s.io/autoscaling/cluster-autoscaler
  - registry.k8s.io/coredns/coredns
  - registry.k8s.io/external-dns/external-dns
  - registry.k8s.io/ingress-nginx/controller
  - registry.k8s.io/ingress-nginx/kube-webhook-certgen
  - registry.k8s.io/kube-state-metrics/kube-state-metrics
  - registry.k8s.io/metrics-server/metrics-server
  - registry.k8s.io/sig-storage/csi-attacher
  - registry.k8s.io/sig-storage/csi-node-driver-registrar
  - registry.k8s.io/sig-storage/csi-provisioner
  - registry.k8s.io/sig-storage/csi-resizer
  - registry.k8s.io/sig-storage/csi-snapshotter
  - registry.k8s.io/sig-storage/livenessprobe
  - registry.k8s.io/sig-storage/snapshot-controller
  identities:
  - subject: krel-trust@k8s-releng-prod.iam.gserviceaccount.com
    issuer: https://accounts.google.com
  note: >-
    The project's image promoter signs what it copies to registry.k8s.io, but old images may be unsigned. In Google
    Cloud outside us-central1, registry.k8s.io may not serve the signatures of new releases, which are then refused:
    https://github.com/kubernetes-sigs/promo-tools/issues/1949
  source: https://github.com/kubernetes-sigs/promo-tools/blob/HEAD/promoter/image/options/options.go
  read: 2026-12-31

- name: kyverno
  images:
  - ghcr.io/kyverno/background-controller
  - ghcr.io/kyverno/cleanup-controller
  - ghcr.io/kyverno/kyverno
  - ghcr.io/kyverno/kyverno-cli
  - ghcr.io/kyverno/kyvernopre
  - ghcr.io/kyverno/readiness-checker
  - ghcr.io/kyverno/reports-controller
  - reg.kyverno.io/kyverno/background-controller
  - reg.kyverno.io/kyverno/cleanup-controller
  - reg.kyverno.io/kyverno/kyverno
  - reg.kyverno.io/kyverno/kyverno-cli
  - reg.kyverno.io/kyverno/kyvernopre
  - reg.kyverno.io/kyverno/readiness-checker
  - reg.kyverno.io/kyverno/reports-controller
  identities:
  - subject: https://github.com/kyverno/kyverno/.github/workflows/release.yaml@refs/tags/v*
    callers: [kyverno/kyverno]
  signatureRepositories: [ghcr.io/kyverno/signatures]
  source: https://github.com/kyverno/website/blob/HEAD/src/content/docs/docs/guides/security.md
  read: 2026-12-26

- name: metallb
  images: [quay.io/metallb/controller, quay.io/metallb/speaker]
  identities:
  - subject: https://github.com/metallb/metallb/.github/workflows/publish.yaml@refs/tags/v*
    callers: [metallb/metallb]
  companions: [quay.io/metallb/frr-k8s, quay.io/frrouting/frr]
  source: https://github.com/metallb/metallb/blob/HEAD/.github/workflows/publish.yaml
  read: 2026-12-26

- name: opentelemetry-collector
  images:
  - docker.io/otel/opentelemetry-collector
  - docker.io/otel/opentelemetry-collector-contrib
  - docker.io/otel/opentelemetry-collector-k8s
  - ghcr.io/open-telemetry/opentelemetry-collector-releases/opentelemetry-collector
  - ghcr.io/open-telemetry/opentelemetry-collector-releases/opentelemetry-collector-contrib
  - ghcr.io/open-telemetry/opentelemetry-collector-releases/opentelemetry-collector-k8s
  identities:
  - subject: https://github.com/open-telemetry/opentelemetry-collector-releases/.github/workflows/base-release.yaml@refs/tags/v*
    callers: [open-telemetry/opentelemetry-collector-releases]
  note: >-
    The documentation names the first two images. The same workflow releases the k8s distribution, and nightly builds,
    whose tags also begin with v.
  source: https://github.com/open-telemetry/opentelemetry-collector#verifying-the-images-signatures
  read: 2026-12-31

- name: podinfo
  images: [ghcr.io/stefanprodan/podinfo, docker.io/stefanprodan/podinfo]
  identities:
  - subject: https://github.com/stefanprodan/podinfo/.github/workflows/release.yml@refs/tags/*
    callers: [stefanprodan/podinfo]
  source: https://github.com/stefanprodan/podinfo/blob/HEAD/.github/workflows/release.yml
  read: 2026-12-26

- name: prometheus-operator
  images:
  - quay.io/prometheus-operator/admission-webhook
  - quay.io/prometheus-operator/prometheus-config-reloader
  - quay.io/prometheus-operator/prometheus-operator
  - ghcr.io/prometheus-operator/admission-webhook
  - ghcr.io/prometheus-operator/prometheus-config-reloader
  - ghcr.io/prometheus-operator/prometheus-operator
  identities:
  - subject: https://github.com/prometheus-operator/prometheus-operator/.github/workflows/publish.yaml@refs/tags/v*
    callers: [prometheus-operator/prometheus-operator]
  unsigned: [quay.io/prometheus/prometheus]
  source: https://github.com/prometheus-operator/prometheus-operator/blob/HEAD/.github/workflows/publish.yaml
  read: 2026-12-26

- name: sealed-secrets
  images:
  - docker.io/bitnami/sealed-secrets-controller
  - ghcr.io/bitnami/sealed-secrets-controller
  - ghcr.io/bitnami-labs/sealed-secrets-controller
  keys:
  - |
    -----BEGIN PUBLIC KEY-----
    MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEseWNtEaI73oDVgjfLzU4eQYHE11i
    MzRSNs1TA+cTT/Lw70ckfCC/vHnOXKACF2dnhsZsNNj647p9mAiYNVl9ug==
    -----END PUBLIC KEY-----
  signatureRepositories:
  - ghcr.io/bitnami/sealed-secrets-controller/signs
  - ghcr.io/bitnami-labs/sealed-secrets-controller/signs
  note: On ghcr.io, images and signatures are under bitnami since version 0.38.0, and under bitnami-labs before.
  source: https://github.com/bitnami/sealed-secrets#readme
  read: 2026-12-26

- name: spegel
  images: [ghcr.io/spegel-org/spegel]
  identities:
  - subject: https://github.com/spegel-org/spegel/.github/workflows/release.yaml@refs/tags/v*
    callers: [spegel-org/spegel]
  source: https://github.com/spegel-org/spegel/blob/HEAD/.github/workflows/release.yaml
  read: 2026-12-26

- name: spire
  images: [ghcr.io/spiffe/oidc-discovery-provider, ghcr.io/spiffe/spire-agent, ghcr.io/spiffe/spire-server]
  identities:
  - subject: https://github.com/spiffe/spire/.github/workflows/release_build.yaml@refs/tags/v*
    callers: [spiffe/spire]
  companions:
  - ghcr.io/spiffe/spiffe-csi-driver
  - ghcr.io/spiffe/spiffe-helper
  - ghcr.io/spiffe/spire-controller-manager
  - cgr.dev/chainguard/bash
  - cgr.dev/chainguard/min-toolkit-debug
  - docker.io/library/busybox
  - docker.io/smallstep/step-cli
  - registry.k8s.io/kubectl
  - registry.k8s.io/sig-storage/csi-node-driver-registrar
  source: https://github.com/spiffe/spire/blob/HEAD/.github/workflows/release_build.yaml
  read: 2026-12-26

- name: tetragon
  images: [quay.io/cilium/tetragon, quay.io/cilium/tetragon-operator]
  identities:
  - subject: https://github.com/cilium/tetragon/.github/workflows/build-images-releases.yml@refs/tags/v*
    callers: [cilium/tetragon]
  companions: [quay.io/cilium/hubble-export-stdout]
  source: https://github.com/cilium/tetragon/blob/HEAD/.github/workflows/build-images-releases.yml
  read: 2026-12-26

- name: trivy
  images: [docker.io/aquasec/trivy, ghcr.io/aquasecurity/trivy, public.ecr.aws/aquasecurity/trivy]
  identities:
  - subject: https://github.com/aquasecurity/trivy/.github/workflows/reusable-release.yaml@refs/tags/v*
    callers: [aquasecurity/trivy]
  revokedDigests:
  - sha256:27f446230c60bbf0b70e008db798bd4f33b7826f9f76f756606f5417100beef3  # 0.69.4
  - sha256:12c702212dee1cbec9471e9261501a3335963321fe76e60e5a715b5acd3c40a2  # 0.69.4, amd64
  - sha256:2d7cee41048988eec27615412e7c6e2e21046f2b5faa888c24e11ca6764058ed  # 0.69.4, arm64
  - sha256:ae3494bd6ae860d7727116681bd09fc7b20dc994ec7a8105738f0a623ea93427  # 0.69.4, ppc64le
  - sha256:43f46547efd488e56dcf862ed4d7cc342730a803f8d5bec5cac443028fefabef  # 0.69.4, s390x
  - sha256:5aaa1d7cfa9ca4649d6ffad165435c519dc836fa6e21b729a2174ad10b057d2b  # 0.69.5
  - sha256:95ff680103570179feb0c6667a9b9b2d98c53fa5a9a451265036810390bbe70a  # 0.69.5, arm64
  - sha256:4f7a06bb51714713ab308d2f8125f3b09ee1c3ffbba1a5ffd0cc80da95fbb6cc  # 0.69.5, ppc64le
  - sha256:edef8e5816eced552a909b878ff262c0c47776d3297bcc23796ad4cce1e85414  # 0.69.5, s390x
  - sha256:425cd3e1a2846ac73944e891250377d2b03653e6f028833e30fc00c1abbc6d33  # 0.69.6
  - sha256:dd8beb3b40df080b3fd7f9a0f5a1b02f3692f65c68980f46da8328ce8bb788ef  # 0.69.6, amd64
  - sha256:4b22cedea58780ff76735c3e08b9ee8cb5d06c908ffa868152f11d45349eb696  # 0.69.6, arm64
  - sha256:9efd59534d2b6b81b8b7a0eeb3ad0e74015f358650e24b9dab00c900d3118593  # 0.69.6, ppc64le
  - sha256:5e5fb53cf4ce5555171ff5206302ba2f4f66f5381bbf673c354c87a925473f07  # 0.69.6, s390x
  note: >-
    The documentation trusts every workflow of the repository. This is the one that release.yaml calls. The revoked
    digests are the malicious images 0.69.4 to 0.69.6:
    https://github.com/aquasecurity/trivy/security/advisories/GHSA-69fq-xp46-6x23
  source: https://github.com/aquasecurity/trivy/blob/HEAD/docs/getting-started/signature-verification.md
  read: 2026-12-26

- name: trust-manager
  images: [quay.io/jetstack/trust-manager]
  identities:
  - subject: https://github.com/cert-manager/trust-manager/.github/workflows/release.yaml@refs/tags/v*
    callers: [cert-manager/trust-manager]
  note: The images with trust packages have their own versions and workflows, and are not covered.
  source: https://github.com/cert-manager/trust-manager/blob/HEAD/.github/workflows/release.yaml
  read: 2026-12-26
