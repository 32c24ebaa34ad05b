"""Cryptographic verification: from the bytes of evidence to a verified fact, or to the reason why there is none.

`formats` parses evidence, and `authorities` verifies it with `keys`, `pki`, `transparency` and `roots`. No other package
creates a `Verified` fact. The time, the keys and the status of certificates are arguments: nothing here does I/O or knows a
policy. Every check cites the clause that demands it.

Start with `authorities/public_keys.py`, the simplest authority, then `authorities/keyless.py`.

Terms that the whole package uses:
- *Evidence* is a signature or an attestation that was fetched, but is not verified yet.
- A *proven time* is a signing time that a trusted log or timestamp authority has signed, not one that the signer claims.
- `Refused` means that the evidence is invalid or untrusted. `Undecided` means that the result is unknown at present.
"""
