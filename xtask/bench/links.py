"""Times `peerglass get` over long and lossy links, beside croc and a plain TCP copy.

Sender and receiver run in two network namespaces whose only link is link.c. A time runs from the
start of the receiver to its exit, and counts only if the copy equals the file. Needs Linux, root,
`ip` and `cc`.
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
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
TCP = [sys.executable, str(HERE / "tcp.py")]
SENDER, RECEIVER = "10.77.0.1", "10.77.0.2"
LIMIT_SECONDS = 180


class Link(NamedTuple):
    rtt_ms: int
    mbit: int
    loss: float
    mib: int
    # The congestion controller of the sender's system. The plain copy always has BBR, the best.
    tcp: str = "bbr"

    def __str__(self) -> str:
        loss = f"{self.loss * 100:g} % loss" if self.loss else "no loss"
        return f"{self.rtt_ms} ms, {self.mbit} Mbit/s, {loss} | {self.tcp} | {self.mib} MiB"


LINKS = {
    "clean": Link(50, 200, 0, 128),
    "lossy": Link(50, 100, 0.005, 32),
    "wifi": Link(5, 300, 0.01, 64),
    "reno": Link(50, 100, 0.005, 16, "reno"),
    "far": Link(150, 200, 0, 128),
    "far-lossy": Link(150, 200, 0.005, 128),
}
# A TCP flow has these links to itself for two seconds before the transfer starts.
SHARED = {"shared": Link(50, 50, 0, 64), "shared-near": Link(5, 100, 0, 64)}
LISTEN = {
    "default": [],
    "quic": ["--listen", f"/ip4/{SENDER}/udp/0/quic-v1"],
    "tcp": ["--listen", f"/ip4/{SENDER}/tcp/0"],
}
CASES = ["plain", *LISTEN, "croc"]


class Host(NamedTuple):
    """A network namespace, and the directory that is its home."""

    name: str
    home: Path

    def command(self, *words: str) -> list[str]:
        variables = [f"HOME={self.home}", f"XDG_DATA_HOME={self.home}", "CROC_SECRET=bench-code"]
        variables.append(f"XDG_CONFIG_HOME={self.home}")
        return ["ip", "netns", "exec", self.name, "env", "-C", str(self.home), *variables, *words]

    def run(self, *words: str) -> None:
        command = self.command(*words)
        ended = subprocess.run(command, input=b"", capture_output=True, timeout=LIMIT_SECONDS)
        if ended.returncode:
            sys.exit(f"`{' '.join(words)}` failed: {ended.stderr.decode(errors='replace')}")

    @contextmanager
    def running(self, *words: str) -> Iterator["subprocess.Popen[str]"]:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen(self.command(*words), text=True, **pipes) as process:
            try:
                yield process
            finally:
                process.kill()


def line_with(text: str, process: "subprocess.Popen[str]") -> str:
    said = ""
    for line in process.stdout or []:
        if text in line:
            return line
        said += line
    sys.exit(f"{process.args} ended before it printed {text!r}: {said}")


@contextmanager
def hosts(link: Link, emulator: Path) -> Iterator[tuple[Host, Host]]:
    """A sender that has the file `data`, and a receiver, joined by `link`."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        sender, receiver = (Host(f"bench-{end}-{os.getpid()}", folder / end) for end in "ab")
        for host in sender, receiver:
            host.home.mkdir()
            subprocess.run(["ip", "netns", "add", host.name], check=True)
            stack.callback(subprocess.run, ["ip", "netns", "delete", host.name])
        shape = map(str, [link.rtt_ms / 2, link.mbit, link.loss])
        line_with("ready", stack.enter_context(sender.running(str(emulator), "a", "b", *shape)))
        sender.run("ip", "link", "set", "dev", "b", "netns", receiver.name)
        for host, device, address in (sender, "a", SENDER), (receiver, "b", RECEIVER):
            host.run("ip", "address", "add", f"{address}/24", "dev", device)
            host.run("ip", "link", "set", "dev", device, "up", "txqueuelen", "10000")
            host.run("ip", "link", "set", "dev", "lo", "up")
        sender.run("sysctl", "-w", f"net.ipv4.tcp_congestion_control={link.tcp}")
        with open(sender.home / "data", "wb") as file:
            file.writelines(os.urandom(1 << 20) for _ in range(link.mib))
        yield sender, receiver


