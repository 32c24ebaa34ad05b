"""The policies in subdirectories of `--policy DIR`. They may belong to another cluster, so they are never evaluated.

They may also be meant for these images. So only their `match` is read, and an image that it matches is undecided.
"""

from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from msgspec import Struct

from controller.base.errors import Code, Invalid, Reason
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.gate.admission.subject import Subject
from controller.gate.decision.matching import PolicyIndex, PolicySelector
from controller.gate.decision.report import Outcome, PolicyResult, Report, Verdict
from controller.inspection.inputs import left_out
from controller.inspection.inputs.unread_policies import find_unread
from controller.json_models.output_models import LeftOut
from controller.policy.api.field_types import Mode
from controller.policy.api.files import POLICY_KINDS, Document, read_directory
from controller.policy.compile import compile_policies
from controller.policy.compile.compiled import PolicyId, Snapshot
from controller.policy.compile.effect import Effect


class _UnreadFile(Struct, frozen=True):
    """A file with policies. `policies` is None if it cannot be parsed: then it may match every image."""

    path: Path
    policies: tuple[Snapshot, PolicyIndex] | None

    @property
    def advice(self) -> str:
        """How to use the file, and how to leave it out on purpose."""
        return (
            f"add --policy {self.path.parent}; if it is for another cluster, pass files to --policy instead of the directory"
        )


class SubfolderPolicies:
    """Tells which images the unread policies match. `paths` are the values of `--policy`, and `read` is their content."""

    def __init__(self, paths: Sequence[Path], read: Snapshot, settings: Settings) -> None:
        self._limits = settings.limits
        self._files = [_read_scopes(path, read, settings) for path in find_unread(paths)]

    def left_out(self, subjects: Iterable[Subject]) -> list[LeftOut]:
        """Return an entry for every file. It is incomplete if a policy in the file matches an image."""
        omissions = []
        subjects = list(subjects)
        for file in self._files:
            images = {subject.image for subject in subjects if any(self._matching_policies(file, subject))}
            effect = f"it matches {left_out.listed(images)}" if images else "it adds no policy for these images"
            message = f"{file.path} was not applied, because it is in a subdirectory; {effect}"
            omissions.append(left_out.entry("Policies", message, file.advice, file=str(file.path), incomplete=bool(images)))
        return omissions

    def added_to(self, report: Report, subject: Subject) -> Report:
        """Return the report with an undecided result for every unread policy that matches its image."""
        results = []
        for file in self._files:
            for policy in self._matching_policies(file, subject):
                message = f"it matches the image, but was not applied, because {file.path} is in a subdirectory"
                reason = Reason(Code.AMBIGUOUS, message, advice=file.advice)
                results.append(
                    PolicyResult(policy, Mode.ENFORCE, Effect.DENY, Outcome.UNDECIDED, reason=reason, enforced=Effect.DENY)
                )
        # A denial that belongs to no policy, as for an unmatched image, would be hidden by a denying result.
        is_denied_without_policy = report.verdict is Verdict.DENY and report.reason is not None
        if not results or is_denied_without_policy:
            return report
        return replace(report, verdict=Verdict.DENY, policies=(*report.policies, *results))

    def _matching_policies(self, file: _UnreadFile, subject: Subject) -> Iterator[PolicyId]:
        if file.policies is None:
            yield PolicyId("ClusterTrustPolicy", "", file.path.name)
            return
        snapshot, index = file.policies
        try:
            reference, candidates = index.match(subject.image, subject.workload.namespace)
        except Invalid:  # an invalid name is denied anyway
            return
        matched = PolicySelector(subject.workload, snapshot, self._limits, None).select(candidates, subject.image, reference)
        yield from (policy.id for policy in matched.all)


def _read_scopes(path: Path, read: Snapshot, settings: Settings) -> _UnreadFile:
    """Compile the policies of a file, except copies of policies that are read. An invalid policy keeps its scope."""
    try:
        documents = read_directory(path, settings.limits).documents
    except Invalid:
        return _UnreadFile(path, None)
    known = [_content(document) for document in read.policy_documents]
    added = [document for document in documents if document.kind in POLICY_KINDS and _content(document) not in known]
    snapshot = replace(compile_policies(added, read.number, settings.limits), namespaces=read.namespaces)
    return _UnreadFile(path, (snapshot, PolicyIndex(snapshot.policies, second_name=settings.second_name)))


def _content(document: Document) -> object:
    return document.kind, document.namespace, document.value.get("spec")
