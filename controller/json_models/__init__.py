"""The documents that commands print with `--output json`, and their JSON Schema. They are part of the released interface.

Start with `output_models.py`, which has the rules for all of them.
"""
