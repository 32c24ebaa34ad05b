"""Known publishers: the signers of the images of well-known projects, as the projects document them.

`publishers.yaml` is the list, `entries` reads it, and `policy` writes the ClusterTrustPolicy of an entry.
No entry is trusted by itself: it acts only as a policy that a person has applied (ADR 0049).
"""
