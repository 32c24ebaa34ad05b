"""The level at which memory stays, with default settings. `make memory` runs it."""