class Bench(NamedTuple):
    program: str
    croc: str
    emulator: Path

    @contextmanager
    def offered(self, case: str, sender: Host) -> Iterator[list[str]]:
        """Runs the sender of a case, and gives the command that fetches from it."""
        if case == "plain":
            with sender.running(*TCP, "send", SENDER, "bbr", "data") as process:
                line_with("ready", process)
                yield [*TCP, "copy", SENDER, "data"]
        elif case == "croc":
            relay = ["--ignore-stdin", "--relay", f"{SENDER}:9009"]
            send = [self.croc, *relay, "--local", "--no-compress", "send", "data"]
            with sender.running(*send) as process:
                line_with("Code is", process)
                # It prints the code before its relay listens.
                time.sleep(1)
                yield [self.croc, *relay, "--yes", "--ip", f"{SENDER}:9009"]
        else:
            share = [self.program, "share", "--json", "--network", "private", *LISTEN[case]]
            with sender.running(*share, "data") as process:
                ticket = json.loads(line_with('"ticket"', process))["ticket"]
                yield [self.program, "get", "--network", "private", ticket, "-o", "data"]

    def seconds(self, link: Link, case: str) -> float:
        with hosts(link, self.emulator) as (sender, receiver), self.offered(case, sender) as fetch:
            return timed(fetch, sender, receiver)

    def shares(self, link: Link, controller: str) -> tuple[float, float]:
        """The parts of the link that a competing TCP flow and the transfer get."""
        with ExitStack() as stack:
            sender, receiver = stack.enter_context(hosts(link, self.emulator))
            fetch = stack.enter_context(self.offered("default", sender))
            line_with(
                "ready", stack.enter_context(sender.running(*TCP, "send", SENDER, controller))
            )
            counter = stack.enter_context(receiver.running(*TCP, "count", SENDER))
            time.sleep(2)
            before = received(counter)
            capacity = timed(fetch, sender, receiver) * link.mbit * 1e6 / 8
            return (received(counter) - before) / capacity, (link.mib << 20) / capacity


def received(counter: "subprocess.Popen[str]") -> int:
    print(file=counter.stdin, flush=True)
    return int(line_with("\n", counter))


def timed(fetch: list[str], sender: Host, receiver: Host) -> float:
    began = time.perf_counter()
    receiver.run(*fetch)
    seconds = time.perf_counter() - began
    if not filecmp.cmp(sender.home / "data", receiver.home / "data", shallow=False):
        sys.exit(f"the copy that {fetch[0]} made differs from the file")
    return seconds


def row(*cells: object) -> None:
    print("|", " | ".join(map(str, cells)), "|", flush=True)


def header(*cells: str) -> None:
    print()
    row("link", "sender's TCP", "file", *cells)
    print("|---" * (len(cells) + 3) + "|")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("croc", type=os.path.abspath)
    names = [*LINKS, *SHARED]
    parser.add_argument("--links", nargs="+", choices=names, default=names)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=CASES)
    parser.add_argument("--rounds", type=int, default=3, help="times are the median of these")
    asked = parser.parse_args()
    if sys.platform != "linux" or os.geteuid() != 0:
        sys.exit("this benchmark makes network namespaces: run it on Linux, as root")
    with tempfile.TemporaryDirectory() as folder:
        bench = Bench(asked.program, asked.croc, Path(folder, "link"))
        subprocess.run(["cc", "-O2", "-o", bench.emulator, HERE / "link.c"], check=True)
        if links := [LINKS[name] for name in asked.links if name in LINKS]:
            header(*asked.cases)
        for link in links:
            rounds = [[bench.seconds(link, c) for c in asked.cases] for _ in range(asked.rounds)]
            row(link, *(f"{statistics.median(times):.2f}" for times in zip(*rounds, strict=True)))
        if links := [SHARED[name] for name in asked.links if name in SHARED]:
            header("share of the TCP flow", "share of the transfer")
        for link in links:
            for controller in "reno", "cubic":
                shares = bench.shares(link, controller)
                row(str(link._replace(tcp=controller)), *(f"{share:.0%}" for share in shares))


if __name__ == "__main__":
    main()
