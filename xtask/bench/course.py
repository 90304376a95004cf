"""course.py [NAME…]: how long each demonstration, bug and assignment of the course takes.

Every row is one process: `python -m peerglass.course` until the replay is written, or the grading
of an assignment's reference. The exit code is 1 if a demonstration takes 5 s, a bug 10 s or a
grading 30 s, or if one has the wrong verdict. A name selects a module, an assignment, or both.
"""

import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

from peerglass import course
from peerglass.assignment import layout

GOALS = {"--demo": (5.0, 0), "--bug": (10.0, 4), "grade": (30.0, 0)}
"""The limit in seconds, and the expected exit code."""


def main(names: list[str]) -> int:
    times: dict[str, list[tuple[float, str]]] = {}
    failures = 0
    with tempfile.TemporaryDirectory() as out:
        for kind, label, arguments in rows(names, out):
            seconds, code = measure(arguments)
            limit, expected = GOALS[kind]
            has_failed = seconds >= limit or code != expected
            failures += has_failed
            remark = f"  FAILED, exit code {code}" if has_failed else ""
            print(f"{seconds:5.2f} s  {label}{remark}", flush=True)
            times.setdefault(kind, []).append((seconds, label))
    for kind, measured in times.items():
        seconds, slowest = max(measured)
        print(f"slowest of {len(measured)} with {kind}: {seconds:.2f} s, {slowest}")
    return 1 if failures else 0


def rows(names: list[str], out: str) -> Iterator[tuple[str, str, list[str]]]:
    """Yields the kind, the label and the arguments of `python -m` for each measurement."""
    tasks = [name for name in layout.finished() if not names or name in names]
    only_tasks = {*tasks} - {module.name for module in course.modules()}
    chosen = [course.load(name) for name in names if name not in only_tasks]
    for module in chosen if names else course.modules():
        for option, variants in (("--demo", module.demos), ("--bug", module.bugs)):
            for variant in variants:
                arguments = [module.name, option, variant.name]
                yield option, " ".join(arguments), ["peerglass.course", *arguments, "--out", out]
    for name in tasks:
        folder = layout.TASKS / name
        files = [str(folder / "hidden/reference.py"), "--task", str(folder)]
        yield "grade", f"grade {name}", ["peerglass", "assignment", "grade", *files]


def measure(arguments: list[str]) -> tuple[float, int]:
    start = time.perf_counter()
    code = subprocess.run([sys.executable, "-m", *arguments], stdout=subprocess.DEVNULL).returncode
    return time.perf_counter() - start, code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
