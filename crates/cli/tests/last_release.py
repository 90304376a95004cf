"""last_release.py PROGRAM CASE RELEASED NAMES: the peers with these names run the program RELEASED.

Runs as root of a network namespace without a way out. A case is `swarm`, or one of `people.py`.
"""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parent / "chat"))
import people

SIZE = 16 * 2**20
started: list[subprocess.Popen[str]] = []


def start(name: str, home: Path, *arguments: str) -> subprocess.Popen[str]:
    alone = ["--relay", "none", "--bootstrap", "none", "--data-dir", name, "--json"]
    command = [people.program_of(name), *arguments, *alone]
    started.append(subprocess.Popen(command, cwd=home, stdout=subprocess.PIPE, text=True))
    return started[-1]


def line(process: subprocess.Popen[str]) -> Any:
    assert process.stdout
    return json.loads(process.stdout.readline())


def swarm(home: Path) -> None:
    """The sender's uplink is slow, so each of two receivers gets blocks from the other."""
    content = os.urandom(SIZE)
    (home / "film").write_bytes(content)
    try:
        ticket = line(start("sender", home, "share", "film", "--up", "2M"))["ticket"]
        gets = {
            name: start(name, home, "get", ticket, "-o", f"{name}.film", "--seed")
            for name in ("ann", "bob")
        }
        for name, get in gets.items():
            result = line(get)
            assert result["sources"] == 2, (name, result)
            assert (home / f"{name}.film").read_bytes() == content, name
    finally:
        for process in started:
            process.kill()


if __name__ == "__main__":
    people.OTHER_PROGRAMS |= dict.fromkeys(sys.argv[4].split(","), sys.argv[3])
    people.main((people.CASES | {"swarm": swarm})[sys.argv[2]])
