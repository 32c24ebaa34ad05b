"""`sigward prune`: its flags, and its lines of text."""
