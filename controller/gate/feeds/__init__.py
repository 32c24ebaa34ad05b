"""Fetch the signed feeds of advisories, and keep the last good version of each."""
