"""The work behind `sigward prune`: remove the scans that no policy can need, also in a cluster that nobody here can see.

Start with `rules.py`, which decides. `trust.py` has the visible policies, `scans.py` verifies and reads a scan, and
`images.py` does the I/O for an image. Whether a scan passes a policy plays no part.
"""
