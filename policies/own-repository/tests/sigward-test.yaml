policies: [../policy.yaml]
trustedRoots: {public-good: trusted_root.json} # a private instance, instead of the public one
record: record
tests:
  - name: built by its own repository
    image: ghcr.io/acme/shop:own
    expect: {verdict: Allow}
  - name: another image, built by its own repository
    image: ghcr.io/acme/billing/api:own
    expect: {verdict: Allow}
  - name: signed by a repository with a similar name
    image: ghcr.io/acme/shop:similar
    expect:
      verdict: Deny
      because: [{policy: own-repository, requirement: built, code: ValidationFailed}]
  - name: its workflow was called by another repository
    image: ghcr.io/acme/shop:called
    expect:
      verdict: Deny
      because: [{policy: own-repository, requirement: built, code: ValidationFailed}]
