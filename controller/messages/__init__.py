"""What people read about a verdict. Facts come first, and text comes last (ADR 0028).

    causes.py      flattens a report into causes, each of a kind (`kinds.py`)
    sentences.py   gives each kind its sentence
    steps.py       chooses the steps for an image from all its causes; `hints.py` adds what only commands print
    denial.py, warnings.py, enforcement.py   lay these out as a refusal, as warnings, and as a single line

Nothing here changes a verdict. Output for a terminal or a browser belongs in `output`. Text from images, registries and
signatures is untrusted, and every layout cleans it with `sanitize.py`.
"""
