policies: [../policy.yaml]
record: record
tests:
  - name: a signed SBOM for each platform
    image: registry.vendor.example/runtime:complete
    expect: {verdict: Allow}
  - name: the SBOM of one platform is not signed
    image: registry.vendor.example/runtime:half-signed
    expect:
      verdict: Deny
      because: [{policy: vendor-documents, requirement: sbom, code: NoEvidence}]
  - name: one platform has a denied package
    image: registry.vendor.example/runtime:denied
    expect:
      verdict: Deny
      because: [{policy: vendor-documents, requirement: sbom, code: PackageDenied}]
