"""The topics by which the page filters its table of workloads: a policy, its failures, a reason or a step.

The key of a topic has the position of its entry in the report, such as `reason-0`. So no name has to fit into an attribute.
"""

from collections import defaultdict

from controller.json_models.cluster_report_models import ClusterReport


def topics_of_workloads(report: ClusterReport) -> list[list[str]]:
    """Return the keys of the topics of each workload, in the order of `report.workloads`."""
    policies = {policy.full_name: position for position, policy in enumerate(report.policies)}
    steps: dict[int, list[str]] = defaultdict(list)
    for position, step in enumerate(report.steps):
        for index in step.workload_indexes:
            steps[index].append(f"step-{position}")

    topics = []
    for index, workload in enumerate(report.workloads):
        keys = steps[index]
        for matched in workload.policies:
            if (policy_position := policies.get(matched.policy)) is not None:
                keys.append(f"policy-{policy_position}")
                if matched.result == "Failing":
                    keys.append(f"failing-{policy_position}")
        problems = {(problem.code, problem.kind) for image in workload.images for problem in image.problems}
        keys += [f"reason-{position}" for position, each in enumerate(report.reasons) if (each.code, each.kind) in problems]
        topics.append(keys)
    return topics
