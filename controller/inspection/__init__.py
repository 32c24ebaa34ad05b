"""The work behind the commands. Nothing here reads a flag. Start with `evaluation/`."""
