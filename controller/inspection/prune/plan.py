"""Before the nightly job scans: which images need scans, and whether their scans can be stored safely."""

from collections.abc import Sequence

from controller.base.errors import Reason, SigwardError
from controller.base.model.reference import Reference, Repository
from controller.base.structs import replace
from controller.base.wording import first_few
from controller.inspection.prune.images import Pruner
from controller.inspection.prune.job import Job
from controller.inspection.prune.trust import find_trust
from controller.json_models.prune_models import JobProblem, ScanPlan


class Planner:
    """Makes the plan for one run. `may_skip` is false if a policy is unknown, which might read the scans of any image."""

    def __init__(self, pruner: Pruner, job: Job, *, may_skip: bool) -> None:
        self._pruner, self._job, self._may_skip = pruner, job, may_skip
        self._has_referrers_api: dict[Repository, bool] = {}

    async def plan(self, images: Sequence[str]) -> tuple[ScanPlan, list[JobProblem]]:
        """Return the plan. Its images have digests, because a tag may move while the job runs."""
        plan, problems, job = ScanPlan([], [], [], []), [], self._job
        seen: set[Reference] = set()
        endangered: set[str] = set()
        for image in sorted(images, key=lambda each: each not in job.always):
            try:
                reference = Reference.parse(image)
                manifest = await self._pruner.find_manifest(reference)
                if isinstance(manifest, Reason):
                    plan.not_found.append(image)
                    continue
                pinned = Reference(reference.repository, digest=manifest.digest)
                if pinned in seen:
                    continue
                seen.add(pinned)
                if image not in job.always and not await self._needs_scans(pinned):
                    plan.not_needed.append(image)
                    continue
                if job.tags_beside_images != "allow" and await self._writes_tags_beside(pinned, images):
                    endangered.add(str(job.repository or reference.repository))
                    if job.tags_beside_images == "refuse":
                        continue
                platforms = await self._pruner.list_platforms(reference.repository, manifest)
            except SigwardError as error:
                problems.append(JobProblem("Error", str(error.reason), image))
                continue
            plan.images.append(image if reference.digest else f"{image}@{manifest.digest}")
            plan.platforms.extend(f"{reference.repository}@{digest}" for digest in platforms.values())
        if endangered:
            problems.append(_cleanup_problem(sorted(endangered), is_refused=job.tags_beside_images == "refuse"))
        if not plan.images and not problems:
            why = "no policy reads their scans" if plan.not_needed else "they are not in their registry"
            problems.append(JobProblem("Error", f"none of the images needs a scan: {why}"))
        return replace(plan, platforms=list(dict.fromkeys(plan.platforms))), problems

    async def _needs_scans(self, image: Reference) -> bool:
        """An image that has a trusted scan may need it in a cluster that is not listed."""
        if not self._may_skip or find_trust(self._pruner.clusters, image, self._job).requirements:
            return True
        current = await self._pruner.prune(str(image), None, deletes=False)
        return current.kept > 0 or current.result == "Error"

    async def _writes_tags_beside(self, image: Reference, all_images: Sequence[str]) -> bool:
        """Whether each scan of the image would leave an earlier manifest of a tag in a repository that has images."""
        target = self._job.repository or image.repository
        if target != image.repository and not any(each.startswith((f"{target}:", f"{target}@")) for each in all_images):
            return False
        if not self._job.writes_bundles or image.digest is None:
            return True
        if target not in self._has_referrers_api:
            try:
                self._has_referrers_api[target] = await self._pruner.source.has_referrers_api(target, image.digest)
            except SigwardError:
                if self._job.tags_beside_images == "refuse":
                    raise
                return False  # only a warning depends on it, and that must not cost the image its scan
        return not self._has_referrers_api[target]


def _cleanup_problem(repositories: Sequence[str], *, is_refused: bool) -> JobProblem:
    message = (
        f"scans {'would be' if is_refused else 'are'} stored under tags beside the images in {first_few(repositories)}. "
        "That adds manifests every night, so a cleanup rule that keeps the newest ones can delete a running image. "
        "Either give the scans a repository of their own (first signatureRepositories in the policies, then "
        "COSIGN_REPOSITORY), or set TAGS_BESIDE_IMAGES=allow if no rule counts these manifests"
    )
    return JobProblem("Error", f"{message}. These images are not scanned") if is_refused else JobProblem("Warning", message)
