# `tester: true` only for policies without the public Sigstore instance, whose keys the tester would download.
- name: one of two keys
  tester: true
  documents:
  - apiVersion: policy.sigstore.dev/v1beta1
    kind: ClusterImagePolicy
    metadata: {name: shop}
    spec:
      images: [{glob: $host/shop/**}]
      authorities: [{key: {data: $alice}}, {name: Second Key, key: {data: $bob}}]
  verdicts: {shop/web alice: Allow, shop/a/b bob: Allow, shop/web carol: Deny, shop/web: Deny, lab/web alice: Deny}
- name: static pass for one path segment
  tester: true
  spec: {images: [{glob: $host/shop/*}], authorities: [{static: {action: pass}}]}
  verdicts: {shop/web: Allow Warn, shop/a/b: Deny}
- name: static fail
  tester: true
  spec: {authorities: [{static: {action: fail, message: Ask the platform team.}}]}
  verdicts: {shop/web alice: Deny}
- name: glob with a tag
  tester: true
  spec: {images: [{glob: "$host/shop/web:v*"}]}
  verdicts: {"shop/web:v1 alice": Allow, "shop/web:v1": Deny, "shop/web:dev alice": Deny}
- name: mode warn
  tester: true
  spec: {mode: warn}
  verdicts: {shop/web alice: Allow, shop/web: Warn}
- name: attestation with values in CUE
  tester: true
  spec:
    authorities:
    - key: {data: $alice}
      attestations:
      - name: review
        predicateType: $review
        policy: {type: cue, data: "predicateType: \"$review\"\npredicate: {\n result: state: \"approved\"\n team: =~\"^sh\"\n}"}
  verdicts: {"shop/web alice:approved": Allow, "shop/web alice:declined": Deny, "shop/web bob:approved": Deny, shop/web alice: Deny}
- name: two attestations by one of two keys
  tester: true
  spec:
    authorities:
    - {key: {data: $alice}, attestations: &both [{name: a, predicateType: $review}, {name: b, predicateType: "https://example.com/test/v1"}]}
    - {key: {data: $bob}, attestations: *both}
  notes: ["spec.authorities[1]: stricter"]
  verdicts:
    shop/web alice:approved alice:tested: Allow
    shop/web alice:approved bob:tested: Deny
    shop/web bob:approved bob:tested: Allow Deny
- name: Rego over the authorities
  tester: true
  spec: {policy: {type: rego, data: "package sigstore\ndefault isCompliant = true"}}
  status: 1
  notes: ["spec.policy: untranslated"]
  verdicts: {shop/web alice: Allow Deny, shop/web: Deny}
- name: keyless with a TrustRoot and an unanchored expression
  tester: true
  spec:
    authorities:
    - ctlog: {url: "http://$host", trustRootRef: own}
      keyless: &keyless
        {url: "http://$host", trustRootRef: own, insecureIgnoreSCT: true, identities: [{issuer: $issuer, subjectRegExp: workflows/release}]}
  documents: &root
  - apiVersion: policy.sigstore.dev/v1alpha1
    kind: TrustRoot
    metadata: {name: own}
    spec:
      sigstoreKeys:
        certificateAuthorities: [{subject: {organization: acme, commonName: ca}, uri: "http://$host", certChain: $fulcio64}]
        tLogs: [{baseURL: "http://$host", hashAlgorithm: sha-256, publicKey: $rekor64}]
  verdicts: {"shop/web workflow:release": Allow, "shop/web workflow:other": Deny, shop/web: Deny}
- name: key with a log
  tester: true
  spec: {authorities: [{key: {data: $alice}, ctlog: {url: "http://$host", trustRootRef: own}}]}
  documents: *root
  verdicts: {shop/web alice: Deny}
- name: key with a log that has no url
  tester: true
  spec: {authorities: [{key: {data: $alice}, ctlog: {trustRootRef: own}}]}
  documents: *root
  notes: ["ctlog.trustRootRef: stricter"]
  verdicts: {shop/web alice: Allow Deny}
- name: keyless without a log, which needs a certificate that is still valid
  tester: true
  spec: {authorities: [{keyless: *keyless, ctlog: {trustRootRef: own}}]}
  documents: *root
  status: 1
  notes: [--without signing-time]
  verdicts: {"shop/web workflow:release": Allow Deny}
- name: keyless with a timestamp authority
  spec: {authorities: [{keyless: *keyless, rfc3161timestamp: {trustRootRef: own}}]}
  documents: *root
  status: 1
  notes: [--without signing-time]
  verdicts: {"shop/web workflow:release": Deny}
- name: keyless with the public instance
  spec: {authorities: [{keyless: {url: "https://fulcio.sigstore.dev", identities: [{issuer: $issuer, subject: $subject}]}}]}
  verdicts: {"shop/web workflow:release": Deny}
- name: a key in a KMS with an address of its own, or another key
  spec: {authorities: [{key: {kms: "awskms://kms.example/alias/release"}}, {key: {data: $alice}}]}
  status: 1
  notes: ["key.kms: untranslated"]
  verdicts: {shop/web alice: Allow, shop/web: Deny}
- name: key in a Secret
  spec: {authorities: [{key: {secretRef: {name: alice}}}]}
  verdicts: {shop/web alice: Allow, shop/web bob: Deny}
- name: labeled Pods, with no-match-policy allow
  spec: {match: [{resource: pods, version: v1, selector: {matchLabels: {tier: prod}}}]}
  documents: [{apiVersion: v1, kind: ConfigMap, metadata: {name: config-policy-controller}, data: {no-match-policy: allow}}]
  verdicts: {shop/web label=tier=prod: Deny, shop/web alice label=tier=prod: Allow, shop/web: Allow}
- name: only namespaces that opted in
  spec: {images: [{glob: "**"}]}
  flags: [--namespace-selector=policy.sigstore.dev/include=true]
  verdicts: {shop/web alice: Allow, shop/web: Deny, shop/web in=lab: Allow}
- name: GitHub's instance, or a key
  spec:
    authorities:
    - keyless: {url: "https://fulcio.githubapp.com", trustRootRef: github, insecureIgnoreSCT: true, identities: [{issuer: $issuer, subject: $subject}]}
      rfc3161timestamp: {trustRootRef: github}
      signatureFormat: bundle
    - key: {data: $alice}
  documents:
  - {apiVersion: policy.sigstore.dev/v1alpha1, kind: TrustRoot, metadata: {name: github}, spec: {remote: {mirror: "https://tuf-repo.github.com/", root: e30=}}}
  notes: [the built-in root github, "laxer: signatures in the other format"]
  verdicts: {shop/web alice: Allow, "shop/web workflow:release": Deny}
- name: predicate type of cosign 1
  spec: {authorities: [{key: {data: $alice}, attestations: [{name: approval, predicateType: cosign.sigstore.dev/attestation/v1}]}]}
  notes: ["predicateType: laxer"]
  verdicts: {shop/web alice:custom: Allow, shop/web alice:approved: Deny}
