"""Runs the operator, a replica and the commands in a generated cluster of real size: `make scale`."""
