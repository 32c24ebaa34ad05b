"""The loop that evaluates an image: select, fetch, decide. Start with `evaluation.py`."""
