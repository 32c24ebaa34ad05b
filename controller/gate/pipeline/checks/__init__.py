"""The verification of evidence and configurations, with the caches of its results."""
