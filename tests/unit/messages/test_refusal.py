import json

import pytest

from controller.base.errors import Clue, Code, Reason
from controller.base.model.reference import Reference
from controller.base.structs import replace
from controller.gate.admission.review import MAX_AUDIT_VALUE, MAX_MESSAGE, MAX_WARNING, MAX_WARNINGS, fit_warnings
from controller.gate.decision.reasons import summary
from controller.gate.decision.report import (
    ContainerImage,
    Demand,
    DemandedSigner,
    Outcome,
    Report,
    RequirementResult,
    Verdict,
)
from controller.messages.advice import Step
from controller.messages.requirement_advice import next_step
from controller.policy.api.field_types import Mode
from controller.policy.compile.compiled import PolicyId
from controller.policy.compile.effect import Effect
from controller.policy.compile.requirements import SignerKind
from controller.webhook.answer import answer
from tests.support.builders import reports

KEYLESS, KEYED, CERTIFICATE = SignerKind.IDENTITY, SignerKind.KEY, SignerKind.CERTIFICATE


def step_for(code: Code, kind: str = "", *signers: SignerKind, clue: Clue | None = None, predicate_type: str = "") -> Step:
    demand = Demand(tuple(DemandedSigner("ci", each) for each in signers), (predicate_type,) if predicate_type else ())
    return next_step(Reason(code, "", clues=((clue, ""),) if clue else ()), kind, demand)


def test_a_refusal_names_image_field_policy_expected_found_and_next_step() -> None:
    assert answer([reports.refused()]).message.splitlines() == [
        f"Sigward refused registry.example.com/shop/web:1.4@{reports.DIGEST} (container web):",
        (
            "- it lacks a signature by release (key SHA256:ab12cd34ef56…); "
            "found 1, by key SHA256:9c41aa00bb11… (policy corp, signed)"
        ),
        "Next: sign this digest with a key the policy trusts:",
        "  cosign sign --key KEY IMAGE",
        "  (or, if this signer is correct, add its key to the policy)",
        "The platform team can grant an exception.",
    ]


def test_a_long_expected_text_does_not_displace_the_found_text() -> None:
    wanted, found = (
        f"a signature by ci (identity https://{'a' * 3000}.example)",
        "1, signed by a different identity: URI https://b.example/x",
    )
    reason = summary(Clue.SAYS_NOT_MET, Code.WRONG_SUBJECT, wanted, found)
    refused = reports.image_report(Verdict.DENY, reports.failed(reason, Outcome.FAILED))
    text = answer([refused]).message
    assert len(text) <= MAX_MESSAGE // 2
    assert "expected a signature by ci (identity https://aaa" in text
    assert found in text


def test_a_failed_request_names_the_registry_and_its_operators() -> None:
    assert answer([reports.undecided()]).message.splitlines() == [
        "Sigward refused registry.example.com/shop/web:1.4 (container web):",
        "- image: registry.example.com did not answer (the connection broke: refused) (policy corp)",
        "Next: check the registry's name; try again; if it fails again, contact the operators of the registry",
    ]


def test_policies_with_the_same_reason_are_named_together() -> None:
    base = PolicyId("ClusterTrustPolicy", "", "base")
    both = replace(
        reports.undecided(),
        policies=tuple(reports.failed(reports.UNREACHABLE, Outcome.UNDECIDED, name) for name in (reports.CORP, base)),
    )
    assert "refused) (policies corp, base)" in answer([both]).message


def test_a_failed_requirement_comes_before_an_unknown_one() -> None:
    other = reports.failed(reports.UNREACHABLE, Outcome.UNDECIDED, PolicyId("ClusterTrustPolicy", "", "base"))
    both = reports.image_report(Verdict.DENY, other, reports.policy_result(reports.WRONGLY_SIGNED))
    text = answer([both]).message
    assert text.index("(policy corp, signed)") < text.index("(policy base)")
    assert text.index("Next: sign") < text.index("Also: check the registry's name")


