"""Times `peerglass get` over long and lossy links, beside croc and a plain TCP copy.

Sender and receiver run in two network namespaces whose only link is link.c. A time runs from the
start of the receiver to its exit, and counts only if the copy equals the file. Needs Linux, root,
`ip` and `cc`.
"""

import argparse
import filecmp
import json
import math
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from star import Host, Shape, address, compiled_emulator, line_with, star

HERE = Path(__file__).resolve().parent
TCP = [sys.executable, str(HERE / "tcp.py")]
SENDER = address(0)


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


@contextmanager
def hosts(link: Link, emulator: Path) -> Iterator[tuple[Host, Host]]:
    """A sender that has the file `data`, and a receiver, joined by `link`."""
    # Unlimited downlinks leave one queue in each direction.
    with star(Shape(link.rtt_ms, link.loss, [(link.mbit, math.inf)] * 2), emulator) as network:
        sender, receiver = network.hosts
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
    with compiled_emulator() as emulator:
        bench = Bench(asked.program, asked.croc, emulator)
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
