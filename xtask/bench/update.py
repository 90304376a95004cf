"""What `get --update` fetches and reads when one file has changed and one subfolder has moved.

Fails if it fetches 1.1 times the new bytes and the changed index blocks or more, or opens a file
that has not changed. Needs Linux, `strace`, and twice the folder's size in the temporary directory.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from contextlib import chdir
from pathlib import Path
from typing import Any

from sharing import sharing

FILES_PER_FOLDER = 1000
# A link in an index block has a CID, a size and their framing, besides its name.
LINK_BYTES = 46
CHANGED, MOVED = Path("0/0"), "moved"


def make(files: int, size: int) -> None:
    for number in range(files):
        path = Path(f"course/{number // FILES_PER_FOLDER}/{number}")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(os.urandom(size))


def index_bytes(size: int) -> int:
    """The size of the blocks above the changed file: its own root, and two directories."""
    names = [*os.listdir("course"), *os.listdir("course" / CHANGED.parent)]
    return sum(LINK_BYTES + len(name) for name in names) + LINK_BYTES * (size >> 20)


def get(program: str, *words: str, wrapper: tuple[str, ...] = ()) -> tuple[dict[str, Any], float]:
    """Shares the folder as it is now and fetches it. Returns the result and its seconds."""
    with sharing(program, "--json", "course") as sender:
        command = [program, "get", "--json", "--network", "private", sender.field("ticket")]
        os.sync()
        began = time.perf_counter()
        output = subprocess.check_output([*wrapper, *command, "-o", "copy", *words])
        return json.loads(output), time.perf_counter() - began


def opened_files(log: str) -> set[str]:
    """The files of the copy that a trace shows as opened."""
    paths = re.findall(r'"[^"]*/copy/([^"]+/\d+)"', Path(log).read_text())
    return set(paths)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--files", type=int, default=100_000, help="more than 1,000")
    parser.add_argument("--megabytes", type=int, default=10_000)
    options = parser.parse_args()
    if options.files <= FILES_PER_FOLDER:
        parser.error("--files must be more than 1,000, so that there is a second folder to move")
    size = options.megabytes * 10**6 // options.files
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        # The user's settings and data directory must not apply.
        os.environ.update(XDG_CONFIG_HOME=folder, XDG_DATA_HOME=folder)
        make(options.files, size)
        _, seconds = get(options.program)
        print(f"{options.files:,} files of {size:,} bytes: downloaded in {seconds:.2f} s")
        ("course" / CHANGED).write_bytes(os.urandom(size))
        Path("course/1").rename(f"course/{MOVED}")
        trace = ("strace", "-f", "--seccomp-bpf", "-e", "trace=open,openat", "-o", "log")
        fetched, seconds = get(options.program, "--update", wrapper=trace)
        subprocess.run(["diff", "-rq", "course", "copy"], check=True)
        ratio = fetched["bytes_received"] / (size + index_bytes(size))
        unchanged = opened_files("log") - {CHANGED.as_posix()}
        print(f"updated in {seconds:.2f} s, with {fetched['bytes_received']:,} bytes fetched")
        print(f"  {ratio:.3f} times the new bytes and the changed index blocks")
        print(f"  {len(unchanged)} unchanged files opened")
        if ratio >= 1.1 or unchanged or not opened_files("log"):
            sys.exit("the update did more than it needs to, or the trace shows nothing")


if __name__ == "__main__":
    main()
