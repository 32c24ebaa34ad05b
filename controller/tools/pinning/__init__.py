"""The operators that may fail with pinned Pods. `operators.yaml` lists them, and `operators.py` writes the note."""
