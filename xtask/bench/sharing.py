"""sharing.py PROGRAM: what people who share wait for, as whole commands on loopback."""

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, chdir, contextmanager
from pathlib import Path
from typing import IO

PROGRAM = Path(sys.argv[1]).resolve()
ALONE = ["--network", "private", "--listen", "/ip4/127.0.0.1/tcp/0"]


@contextmanager
def sharing(home: str, *words: str) -> Iterator[IO[bytes]]:
    """What a sharer says, as long as it runs."""
    command = [PROGRAM, "share", *ALONE, "--data-dir", home, *words]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as sharer:
        try:
            assert sharer.stdout
            yield sharer.stdout
        finally:
            sharer.kill()


def seconds(*command: str | Path) -> float:
    """The median of three runs of a command that writes into the folder `got`."""
    took = []
    for _ in range(3):
        Path("got").mkdir()
        os.sync()
        began = time.perf_counter()
        subprocess.run(command, check=True, capture_output=True)
        took.append(time.perf_counter() - began)
        # Not deleted yet: ext4 creates files several times slower just after a mass deletion.
        Path("got").rename(Path(tempfile.mkdtemp(dir=".")) / "got")
    return statistics.median(took)


def get(*words: str) -> float:
    return seconds(PROGRAM, "get", *ALONE, "--data-dir", "got/home", "-o", "got/it", *words)


def small_files() -> None:
    Path("one").write_bytes(os.urandom(10_000_000))
    Path("many").mkdir()
    for number in range(10_000):
        Path(f"many/{number}").write_bytes(os.urandom(1000))
    for name in ["one", "many"]:
        with sharing(f"{name}.home", "--json", name) as said:
            took = get(json.loads(said.readline())["ticket"])
        copied = seconds("sh", "-c", f"cp -r {name} got && sync -f got")
        print(f"10 MB as {name}: get {took:.2f} s, cp and sync {copied:.2f} s")


def four_senders(*rates: int) -> None:
    Path("film").write_bytes(os.urandom(60_000_000))
    with ExitStack() as running:
        peers = []
        for rate in rates:
            home = tempfile.mkdtemp(dir=".")
            said = running.enter_context(sharing(home, "--json", "--up", str(rate), "film"))
            cid = json.loads(said.readline())["cid"]
            status = [PROGRAM, "status", "--json", "--data-dir", home]
            peers += ["--bootstrap", json.loads(subprocess.check_output(status))["addresses"][0]]
        print(f"senders at {rates} bytes a second: {60 / get(cid, *peers):.2f} MB/s")


def code_of_a_large_file() -> None:
    with open("large", "wb") as file:
        file.truncate(10**10)
    began = time.perf_counter()
    with sharing("large.home", "large") as said:
        next(line for line in said if b"the code is" in line)
        print(f"the code for 10 GB: {time.perf_counter() - began:.2f} s")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        os.environ["XDG_CONFIG_HOME"] = folder  # the user's settings must not apply
        small_files()
        code_of_a_large_file()
        four_senders(*[1_000_000] * 4)
        four_senders(*[1_000_000] * 3, 100_000)
