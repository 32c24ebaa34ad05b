"""Runs the gate for the commands that check images. Start with `session.py`."""
