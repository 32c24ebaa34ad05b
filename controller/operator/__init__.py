"""The work that a cluster needs only once, and that the leader among the operator's Pods does.

It issues the serving certificate, writes the status of policies, verifies running images again, and watches the webhook
configurations. It never stops a Pod and handles no admission request, so admission works without it until the certificate
expires (ADR 0011).

Start with `process.py`.
"""
