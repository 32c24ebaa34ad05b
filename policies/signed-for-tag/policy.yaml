# ghcr.io/acme/shop:TAG must be signed in a workflow run for the Git tag TAG of github.com/acme/shop.
apiVersion: sigward.dev/v1alpha1
kind: ClusterTrustPolicy
metadata:
  name: signed-for-tag
spec:
  match:
    images: ["ghcr.io/acme/shop"]
  authorities:
    - name: release
      keyless:
        trustRoot: public-good
        identities:
          - issuer:
              exact: https://token.actions.githubusercontent.com
            subject:
              # A reusable workflow. Its identity is the same for every caller, and its ref is not the caller's.
              glob: https://github.com/acme/workflows/.github/workflows/release.yml@refs/tags/v*
            claims:
              sourceRepositoryURI: https://github.com/acme/shop
  require:
    - name: signed
      signature:
        validations:
          # A name with only a digest has the empty tag. A name with neither has the tag `latest`.
          - expression: "!(image.tag in ['', 'latest'])"
            message: the image is named without the tag of its release; write it as shop:TAG or shop:TAG@DIGEST
          - expression: signer.claims.sourceRepositoryRef == 'refs/tags/' + image.tag
            message: the workflow did not run for the Git tag that equals the image's tag