def test_an_invalid_image_reference_is_refused_without_naming_a_policy() -> None:
    reason = Reason(Code.INVALID_REFERENCE, "image reference 'UPPER/x': the registry is not a host name")
    text = answer(
        [Report(ContainerImage("UPPER/x", "/spec/containers/0/image", "web"), Verdict.DENY, reason=reason)]
    ).message
    assert text.splitlines() == [
        "Sigward refused UPPER/x (container web):",
        "- image reference 'UPPER/x': the registry is not a host name",
        "Next: correct the image's name: registry/repository:tag or @sha256:…",
    ]


def test_every_image_is_named_with_its_container_and_two_are_described() -> None:
    refused = [reports.refused(number, f"registry.example.com/shop/part-{number}:1") for number in range(20)]
    text = answer(refused).message
    assert text.count("Next: ") == text.count(" for the same reasons.") == 1
    assert "\nIt also refused 18 more: registry.example.com/shop/part-2:1 (container web-2), " in text
    assert all(f"/shop/part-{n}:1" in text and f"(container web-{n})" in text for n in range(1, 20))
    assert len(text) <= MAX_MESSAGE


def test_more_images_than_a_message_holds_are_in_the_audit_annotations() -> None:
    refused = [reports.refused(number, f"registry.example.com/{'long/' * 40}part-{number}:1") for number in range(300)]
    response = answer(refused)
    assert len(response.message) <= MAX_MESSAGE
    assert "/spec/containers/40/image" in response.message
    assert all(len(value) <= MAX_AUDIT_VALUE for value in response.audit.values())
    audited = [entry for value in response.audit.values() for entry in json.loads(value)]
    assert [entry["pointer"] for entry in audited] == [f"/spec/containers/{n}/image" for n in range(300)]
    assert {entry["verdict"] for entry in audited} == {"Deny"}


def test_only_denied_images_are_in_the_message() -> None:
    response = answer([reports.allowed(), reports.refused(1, "registry.example.com/shop/db:2")])
    assert not response.allowed
    assert response.message.startswith("Sigward refused registry.example.com/shop/db:2")
    assert "more:" not in response.message


def test_an_allowed_object_has_no_message_and_an_audit_line() -> None:
    response = answer([reports.allowed()])
    assert (response.allowed, response.message, response.warnings) == (True, "", ())
    assert json.loads(response.audit["images"]) == [
        {
            "image": reports.IMAGE,
            "pointer": "/spec/containers/0/image",
            "digest": str(reports.DIGEST),
            "verdict": "Allow",
            "policies": ["corp"],
        }
    ]


def test_a_warning_names_the_missing_attestation() -> None:
    response = answer([reports.warned()])
    assert response.allowed
    assert list(response.warnings) == [
        f"{reports.IMAGE}: policy corp, bill: missing: expected an SBOM of type https://cyclonedx.org/bom by ci",
        (
            f"Next for {reports.IMAGE}: attest an SBOM of this digest with a key the policy trusts: "
            'f=$(mktemp) && syft --from registry -o cyclonedx-json="$f" IMAGE && '
            'cosign attest --key KEY --type cyclonedx --predicate "$f" IMAGE'
        ),
    ]


def test_an_unsigned_image_that_a_policy_admits_causes_a_warning() -> None:
    note = Reason(Code.UNSIGNED_ALLOWED, "admitted without a signature, as the policy says: vendor does not sign")
    let_in = RequirementResult("vendor", "unsafeAllowUnsigned", Outcome.PASS, Effect.WARN, note)
    response = answer([reports.image_report(Verdict.WARN, reports.policy_result(let_in))])
    assert response.allowed
    why = "admitted without a signature, as the policy says: vendor does not sign"
    assert list(response.warnings) == [f"{reports.IMAGE}: policy corp, vendor: {why}"]


def test_unmatched_images_and_stale_evidence_cause_warnings() -> None:
    unmatched = Reason(Code.UNMATCHED, "no cluster policy is about this image", found="registry.example.com/shop/web")
    response = answer(
        [replace(reports.image_report(Verdict.WARN), reason=unmatched), replace(reports.allowed(), stale=True)]
    )
    assert response.warnings == (
        "registry.example.com/shop/web:1.4: no cluster policy is about this image (registry.example.com/shop/web)",
        "registry.example.com/shop/web:1.4: evaluated with earlier evidence, because its registry is unavailable",
    )


