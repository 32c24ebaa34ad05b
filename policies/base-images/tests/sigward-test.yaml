policies: [../policy.yaml]
record: record
tests:
  - name: an allowed base image
    image: registry.example.com/shop/web:allowed
    expect: {verdict: Allow}
  - name: one platform also uses another image
    image: registry.example.com/shop/web:mixed
    expect:
      verdict: Deny
      because: [{policy: base-images, requirement: base, code: ValidationFailed}]
  - name: one platform lists no image
    image: registry.example.com/shop/web:empty
    expect:
      verdict: Deny
      because: [{policy: base-images, requirement: base, code: ValidationFailed}]
