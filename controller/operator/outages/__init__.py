"""The store for outages: what running images need, what fits, and writing it. Start with `evidence_writer.py`."""
