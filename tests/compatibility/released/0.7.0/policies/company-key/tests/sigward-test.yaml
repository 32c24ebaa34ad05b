policies: [../policy.yaml]
record: record
tests:
  - name: signed with the current key
    image: registry.example.com/shop/web:current
    expect: {verdict: Allow}
  - name: signed with the next key
    image: registry.example.com/shop/web:next
    expect: {verdict: Allow}
  - name: signed with an untrusted key
    image: registry.example.com/shop/web:stranger
    expect:
      verdict: Deny
      because: [{policy: company-key, requirement: signed, code: WrongKey}]
  - name: not signed
    image: registry.example.com/shop/web:unsigned
    expect:
      verdict: Deny
      because: [{policy: company-key, requirement: signed, code: NoEvidence}]
