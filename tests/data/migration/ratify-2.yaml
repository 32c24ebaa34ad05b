- name: one of two verifiers
  documents:
  - &executor
    apiVersion: config.ratify.sh/v2beta1
    kind: Executor
    metadata: {name: shop}
    spec: &spec
      scopes: [$host]
      stores: [{type: registry-store}]
      verifiers:
      - &pki {name: pki, type: notation, parameters: {certificates: [{type: ca, inline: {certs: $ca}}]}}
      - name: keys
        type: cosign
        parameters:
          trustPolicies:
          - {keys: {inline: {keys: $alice}}, ignoreTLog: true}
          - {scopes: [$host/shop/pay], keys: {inline: {keys: $bob}}, ignoreTLog: true}
      policyEnforcer: {type: threshold-policy, parameters: {policy: {threshold: 1, rules: &both [{verifierName: pki}, {verifierName: keys}]}}}
  verdicts:
    shop/web notation:Acme: Allow
    shop/web alice: Allow
    shop/web bob: Deny
    shop/pay bob: Allow
    shop/pay alice: Deny
- name: both verifiers
  spec: {policyEnforcer: {type: threshold-policy, parameters: {policy: {rules: *both}}}}
  verdicts: {"shop/web alice notation:Acme": Allow, shop/web alice: Deny, "shop/web notation:Acme": Deny}
- name: the most specific executor, in config.json
  documents:
  - executors:
    - {<<: *spec, scopes: ["*.0.0.1:1", "*"]}
    - scopes: [$host/shop/web, $host/shop/cart]
      verifiers: [{<<: *pki, parameters: {scopes: [$host/shop/web], certificates: [{files: [/truststore/x509/ca/acme]}]}}]
      policyEnforcer: {type: threshold-policy, parameters: {policy: {rules: [{verifierName: pki}]}}}
  verdicts: {"shop/web notation:Acme": Allow, shop/web alice: Deny, "shop/cart notation:Acme": Deny, lab/web alice: Allow}
- name: rules for the referrers of a signature
  spec: {policyEnforcer: {type: threshold-policy, parameters: {policy: {rules: [{verifierName: pki, rules: *both}]}}}}
  status: 1
  verdicts: {"shop/web notation:Acme": Deny}
- name: a key without log and timestamp, as the chart writes it
  spec:
    verifiers:
    - name: keys
      type: cosign
      parameters:
        trustPolicies:
        - &chart {certificateIdentity: "", certificateOIDCIssuer: "", ignoreTLog: true, ignoreObserverTimestamps: true, keys: {inline: {keys: $alice}}}
    policyEnforcer: &by-keys {type: threshold-policy, parameters: {policy: {rules: [{verifierName: keys}]}}}
  verdicts: {shop/web alice: Allow, shop/web bob: Deny}
- name: a key with a log entry that proves the time
  spec:
    verifiers: [{name: keys, type: cosign, parameters: {trustPolicies: [{<<: *chart, ignoreTLog: false, ignoreObserverTimestamps: false}]}}]
    policyEnforcer: *by-keys
  verdicts: {shop/web alice: Deny}
- name: a key with a timestamp and without a log
  spec:
    verifiers: [{name: keys, type: cosign, parameters: {trustPolicies: [{<<: *chart, ignoreObserverTimestamps: false}]}}]
    policyEnforcer: *by-keys
  status: 1
  notes: ["--without signing-time"]
  verdicts: {shop/web alice: Deny}
