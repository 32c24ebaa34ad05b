"""Measurements of performance. bench/methods.md describes them, and bench/README.md has the results."""

from tests.support.environment import isolate_once

# Many modules here can be run alone, and the commands that they start would read the user's credentials and kubeconfig.
isolate_once()
