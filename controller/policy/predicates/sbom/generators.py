"""The generators of an SBOM, and the habits of some of them that change what a document means."""

from collections.abc import Mapping
from typing import Any, Final

from controller.policy.predicates.fields import member, texts
from controller.policy.predicates.sbom import cyclonedx

_GENERATORS_KNOWING_GROUPS: Final = frozenset({"syft", "trivy", "cyclonedx-maven-plugin", "cyclonedx-gradle-plugin"})
"""Generators that write a group into the name of a Java component only if they have read it or looked it up.

Syft: cyclonedxutil/helpers/group.go. Trivy: java/jar/parse.go (it looks in an index of Maven Central). cdxgen guesses.
"""


def generator_names(sbom: Mapping[str, Any]) -> frozenset[str]:
    """Return the names of all generators of a CycloneDX or SPDX document, in lower case with hyphens, without versions."""
    if "bomFormat" in sbom:
        return frozenset(name.replace(" ", "-") for name in cyclonedx.tools(sbom))
    return frozenset(name.rpartition("-")[0] or name for name in _spdx_tools(sbom))


def _spdx_tools(sbom: Mapping[str, Any]) -> list[str]:
    """Return `syft-1.4.1` for the creator `Tool: syft-1.4.1`."""
    creators = (creator.lower() for creator in texts(member(sbom, "creationInfo").get("creators")))
    return [creator.removeprefix("tool:").strip() for creator in creators if creator.startswith("tool:")]


def joins_licenses_with_or(sbom: Mapping[str, Any]) -> bool:
    """Whether Docker Scout is among the generators. It joins all licenses of a package with `OR`, even if they all apply.

    For Debian's acl, whose programs are under the GPL and whose library is under the LGPL, Scout 1.18 writes
    `GPL-2.0-only OR GPL-2.0-or-later OR LGPL-2.0-or-later OR LGPL-2.1-only`.
    """
    tools = cyclonedx.tools(sbom) if "bomFormat" in sbom else _spdx_tools(sbom)
    return any(tool.replace(" ", "-").startswith("docker-scout") for tool in tools)


def knows_groups(sbom: Mapping[str, Any]) -> bool:
    """Whether the groups in the names of Java components are reliable: all generators are known not to guess them."""
    generators = generator_names(sbom)
    return bool(generators) and generators <= _GENERATORS_KNOWING_GROUPS


def is_by_syft(sbom: Mapping[str, Any]) -> bool:
    """Whether Syft is the only generator, so that the pipeline runs it directly, and can set its options."""
    return generator_names(sbom) == {"syft"}


def is_by_ko(sbom: Mapping[str, Any]) -> bool:
    """Whether ko is the only generator. It writes `Tool: ko v0.18.0`, and lists only the Go modules of the program."""
    return {name.partition(" ")[0] for name in generator_names(sbom)} == {"ko"}
