"""The answers of sources, and how long a process remembers them. This package does no I/O."""
