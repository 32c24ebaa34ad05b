policies: [../policy.yaml]
record: record
tests:
  - name: passed with level 3
    image: registry.vendor.example/agent:passed
    expect: {verdict: Allow}
  - name: the verification failed
    image: registry.vendor.example/agent:failed
    expect:
      verdict: Deny
      because: [{policy: verification-summary, requirement: summary, code: ValidationFailed}]
  - name: by another verifier
    image: registry.vendor.example/agent:other-verifier
    expect:
      verdict: Deny
      because: [{policy: verification-summary, requirement: summary, code: ValidationFailed}]
  - name: for another name
    image: registry.vendor.example/agent:other-name
    expect:
      verdict: Deny
      because: [{policy: verification-summary, requirement: summary, code: ValidationFailed}]
  - name: only level 1
    image: registry.vendor.example/agent:level-1
    expect:
      verdict: Deny
      because: [{policy: verification-summary, requirement: summary, code: ValidationFailed}]
