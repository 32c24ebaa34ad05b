- name: the most specific scope, with all its policies
  documents:
  - &shop
    apiVersion: config.openshift.io/v1
    kind: ClusterImagePolicy
    metadata: {name: shop}
    spec:
      scopes: [$host/shop, $host/shop/pay/old]
      policy: &alice
        rootOfTrust: {policyType: PublicKey, publicKey: {keyData: $alice64}}
        signedIdentity: {matchPolicy: MatchRepository}
  - <<: *shop
    metadata: {name: pay}
    spec:
      scopes: [$host/shop/pay]
      policy: &bob {<<: *alice, rootOfTrust: {policyType: PublicKey, publicKey: {keyData: $bob64}}}
  - {<<: *shop, metadata: {name: review}, spec: {scopes: [$host/shop/pay/old], policy: *bob}}
  verdicts:
    shop/web alice: Allow
    shop/web alice:copied: Deny
    shop/pay bob: Allow
    shop/pay alice: Deny
    shop/pay/old alice bob: Allow
    shop/pay/old bob: Deny
    lab/web: Allow
- name: a policy of a namespace does not replace that of the cluster
  documents:
  - *shop
  - {<<: *shop, kind: ImagePolicy, metadata: {name: own, namespace: shop}, spec: {scopes: [$host, $host/shop/web], policy: *bob}}
  notes: ["scopes[1]: stricter"]
  verdicts: {shop/cart alice: Allow, shop/web bob: Deny, shop/web alice: Allow Deny, lab/web bob: Allow, lab/web: Deny, lab/web in=lab: Allow}
- name: a key with Rekor
  spec: {policy: {rootOfTrust: {policyType: PublicKey, publicKey: {keyData: $alice64, rekorKeyData: $rekor64}}}}
  notes: ["signedIdentity: laxer"]
  verdicts: {shop/web alice pinned: Deny}
- name: Fulcio, for a mirror
  spec:
    policy:
      rootOfTrust:
        policyType: FulcioCAWithRekor
        fulcioCAWithRekor: {fulcioCAData: $fulcio64, rekorKeyData: $rekor64, fulcioSubject: {oidcIssuer: $issuer, signedEmail: a@example.com}}
      signedIdentity: {matchPolicy: RemapIdentity, remapIdentity: {prefix: $host/shop, signedPrefix: vendor.example}}
  notes: ["vendor.example` to the remap setting"]
  verdicts: {"shop/web workflow:release": Deny}
- name: PKI
  spec: {policy: {rootOfTrust: {policyType: PKI, pki: {caRootsData: $ca64, pkiCertificateSubject: {email: a@example.com}}}}}
  status: 1
  verdicts: {shop/web certificate: Deny}
