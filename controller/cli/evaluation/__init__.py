"""The flags and results that the commands which check images share."""