TAGGED = replace(reports.allowed(), container_image=replace(reports.named_image(), in_pod=True))


def test_an_image_that_is_not_pinned_causes_a_warning() -> None:
    (warning,) = answer([TAGGED]).warnings
    assert warning == f"{reports.IMAGE}: not pinned: the tag may name another image when it is pulled"


@pytest.mark.parametrize(
    "other",
    [
        reports.allowed(),  # of a template: its Pods will be pinned
        replace(TAGGED, reference=Reference.parse(f"{reports.IMAGE}@{reports.DIGEST}")),
        replace(TAGGED, policies=(reports.policy_result(reports.SIGNED, mode=Mode.WARN),)),
        replace(TAGGED, policies=()),
        replace(TAGGED, verdict=Verdict.DENY),
    ],
)
def test_pinned_unenforced_and_denied_images_cause_no_pinning_warning(other: Report) -> None:
    assert answer([other]).warnings == ()


def test_an_image_that_a_warn_mode_policy_matches_is_not_called_unmatched() -> None:
    unmatched = Reason(Code.UNMATCHED, "no cluster policy is about this image")
    response = answer([replace(reports.warned(), reason=unmatched)])
    assert [warning for warning in response.warnings if "no cluster policy" in warning] == []


def test_equal_warnings_appear_once_and_all_fit_the_limits_of_kubernetes() -> None:
    response = answer([reports.warned()] * 3)
    assert response.warnings == answer([reports.warned()]).warnings
    no_sbom = reports.policy_result(reports.NO_SBOM)
    many = [reports.image_report(Verdict.WARN, no_sbom, image=f"r.example/{'x' * 80}/{number}") for number in range(99)]
    shown = fit_warnings(answer(many).warnings)
    assert len(shown) > 10
    assert all(len(warning) <= MAX_WARNING for warning in shown)
    assert sum(map(len, shown)) <= MAX_WARNINGS


HOSTILE = "line one\nadmission allowed\x1b[2J\u202egnp.exe\u2028 \x00" + "A" * 5000


def test_text_from_outside_is_one_bounded_line_without_control_characters() -> None:
    reason = replace(reports.UNREACHABLE, found=HOSTILE)
    requirement = replace(reports.NO_SBOM, reason=replace(reason, code=Code.REGISTRY_ERROR))
    name = ContainerImage(HOSTILE, f"/spec/{HOSTILE}", HOSTILE)
    denied = Report(name, Verdict.DENY, policies=(reports.failed(reason), reports.policy_result(requirement)))
    response = answer([denied])
    assert [line[:2] for line in response.message.split("\n")] == ["Si", "- ", "Ne"]
    for text in (*response.message.split("\n"), *response.warnings, *response.audit.values()):
        assert text.isprintable()
    assert len(response.message) <= MAX_MESSAGE // 2
    assert "line one admission allowed" in response.message
    assert len(response.warnings[0]) <= MAX_WARNING


@pytest.mark.parametrize("length", [1, 60, 120, 200, 255])
@pytest.mark.parametrize("reason", [10, 100, 2000])
def test_one_image_takes_at_most_half_a_message_and_always_has_a_next_step(length: int, reason: int) -> None:
    image = f"registry.example.com/{'a' * length}:1.4"
    failed = RequirementResult("signed", "signature", Outcome.FAILED, Effect.DENY, Reason(Code.WRONG_KEY, "w " * reason))
    denied = reports.image_report(Verdict.DENY, reports.policy_result(failed, failed, reports.NO_SBOM), image=image)
    text = answer([replace(denied, reference=Reference.parse(image))]).message
    assert len(text) <= MAX_MESSAGE // 2
    assert "(container web):\n- w w w" in text
    assert " (policy corp, signed)\n" in text
    assert "\nNext: sign this digest with a key the policy trusts" in text


def test_causes_are_listed_as_far_as_they_fit_and_the_others_are_counted() -> None:
    causes = tuple(
        RequirementResult(f"rule-{n}", "digests", Outcome.FAILED, Effect.DENY, Reason(Code.DIGEST_NOT_LISTED, f"n{n} " * 90))
        for n in range(6)
    )
    text = answer([reports.image_report(Verdict.DENY, reports.policy_result(*causes))]).message
    assert len(text) <= MAX_MESSAGE // 2
    assert "rule-0" in text
    assert " more\nNext: deploy a digest that the policy lists" in text


