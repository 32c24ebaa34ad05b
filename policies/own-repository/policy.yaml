# ghcr.io/acme/NAME must be built by the release workflow of github.com/acme/NAME.
apiVersion: sigward.dev/v1alpha1
kind: ClusterTrustPolicy
metadata:
  name: own-repository
spec:
  match:
    # The expressions below read NAME from the third part. Add no pattern that has it elsewhere, such as that of a mirror.
    images: ["ghcr.io/acme/**"]
  authorities:
    - name: workflows
      keyless:
        trustRoot: public-good
        identities:
          - issuer:
              exact: https://token.actions.githubusercontent.com
            subject:
              glob: https://github.com/acme/*/.github/workflows/release.yml@refs/tags/v*
            claims:
              sourceRepositoryOwnerURI: https://github.com/acme
  require:
    - name: built
      attestation:
        predicateType: slsaprovenance1
        validations:
          - expression: >-
              signer.identity.lowerAscii().startsWith('https://github.com/acme/' + image.repository.split('/')[2] + '/')
            message: the workflow of another repository signed the provenance
          - expression: >-
              predicate.buildDefinition.externalParameters.workflow.repository.lowerAscii()
              == 'https://github.com/acme/' + image.repository.split('/')[2]
            message: the workflow ran for another repository
