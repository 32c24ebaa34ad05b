"""A second process that parses long statements, such as SBOMs, while many of them arrive (ADR 0058).

Python parses JSON on one core, even in threads. The worker process lets a replica use a second core in a burst, and keeps
its event loop free for other Pods. It never changes a verdict: whatever it does not finish, the replica does itself.

Start with `offloading.py`, which decides when the worker is used. `connection.py` starts the process and sends it requests,
and `__main__.py` is its program. Signatures are verified in the replica, and not here.
"""
