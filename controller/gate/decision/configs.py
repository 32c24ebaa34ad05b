"""The requirement `config`, which has rules for an image's configuration, such as its user or its labels.

This module gives the outcome for a single manifest. For an index, `platforms.py` asks for the outcome of every platform.
"""

from typing import Final

from controller.base.errors import Code, Reason, Refused, Undecided
from controller.gate.decision.findings import Findings
from controller.gate.decision.report import Evaluation, Outcome
from controller.policy.compile.requirements import CompiledConfig

CONFIG: Final = "config"
"""The kind of the requirement."""


def evaluate_config(rule: CompiledConfig, findings: Findings) -> Evaluation:
    """Return the outcome of the rules, which `gate/pipeline/checks/config_checks.py` has evaluated."""
    result = findings.config_error or findings.config_results.get(rule.rules.fingerprint)
    if result is None:
        return Evaluation(CONFIG, Outcome.UNDECIDED, Reason(Code.INTERNAL, "the image's configuration was not evaluated"))
    if isinstance(result, Undecided):
        return Evaluation(CONFIG, Outcome.UNDECIDED, result.reason)
    if isinstance(result, Refused):
        return Evaluation(CONFIG, Outcome.FAILED, result.reason)
    outcome = Outcome.FAILED if result.problem else Outcome.PASS
    return Evaluation(CONFIG, outcome, result.problem, note=result.summary)
