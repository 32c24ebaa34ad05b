"""A separate process that evaluates an image by its SBOM and reports the memory use.

Arguments of this program: the registry's host, an image to warm up with, the image, and the public
key that signed the documents, in PEM. Prints a JSON object per evaluation: verdict, codes, and the growth in MiB since
the warm-up.
"""

import asyncio
import json
import sys

from tests.support.drivers.gates import RunningGate, codes, local, policy, snapshot
from tests.support.drivers.memory_probe import highest


async def main(host: str, warm_up: str, image: str, key: str) -> None:
    """Evaluate both images under the default limits."""
    authority = {"name": "release", "keys": [{"pem": key}]}
    before = 0.0
    rule = {"packages": {"deny": ["pkg:npm/event-stream@3.3.6"]}, "requireSupplier": True}
    requirement = {"name": "bill", "onMissing": "Deny", "sbom": rule}
    asked = snapshot(policy(authorities=[authority], require=[requirement]))
    async with RunningGate(local(host)) as running_gate:
        for name in (warm_up, image):
            report = await running_gate.evaluate(name, asked, within=120.0)
            before = before or highest()
            told = {"verdict": report.verdict, "codes": codes(report), "growth": highest() - before}
            print(json.dumps(told), flush=True)  # noqa: T201


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
