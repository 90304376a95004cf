"""confirmation.py PACKAGE [NAME…]: what confirming its verdict adds to a hunt.

PACKAGE is a folder with the package of version 0.1.4, which confirmed nothing. Both versions take
turns at the same runs of the corrected models in python/tests/published. A row has the median CPU
seconds of that version and of the installed one, and the median of the rounds' ratios.
"""

import argparse
import os
import subprocess
import sys
from pathlib import Path
from statistics import median

MODELS = Path(__file__).resolve().parents[2] / "python/tests/published"
HUNT = """
import sys, time, {name} as model
scenario, start = model.scenario(True), time.process_time()
found = scenario.hunt(runs={runs}, progress=False, **model.FAULTS)
sys.exit(found.broken) if found.broken else print(time.process_time() - start)
"""


def seconds(name: str, runs: int, package: Path | None) -> float:
    folders = [MODELS, *filter(None, [package, os.environ.get("PYTHONPATH")])]
    variables = os.environ | {"PYTHONPATH": os.pathsep.join(map(str, folders))}
    command = [sys.executable, "-W", "ignore", "-c", HUNT.format(name=name, runs=runs)]
    return float(subprocess.check_output(command, env=variables))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("package", type=Path)
    parser.add_argument("names", nargs="*", default=sorted(it.stem for it in MODELS.glob("*.py")))
    parser.add_argument("--runs", type=int, default=5000)
    parser.add_argument("--rounds", type=int, default=3)
    asked = parser.parse_args()
    if not (asked.package / "peerglass").is_dir():
        parser.error(f"{asked.package} has no folder `peerglass`: use `pip install --target`")
    for name in asked.names:
        rounds = [
            [seconds(name, asked.runs, it) for it in (asked.package, None)]
            for _ in range(asked.rounds)
        ]
        old, new = map(median, zip(*rounds, strict=True))
        ratio = median(new / old for old, new in rounds)
        print(f"| {name} | {old:.2f} | {new:.2f} | {ratio:.2f} |", flush=True)


if __name__ == "__main__":
    main()
