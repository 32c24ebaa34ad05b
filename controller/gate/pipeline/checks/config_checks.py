"""Evaluate the requirement `config` for the OCI configurations of an image or its platforms, and cache the results.

The *rules* are the CEL expressions of one requirement; policies and messages call them "validations". A *check* is one
evaluation of the rules for one configuration.

Rules may be slow, so they run in threads. Cluster policies have a thread, and the namespaces take turns in a second thread.
Rules run after the evidence was fetched. Otherwise a slow rule could use up the time, and make a registry seem unavailable.
"""

import asyncio
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import product

from controller.base.concurrency.budgets import Budget, Share
from controller.base.concurrency.cache import LruCache, SharedLookups, gather
from controller.base.concurrency.clock_changes import is_in_future
from controller.base.concurrency.lookup import current_requesters
from controller.base.errors import Code, Undecided
from controller.base.model.reference import Digest
from controller.base.settings import Limits, Settings
from controller.base.sizes import deep_size
from controller.gate.pipeline.caller import Caller
from controller.policy.predicates.image_config import ConfigResult, ConfigRules, ImageConfig

ConfigResults = dict[Digest, dict[str, ConfigResult | Undecided]]
"""Results by the digest of the manifest and the fingerprint of the rules."""


class ConfigChecks:
    """Evaluates the rules of `config` requirements."""

    def __init__(self, settings: Settings, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._limits = settings.limits
        entries = 2 * settings.cache.entries  # a result is of no use without its configuration, and `entries` limits these
        self._results: LruCache[Hashable, ConfigResult] = LruCache(entries, entries * 1024)
        self._cluster_thread = _RuleThread(settings.limits)
        self._namespaced_thread = _RuleThread(settings.limits)

    async def check(
        self, all_rules: Iterable[ConfigRules], configs: Mapping[Digest, ImageConfig], image: Digest, caller: Caller
    ) -> ConfigResults:
        """Evaluate all rules for all configurations of an image. `configs` has them by the digests of their manifests."""
        results: ConfigResults = {manifest: {} for manifest in configs}

        async def check_all(group: Sequence[ConfigRules]) -> None:
            for (manifest, config), rules in product(configs.items(), group):
                results[manifest][rules.fingerprint] = await self._check(rules, config, image, caller)

        # Each group has its own thread, so both run at the same time.
        groups: dict[bool, list[ConfigRules]] = {}
        for rules in all_rules:
            groups.setdefault(rules.is_namespaced, []).append(rules)
        await gather(map(check_all, groups.values()))
        return results

    async def close(self) -> None:
        """Cancel all evaluations."""
        await self._cluster_thread.close()
        await self._namespaced_thread.close()

    async def _check(
        self, rules: ConfigRules, config: ImageConfig, image: Digest, caller: Caller
    ) -> ConfigResult | Undecided:
        """Return the result of the rules for a configuration: from the cache, or from the thread for such rules."""
        key = (rules.fingerprint, config.digest, image)  # rules can read `image.digest`, so the result depends on it
        cached = self._results.get(key)
        if cached and self._clock() < cached.value.valid_until and not is_in_future(cached.since, self._clock()):
            return cached.value
        thread = self._namespaced_thread if rules.is_namespaced else self._cluster_thread

        async def check() -> ConfigResult:
            now = self._clock()
            result = await thread.run(partial(rules.evaluate, config, image, now, self._limits))
            self._results.put(key, result, now, deep_size(result))
            return result

        # Running out of time is reported as `Busy`, here and in the `except` below, because no registry is involved. If we
        # reported it as an outage, a policy with `onUnavailable: Warn` would admit the image without its rules being
        # checked.
        if asyncio.get_running_loop().time() >= caller.deadline:
            return Undecided(Code.BUSY, "no time was left to evaluate the image's configuration")
        try:
            return await thread.checks.join(key, check, caller.deadline, "the validations", namespace=caller.namespace)
        except Undecided as error:
            return Undecided(Code.BUSY, error.reason.message, source=error.source)


class _RuleThread:
    """A thread for rules, with two limiters in front of it: a check passes `checks` first, and then `_queue`."""

    def __init__(self, limits: Limits) -> None:
        limit = limits.rules_in_flight
        share = Share.of(limit, limits.namespace_share, "limits.namespaceShare")
        # `checks` limits how many checks are in progress, whether they run or wait for the thread: `limit` in all, and
        # `share` for one namespace. Requests that need the same check wait for one common result.
        self.checks: SharedLookups[Hashable, ConfigResult] = SharedLookups(
            limit, limits.lookup_timeout, namespace=share, what="validations", waiting=limits.lookups_waiting
        )
        # `_queue` decides the order. The executor serves first come, first served, so a namespace may hand it only one check
        # at a time, and the namespaces take turns.
        self._queue = Budget(limit, "validations", namespace=Share(1, setting=""))  # no setting defines this share
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="rules")

    async def run(self, check: Callable[[], ConfigResult]) -> ConfigResult:
        """Run a check when it is the turn of its namespace."""
        with await self._queue.reserve(1, requesters=current_requesters()):
            return await asyncio.get_running_loop().run_in_executor(self._thread, check)

    async def close(self) -> None:
        """Cancel all checks."""
        await self.checks.close()
        self._thread.shutdown(wait=False, cancel_futures=True)
