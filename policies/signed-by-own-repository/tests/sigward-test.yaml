policies: [../policy.yaml]
trustedRoots: {public-good: trusted_root.json} # a private instance, instead of the public one
record: record
tests:
  - name: signed in a run of its own repository
    image: ghcr.io/acme/shop:own
    expect: {verdict: Allow}
  - name: another image, signed in a run of its own repository
    image: ghcr.io/acme/billing/api:own
    expect: {verdict: Allow}
  - name: another repository called the same workflow
    image: ghcr.io/acme/shop:other
    expect:
      verdict: Deny
      because: [{policy: signed-by-own-repository, requirement: signed, code: ValidationFailed}]
  - name: a repository with a similar name called it
    image: ghcr.io/acme/shop:similar
    expect:
      verdict: Deny
      because: [{policy: signed-by-own-repository, requirement: signed, code: ValidationFailed}]
