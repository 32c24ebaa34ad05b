"""The real servers of Sigstore, and the real BuildKit. `tests/nodes` uses them, too."""
