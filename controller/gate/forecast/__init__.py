"""When an image that is admitted today will be refused, unless somebody acts (ADR 0108). No I/O, and no verdict reads it.

`ends.py` lists what runs out by time alone, and shows the evidence as it will be afterward. `search.py` lets the ordinary
decision judge that evidence, and finds the first refusal. Start with `search.py`.
"""
