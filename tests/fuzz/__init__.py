"""Coverage-guided fuzzing of Sigward's own parsers. `make fuzz` runs it; README.md describes it."""
