# Generated from the models by `make crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: trustexceptions.sigward.dev
spec:
  group: sigward.dev
  scope: Cluster
  names:
    kind: TrustException
    listKind: TrustExceptionList
    plural: trustexceptions
    singular: trustexception
    shortNames:
    - tx
    categories:
    - sigward
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Expires
      type: string
      jsonPath: .spec.expiresAt
      description: Time at which the exception expires.
    - name: Owner
      type: string
      jsonPath: .spec.owner
      description: Person or team that is responsible for the exception.
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      description: Whether the object is valid and in use.
    - name: Warning
      type: string
      jsonPath: .status.conditions[?(@.type=="Warning")].reason
      description: A name that does not exist.
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      description: Time since the creation.
    schema:
      openAPIV3Schema:
        description: 'Break-glass: admits images that policies refuse, with a warning and for a limited time.'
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
            description: The content of an exception. Lists of names are required, so that a missing list cannot mean everything.
            type: object
            required:
            - match
            - policies
            - requirements
            - expiresAt
            - reason
            properties:
              match:
                description: Images and namespaces to which the exception applies.
                type: object
                required:
                - images
                - namespaces
                properties:
                  images:
                    description: Patterns for `registry/repository`, as in a policy. Write `*/**` for all images. At most
                      64 entries.
                    type: array
                    minItems: 1
                    maxItems: 64
                    items:
                      type: string
                      minLength: 1
                      maxLength: 512
                    x-kubernetes-list-type: atomic
                  digests:
                    description: Limits the exception to these digests. A Pod must have such a digest in its image name after
                      pinning. By default the exception covers every image of the repositories, including later pushes. At
                      most 64 entries.
                    type: array
                    minItems: 1
                    maxItems: 64
                    items:
                      type: string
                      minLength: 71
                      maxLength: 135
                      pattern: ^(sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$
                    x-kubernetes-list-type: atomic
                    nullable: true
                  namespaces:
                    description: Names of namespaces. Write `*` for all. At most 256 entries.
                    type: array
                    minItems: 1
                    maxItems: 256
                    items:
                      type: string
                      minLength: 1
                      maxLength: 63
                      pattern: ^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$
                    x-kubernetes-list-type: atomic
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - rule: '!(''*'' in self.namespaces) || size(self.namespaces) == 1'
                  message: '`*` means all, so it must be the only entry'
                  reason: FieldValueInvalid
                  fieldPath: .namespaces
              policies:
                description: 'Policies that only warn: `corp` (a ClusterTrustPolicy), `namespace/name` (a TrustPolicy), or
                  `*` for all. At most 64 entries.'
                type: array
                minItems: 1
                maxItems: 64
                items:
                  type: string
                  minLength: 1
                  maxLength: 317
                  pattern: ^(\*|([a-z0-9]([-a-z0-9]*[a-z0-9])?/)?[a-z0-9]([-a-z0-9.]*[a-z0-9])?)$
                x-kubernetes-list-type: atomic
              requirements:
                description: Names of the requirements that only warn, or `*` for all. An invalid policy only warns with `*`.
                  Images with a revoked digest are denied in any case. At most 64 entries.
                type: array
                minItems: 1
                maxItems: 64
                items:
                  type: string
                  minLength: 1
                  maxLength: 63
                  pattern: ^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$
                x-kubernetes-list-type: atomic
              expiresAt:
                description: Time at which the exception expires. At most `limits.exceptionLifetime` (a setting; by default
                  a week) after the creation of the object, or the exception has no effect.
                type: string
                format: date-time
                maxLength: 35
                pattern: ^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-][0-9]{2}:[0-9]{2})$
              reason:
                description: Reason for the exception, which each warning contains.
                type: string
                minLength: 1
                maxLength: 1024
                pattern: ^[^\x00-\x08\x0b-\x1f\x7f]*$
              owner:
                description: Person or team that is responsible for the exception. Each warning contains it.
                type: string
                minLength: 1
                maxLength: 1024
                pattern: ^[^\x00-\x08\x0b-\x1f\x7f]*$
              ticket:
                description: Ticket about the problem. Each warning contains it.
                type: string
                minLength: 1
                maxLength: 1024
                pattern: ^[^\x00-\x08\x0b-\x1f\x7f]*$
              signingRequest:
                description: SigningRequest (`namespace/name`) that could not be awaited. Each warning names it beside the
                  ticket.
                type: string
                minLength: 3
                maxLength: 317
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?/[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
            x-kubernetes-preserve-unknown-fields: true
            x-kubernetes-validations:
            - rule: '!(''*'' in self.policies) || size(self.policies) == 1'
              message: '`*` means all, so it must be the only entry'
              reason: FieldValueInvalid
              fieldPath: .policies
            - rule: '!(''*'' in self.requirements) || size(self.requirements) == 1'
              message: '`*` means all, so it must be the only entry'
              reason: FieldValueInvalid
              fieldPath: .requirements
          status:
            description: The status of an exception.
            type: object
            properties:
              conditions:
                description: Conditions of the object. At most 16 entries.
                type: array
                maxItems: 16
                items:
                  description: A condition of the object (apimachinery, metav1.Condition).
                  type: object
                  required:
                  - type
                  - status
                  - lastTransitionTime
                  - reason
                  - message
                  properties:
                    type:
                      description: Type of the condition, such as `Ready`.
                      type: string
                      minLength: 1
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                    status:
                      description: 'Whether the condition is true: `True`, `False` or `Unknown`.'
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      maxLength: 7
                    observedGeneration:
                      description: The `metadata.generation` that the condition describes. If it is older than the object's,
                        the operator has not yet read the object's last change.
                      type: integer
                      minimum: 0
                      maximum: 9007199254740992
                    lastTransitionTime:
                      description: Time of the last change of `status`.
                      type: string
                      format: date-time
                      maxLength: 35
                      pattern: ^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-][0-9]{2}:[0-9]{2})$
                    reason:
                      description: Reason as one word in CamelCase.
                      type: string
                      minLength: 1
                      maxLength: 1024
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                    message:
                      description: Reason as a sentence.
                      type: string
                      maxLength: 32768
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
              images:
                description: Number of running images that are admitted because of the exception, in the last re-verification.
                type: integer
                minimum: 0
                maximum: 2147483647
        x-kubernetes-preserve-unknown-fields: true
