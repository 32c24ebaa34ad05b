"""Advice tells another ref of the expected workflow from another signer. The `@` of an email address begins no ref."""

import pytest

from controller.verify.authorities.identity import IdentityPattern


@pytest.mark.parametrize(
    ("regex", "subject", "expected"),
    [
        ("https://ci.test/a@main", "https://ci.test/a@experiment", True),
        ("https://ci.test/a@main", "https://ci.test/a", False),
        ("[^/]+@qa.test", "build@ci.test", False),
        (".+@qa.test", "https://ci.test/a@main", False),
    ],
)
def test_only_a_workflow_has_a_ref(regex: str, subject: str, *, expected: bool) -> None:
    assert IdentityPattern("regex", regex).may_name_workflow(subject) is expected
