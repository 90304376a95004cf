"""The processor time of an idle daemon that follows ten folders.

All nodes run on the loopback interface. Needs Linux.
"""

import argparse
import json
import os
import subprocess
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from links import row

FOLDERS, FILES = 10, 1000
# The polls of a new daemon have reached their interval by then.
SETTLING = 30
ALONE = ["--no-config", "--network=private", "--listen=/ip4/127.0.0.1/tcp/0"]


class Peer:
    """A data directory, whose daemon stops when `stack` closes."""

    def __init__(self, program: str, home: Path, stack: ExitStack) -> None:
        self.program, self.home = program, home
        home.mkdir()
        stack.callback(self.run, "stop", check=False)

    def run(self, *arguments: str, check: bool = True) -> Any:
        command = [self.program, "--json", *arguments, "--data-dir=data"]
        out = subprocess.run(command, cwd=self.home, capture_output=True, check=check).stdout
        return json.loads(out or "null")

    def publish(self, name: str) -> str:
        (self.home / name).mkdir()
        for number in range(FILES):
            (self.home / name / str(number)).write_bytes(os.urandom(1000))
        return self.run("share", "--keep", "--publish", name, *ALONE)["ticket"]


def share_of_a_core(process: int, seconds: float) -> float:
    def used() -> float:
        fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    time.sleep(SETTLING)
    before = used()
    time.sleep(seconds)
    return (used() - before) / seconds


def measure(program: str, count: int, seconds: float) -> list[float]:
    """Returns the follower's load with `count` publishers online, and then offline."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        follower = Peer(program, Path(name, "follower"), stack)
        publishers = [Peer(program, Path(name, f"p{n}"), stack) for n in range(count)]
        for n in range(FOLDERS):
            called = f"p{n % count}"
            follower.run("follow", publishers[n % count].publish(f"folder{n}"), called, *ALONE)
            follower.run("get", "--keep", f"{called}/folder{n}", *ALONE)
        while any(it["state"] != "complete" for it in follower.run("status")["kept"]):
            time.sleep(1)
        process = follower.run("status")["process"]
        online = share_of_a_core(process, seconds)
        for publisher in publishers:
            publisher.run("stop")
        return [online, share_of_a_core(process, seconds)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--publishers", nargs="+", type=int, default=[1, FOLDERS])
    parser.add_argument("--seconds", type=float, default=120)
    options = parser.parse_args()
    row("publishers", "online", "offline")
    print("|---" * 3 + "|")
    for count in options.publishers:
        row(count, *(f"{it:.2%}" for it in measure(options.program, count, options.seconds)))


if __name__ == "__main__":
    main()
