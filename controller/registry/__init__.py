"""The client for OCI registries: it resolves tags, and finds and fetches the evidence of an image.

It promises that content matches its digest, that every response is limited in size and time, and that an unanswered request
is never taken for absent content. It neither parses nor trusts evidence, which is the job of `verify`.

Start with `discovery.py` for the places of evidence, and with `client.py` for a single request.

Terms that the whole package uses:
- *Evidence* is the signatures and attestations that are stored beside an image.
- A `Source` is the interface for reading manifests, blobs and referrers, from registries or from a recording.
- `Refused` is a final error about the content. `Undecided` means that there was no usable response, so the result is
  unknown.
"""
