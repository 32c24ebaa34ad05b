- name: notation, with the policy any
  documents:
  - &notation
    apiVersion: &api config.ratify.deislabs.io/v1beta1
    kind: Verifier
    metadata: {name: notation}
    spec:
      name: notation
      artifactTypes: application/vnd.cncf.notary.signature
      parameters:
        verificationCertStores: {ca: {certs: [ca]}}
        trustPolicyDoc: &trust
          version: "1.0"
          trustPolicies:
          - {name: all, registryScopes: ["*"], signatureVerification: {level: strict}, trustStores: ["ca:certs"], trustedIdentities: ["*"]}
  - &ca {apiVersion: *api, kind: KeyManagementProvider, metadata: {name: ca}, spec: {type: inline, parameters: {contentType: certificate, value: $ca}}}
  - &any {apiVersion: *api, kind: Policy, metadata: {name: ratify-policy}, spec: {type: config-policy, parameters: {artifactVerificationPolicies: {default: any}}}}
  - {apiVersion: *api, kind: Store, metadata: {name: oras}, spec: {name: oras, parameters: {cosignEnabled: true}}}
  verdicts: {"shop/web notation:Acme": Allow, "shop/web notation:other-ca": Deny, shop/web: Deny}
- name: notation, with the default policy all
  documents: [*notation, *ca]
  notes: ["laxer: an image with a trusted signature passes"]
  verdicts: {"shop/web notation:Acme": Allow, "shop/web notation:other-ca": Deny}
- name: cosign with scopes
  documents:
  - <<: *notation
    spec:
      name: cosign
      parameters:
        trustPolicies:
        - &alice {name: shop, scopes: [$host/shop/*], keys: [{provider: alice}], tLogVerify: false}
        - {name: logged, scopes: [$host/logged/*], keys: [{file: /keys/alice.pub}]}
        - {name: ci, scopes: [$host/ci/*], keyless: {certificateIdentity: $subject, certificateOIDCIssuer: $issuer}}
  - &key {<<: *ca, metadata: {name: alice}, spec: {type: inline, parameters: {contentType: key, value: $alice}}}
  - *any
  verdicts: {shop/a/b alice: Allow, shop/web bob: Deny, logged/web alice: Deny, ci/web alice: Deny, lab/web alice: Deny}
- name: cosign or notation
  without: [all-signatures]
  documents: [*notation, *ca, *key, &cosign {<<: *notation, spec: {name: cosign, parameters: {trustPolicies: [{<<: *alice, scopes: ["*"]}]}}}]
  verdicts: {shop/web alice: Allow, "shop/web notation:Acme": Allow, shop/web bob: Deny}
- name: both types required, in config.json
  documents:
  - store: {version: 1.0.0, plugins: [{name: oras, cosignEnabled: true}]}
    policy:
      plugin:
        name: configPolicy
        artifactVerificationPolicies: {application/vnd.cncf.notary.signature: any, application/vnd.dev.cosign.artifact.sig.v1+json: any}
    verifier:
      plugins: [{name: cosign, key: /keys/alice.pub}, {name: notation, verificationCerts: [/truststore/x509/ca/acme], trustPolicyDoc: *trust}]
  verdicts: {"shop/web alice notation:Acme": Allow, shop/web alice: Deny, "shop/web notation:Acme": Deny}
- name: plugin for SBOMs
  documents: [*cosign, *key, *any, {<<: *notation, spec: {name: sbom, artifactTypes: application/spdx+json}}]
  status: 1
  verdicts: {shop/web alice: Allow Deny}
- name: Rego
  documents: [*cosign, *key, {<<: *any, spec: {type: rego-policy, parameters: {policy: "package ratify.policy\ndefault valid := false"}}}]
  without: [all-signatures]
  status: 1
  verdicts: {shop/web alice: Deny}
- name: the chart with certificates only
  documents: [*notation, *ca, {<<: *notation, spec: {name: cosign, parameters: {key: /usr/local/ratify-certs/cosign/cosign.pub}}}]
  notes: ["stricter: this verifier is left out"]
  verdicts: {"shop/web notation:Acme": Allow, shop/web alice: Deny, shop/web: Deny}
- name: the chart with keys only
  documents:
  - {<<: *notation, spec: {name: notation, parameters: {verificationCertStores: {certs: null}, trustPolicyDoc: *trust}}}
  - <<: *notation
    spec:
      name: cosign
      artifactTypes: application/vnd.dev.cosign.artifact.sig.v1+json,application/vnd.dev.sigstore.bundle.v0.3+json
      parameters: {trustPolicies: [{<<: *alice, scopes: ["*"], rekorURL: null}]}
  - *key
  - {apiVersion: apps/v1, kind: Deployment, metadata: {name: ratify}}
  verdicts: {shop/web alice: Allow, "shop/web notation:Acme": Deny}
- name: signed SBOMs without a license
  documents:
  - *notation
  - *ca
  - <<: *notation
    spec: {name: sbom, artifactTypes: application/spdx+json, parameters: {disallowedLicenses: [MPL], nestedReferences: application/vnd.cncf.notary.signature}}
  verdicts:
    shop/web notation:Acme sbom:MIT:signed: Allow
    shop/web notation:Acme sbom:MPL-2.0:signed: Deny
    shop/web notation:Acme sbom:MIT:signed sbom:MPL-2.0:signed: Deny
    shop/web notation:Acme sbom:MIT: Deny
    shop/web notation:Acme: Allow Deny
- name: AWS Signer
  documents:
  - <<: *notation
    spec:
      name: notation
      parameters:
        verificationCertStores: {signingAuthority: {aws: [ca]}}
        trustPolicyDoc:
          trustPolicies:
          - name: aws
            registryScopes: ["*"]
            signatureVerification: {level: strict, override: {revocation: skip}}
            trustStores: ["signingAuthority:aws"]
            trustedIdentities: [$profile]
  - {<<: *ca, spec: {type: inline, parameters: {contentType: certificate, value: $aws}}}
  verdicts: {"shop/web aws:own": Allow, "shop/web aws:other": Deny}
