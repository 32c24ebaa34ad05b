policies: [../policy.yaml]
record: record
tests:
  - name: with the GPL in the operating system, and a package without a license
    image: registry.example.com/products/shop:usual
    expect: {verdict: Allow}
  - name: with the GPL in the application
    image: registry.example.com/products/shop:gpl
    expect:
      verdict: Deny
      because: [{policy: permitted-licenses, requirement: permitted, code: LicenseDenied}]
  - name: with the AGPL in the operating system
    image: registry.example.com/products/shop:ghostscript
    expect:
      verdict: Deny
      because: [{policy: permitted-licenses, requirement: never, code: LicenseDenied}]
