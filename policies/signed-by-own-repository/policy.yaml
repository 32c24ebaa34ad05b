# ghcr.io/acme/NAME must be signed in a workflow run of github.com/acme/NAME.
apiVersion: sigward.dev/v1alpha1
kind: ClusterTrustPolicy
metadata:
  name: signed-by-own-repository
spec:
  match:
    # The validation below repeats the text before **. Change both together.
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
              (image.repository + '/').startsWith(
              ('ghcr.io/acme/' + signer.claims.sourceRepositoryURI.split('/')[4] + '/').lowerAscii())
            message: the workflow ran for another repository
