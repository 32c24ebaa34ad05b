# Permissive licenses, the packages of the operating system, and never the AGPL or SSPL.
apiVersion: sigward.dev/v1alpha1
kind: ClusterTrustPolicy
metadata:
  name: permitted-licenses
spec:
  match:
    images: ["registry.example.com/products/**"]
  authorities:
    # Replace it with your key: `cosign public-key --key KEY` prints it.
    - name: scanner
      keys:
        - pem: |
            -----BEGIN PUBLIC KEY-----
            MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAELzVnsnvvBKx/KUjicjxmXZtzN22Q
            zKbQsdjPx56Pw7owgZSS/DKm0rMSLPKjh4L8um70vmnfHprRDPKq0KSCEQ==
            -----END PUBLIC KEY-----
  require:
    # This requirement has no exemptions, so it also applies to the operating system.
    - name: never
      onMissing: Deny
      platforms: IndexOrEach
      sbom:
        select: All
        licenses:
          deny: ["AGPL-*", "SSPL-*"]
    - name: permitted
      onMissing: Deny
      platforms: IndexOrEach
      sbom:
        select: All
        licenses:
          # NOASSERTION permits components that state no license. Have your legal team review the list.
          allow: [NOASSERTION, MIT, MIT-0, Apache-2.0, "BSD-*", 0BSD, ISC, PSF-2.0, Python-2.0, Zlib, CC0-1.0, Unlicense]
          ignore:
            - {package: "pkg:deb/*", reason: operating system}
            # Spring Boot needs these two. Remove them if you do not use it.
            - {package: "pkg:maven/ch.qos.logback/*", reason: used unmodified under the EPL}
            - {package: "pkg:maven/jakarta.annotation/*", reason: used unmodified under the EPL}
