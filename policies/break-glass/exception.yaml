# Admits unsigned images of one team in one namespace until the next morning. The times are examples for the tests. Replace expiresAt by
# the output of `date -u -d '+8 hours' +%FT%TZ` (macOS: `date -u -v+8H +%FT%TZ`), and creationTimestamp by that of `date -u +%FT%TZ`.
apiVersion: sigward.dev/v1alpha1
kind: TrustException
metadata:
  name: signing-outage # use a new name each time, because the lifetime counts from the creation
  creationTimestamp: 2026-11-23T18:00:00Z # only for a policy directory; a cluster sets it by itself
spec:
  match:
    images: ["registry.example.com/shop/**"]
    namespaces: [shop]
  policies: [corp]
  requirements: [signed]
  expiresAt: 2026-11-24T06:00:00Z
  reason: the signing service is down and the fix must go out
  owner: alice@example.com
  ticket: INC-1234
