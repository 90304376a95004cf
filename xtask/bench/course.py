"""course.py [NAME…]: how long each demonstration and each bug of the course takes.

Every row is one `python -m peerglass.course` process, from its start until the replay is written.
The exit code is 1 if a demonstration takes 5 s, a bug takes 10 s, or either has the wrong verdict.
"""

import subprocess
import sys
import tempfile
import time

from peerglass import course

GOALS = {"--demo": (5.0, 0), "--bug": (10.0, 4)}
"""The limit in seconds, and the expected exit code."""


def main(names: list[str]) -> int:
    times: dict[str, list[tuple[float, str]]] = {option: [] for option in GOALS}
    failures = 0
    for module in [*map(course.load, names)] or course.modules():
        for option, variants in (("--demo", module.demos), ("--bug", module.bugs)):
            for variant in variants:
                arguments = [module.name, option, variant.name]
                seconds, code = measure(arguments)
                limit, expected = GOALS[option]
                has_failed = seconds >= limit or code != expected
                failures += has_failed
                remark = f"  FAILED, exit code {code}" if has_failed else ""
                print(f"{seconds:5.2f} s  {' '.join(arguments)}{remark}", flush=True)
                times[option].append((seconds, f"{module.name} {variant.name}"))
    for option, rows in times.items():
        seconds, slowest = max(rows)
        print(f"slowest of {len(rows)} with {option}: {seconds:.2f} s, {slowest}")
    return 1 if failures else 0


def measure(arguments: list[str]) -> tuple[float, int]:
    with tempfile.TemporaryDirectory() as out:
        command = [sys.executable, "-m", "peerglass.course", *arguments, "--out", out]
        start = time.perf_counter()
        code = subprocess.run(command, stdout=subprocess.DEVNULL).returncode
        return time.perf_counter() - start, code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
