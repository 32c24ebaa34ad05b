"""Code that several packages share: errors, value types, settings, telemetry, strict parsers and concurrency.

Code that only a single package uses belongs in that package.

Start with `errors.py` and `model/evidence.py`: all packages use their types.
"""
