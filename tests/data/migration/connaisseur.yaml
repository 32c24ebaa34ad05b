- name: the most specific rule
  documents:
  - application:
      validators: &validators
      - {name: allow, type: static, approve: true}
      - {name: deny, type: static, approve: false}
      - {name: default, type: cosign, trustRoots: [{name: default, key: $alice}, {name: bob, key: $bob}, {name: carol, key: $carol}]}
      - {name: old, type: notaryv1, trustRoots: [{name: default, key: $alice}]}
      - {name: pki, type: notation, trustRoots: [{name: default, cert: $ca}]}
      - name: ci
        type: cosign
        host: {rekorPubkey: $rekor, fulcioCert: $fulcio}
        trustRoots: [{name: default, keyless: {issuer: $issuer, subjectRegex: "^https://github.com/acme/.*/main$"}}]
      policy:
      - {pattern: "*:*", validator: deny}
      - {pattern: "$host/shop/*:*", with: &no-log {verifyInTransparencyLog: false}}
      - {pattern: $host/shop/pay, with: {<<: *no-log, trustRoot: bob}}
      - {pattern: "$host/shop/web:dev", validator: allow}
  verdicts:
    shop/web alice: Allow
    shop/web: Deny
    shop/payments bob: Allow
    shop/payments alice: Deny
    shop/web:dev: Allow Warn
    lab/web alice: Deny
- name: threshold and required signers
  documents:
  - validators: *validators
    policy:
    - {pattern: $host/shop/*, with: {<<: *no-log, trustRoot: "*", threshold: 2, required: [bob]}}
    - {pattern: $host/all/*, with: {<<: *no-log, trustRoot: "*"}}
  verdicts:
    shop/web alice bob: Allow
    shop/web alice carol: Deny
    shop/web bob: Deny
    all/web alice bob: Deny
    all/web alice bob carol: Allow
    lab/web alice: Deny
- name: a pattern matches within a name
  documents: [{validators: *validators, policy: [{pattern: "*:*", validator: allow}, {pattern: old.example/*, validator: deny}]}]
  verdicts: {old.example/web: Deny, shop/web: Allow}
- name: keyless, notation, and a key that needs the public log
  documents:
  - validators: *validators
    policy: [{pattern: "*:*"}, {pattern: $host/ci/*, validator: ci, with: {verifySCT: false}}, {pattern: $host/pki/*, validator: pki}]
  verdicts: {shop/web alice: Deny, "ci/web workflow:release": Allow, "ci/web workflow:other": Deny, "pki/web notation:Acme": Allow}
- name: detection mode
  documents: [{application: {validators: *validators, policy: [{pattern: "*:*", validator: deny}], features: {detectionMode: true}}}]
  verdicts: {shop/web: Warn}
- name: only labeled namespaces
  documents:
  - application: {validators: *validators, policy: [{pattern: "*:*", validator: deny}], features: {namespacedValidation: {mode: validate}}}
  verdicts: {shop/web: Deny, shop/web in=lab: Allow}
- name: Notary version 1
  documents: [{validators: *validators, policy: [{pattern: "*:*", validator: old}]}]
  status: 1
  verdicts: {shop/web alice: Deny}