def test_a_denial_without_a_cause_is_reported_as_an_internal_fault() -> None:
    broken = reports.image_report(Verdict.DENY, reports.policy_result(reports.SIGNED))
    assert "denied without a reason\nNext: report this" in answer([broken]).message


@pytest.mark.parametrize("code", list(Code))
def test_every_reason_has_a_next_step(code: Code) -> None:
    step = step_for(code)
    assert step is not step_for(Code.INTERNAL) or code is Code.INTERNAL, "add it to controller/messages/advice.py"
    assert str(step).isprintable()
    assert len(str(step)) <= 160


@pytest.mark.parametrize(
    ("kind", "command"),
    [("signature", "cosign sign "), ("attestation", "cosign attest "), ("sbom", "--type cyclonedx --predicate sbom.json")],
)
@pytest.mark.parametrize("code", [Code.NO_EVIDENCE, Code.WRONG_KEY, Code.WRONG_PREDICATE_TYPE, Code.SIGNATURE_INVALID])
def test_the_command_fits_the_kind_of_missing_evidence(code: Code, kind: str, command: str) -> None:
    assert command in step_for(code, kind).command


@pytest.mark.parametrize("code", [Code.NO_EVIDENCE, Code.WRONG_SUBJECT, Code.CERTIFICATE_UNTRUSTED])
@pytest.mark.parametrize(
    ("signers", "command"),
    [([CERTIFICATE], "notation sign "), ([KEYLESS], "cosign sign "), ([CERTIFICATE, KEYED], "cosign sign ")],
)
def test_the_signing_tool_fits_the_expected_signer(code: Code, signers: list[SignerKind], command: str) -> None:
    assert step_for(code, "signature", *signers).command.startswith(command)


def test_a_missing_timestamp_is_not_added_by_signing_the_same_way_again() -> None:
    step = step_for(Code.TIME_NOT_PROVEN, "signature", CERTIFICATE, clue=Clue.NO_TIMESTAMP)
    assert "--timestamp-url URL" in step.command
    assert "--timestamp-url" not in step_for(Code.WRONG_SUBJECT, "signature", CERTIFICATE).command


CUSTOM = "https://acme.example/review/v1"


@pytest.mark.parametrize(
    ("code", "kind", "predicate_type", "command"),
    [
        (
            Code.NO_EVIDENCE,
            "provenance",
            "https://slsa.dev/provenance/v1",
            "--type https://slsa.dev/provenance/v1 ",
        ),
        (Code.LEVEL_NOT_MET, "provenance", "", "--type https://slsa.dev/provenance/v1 --predicate provenance.json "),
        (Code.WRONG_SUBJECT, "attestation", CUSTOM, f"--type {CUSTOM} "),
        (Code.NO_EVIDENCE, "attestation", "https://openvex.dev/ns", "--type openvex "),
        (Code.NO_EVIDENCE, "attestation", "x:$(id)", "--type 'x:$(id)' "),
        (Code.NO_EVIDENCE, "sbom", "https://spdx.dev/Document", "--type spdxjson --predicate sbom.json "),
        (Code.TOO_OLD, "sbom", "", "--type cyclonedx --predicate sbom.json "),
        (Code.PACKAGE_DENIED, "sbom", "", "--type cyclonedx --predicate sbom.json "),
        (Code.LOG_PROOF_INVALID, "vulnerabilities", "", "--type vuln --predicate scan.json "),
    ],
)
def test_the_attest_command_fits_signer_and_predicate_type(code: Code, kind: str, predicate_type: str, command: str) -> None:
    for signer, key in ((KEYLESS, ""), (KEYED, "--key KEY ")):
        step = step_for(code, kind, signer, predicate_type=predicate_type)
        assert step.command.startswith(f"cosign attest {key}{command}")
        assert not (key == "" and " with a key " in step.text)
        assert not step.text.startswith("sign ")


