"""Fetch the signed advisory feeds, and keep the last good version of each."""
