"""Times one sender and many receivers, beside libtorrent.

Each host is a network namespace whose only link is link.c, with a limited uplink. A time runs from
the start of the first receiver until the last has the file, and counts only if all copies equal it.
Peerglass runs `share` and `get` without mDNS, and a receiver exits as it does by default. In the
cases with slow receivers it also runs with receivers that cannot reach each other, so that the
sender serves all alone. The peers of libtorrent are started beforehand, know each other, and stay.
Needs Linux, root, `ip` and `cc`.
"""

import argparse
import filecmp
import itertools
import json
import math
import os
import statistics
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

from star import Host, Shape, Star, address, compiled_emulator, line_with, star

MIN_QUEUE_MS = 50
TORRENT = str(Path(__file__).with_name("torrent.py"))

# Starts the download of a host, and returns once it is complete.
Download = Callable[[int], object]


class Case(NamedTuple):
    """Rates are in Mbit/s."""

    name: str
    # The sender's first.
    uplinks: list[float]
    rtt_ms: int = 50
    seconds_apart: int = 0
    downlink: float = math.inf
    mib: int = 32

    def one_copy_seconds(self) -> float:
        """A lower bound: the file crosses the sender's uplink, and each receiver's downlink."""
        return (self.mib << 20) * 8 / (min(self.uplinks[0], self.downlink) * 1e6)


def class_case(receivers: int, rtt_ms: int, seconds_apart: int, is_equal: bool) -> Case:
    # At higher rates, two processor cores are the limit.
    mbit = 20 if receivers <= 16 else 4
    others = itertools.cycle([mbit] if is_equal else [mbit / 4, mbit * 2])
    start = "apart" if seconds_apart else "together"
    name = f"{receivers}-{rtt_ms}ms-{start}-{'equal' if is_equal else 'unequal'}"
    return Case(name, [mbit, *itertools.islice(others, receivers)], rtt_ms, seconds_apart)


SLOW_RECEIVERS = [
    Case("slow-uplinks", [20, *[0.5] * 4], downlink=100, mib=16),
    Case("slow-downlinks", [100, *[20] * 4], downlink=20),
]
CASES = [
    *(class_case(*it) for it in itertools.product([4, 12, 30], [1, 50], [0, 1], [True, False])),
    class_case(16, 50, 0, True),
    Case("8-50ms-3s-apart", [20] * 9, seconds_apart=3),
    *SLOW_RECEIVERS,
]


class Result(NamedTuple):
    seconds: float
    # The copies that the sender has sent, with the packets that its uplink's queue has dropped.
    copies: float
    # The bytes that the receivers got beyond one copy each, as a fraction.
    excess: float


def peerglass(program: str, network: Star, stack: ExitStack) -> Download:
    flags = ["--json", "--network", "private"]
    sender = stack.enter_context(network.hosts[0].running(program, "share", *flags, "data"))
    ticket = json.loads(line_with('"ticket"', sender))["ticket"]
    # A full pipe would hold up the sender.
    ThreadPoolExecutor(1).submit(list, sender.stdout or [])

    def download(host: int) -> str:
        get = network.hosts[host].running(program, "get", *flags, ticket, "-o", "data")
        return line_with('"bytes_received"', stack.enter_context(get))

    return download


def sender_alone(program: str, network: Star, stack: ExitStack) -> Download:
    for number, host in enumerate(network.hosts[1:], 1):
        for other in set(range(1, len(network.hosts))) - {number}:
            host.run("ip", "route", "add", "unreachable", address(other))
    return peerglass(program, network, stack)


def libtorrent(python: str, network: Star, stack: ExitStack) -> Download:
    torrent = str(network.hosts[0].home / "data.torrent")
    peers = [
        stack.enter_context(host.running(python, TORRENT, str(number), torrent))
        for number, host in enumerate(network.hosts)
    ]
    for number, peer in enumerate(peers):
        line_with("ready" if number else "complete", peer)

    def download(host: int) -> str:
        print(file=peers[host].stdin, flush=True)
        return line_with("complete", peers[host])

    return download


def measure(case: Case, emulator: Path, start: Callable[[Star, ExitStack], Download]) -> Result:
    links = [(case.uplinks[0], math.inf), *((up, case.downlink) for up in case.uplinks[1:])]
    shape, size = Shape(case.rtt_ms, 0, links, MIN_QUEUE_MS), case.mib << 20
    with star(shape, emulator) as network, ExitStack() as stack:
        sender, *receivers = network.hosts
        (sender.home / "data").write_bytes(os.urandom(size))
        download, began = start(network, stack), time.monotonic()

        def in_turn(index: int) -> None:
            time.sleep(index * case.seconds_apart)
            download(1 + index)

        with ThreadPoolExecutor(len(receivers)) as pool:
            list(pool.map(in_turn, range(len(receivers))))
        seconds = time.monotonic() - began
        copies = counter(sender, 0, "tx_bytes")
        received = sum(counter(host, 1 + i, "rx_bytes") for i, host in enumerate(receivers))
        if not all(filecmp.cmp(sender.home / "data", it.home / "data", False) for it in receivers):
            sys.exit(f"{case.name}: a copy differs from the file")
    return Result(seconds, copies / size, received / size / len(receivers) - 1)


def counter(host: Host, number: int, name: str) -> int:
    return int(host.run("cat", f"/sys/class/net/tun{number}/statistics/{name}"))


def main() -> None:
    cases = {case.name: case for case in CASES}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("python", type=os.path.abspath, help="an interpreter with libtorrent")
    parser.add_argument("--beside", type=os.path.abspath, metavar="PROGRAM", help="another build")
    parser.add_argument("--cases", nargs="+", choices=cases, default=list(cases), metavar="NAME")
    parser.add_argument("--rounds", type=int, default=1, help="runs of each program, in turns")
    asked = parser.parse_args()
    print("| case | one copy, s | program | s | copies | excess |")
    with compiled_emulator() as emulator:
        for case in map(cases.__getitem__, asked.cases):
            programs = {"Peerglass": partial(peerglass, asked.program)}
            if asked.beside:
                programs["other build"] = partial(peerglass, asked.beside)
            if case in SLOW_RECEIVERS:
                programs["sender alone"] = partial(sender_alone, asked.program)
            programs["libtorrent"] = partial(libtorrent, asked.python)
            rounds = [
                [measure(case, emulator, start) for start in programs.values()]
                for _ in range(asked.rounds)
            ]
            for name, results in zip(programs, zip(*rounds, strict=True), strict=True):
                seconds, copies, excess = map(statistics.median, zip(*results, strict=True))
                figures = f"{seconds:.1f} | {copies:.1f} | {excess:.0%}"
                bound = case.one_copy_seconds()
                print(f"| {case.name} | {bound:.1f} | {name} | {figures} |", flush=True)


if __name__ == "__main__":
    main()
