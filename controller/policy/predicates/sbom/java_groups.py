"""Comparison of the groups (Maven's `groupId`) of Java archives, which SBOM generators sometimes guess.

An archive that Maven did not build has no `pom.properties`, and does not state its group. Generators then take a group from
the manifest, which names vendors, modules and classes (syft, java/package_url.go; cdxgen, `inferJarGroupFromManifest`).
Examples of the true `group/archive`, and of the guess:

    mysql/mysql-connector-java -> com.mysql/mysql-connector-java
    org.apache.derby/derby     -> org.apache.derby.osgi.EmbeddedActivator/derby
    org.ow2.asm/asm            -> org.objectweb.asm/asm

The name of the archive is certain, because it comes from the file name.

A denied package must not pass because its group was guessed wrongly. There are two tests:

- A policy denies an exact name, such as `org.ow2.asm/asm`. The equal name of the archive is strong evidence, so a similar
  group suffices: `may_be_guess_for`.
- A policy denies a pattern, such as `org.ow2.asm/*`. The name of the archive proves little, so the group must be nearly
  equal: `is_spelling_of`.
"""

import re
from typing import Final

from controller.policy.predicates.sbom.package_urls import PackageUrl

_PLACEHOLDER_GROUPS: Final = frozenset({"", "_", "org.apache"})
"""Values that are not a group: cdxgen writes `_` for none, and `org.apache` is only the vendor of all old archives of the
Apache Software Foundation."""
_ACCOUNT_PREFIXES: Final = ("com.github.", "io.github.")
"""Prefixes before the name of an account, which may have capital letters (JitPack)."""
_MAX_PACKAGE_SUFFIX_LENGTH: Final = 2
"""A suffix of a group with at most this many letters is taken for a Java package: `cj` in `com.mysql.cj`."""
_COMMON_WORDS: Final = frozenset({"api", "client", "common", "commons", "core", "java", "server", "util", "utils", "web"})
"""Words that two groups may share by chance."""


def lacks_group(package: PackageUrl) -> bool:
    """Whether the package URL of a Java archive does not state its group.

    In place of the group it has nothing, the archive's name, or a class.
    """
    group, _, archive = package.name.rpartition("/")
    if group in _PLACEHOLDER_GROUPS or group == archive:
        return True
    # A group such as `org.acme.web-core` for the archive `web-core` was made up from the name of the archive.
    if "-" in archive and group.endswith(f".{archive}"):
        return True
    return _group_ends_in_class(package)


def may_be_guess_for(denied_group: str, package: PackageUrl) -> bool:
    """Whether the group of `package` can be a wrong guess for `denied_group`. Both archives have the same name."""
    if "." not in denied_group:  # an old group such as `mysql` is never in a manifest, so any group can be the guess
        return True
    group, _, archive = package.name.rpartition("/")
    denied_words = _words(_without_top_level_domain(denied_group))
    guessed_words = _words(_without_top_level_domain(group))
    # One group only adds words to the other: `org.apache.derby` and `org.apache.derby.osgi`.
    if denied_words <= guessed_words or guessed_words <= denied_words:
        return True
    # `org.ow2.asm` and `org.objectweb.asm` share the word that the archive `asm` is named after.
    shared_words = denied_words & guessed_words & _words(archive)
    return bool(shared_words - _COMMON_WORDS)


def is_spelling_of(denied_group: str, package: PackageUrl) -> bool:
    """Whether the group of `package` is `denied_group`, or a generator's spelling of it.

    A generator may append the short name of a Java package, a class, or the archive's name. Any additional suffix makes a
    separate group: `org.springframework.boot` is not `org.springframework`.
    """
    group, _, archive = package.name.rpartition("/")
    if group.startswith(f"{denied_group}."):
        suffix = group.removeprefix(f"{denied_group}.")
        # `cj` in `com.mysql.cj` is a Java package. But `ws` in `org.springframework.ws` names a separate group, as its
        # archive `spring-ws-core` shows.
        is_java_package = suffix.isalpha() and len(suffix) <= _MAX_PACKAGE_SUFFIX_LENGTH and suffix not in archive
        if is_java_package or _group_ends_in_class(package):
            return True
    group_without_archive = group.removesuffix(f".{archive}")
    return _words(_without_top_level_domain(denied_group)) == _words(_without_top_level_domain(group_without_archive))


def _group_ends_in_class(package: PackageUrl) -> bool:
    """Whether the group ends in a class: `org.apache.derby.osgi.EmbeddedActivator`."""
    group, _, _archive = package.original_name.rpartition("/")  # as written in the SBOM, with its capital letters
    last_word = group.rpartition(".")[2]
    return last_word[:1].isupper() and not group.lower().startswith(_ACCOUNT_PREFIXES)


def _without_top_level_domain(group: str) -> str:
    """Return `apache.derby` for `org.apache.derby`."""
    return group.partition(".")[2] or group


def _words(name: str) -> frozenset[str]:
    """Return the words of a name without the numbers at their end: `org.jdom2` belongs to `org.jdom`."""
    return frozenset(word.rstrip("0123456789") for word in re.split("[-_.]", name))
