- name: key, with skipped images and an excluded namespace
  documents:
  - apiVersion: kyverno.io/v1
    kind: ClusterPolicy
    metadata: {name: shop}
    spec:
      validationFailureAction: Enforce
      background: false
      rules:
      - &rule
        name: signed
        match: {any: [{resources: {kinds: [Pod]}}]}
        exclude: {any: [{resources: {namespaces: [lab]}}]}
        verifyImages:
        - &check
          imageReferences: [$host/shop/*]
          skipImageReferences: [$host/shop/debug*, "$host/shop/web:dev"]
          attestors: &by-alice [{entries: [&alice {keys: {publicKeys: $alice, rekor: &no-log {ignoreTlog: true}}}]}]
  verdicts:
    shop/web alice: Allow
    shop/a/b: Deny
    shop/web in=lab: Allow
    shop/debug: Allow
    shop/web:dev: Allow Deny
    shop/web:dev pinned: Deny
    lab/web: Allow
- name: key without rekor, which needs the public log
  spec: {rules: [{<<: *rule, verifyImages: [{<<: *check, attestors: [{entries: [{keys: {publicKeys: $alice}}]}]}]}]}
  verdicts: {shop/web alice: Deny}
- name: deprecated fields image and key
  spec: {rules: [{<<: *rule, verifyImages: [{image: $host/shop/*, key: $alice}]}]}
  verdicts: {shop/web: Deny, lab/web: Allow}
- name: two keys in one entry, without count
  spec: {rules: [{<<: *rule, verifyImages: [{<<: *check, attestors: [{entries: [&two {keys: {publicKeys: $bob$carol, rekor: *no-log}}]}]}]}]}
  verdicts: {shop/web bob carol: Allow, shop/web bob: Deny}
- name: two of three keys
  spec: {rules: [{<<: *rule, verifyImages: [{<<: *check, attestors: [{count: 2, entries: [*alice, *two]}]}]}]}
  verdicts: {shop/web alice carol: Allow, shop/web alice: Deny}
- name: a key, or a nested pair
  spec: {rules: [{<<: *rule, verifyImages: [{<<: *check, attestors: [{count: 1, entries: [*alice, {attestor: {entries: [*two]}}]}]}]}]}
  notes: ["entries: stricter"]
  verdicts: {shop/web alice: Allow, shop/web bob: Deny, shop/web bob carol: Allow Deny}
- name: a key and a key from a variable
  spec: {rules: [{<<: *rule, verifyImages: [{<<: *check, attestors: [{entries: [*alice, {keys: {publicKeys: "{{ fetched }}"}}]}]}]}]}
  status: 1
  verdicts: {shop/web alice: Deny}
- name: annotations, and a key in a Secret
  spec:
    rules:
    - <<: *rule
      verifyImages:
      - <<: *check
        attestors: [{entries: [{annotations: {env: prod}, keys: {secret: {name: alice, namespace: cosign-system}, rekor: *no-log}}]}]
  verdicts: {"shop/web alice:prod": Allow, shop/web alice: Deny}
- name: default action, with an override
  spec: {validationFailureAction: null, validationFailureActionOverrides: [{action: Enforce, namespaces: [prod-*]}]}
  verdicts: {shop/web: Audit, shop/web in=prod-eu: Deny}
- name: an override that enforces in named namespaces
  spec: {validationFailureAction: null, validationFailureActionOverrides: [{action: Enforce, namespaces: [pay]}]}
  verdicts: {shop/web: Audit, shop/web in=pay: Deny}
- name: an override that audits in named namespaces
  spec: {validationFailureActionOverrides: [{action: Audit, namespaces: [dev]}]}
  verdicts: {shop/web: Deny, shop/web in=dev: Audit}
- name: exclusion for a user in a namespace
  spec: {rules: [{<<: *rule, exclude: {all: [{resources: {namespaces: [lab]}}, {subjects: [{kind: User, name: ops}]}]}}]}
  notes: ["exclude.all[0]: stricter"]
  verdicts: {shop/web in=lab: Deny}
- name: any of a namespace and a label
  spec: {rules: [{<<: *rule, match: {any: [{resources: {namespaces: [pay]}}, {resources: {selector: {matchLabels: {tier: prod}}}}]}}]}
  verdicts: {shop/web in=pay: Deny, shop/web label=tier=prod: Deny, shop/web: Allow}
- name: Policy of a namespace
  documents:
  - {apiVersion: kyverno.io/v1, kind: Policy, metadata: {name: own, namespace: shop}, spec: {validationFailureAction: enforce, rules: [*rule]}}
  verdicts: {shop/web: Deny, shop/web alice: Allow, shop/web in=pay: Allow}
- name: verifyDigest without mutateDigest
  spec: {rules: [{<<: *rule, verifyImages: [{<<: *check, mutateDigest: false}]}]}
  verdicts: {shop/web alice: Deny, shop/web alice pinned: Allow}
- name: keyless with a wildcard and own roots
  spec:
    rules:
    - <<: *rule
      verifyImages:
      - <<: *check
        attestors:
        - entries:
          - keyless: &keyless
              {issuer: $issuer, subject: "https://github.com/acme/*/main", roots: $fulcio, rekor: {pubkey: $rekor}, ctlog: {ignoreSCT: true}}
  verdicts: {"shop/web workflow:release": Allow, "shop/web workflow:other": Deny}
- name: keyless with an extension
  spec:
    rules:
    - <<: *rule
      verifyImages: [{<<: *check, attestors: [{entries: [{keyless: {<<: *keyless, additionalExtensions: {githubWorkflowSha: abc}}}]}]}]
  verdicts: {"shop/web workflow:release": Deny}
- name: certificate chain
  spec: {rules: [{<<: *rule, verifyImages: [{<<: *check, attestors: [{entries: [{certificates: {certChain: $ca, rekor: *no-log}}]}]}]}]}
  verdicts: {shop/web certificate: Allow, shop/web alice: Deny}
- name: type Notary
  spec: {rules: [{<<: *rule, verifyImages: [{<<: *check, type: Notary, attestors: [{entries: [{certificates: {cert: $ca}}]}]}]}]}
  verdicts: {"shop/web notation:Acme": Allow, "shop/web notation:other-ca": Deny}
- name: attestation with conditions
  spec:
    rules:
    - <<: *rule
      verifyImages:
      - imageReferences: ["*"]
        attestations:
        - type: $review
          attestors: *by-alice
          conditions:
          - any: &conditions
            - {key: "{{ result.state }}", operator: Equals, value: approved}
            - {key: "{{ result.state }}", operator: NotEquals, value: decl*}
            - {key: "{{ team }}", operator: AnyIn, value: [shop, pay]}
            - {key: "{{ score }}", operator: GreaterThan, value: 5}
            - {key: "{{ time_since('','{{ at }}','') }}", operator: LessThanOrEquals, value: 168h}
      - {imageReferences: ["*/all/*"], attestations: [{type: $review, attestors: *by-alice, conditions: [{all: *conditions}]}]}
  verdicts: {"all/web alice:approved": Allow, "any/web alice:declined": Deny, "any/web alice:approved alice:declined": Deny}
- name: condition with other JMESPath
  spec:
    rules:
    - <<: *rule
      verifyImages:
      - imageReferences: ["*"]
        attestations: [{type: $review, attestors: *by-alice, conditions: [{all: [{key: "{{ to_upper(team) }}", operator: Equals, value: SHOP}]}]}]
  status: 1
  notes: ["conditions[0].all[0]: untranslated"]
  verdicts: {"shop/web alice:approved": Allow Deny, "shop/web alice:declined": Deny}
- name: regex_match and AllNotIn
  spec:
    rules:
    - <<: *rule
      verifyImages:
      - imageReferences: ["*/regex/*"]
        attestations:
        - {type: $review, attestors: *by-alice, conditions: [{all: [{key: "{{ regex_match('^app', '{{ result.state }}') }}", operator: Equals, value: true}]}]}
      - imageReferences: ["*/teams/*"]
        attestations: [{type: $review, attestors: *by-alice, conditions: [{all: [{key: "{{ team }}", operator: AllNotIn, value: [pay, l*]}]}]}]
  verdicts: {"regex/web alice:approved": Allow, "regex/web alice:declined": Deny, "teams/web alice:approved": Allow, "teams/web alice:declined": Deny}
- name: off at admission
  spec: {admission: false}
  verdicts: {shop/web: Allow Audit}
- name: only digests
  spec: {rules: [{<<: *rule, verifyImages: [{imageReferences: ["*"], required: false, mutateDigest: false}]}]}
  verdicts: {shop/web: Deny, shop/web pinned: Allow}
- name: no signer, but required
  spec: {rules: [{<<: *rule, verifyImages: [{imageReferences: ["*"]}]}]}
  status: 1
  verdicts: {shop/web pinned: Deny}
- name: preconditions
  spec:
    rules:
    - <<: *rule
      preconditions:
        all:
        - {key: "{{ request.operation || 'BACKGROUND' }}", operator: NotEquals, value: DELETE}
        - {key: "{{ request.namespace }}", operator: AnyNotIn, value: [test-*]}
  verdicts: {shop/web: Deny, shop/web in=test-1: Allow}
- name: several keys for an attestation
  spec:
    rules:
    - <<: *rule
      verifyImages:
      - {imageReferences: ["*/any/*"], attestations: [{type: $review, attestors: [{count: 1, entries: [*two]}]}]}
      - {imageReferences: ["*/all/*"], attestations: [{type: $review, attestors: [{entries: [*two]}]}]}
  notes: ["only the first key counts"]
  verdicts: {"any/web bob:approved": Allow, "any/web carol:approved": Deny, "all/web bob:approved": Allow}
- name: annotations of an entry replace those of the item
  spec:
    rules:
    - <<: *rule
      verifyImages: [{<<: *check, annotations: {tested: "yes"}, attestors: [{entries: [{<<: *alice, annotations: {env: prod}}]}]}]
  verdicts: {"shop/web alice:prod": Allow, shop/web alice: Deny}
