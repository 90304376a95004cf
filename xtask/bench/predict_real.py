"""Runs a case of predict.py on real nodes, over QUIC on a private network.

Seeders are daemons (`node`, then `share --keep`). Receivers run `get CID`, which starts a node of
its own even beside a daemon. That node is a DHT client, which is given the addresses of the hosts
before it. It exits when it has the content.
"""

import filecmp
import json
import math
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from predict_cases import Case, Outcome, Record, measure, parse_records
from star import LIMIT_SECONDS, Shape, Star, address, line_with, star

MIN_QUEUE_MS = 50
COMMON = ["--json", "--network", "private", "--data-dir", "node"]
RECORD = ["--record", "records.jsonl", "--capture", "summary"]


def run(case: Case, content: Path, program: str, emulator: Path) -> Outcome:
    shape = Shape(case.rtt_ms, case.loss, case.links(), MIN_QUEUE_MS)
    with star(shape, emulator) as network, ExitStack() as stack:
        nodes = Nodes(case, program, network, stack)
        wire_bytes = nodes.transfer(content) if case.mib else nodes.join()
        nodes.stop()
        records = [nodes.records(host) for host in range(len(network.hosts))]
    outcome = measure(case, records)
    if outcome.seconds == math.inf:
        sys.exit(f"{case.name}: the records of the real nodes show no result")
    return outcome._replace(wire_bytes=wire_bytes)


class Nodes:
    """The processes of one run, by host."""

    def __init__(self, case: Case, program: str, network: Star, stack: ExitStack) -> None:
        self.case, self.program, self.network, self.stack = case, program, network, stack
        self.processes: list[subprocess.Popen[str]] = []
        # The address of each host; that of a daemon has its peer id.
        self.addresses: list[str] = []
        self.crashed_at_ns: dict[int, int] = {}

    def transfer(self, content: Path) -> int:
        """Runs the transfer, checks the copies, and returns the bytes on the wire."""
        seeders = len(self.case.seeders)
        self.start_daemons(seeders)
        share = [self.program, "share", *COMMON, "--keep", str(content)]
        shares = [host.run(*share) for host in self.network.hosts[:seeders]]
        cid = json.loads(shares[0].splitlines()[0])["cid"]
        self.settle()
        before = self.network.bytes_sent()
        for _ in self.case.receivers:
            self.start(self.addresses, "get", cid, "-o", "copy", "--control", "127.0.0.1:0")
        # The control port is there for this line: it appears as the fetch begins.
        line_with('"control"', self.processes[seeders])
        self.inject_faults()
        for process in self.processes[seeders:]:
            said, _ = process.communicate(timeout=LIMIT_SECONDS)
            if process.returncode:
                sys.exit(f"{self.case.name}: a real download failed: {said}")
        wire_bytes = self.network.bytes_sent() - before
        if not all(is_copy(content, host.home / "copy") for host in self.network.hosts[seeders:]):
            sys.exit(f"{self.case.name}: a copy differs from the content")
        return wire_bytes

    def join(self) -> int:
        """Lets the last host join through the one before it, and returns the bytes on the wire."""
        self.start_daemons(len(self.network.hosts) - 1)
        before = self.network.bytes_sent()
        self.start_daemon(self.addresses[-1:])
        self.settle()
        return self.network.bytes_sent() - before

    def start_daemons(self, count: int) -> None:
        for _ in range(count):
            self.start_daemon(self.addresses)
        self.settle()

    def start_daemon(self, contacts: list[str]) -> None:
        ready = line_with('"addresses"', self.start(contacts, "node"))
        self.addresses[-1] += f"/p2p/{json.loads(ready)['peer']}"

    def start(self, contacts: list[str], *words: str) -> "subprocess.Popen[str]":
        """Starts a node on the next host."""
        host = len(self.processes)
        listen = f"/ip4/{address(host)}/udp/4001/quic-v1"
        flags = [*COMMON, *RECORD, f"--listen={listen}", *(f"--bootstrap={it}" for it in contacts)]
        running = self.network.hosts[host].running(self.program, *words, *flags)
        self.processes.append(self.stack.enter_context(running))
        self.addresses.append(listen)
        return self.processes[-1]

    def settle(self) -> None:
        """Leaves time for the joins and announcements that no command waits for."""
        time.sleep(1 + 30 * self.case.rtt_ms / 1e3)

    def inject_faults(self) -> None:
        case, network, began = self.case, self.network, time.monotonic()
        faults = []
        if case.crash_at is not None:
            faults.append((case.crash_at, self.crash, len(case.seeders) - 1))
        if case.partition_at is not None:
            last = len(network.hosts) - 1
            faults.append((case.partition_at, network.cut, last))
            faults.append((case.partition_at + case.partition_for, network.heal, last))
        for at, fault, host in sorted(faults, key=lambda fault: fault[0]):
            time.sleep(max(0, began + at - time.monotonic()))
            fault(host)

    def crash(self, host: int) -> None:
        """SIGKILL would lose the node's records. Behind a cut link, its peers cannot tell."""
        self.network.cut(host)
        self.crashed_at_ns[host] = time.time_ns()
        self.processes[host].terminate()

    def stop(self) -> None:
        """Ends the nodes, which then write their last records."""
        for host, process in enumerate(self.processes):
            if host not in self.crashed_at_ns:
                process.terminate()
        for process in self.processes:
            process.wait(LIMIT_SECONDS)

    def records(self, host: int) -> list[Record]:
        text = (self.network.hosts[host].home / "records.jsonl").read_text()
        end = self.crashed_at_ns.get(host, time.time_ns())
        return [it for it in parse_records(text.splitlines()) if int(it["t_ns"]) <= end]


def is_copy(original: Path, copy: Path) -> bool:
    if original.is_dir():
        return all(is_copy(file, copy / file.name) for file in original.iterdir())
    return copy.is_file() and filecmp.cmp(original, copy, shallow=False)
