"""`make simulate`: check new seeds until the time is over or a law is broken."""

import argparse
import gc
import itertools
import secrets
import sys
import time
from collections import Counter

from tests.simulation import laws, search
from tests.support.environment import isolate


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.simulation", description=__doc__)
    parser.add_argument("--seconds", type=float, default=60, help="how long to run (default: 60)")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**12), help="the first seed (default: a new one)")
    parser.add_argument("--seeds", type=int, help="stop after this many seeds")
    parser.add_argument(
        "--keep-going", action="store_true", help="print the first failure of each check, and count the rest"
    )
    parser.add_argument("--only", default="", metavar="TEXT", help="report only the checks with this text in their name")
    parser.add_argument("--no-shrink", action="store_true", help="print no histories")
    arguments = parser.parse_args()

    gc.set_threshold(50_000)
    write = sys.stdout.write
    end = time.monotonic() + arguments.seconds
    failed_seeds: Counter[str] = Counter()
    seeds = steps = admissions = 0
    write(f"from seed {arguments.seed}\n")
    for seed in itertools.islice(itertools.count(arguments.seed), arguments.seeds):
        failures: dict[str, search.Failure] = {}
        for history, trace in search.runs_of(seed):
            steps += len(history.steps)
            admissions += len(trace.admissions)
            for violation in laws.check(trace):
                if arguments.only in violation.check:
                    failures.setdefault(violation.check, search.Failure(seed, history, violation))
        seeds += 1
        if seeds % 100 == 0:
            gc.collect()  # the collections during a history skip the garbage of earlier ones
        for check, failure in failures.items():
            if check not in failed_seeds:
                write(f"\nFAILED after {seeds} seeds and {time.process_time():.1f} CPU seconds\n")
                write(f"seed {seed}: {check}\n" if arguments.no_shrink else f"{search.shortest(failure)}\n")
                sys.stdout.flush()
            failed_seeds[check] += 1
        if time.monotonic() >= end or (failures and not arguments.keep_going):
            break
    write(f"\n{seeds} seeds, {steps} steps, {admissions} admissions, {time.process_time():.0f} CPU seconds\n")
    for check, count in sorted(failed_seeds.items()):
        write(f"{count:6} seeds: {check}\n")
    return 1 if failed_seeds else 0


isolate()
sys.exit(main())
