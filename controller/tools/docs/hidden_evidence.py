"""The table "What a registry that hides evidence gains" in docs/reference/policy.md.

A dishonest registry cannot forge an attestation, but it can withhold an attestation. A row has two cells: a setting of a
policy, and the registry's gain under this setting. A cell that starts with "None" means that the registry gains nothing.
"""

from typing import Final

HIDDEN_EVIDENCE_EFFECTS: Final[tuple[tuple[str, str], ...]] = (
    ("`onMissing: Deny`", "None: the image is refused, because the attestation is missing."),
    (
        "`onMissing: Warn` (the default of `sbom`)",
        "An image with a failing attestation is admitted with a warning, because the attestation is missing.",
    ),
    ("`onMissing: Ignore`", "An image with a failing attestation is admitted without a warning."),
    (
        "`select: Any`",
        (
            "None for the result, because one passing attestation is enough. But an old attestation stays in use if newer "
            "ones are hidden, until `maxAge`."
        ),
    ),
    (
        "`select: Newest`",
        (
            "If the newest attestation fails and is hidden, an older one that passes counts again, until `maxAge`. A new "
            "timestamp does not make the older one newer, unless its first timestamp is hidden, too."
        ),
    ),
    (
        "`select: All`",
        "Failing attestations can be hidden one by one. The others must pass, and there must be at least one.",
    ),
    (
        "`select: Newest` or `All`, OpenVEX",
        (
            "None by adding more evidence than Sigward reads: if a limit leaves statements unread, `Newest` and `All` fail, "
            "and OpenVEX suppresses nothing."
        ),
    ),
    (
        "`onUnavailable: Warn`",
        "If the registry does not answer at all, every image is admitted with a warning.",
    ),
    (
        "`onUnavailable: Warn`, and Sigward has no login for the repository",
        (
            "A tenant can start any image with a warning, by adding the pull secret only after the admission. The registry "
            "need not hide anything."
        ),
    ),
)
