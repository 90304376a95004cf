"""The links of `share --web` and `collect` beside a plain TCP copy, and their memory for 10 GB.

Needs Linux, root, `ip`, `cc`, `curl` and 20 GB in the temporary directory.
"""

import argparse
import filecmp
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
import zipfile
from pathlib import Path

from links import SENDER, TCP, Link, hosts, row
from star import compiled_emulator, line_with

GIGABIT = Link(rtt_ms=1, mbit=1000, loss=0, mib=512)
# In MiB. The first needs ZIP64 by itself.
FOLDERS = {"100 MB": [1] * 100, "10 GB": [4500, *[50] * 101]}
UPLOADS = {"100 MB": 100, "10 GB": 9550}


def seconds(program: str, case: str, emulator: Path) -> float:
    if case == "upload":
        return upload_seconds(program, emulator)
    with hosts(GIGABIT, emulator) as (sender, receiver):
        send = [program, "share", "--json", "--web", "data"]
        if case == "plain":
            send = [*TCP, "send", SENDER, "bbr", "data"]
        with sender.running(*send) as process:
            if case == "plain":
                line_with("ready", process)
                fetch = [*TCP, "copy", SENDER, "data"]
            else:
                link = json.loads(line_with('"link"', process))["link"]
                fetch = ["curl", "-fso", "data", link + ("?zip" if case == "ZIP" else "/data")]
            began = time.perf_counter()
            receiver.run(*fetch)
            took = time.perf_counter() - began
        if case == "ZIP":
            is_intact = zipfile.ZipFile(receiver.home / "data").testzip() is None
        else:
            is_intact = filecmp.cmp(sender.home / "data", receiver.home / "data", shallow=False)
        if not is_intact:
            sys.exit(f"the copy differs: {case}")
        return took


def upload_seconds(program: str, emulator: Path) -> float:
    """The time until the file is flushed and confirmed. The plain copy does not flush."""
    with (
        hosts(GIGABIT, emulator) as (sender, receiver),
        receiver.running(program, "collect", "--json", "in") as process,
    ):
        link = json.loads(line_with('"link"', process))["link"]
        began = time.perf_counter()
        sender.run("curl", "-fs", "-F", "file=@data", link)
        took = time.perf_counter() - began
        if not filecmp.cmp(sender.home / "data", receiver.home / "in/data", shallow=False):
            sys.exit("the upload differs")
        return took


def upload_memory(program: str, mib: int) -> tuple[int, int]:
    """The MiB of `collect` before it takes a file of this size, and at most meanwhile."""
    with tempfile.TemporaryDirectory() as name:
        home = Path(name)
        write_noise(home / "data", mib)
        collect = [program, "collect", "--json", "--address=127.0.0.1", "--max-size=10G", "in"]
        with subprocess.Popen(collect, cwd=home, stdout=subprocess.PIPE, text=True) as receiver:
            link = json.loads(line_with('"link"', receiver))["link"]
            used = watch(receiver.pid, "-o", os.devnull, "-F", f"file=@{home / 'data'}", link)
            receiver.terminate()
        if not filecmp.cmp(home / "data", home / "in/data", shallow=False):
            sys.exit("the upload differs")
        return used


def memory(program: str, sizes: list[int]) -> tuple[int, int]:
    """The sender's MiB before it serves a folder of such files as a ZIP, and at most meanwhile."""
    with tempfile.TemporaryDirectory() as name:
        home = Path(name)
        (home / "folder").mkdir()
        for number, size in enumerate(sizes):
            write_noise(home / f"folder/{number}", size)
        alone = ["--network=private", "--listen=/ip4/127.0.0.1/tcp/0", "--data-dir=data"]
        share = [program, "share", "--json", "--web", "--once", *alone, "folder"]
        with subprocess.Popen(share, cwd=home, stdout=subprocess.PIPE, text=True) as sender:
            link = json.loads(line_with('"link"', sender))["link"]
            used = watch(sender.pid, "-o", str(home / "all.zip"), f"{link}?zip")
            sender.communicate()
        archive = zipfile.ZipFile(home / "all.zip")
        if archive.testzip() or sum(it.file_size for it in archive.infolist()) != sum(sizes) << 20:
            sys.exit("the ZIP is damaged")
        return used


def write_noise(path: Path, mib: int) -> None:
    noise = os.urandom((1 << 20) - 16)
    with open(path, "wb") as file:
        file.writelines(os.urandom(16) + noise for _ in range(mib))


def watch(process: int, *arguments: str) -> tuple[int, int]:
    """The MiB of `process` before curl runs with these arguments, and at most meanwhile."""
    samples = [resident(process)]
    with subprocess.Popen(["curl", "-fs", *arguments]) as curl:
        while curl.poll() is None:
            samples.append(resident(process))
            time.sleep(0.01)
    return samples[0], max(samples)


def resident(process: int) -> int:
    pages = int(Path(f"/proc/{process}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") >> 20


def speed(program: str, count: int) -> None:
    cases = ["plain", "file", "ZIP", "upload"]
    with compiled_emulator() as emulator:
        rounds = [[seconds(program, case, emulator) for case in cases] for _ in range(count)]
    for case, times in zip(cases, zip(*rounds, strict=True), strict=True):
        ratio = statistics.median(all[0] / it for all, it in zip(rounds, times, strict=True))
        row(case, f"{statistics.median(times):.2f} s", f"{ratio:.2f} of plain TCP")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", choices=["speed", "memory"])
    options = parser.parse_args()
    if options.only != "memory":
        speed(options.program, options.rounds)
    if options.only != "speed":
        for name, sizes in FOLDERS.items():
            row(name, "{} MiB before, {} at most".format(*memory(options.program, sizes)))
        for name, mib in UPLOADS.items():
            before, most = upload_memory(options.program, mib)
            row(f"an upload of {name}", f"{before} MiB before, {most} at most")


if __name__ == "__main__":
    main()
