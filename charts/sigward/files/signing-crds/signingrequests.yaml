# Generated from the models by `make crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: signingrequests.sigward.dev
spec:
  group: sigward.dev
  scope: Namespaced
  names:
    kind: SigningRequest
    listKind: SigningRequestList
    plural: signingrequests
    singular: signingrequest
    shortNames:
    - sreq
    categories:
    - sigward
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Image
      type: string
      jsonPath: .spec.image
      description: The image.
    - name: Phase
      type: string
      jsonPath: .status.phase
      description: State of the request.
    - name: Missing
      type: string
      jsonPath: .status.missing[0]
      description: The first requirement that does not pass yet.
    - name: Expires
      type: string
      jsonPath: .status.expiresAt
      description: Time at which the request expires.
    schema:
      openAPIV3Schema:
        description: Asks a Signer for the signature of an image, and shows the approvals.
        type: object
        required:
        - spec
        properties:
          apiVersion:
            description: Version of this schema of the object.
            type: string
          kind:
            description: Kind of the object.
            type: string
          metadata:
            type: object
          spec:
            description: The content of a request. It cannot be changed.
            type: object
            required:
            - image
            - signer
            properties:
              image:
                description: The image. A tag is resolved once, when the request is created.
                type: string
                minLength: 1
                maxLength: 1024
                pattern: ^[^\x00-\x08\x0b-\x1f\x7f]*$
              signer:
                description: Name of the Signer.
                type: string
                minLength: 1
                maxLength: 253
                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
              expiresAfter:
                description: Time until the request expires. The default is 48h.
                type: string
                minLength: 2
                maxLength: 64
                pattern: ^(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|ms|s|m|h|d))+$
              recorded:
                description: Written by the webhook.
                type: object
                required:
                - requester
                - digest
                - policyVersion
                properties:
                  requester:
                    description: User who created the request.
                    type: string
                    minLength: 1
                    maxLength: 1024
                    pattern: ^[^\x00-\x08\x0b-\x1f\x7f]*$
                  digest:
                    description: Digest of the image at that time.
                    type: string
                    minLength: 71
                    maxLength: 135
                    pattern: ^(sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$
                  policyVersion:
                    description: Hash of the Signer, and of the keys and TrustRoots that it names.
                    type: string
                    minLength: 71
                    maxLength: 135
                    pattern: ^(sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$
                x-kubernetes-preserve-unknown-fields: true
            x-kubernetes-preserve-unknown-fields: true
          status:
            description: The progress of a request. No value in it counts as an approval.
            type: object
            properties:
              phase:
                description: '`Waiting`, `Signed`, `Refused` or `Expired`.'
                type: string
                enum:
                - Waiting
                - Signed
                - Refused
                - Expired
                maxLength: 7
              message:
                description: Reason for the phase, or the last error.
                type: string
              digest:
                description: Digest that is signed.
                type: string
              requester:
                description: User who created the request.
                type: string
              policyVersion:
                description: Version of the Signer that applies.
                type: string
              expiresAt:
                description: Time at which the request expires.
                type: string
              command:
                description: Command that approves the request.
                type: string
              approvals:
                description: Accepted approvals.
                type: array
                items:
                  description: A signature that counts for the request.
                  type: object
                  required:
                  - authority
                  - signer
                  - time
                  properties:
                    authority:
                      description: Name of the authority.
                      type: string
                    signer:
                      description: Key or identity that signed.
                      type: string
                    time:
                      description: Proven time of the signature, or else the time at which it was first seen.
                      type: string
                x-kubernetes-list-type: atomic
              ignored:
                description: Signatures that are not accepted.
                type: array
                items:
                  description: A signature that does not count for the request.
                  type: object
                  required:
                  - authority
                  - signer
                  - reason
                  properties:
                    authority:
                      description: Name of the authority; empty if none verifies the signature.
                      type: string
                    signer:
                      description: Key or identity that signed; empty if the signature is not verified.
                      type: string
                    reason:
                      description: Why the signature is not accepted.
                      type: string
                x-kubernetes-list-type: atomic
              missing:
                description: Requirements that do not pass yet.
                type: array
                items:
                  type: string
                x-kubernetes-list-type: atomic
              remindedAt:
                description: Time of the reminder before the expiry.
                type: string
              claimedAt:
                description: Time at which the service last began to sign.
                type: string
              key:
                description: The signing key or identity.
                type: string
              logIndex:
                description: Index of the verification summary in the transparency log.
                type: integer
              lastHandled:
                description: The object as the service last handled it.
                type: string
        x-kubernetes-preserve-unknown-fields: true
        x-kubernetes-validations:
        - rule: self.spec == oldSelf.spec
          message: cannot be changed; create a new request
          reason: FieldValueInvalid
          fieldPath: .spec
