"""Reads the flags that name a cluster."""
