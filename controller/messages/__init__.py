"""What people and programs read about a verdict: refusals, advice, the JSON models and notifications.

Nothing here changes a verdict. Output for a terminal or a browser belongs in `output`. Text from images, registries and
signatures is untrusted, and every format cleans it with `sanitize.py`.

Start with `denial.py` for the text of a refusal, and with `advice.py` for its next step.
"""
