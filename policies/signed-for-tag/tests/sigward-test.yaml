policies: [../policy.yaml]
trustedRoots: {public-good: trusted_root.json} # a private instance, instead of the public one
record: record
tests:
  - name: signed for its Git tag
    image: ghcr.io/acme/shop:v1.4.0
    expect: {verdict: Allow}
  - name: an old release under a new tag
    image: ghcr.io/acme/shop:v2.0.0
    expect:
      verdict: Deny
      because: [{policy: signed-for-tag, requirement: signed, code: ValidationFailed}]
  - name: signed for a branch with the name of the tag
    image: ghcr.io/acme/shop:v2.1.0
    expect:
      verdict: Deny
      because: [{policy: signed-for-tag, requirement: signed, code: ValidationFailed}]
  - name: the tag is only that of the reusable workflow
    image: ghcr.io/acme/shop:v3.0.0
    expect:
      verdict: Deny
      because: [{policy: signed-for-tag, requirement: signed, code: ValidationFailed}]
  - name: named without a tag
    image: ghcr.io/acme/shop
    expect:
      verdict: Deny
      because: [{policy: signed-for-tag, requirement: signed, code: ValidationFailed}]
  - name: pinned, with its tag
    image: ghcr.io/acme/shop:v1.4.0@sha256:a2ef4b651f8d0a5be77b353419e0663f11be7879d654a6ce5657551283e635ed
    expect: {verdict: Allow}
  - name: named only by its digest
    image: ghcr.io/acme/shop@sha256:a2ef4b651f8d0a5be77b353419e0663f11be7879d654a6ce5657551283e635ed
    expect:
      verdict: Deny
      because: [{policy: signed-for-tag, requirement: signed, code: ValidationFailed}]
