"""history.py PROGRAM FOLDER: the verdict and the time of each history in a folder.

FOLDER has one subfolder for each model, such as `kv` or `list-append`. Each file is checked for
the strongest consistency model, and transactions at every level. Every check is one process, and
its time the median of three. The exit code is 1 if any takes 1 s, is undecided or fails.
"""

import json
import statistics
import subprocess
import sys
import time
from pathlib import Path

GOAL = 1.0
LEVELS = (
    "strict-serializable",
    "serializable",
    "snapshot-isolation",
    "read-committed",
    "read-uncommitted",
)


def timed(command: list[str | Path]) -> tuple[float, subprocess.CompletedProcess[str]]:
    start = time.perf_counter()
    ended = subprocess.run(command, capture_output=True, text=True)
    return time.perf_counter() - start, ended


def main(program: str, folder: str) -> int:
    files = sorted(file for file in Path(folder).glob("*/*") if file.suffix != ".md")
    times: list[tuple[float, str]] = []
    failures = 0
    for file in files:
        model = file.parent.name
        for level in LEVELS if model in ("list-append", "rw-register") else ("linearizable",):
            command = [program, "history", file, "--model", model, "--consistency", level, "--json"]
            runs = [timed(command) for _ in range(3)]
            seconds, ended = statistics.median(it for it, _ in runs), runs[0][1]
            name = f"{model}/{file.name}"
            found = ended.stderr.strip()
            if ended.stdout:
                result = json.loads(ended.stdout)
                found = " ".join([result["verdict"], *(it["name"] for it in result["anomalies"])])
            failures += seconds >= GOAL or ended.returncode not in (0, 4)
            print(f"{seconds:6.3f} s  {name}  {level}: {found}", flush=True)
            times.append((seconds, name))
    if not times:
        sys.exit(f"{folder} has no files in subfolders")
    print("slowest of {}: {:.3f} s, {}".format(len(times), *max(times)))
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 3 else __doc__)
