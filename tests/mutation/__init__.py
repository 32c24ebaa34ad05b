"""Disable each security check alone, and list those for which no test fails: `make mutate`.

`checks.py` finds the checks, and compiles a copy of each module in which they have a switch. `trials.py` runs the tests on
these copies, which exist only in memory. `exemptions.yaml` lists the checks whose removal accepts nothing wrong.
"""