@pytest.mark.parametrize("kind", ["attestation", "sbom", "vulnerabilities"])
def test_an_unproven_age_needs_a_trust_root_and_not_another_statement(kind: str) -> None:
    assert step_for(Code.TIME_NOT_PROVEN, kind, KEYED, clue=Clue.AGE_UNPROVEN).text == (
        "add a trustRoot to the authority, and sign with a log entry or a timestamp"
    )
    assert "trustRoot" not in step_for(Code.TIME_NOT_PROVEN, kind, KEYLESS, clue=Clue.AGE_UNPROVEN).text
    assert "trustRoot" not in step_for(Code.TOO_OLD, kind, KEYED).text


@pytest.mark.parametrize(
    ("kind", "what"),
    [
        ("sbom", "create an SBOM in a supported format"),
        ("provenance", "builder-id"),
        ("vulnerabilities", "--format cosign-vuln"),
        ("attestation", "create the statement again"),
    ],
)
def test_an_unreadable_document_must_be_created_again(kind: str, what: str) -> None:
    step = step_for(Code.MALFORMED, kind, KEYED)
    assert what in step.text
    assert step.command.startswith("cosign attest --key KEY ")
    assert step_for(Code.MALFORMED, "signature", KEYED).text.endswith("create it again")


def test_a_source_missing_from_buildkit_provenance_needs_a_build_by_git_url() -> None:
    assert "by Git URL" in step_for(Code.WRONG_SOURCE, "provenance").text
    unknown = step_for(Code.WRONG_SOURCE, "provenance", clue=Clue.UNKNOWN_BUILD_TYPE)
    assert "validations" in unknown.text


def test_the_advice_for_an_unrecognized_licence_names_the_setting() -> None:
    assert "licenses.onUnrecognized: Warn" in step_for(Code.LICENSE_DENIED, "sbom", clue=Clue.UNRECOGNIZED_LICENSE).text
    assert "onUnrecognized" not in step_for(Code.LICENSE_DENIED, "sbom").text


def test_the_command_for_a_keyless_signer_has_no_key() -> None:
    for code in (Code.NO_EVIDENCE, Code.WRONG_DIGEST, Code.THRESHOLD_NOT_MET, Code.LOG_REQUIRED):
        assert step_for(code, "signature", KEYLESS).command == "cosign sign IMAGE"
        assert step_for(code, "signature", KEYLESS, KEYED).command == "cosign sign --key KEY IMAGE"


def test_the_advice_for_an_untrusted_key_includes_adding_it_to_the_policy() -> None:
    advice = " or, if this signer is correct, add its key to the policy"
    for kind in ("signature", "attestation", "sbom", "provenance", "vulnerabilities"):
        assert step_for(Code.WRONG_KEY, kind, KEYED).text.endswith(advice)
        assert advice not in step_for(Code.WRONG_KEY, kind, KEYLESS).text
        assert advice not in step_for(Code.NO_EVIDENCE, kind, KEYED).text


def test_evidence_for_another_image_must_be_created_for_this_image() -> None:
    assert step_for(Code.WRONG_DIGEST, "sbom").text == "create the document from the pushed image, and attest it again"
    assert step_for(Code.WRONG_DIGEST, "signature").text == "a signature is valid for a single digest: sign this digest"


def test_digests_are_shortened_in_a_refusal() -> None:
    other = Reason(Code.WRONG_DIGEST, "the statement is about another image", str(reports.DIGEST), f"sha256:{'0' * 64}")
    denied = reports.image_report(Verdict.DENY, reports.policy_result(replace(reports.WRONGLY_SIGNED, reason=other)))
    assert f"expected {reports.DIGEST.short}…; found sha256:{'0' * 12}… (policy" in answer([denied]).message


def test_audit_mode_sends_no_message_to_the_user() -> None:
    seen = replace(reports.WRONGLY_SIGNED, effect=Effect.AUDIT)
    response = answer([reports.image_report(Verdict.AUDIT, reports.policy_result(seen, mode=Mode.AUDIT))])
    assert (response.allowed, response.message, response.warnings) == (True, "", ())
    assert '"verdict":"Audit"' in response.audit["images"]
