"""What people who share wait for, as whole commands on loopback.

Further programs, such as an earlier release, run in turns with the first. Needs Linux.
"""

import argparse
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, chdir, contextmanager, nullcontext
from pathlib import Path
from typing import IO, NamedTuple

TCP, QUIC = "/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/udp/0/quic-v1"
SECTIONS = ["large", "small", "senders"]


class Run(NamedTuple):
    seconds: float
    peak_mib: float


class Sender(NamedTuple):
    pid: int
    home: str
    output: IO[bytes]

    def field(self, name: str) -> str:
        """A field of the next line that `--json` prints."""
        return next(json.loads(line) for line in self.output if line.startswith(b"{"))[name]

    def peak_mib(self) -> float:
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) / 1024


@contextmanager
def sharing(program: str, *words: str, listen: str = TCP) -> Iterator[Sender]:
    home = tempfile.mkdtemp(dir=".")
    command = [program, "share", "--network", "private", "--listen", listen, "--data-dir", home]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen([*command, *words], **pipes) as process:
        try:
            assert process.stdout
            yield Sender(process.pid, home, process.stdout)
        finally:
            process.kill()


def run(command: list[str]) -> Run:
    """Times a command in a new folder, where it writes `it`."""
    folder = Path(tempfile.mkdtemp(dir="."))
    os.sync()
    began = time.perf_counter()
    with open("log", "wb") as log:
        process = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log)
    _, process.returncode, usage = os.wait4(process.pid, 0)
    seconds = time.perf_counter() - began
    if process.returncode:
        sys.exit(f"`{' '.join(command)}` failed: {Path('log').read_text()}")
    # Folders stay: ext4 creates files several times slower just after a mass deletion.
    if (folder / "it").is_file():
        (folder / "it").unlink()
    return Run(seconds, usage.ru_maxrss / 1024)


def in_turns(commands: list[list[str]], rounds: int) -> list[list[Run]]:
    """The runs of each command."""
    turns = [[run(command) for command in commands] for _ in range(rounds)]
    return [list(runs) for runs in zip(*turns, strict=True)]


def summary(runs: list[Run], baseline: list[Run]) -> str:
    """The median and range of the times, and the median of their ratios to `baseline`."""
    times = [it.seconds for it in runs]
    ratio = statistics.median(time / it.seconds for time, it in zip(times, baseline, strict=True))
    spread = f"{min(times):.2f} to {max(times):.2f}"
    return f"{statistics.median(times):.2f} s ({spread}), {ratio:.2f} times the first"


def get(program: str, *words: str) -> list[str]:
    return [program, "get", "--network", "private", "--data-dir", "home", "-o", "it", *words]


def large_file(programs: list[str], rounds: int) -> None:
    with open("big", "wb") as file:
        file.writelines(os.urandom(1 << 20) for _ in range(512))
    for listen in TCP, QUIC:
        with ExitStack() as stack:
            share = [sharing(it, "--json", "big", listen=listen) for it in programs]
            senders = dict(zip(programs, map(stack.enter_context, share), strict=True))
            commands = [get(it, sender.field("ticket")) for it, sender in senders.items()]
            results = in_turns(commands, rounds)
            print(f"512 MiB from {listen}")
            for (program, sender), runs in zip(senders.items(), results, strict=True):
                peaks = f"{sender.peak_mib():.0f} and {max(it.peak_mib for it in runs):.0f} MiB"
                print(f"  {program}: {summary(runs, results[0])}; sender and receiver {peaks}")


def small_files(programs: list[str], rounds: int) -> None:
    Path("many").mkdir()
    for number in range(10_000):
        Path(f"many/{number}").write_bytes(os.urandom(1000))
    commands = {"cp and sync": ["sh", "-c", "cp -r ../many it && sync -f it"]}
    with ExitStack() as stack:
        for program in programs:
            sender = stack.enter_context(sharing(program, "--json", "many"))
            commands[program] = get(program, sender.field("ticket"))
        results = in_turns(list(commands.values()), rounds)
    print("10,000 files of 1 KB")
    for name, runs in zip(commands, results, strict=True):
        print(f"  {name}: {summary(runs, results[0])}")


def four_senders(program: str, rounds: int, *rates: int) -> None:
    Path("film").write_bytes(os.urandom(60_000_000))
    with ExitStack() as stack:
        peers = []
        for rate in rates:
            sender = stack.enter_context(sharing(program, "--json", "--up", str(rate), "film"))
            cid = sender.field("cid")
            status = [program, "status", "--json", "--data-dir", sender.home]
            peers += ["--bootstrap", json.loads(subprocess.check_output(status))["addresses"][0]]
        seconds = statistics.median(run(get(program, cid, *peers)).seconds for _ in range(rounds))
        print(f"senders at {rates} bytes a second: {60 / seconds:.2f} MB/s")


def code_of_a_large_file(program: str, rounds: int) -> None:
    with open("large", "wb") as file:
        file.truncate(10**10)
    times = []
    for _ in range(rounds):
        began = time.perf_counter()
        with sharing(program, "large") as sender:
            next(line for line in sender.output if b"the code is" in line)
            times.append(time.perf_counter() - began)
    print(f"the code for 10 GB: {statistics.median(times):.2f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="+", type=os.path.abspath)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--only", nargs="+", choices=SECTIONS, default=SECTIONS)
    parser.add_argument(
        "--keep", action="store_true", help="leave the files: deleting them can take minutes"
    )
    options = parser.parse_args()
    programs, rounds = options.programs, options.rounds
    scratch = nullcontext(tempfile.mkdtemp()) if options.keep else tempfile.TemporaryDirectory()
    with scratch as folder, chdir(folder):
        if options.keep:
            print(f"the files stay in {folder}")
        os.environ["XDG_CONFIG_HOME"] = os.getcwd()  # the user's settings must not apply
        if "large" in options.only:
            large_file(programs, rounds)
            code_of_a_large_file(programs[0], rounds)
        if "small" in options.only:
            small_files(programs, rounds)
        if "senders" in options.only:
            four_senders(programs[0], rounds, *[1_000_000] * 4)
            four_senders(programs[0], rounds, *[1_000_000] * 3, 100_000)


if __name__ == "__main__":
    main()
