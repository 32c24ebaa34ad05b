"""`sigward prune`: its flags, the policies that it reads, and its lines of text."""
