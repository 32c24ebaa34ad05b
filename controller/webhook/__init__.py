"""A replica: the HTTPS server that responds to the API server, and its view of the cluster.

This package reads a request, calls the gate and writes the response. It decides nothing about an image, which is the job of
`gate`. It writes nothing to the cluster except Events; other writes belong in `operator`.

Start with `handler.py`. `process.py` creates and stops all parts.
"""
