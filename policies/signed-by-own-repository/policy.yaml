# ghcr.io/acme/NAME must be signed in a workflow run of github.com/acme/NAME.
apiVersion: sigward.dev/v1alpha1
kind: ClusterTrustPolicy
metadata:
  name: signed-by-own-repository
spec:
  match:
    # The expression below reads NAME from the third part. Add no pattern that has it elsewhere, such as that of a mirror.
    images: ["ghcr.io/acme/**"]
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
              sourceRepositoryOwnerURI: https://github.com/acme
  require:
    - name: signed
      signature:
        validations:
          - expression: >-
              signer.claims.sourceRepositoryURI.lowerAscii() == 'https://github.com/acme/' + image.repository.split('/')[2]
            message: the workflow ran for another repository
