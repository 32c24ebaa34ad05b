"""Reads the files that a user gives to a command: manifests, policy folders, settings and logins."""
