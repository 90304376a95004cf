"""Opens the samples of a release, for the script that is named after its commit.

`COMMIT.py PROGRAM CASE` runs as root of a network namespace without a way out. It exits 77 where a
tool is missing.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[1] / "chat"))
import people

PROGRAM = sys.argv[1]
RELEASE = Path(sys.argv[0]).stem
SAMPLES = Path(__file__).resolve().parents[4] / "released" / RELEASE
# The indexes hold absolute paths.
HOME = Path(f"/tmp/peerglass-{RELEASE}")
WORDS = [line.split("\t") for line in (SAMPLES / "words.txt").read_text().splitlines()]
started: list[subprocess.Popen[str]] = []


def run(user: str, *arguments: str, code: int = 0) -> list[Any]:
    """Runs the program as `user`, and returns its lines of JSON."""
    done = subprocess.run(
        [PROGRAM, *arguments, "--json"], env=home_of(user), capture_output=True, text=True
    )
    assert done.returncode == code, done
    return [json.loads(line) for line in done.stdout.splitlines()]


def start(user: str, *arguments: str) -> tuple[subprocess.Popen[str], Any]:
    """Starts the program as `user`, and returns it with its first line of JSON."""
    command = [PROGRAM, *arguments, "--json"]
    process = subprocess.Popen(command, env=home_of(user), stdout=subprocess.PIPE, text=True)
    started.append(process)
    assert process.stdout
    return process, json.loads(process.stdout.readline())


def home_of(user: str) -> dict[str, str]:
    inherited = {name: value for name, value in os.environ.items() if name != "PEERGLASS_DATA_DIR"}
    return inherited | {"XDG_DATA_HOME": str(HOME / user)}


def said(name: str) -> list[Any]:
    return [json.loads(line) for line in (SAMPLES / f"said/{name}.json").read_text().splitlines()]


def agrees(new: Any, old: Any, at: str) -> None:
    """`new` may say more than `old`, and null stands for any value."""
    if isinstance(old, dict):
        for key, value in old.items():
            assert key in new, f"{at}.{key} is gone"
            agrees(new[key], value, f"{at}.{key}")
    elif isinstance(old, list):
        assert len(new) == len(old), (at, new, old)
        for number, pair in enumerate(zip(new, old, strict=True)):
            agrees(*pair, f"{at}[{number}]")
    else:
        assert old is None or new == old, (at, new, old)


def rest(process: subprocess.Popen[str]) -> list[Any]:
    """Waits for the end of `process`, and returns the lines that have not been read."""
    assert process.stdout
    lines = [json.loads(line) for line in process.stdout]
    process.wait()
    return lines


def are_of_released_kinds(lines: list[Any], *samples: str) -> None:
    """A script tells lines apart by their fields: each has all those of a released line."""
    kinds = {frozenset(line) for sample in samples for line in said(sample)}
    for line in lines:
        assert any(kind <= set(line) for kind in kinds), f"a new kind of line: {line}"
    for kind in kinds:
        assert any(kind <= set(line) for line in lines), f"no line has {set(kind)}"


def has_the_doctors_fields(user: str) -> None:
    [doctor] = said("doctor")
    fields = {key: dict.fromkeys(it) if type(it) is dict else None for key, it in doctor.items()}
    agrees(run(user, "doctor"), [fields], "doctor")


def same(one: str, other: str) -> None:
    subprocess.run(["diff", "-r", "--no-dereference", one, other], check=True)


def set_chat_clock(year: int, day: int = 26) -> None:
    """Starts chats on the morning of this `day` of December, because stored messages expire."""
    people.PROGRAM = program_at(datetime(year, 12, day, 6, tzinfo=UTC))


def program_at(moment: datetime) -> str:
    """Returns a wrapper of the program whose clock shows `moment` now."""
    if not shutil.which("faketime"):
        print("needs faketime")
        sys.exit(77)
    ask = ["faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD"]
    library = subprocess.run(ask, capture_output=True, text=True, check=True).stdout.strip()
    offset = moment.timestamp() - time.time()
    variables = f"FAKETIME={offset:+.0f} FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1"
    # Unlike the faketime command this leaves no process between the test and the program.
    line = f'exec env LD_PRELOAD={shlex.quote(library)} {variables} {shlex.quote(PROGRAM)} "$@"'
    wrapper = HOME / "peerglass"
    wrapper.write_text(f"#!/bin/sh\n{line}\n")
    wrapper.chmod(0o700)
    return str(wrapper)


def main(*cases: Callable[[], None]) -> None:
    if len(sys.argv) == 3:
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv, "mounted"])
    HOME.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch:
        for command in (
            ["ip", "link", "set", "lo", "up"],
            ["mount", "--bind", scratch, HOME],
            # A killed process leaves libfaketime's semaphore, and the next with its id then fails.
            ["mount", "-t", "tmpfs", "tmpfs", "/dev/shm"],
        ):
            if not shutil.which(command[0]) or subprocess.run(command).returncode:
                print(f"needs {command[0]}")
                sys.exit(77)
        os.chdir(HOME)
        for archive in SAMPLES.glob("*.tar.gz"):
            subprocess.run(["tar", "-xzpf", archive, "--no-same-owner"], check=True)
        try:
            {case.__name__: case for case in cases}[sys.argv[2]]()
        finally:
            for process in [*started, *people.everybody]:
                process.kill()
