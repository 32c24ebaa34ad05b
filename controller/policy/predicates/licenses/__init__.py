"""Recognizes the licenses that an SBOM states, and checks them. Start with `check.py`."""
