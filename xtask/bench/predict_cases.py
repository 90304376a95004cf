"""The cases of predict.py, and the one measurement that both of its sides take from records."""

import json
import math
import random
import tomllib
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

Record = dict[str, Any]


class Case(NamedTuple):
    """Hosts on a star: first the seeders, then the receivers. Rates are in Mbit/s.

    Receivers start together, knowing all hosts before them, and fetch the content by its CID.
    """

    name: str
    # The size of the content. Without content, the last host joins the DHT through one other.
    mib: float
    # The uplink of each seeder, and the downlink of each receiver.
    seeders: Sequence[float] = (20,)
    receivers: Sequence[float] = (20,)
    # The rate of their other direction. A seeder's is at least that of its uplink.
    mbit: float = 20
    rtt_ms: float = 50
    # The fraction of packets that are lost, in each direction.
    loss: float = 0
    # More than one make a folder of equal files.
    files: int = 1
    # Seconds into the transfer at which the last seeder crashes.
    crash_at: float | None = None
    # Seconds into the transfer at which the last receiver is cut off, and for how long.
    partition_at: float | None = None
    partition_for: float = 3

    def links(self) -> list[tuple[float, float]]:
        """The uplink and the downlink of each host."""
        seeders = [(up, max(up, self.mbit)) for up in self.seeders]
        return seeders + [(self.mbit, down) for down in self.receivers]

    def write_content(self, path: Path) -> None:
        rng, size = random.Random(1), int(self.mib * 2**20 / self.files)
        for file in [path] if self.files == 1 else [path / str(i) for i in range(self.files)]:
            file.parent.mkdir(exist_ok=True)
            file.write_bytes(rng.randbytes(size))


CASES = [
    Case("rtt-1", 24, rtt_ms=1),
    Case("rtt-50", 24),
    Case("rtt-200", 24, rtt_ms=200),
    Case("slow-link", 3, seeders=[2]),
    Case("loss-0.5", 24, loss=0.005),
    Case("loss-2", 24, loss=0.02),
    Case("seeders-2", 24, seeders=[8] * 2),
    Case("seeders-4", 24, seeders=[4] * 4),
    Case("unequal-seeders", 24, seeders=[12, 4, 2]),
    Case("receivers-4", 8, receivers=[20] * 4),
    Case("receivers-12", 3, receivers=[20] * 12),
    Case("seeders-2-receivers-4", 8, seeders=[10] * 2, receivers=[20] * 4),
    Case("swarm-4", 32, receivers=[100] * 4),
    Case("swarm-12", 32, seeders=[10], receivers=[100] * 12, mbit=10),
    Case("swarm-rtt-1", 32, receivers=[100] * 6, rtt_ms=1),
    Case("swarm-slow-uplinks", 8, receivers=[20] * 3, mbit=1),
    Case("swarm-far-lossy", 3, receivers=[20] * 3, rtt_ms=150, loss=0.01),
    Case("swarm-asymmetric", 16, receivers=[20] * 5, mbit=8, rtt_ms=80, loss=0.005),
    Case("slow-receiver", 8, receivers=[20, 4]),
    Case("small-files", 8, seeders=[8], files=500),
    Case("crash", 16, seeders=[10] * 2, crash_at=3),
    Case("partition", 24, partition_at=4),
    Case("join-200", 0, seeders=[20] * 11, rtt_ms=200),
]


def read_cases(path: str) -> list[Case]:
    """Reads a TOML file of `[[case]]` tables, whose keys are the fields of `Case`."""
    return [Case(**table) for table in tomllib.loads(Path(path).read_text())["case"]]


class Outcome(NamedTuple):
    """What a run took. The values are infinite if a receiver did not finish."""

    seconds: float
    # The protocol messages that all hosts sent in that time, with their frames and blocks.
    bytes: float
    # Real runs only: IP packets since the receivers were launched; for a join, also just after it.
    wire_bytes: float = 0


def parse_records(lines: Iterable[str]) -> list[Record]:
    """Parses JSON Lines, without the header."""
    return [record for record in map(json.loads, lines) if "t_ns" in record]


def measure(case: Case, hosts: Sequence[list[Record]]) -> Outcome:
    """Measures from the first receiver's command to the last one's result, given each host's
    records. These leave out starting a process and flushing the copy, which are not simulated."""
    command, event = ("fetch", "fetched") if case.mib else ("join", "joined")
    receivers = hosts[len(case.seeders) :] if case.mib else hosts[-1:]
    start = min(first_time(records, "command", command) for records in receivers)
    end = max(first_time(records, "event", event) for records in receivers)
    if end == math.inf:
        return Outcome(math.inf, math.inf)
    sent = [record for records in hosts for record in records if record["kind"] == "sent"]
    size = sum(record["bytes"] for record in sent if start <= int(record["t_ns"]) <= end)
    return Outcome((end - start) / 1e9, size)


def first_time(records: list[Record], kind: str, name: str) -> float:
    times = (int(it["t_ns"]) for it in records if it["kind"] == kind and it["name"] == name)
    return min(times, default=math.inf)
