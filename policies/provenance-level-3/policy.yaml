# Images need provenance by a builder with SLSA build level 3, for a release tag of this repository.
# slsa-github-generator is retired: README.md links the policy for a new pipeline.
apiVersion: sigward.dev/v1alpha1
kind: ClusterTrustPolicy
metadata:
  name: provenance-level-3
spec:
  match:
    images: ["ghcr.io/acme/api/**"]
  authorities:
    - name: generator
      keyless:
        trustRoot: public-good
        identities:
          - issuer:
              exact: https://token.actions.githubusercontent.com
            subject:
              glob: https://github.com/slsa-framework/slsa-github-generator/.github/workflows/generator_container_slsa3.yml@refs/tags/v*
            claims:
              sourceRepositoryURI: https://github.com/acme/api
  require:
    - name: built
      provenance:
        of: [generator]
        builders:
          - https://github.com/slsa-framework/slsa-github-generator/.github/workflows/generator_container_slsa3.yml@refs/tags/*
        source:
          repository: https://github.com/acme/api
          refs: ["refs/tags/v*"]
        level: 3
