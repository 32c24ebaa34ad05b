"""A row for every reason code: its cause, the advice of the refusal, and the fix. `test_cures.py` runs the rows."""
