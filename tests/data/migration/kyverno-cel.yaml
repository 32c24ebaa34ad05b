- name: cosign or notation
  documents:
  - apiVersion: policies.kyverno.io/v1alpha1
    kind: ImageValidatingPolicy
    metadata: {name: shop}
    spec:
      validationActions: [Deny]
      matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}
      matchImageReferences: [{glob: $host/shop/*}]
      attestors:
      - {name: alice, cosign: {key: {data: $alice}, ctlog: {insecureIgnoreTlog: true}}}
      - {name: pki, notary: {certs: {value: $ca}}}
      - name: ci
        cosign: {keyless: {roots: $fulcio, identities: [{issuer: $issuer, subject: $subject}]}, ctlog: {rekorPubKey: $rekor, insecureIgnoreSCT: true}}
      attestations: [{name: review, intoto: {type: $review}}]
      validations:
      - expression: images.containers.map(image, verifyImageSignatures(image, [attestors.alice, attestors.pki])).all(e, e > 0)
  verdicts: {shop/web alice: Allow, "shop/web notation:Acme": Allow, shop/a/b bob: Deny, lab/web: Allow}
- name: two attestors, with the action Warn
  spec:
    validationActions: [Warn]
    validations: [{expression: "images.containers.all(i, verifyImageSignatures(i, [attestors.alice, attestors['ci']]) > 1)"}]
  verdicts: {"shop/web alice workflow:release": Allow, shop/web alice: Warn}
- name: attestation with a payload
  spec:
    validations:
    - expression: images.containers.map(image, verifyAttestationSignatures(image, attestations.review, [attestors.alice])).all(e, e > 0)
    - expression: images.containers.map(image, extractPayload(image, attestations.review).predicate.team == 'shop').all(e, e)
  verdicts: {"shop/web alice:approved": Allow, "shop/web alice:declined": Deny, shop/web alice: Deny}
- name: another expression
  spec: {validations: [{expression: "images.containers.all(i, verifyImageSignatures(i, [attestors.alice]) > 0) && false"}]}
  status: 1
  verdicts: {shop/web alice: Deny}
- name: conjunction, optional list, filter and a function on the payload
  spec:
    variables: [{name: all, expression: "images.containers + images.?initContainers.orValue([])"}]
    validations:
    - expression: >-
        images.containers.map(x, verifyImageSignatures(x, [attestors.alice])).all(k, k > 0) &&
        images.?initContainers.orValue([]).all(x, 0 < verifyImageSignatures(x, [attestors.alice]))
    - expression: >-
        variables.all.filter(x, x.startsWith('$host/shop/pay')).all(x,
        verifyAttestationSignatures(x, attestations.review, [attestors.alice]) == 1 &&
        extractPayload(x, attestations.review).predicate.result.?state.orValue('').matches('^app'))
  notes: ["also applies to ephemeralContainers"]
  verdicts:
    shop/web alice: Allow
    shop/web: Deny
    shop/pay alice: Deny
    shop/pay alice:approved: Deny
    shop/pay alice alice:approved: Allow
    shop/pay alice alice:declined: Deny
- name: exempt images, alternative signers and a negation
  spec:
    validations:
    - expression: >-
        !images.containers.exists(x, !x.contains('/debug') &&
        verifyImageSignatures(x, [attestors.alice]) == 0 && verifyImageSignatures(x, [attestors.pki]) < 1)
    validationConfigurations: {required: false}
  verdicts: {shop/debug: Allow, shop/web: Deny, shop/web alice: Allow, "shop/web notation:Acme": Allow}
- name: signers by tag, which pinning must not hide
  spec:
    validations:
    - expression: >-
        images.containers.all(x, x.endsWith(':prod') ? verifyImageSignatures(x, [attestors.ci]) > 0 : verifyImageSignatures(x, [attestors.alice]) > 0)
  verdicts: {"shop/web:prod alice": Deny, "shop/web:prod workflow:release": Allow Deny, shop/web alice: Allow, "shop/web:prod alice pinned": Allow Deny}
- name: rule about the name
  spec:
    validations:
    - expression: images.containers.all(x, image(x).tag() != 'latest' && verifyImageSignatures(x, [attestors.alice]) > 0)
  verdicts: {"shop/web:latest alice": Deny, shop/web alice: Allow}
- name: conditions for the image and the namespace
  spec:
    matchImageReferences: [{expression: "image(ref).repository().startsWith('shop/')"}]
    matchConditions: [{name: not-lab, expression: "!(object.metadata.namespace in ['lab'])"}]
  verdicts: {shop/web: Deny, shop/web in=lab: Allow, lab/web: Allow}
- name: condition without a translation
  spec: {matchConditions: [{name: first, expression: "oldObject == null"}]}
  notes: ["matchConditions[0]: stricter"]
  verdicts: {shop/web: Deny, shop/web alice: Allow}
- name: annotations, and a key in a Secret
  spec:
    attestors:
    - name: alice
      cosign:
        annotations: {env: prod}
        key: {data: $bob, expression: "string(base64.decode(resource.Get('v1', 'secrets', 'cosign-system', 'alice').data['cosign.pub']))"}
        ctlog: {insecureIgnoreTlog: true}
    validations: [{expression: "images.containers.all(i, verifyImageSignatures(i, [attestors.alice]) > 0)"}]
  verdicts: {"shop/web alice:prod": Allow, shop/web alice: Deny, "shop/web bob:prod": Deny}
- name: off at admission
  spec: {evaluation: {admission: {enabled: false}}}
  verdicts: {shop/web: Allow Audit}
- name: required, beside an exempt image
  spec: &exempt
    validations: [{expression: "images.containers.all(x, x.contains('/sandbox-') || verifyImageSignatures(x, [attestors.alice]) > 0)"}]
  notes: ["validations: stricter: with `required`"]
  verdicts: {shop/sandbox-1: Deny, shop/sandbox-1 alice: Deny, shop/web alice: Allow, shop/web: Deny, lab/sandbox-1: Allow}
- name: required, and another policy verifies some exempt images
  spec: *exempt
  documents:
  - &by-bob
    apiVersion: policies.kyverno.io/v1
    kind: ImageValidatingPolicy
    metadata: {name: sandboxes}
    spec: &by-bob-spec
      matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}
      matchImageReferences: [{glob: $host/shop/sandbox-1*}]
      attestors: [{name: bob, cosign: {key: {data: $bob}, ctlog: {insecureIgnoreTlog: true}}}]
      validations: [{expression: "images.containers.all(x, verifyImageSignatures(x, [attestors.bob]) > 0)"}]
  verdicts: {shop/sandbox-1 bob: Allow, shop/sandbox-1: Deny, shop/sandbox-2 bob: Deny}
- name: required, and the other policy only audits
  spec: *exempt
  documents: [{<<: *by-bob, spec: {<<: *by-bob-spec, validationActions: [Audit]}}]
  verdicts: {shop/sandbox-1: Deny, shop/sandbox-1 bob: Allow Deny}
- name: required, and the other policy is for one namespace
  spec: *exempt
  documents: [{<<: *by-bob, spec: {<<: *by-bob-spec, matchConditions: [{name: lab, expression: "object.metadata.namespace == 'lab'"}]}}]
  verdicts: {shop/sandbox-1: Deny, shop/sandbox-1 bob in=lab: Allow Deny}
- name: required, with only a rule about the name
  spec: &no-latest
    validations: [{expression: "images.containers.all(x, image(x).tag() != 'latest')"}]
  status: 1
  verdicts: {shop/web: Deny}
- name: required, and another policy verifies every image
  spec: *no-latest
  documents: [{<<: *by-bob, spec: {<<: *by-bob-spec, matchImageReferences: [{glob: $host/shop/*}]}}]
  verdicts: {shop/web bob: Allow, shop/web: Deny, "shop/web:latest bob": Deny}
