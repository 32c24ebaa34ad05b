"""Keeps the suite on loopback. Child processes have this directory in `PYTHONPATH`."""
