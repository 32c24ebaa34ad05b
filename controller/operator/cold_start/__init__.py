"""Finds the add-ons with which Sigward would deadlock in a *cold start*, when every Pod must be created again (ADR 0112).

Read `rules.py` first. `reader.py` reads its input for `sigward status` and for the operator, whose task is in `watch.py`.
"""
