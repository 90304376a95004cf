"""Times one sender and many receivers, beside libtorrent.

Each host is a network namespace whose only link is link.c, with a limited uplink. A time runs from
the start of the first receiver until the last has the file, and counts only if all copies equal it.
Peerglass runs `share` and `get` without mDNS, and a receiver exits as it does by default. The peers
of libtorrent are started beforehand, know each other, and stay. Needs Linux, root, `ip` and `cc`.
"""

import argparse
import filecmp
import itertools
import json
import math
import os
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from star import Host, Shape, Star, compiled_emulator, line_with, star

MIB = 32
MIN_QUEUE_MS = 50
TORRENT = str(Path(__file__).with_name("torrent.py"))

# Starts the download of a host, and returns once it is complete.
Download = Callable[[int], object]


class Case(NamedTuple):
    receivers: int
    rtt_ms: int
    seconds_apart: int
    is_equal: bool

    def __str__(self) -> str:
        start = "apart" if self.seconds_apart else "together"
        return f"{self.receivers}-{self.rtt_ms}ms-{start}-{'equal' if self.is_equal else 'unequal'}"

    def uplinks(self) -> list[float]:
        """In Mbit/s, the sender's first. At higher rates, two processor cores are the limit."""
        mbit = 20 if self.receivers <= 12 else 4
        others = [mbit] if self.is_equal else [mbit / 4, mbit * 2]
        return [mbit, *itertools.islice(itertools.cycle(others), self.receivers)]

    def one_copy_seconds(self) -> float:
        """The lower bound, unless a late start is later: the receivers' uplinks would suffice."""
        return (MIB << 20) * 8 / (self.uplinks()[0] * 1e6)


CASES = [Case(*it) for it in itertools.product([4, 12, 30], [1, 50], [0, 1], [True, False])]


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


def measure(case: Case, emulator: Path, start: Callable[[Star, ExitStack], Download]) -> str:
    """Returns the seconds, the copies that the sender has sent, and the excess of all bytes.

    The copies include packets that the queue of the sender's uplink has dropped.
    """
    shape = Shape(case.rtt_ms, 0, [(up, math.inf) for up in case.uplinks()], MIN_QUEUE_MS)
    with star(shape, emulator) as network, ExitStack() as stack:
        sender, *receivers = network.hosts
        (sender.home / "data").write_bytes(os.urandom(MIB << 20))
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
            sys.exit(f"{case}: a copy differs from the file")
    return f"{seconds:.1f} | {copies:.1f} | {received / len(receivers) - 1:.0%}"


def counter(host: Host, number: int, name: str) -> float:
    """Returns a byte counter of the host's link, in copies of the file."""
    return int(host.run("cat", f"/sys/class/net/tun{number}/statistics/{name}")) / (MIB << 20)


def main() -> None:
    cases = {str(case): case for case in CASES}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("python", type=os.path.abspath, help="an interpreter with libtorrent")
    parser.add_argument("--cases", nargs="+", choices=cases, default=list(cases), metavar="NAME")
    asked = parser.parse_args()
    columns = [f"{name}, s | copies | excess" for name in ("Peerglass", "libtorrent")]
    print(f"| case | one copy, s | {' | '.join(columns)} |")
    with compiled_emulator() as emulator:
        for case in map(cases.__getitem__, asked.cases):
            ours = measure(case, emulator, lambda *it: peerglass(asked.program, *it))
            theirs = measure(case, emulator, lambda *it: libtorrent(asked.python, *it))
            print(f"| {case} | {case.one_copy_seconds():.1f} | {ours} | {theirs} |", flush=True)


if __name__ == "__main__":
    main()
