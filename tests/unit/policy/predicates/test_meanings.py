"""Every row of the table of meanings in its README is true.

`make generate` writes the table from `tests/support/tables/document_members/`.
"""

from pathlib import Path
from typing import Any, Final

import pytest

from controller.tools.docs.field_tables import table
from tests.support.builders.evidence import attestation, statement
from tests.support.builders.policies import policy_document, reason_codes, spec, trust_root, verdict
from tests.support.signers import sigstore
from tests.support.signers.authorities import ISSUER, SUBJECT
from tests.support.signers.keys import signing_key
from tests.support.snapshots import Snapshots
from tests.support.tables.document_members import licenses, packages, provenance, scankinds, spellings, vulnerabilities
from tests.support.tables.document_members.row import Row

PAGE: Final = Path("tests/support/tables/document_members/README.md")
HEADING: Final = "# What each member of a document means\n"
ROWS: Final = (*provenance.ROWS, *packages.ROWS, *licenses.ROWS, *spellings.ROWS, *vulnerabilities.ROWS, *scankinds.ROWS)
PRIVATE: Final = sigstore.PrivateSigstore("private")


def codes(row: Row, predicate: Any) -> set[str]:
    """The reason codes of an image that is attested with this predicate; empty if it is admitted with a complete scan."""
    requirement = {"name": "read", "onMissing": "Deny", **row.require}
    contents = [statement(*one) for one in ((row.predicate_type, predicate), *row.beside)]
    if any("maxAge" in rule for rule in row.require.values()):  # an age needs a signature with a proven time
        identity = {"issuer": {"exact": ISSUER}, "subject": {"exact": SUBJECT}}
        signer = {"name": "ci", "keyless": {"trustRoot": "private", "identities": [identity]}}
        logged = (PRIVATE.sign_statement(["dsse"], content=content) for content in contents)
        wanted = [policy_document(spec(signer, require=[requirement])), trust_root("private", PRIVATE.document())]
        report = verdict(wanted, *map(sigstore.bundle_evidence, logged))
    else:
        report = verdict(
            policy_document(spec(require=[requirement])), *(attestation(one, signing_key()) for one in contents)
        )
    found = {code.value for code in reason_codes(report)}
    if report.verdict.value == "Warn" and found == {"ScanIncomplete"}:
        return found
    if report.verdict.value == "Warn":  # a finding in its grace is admitted, and so is an SBOM without any license
        assert found == ({"SbomIncomplete"} if "sbom" in row.require else {"VulnerableInGrace"})
        return set()
    assert bool(found) == (report.verdict.value == "Deny")
    return found


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row.id)
def test_row_is_true(row: Row) -> None:
    assert codes(row, row.good) == set()
    assert codes(row, row.bad) == ({row.bad_code} if row.bad_code else set())
    assert codes(row, row.without) == ({row.without_code} if row.without_code else set())


def test_the_page_has_the_table(snapshots: Snapshots) -> None:
    lines = [(f"`{row.field}`", row.tool, row.member, f"[{row.meaning}]({row.link})", row.absent) for row in ROWS]
    written = table(("field", "tool", "member", "meaning", "if absent or unknown"), lines)
    before, heading, rest = PAGE.read_text(encoding="utf-8").partition(HEADING)
    introduction, first, _ = rest.partition("| field |")
    page = f"{before}{heading}{introduction}{written}"
    assert heading
    assert first
    snapshots.assert_file(PAGE, page)
