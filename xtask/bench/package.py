"""package.py PROGRAM: how fast the installed Python package is, beside the command line.

Each figure is a median of at least three runs. Needs pandas and pytest.
"""

import os
import statistics
import subprocess
import sys
import timeit
from pathlib import Path

import peerglass as pg

ROOT = Path(__file__).parents[2]
LAB = ROOT / "labs/first-look.toml"


@pg.message
class Ball:
    hits: int


class Tennis(pg.Protocol):
    def on_command(self, command: pg.Peer, cx: pg.Context) -> None:
        cx.send(command, Ball(0))

    def on_message(self, sender: pg.Peer, message: Ball, cx: pg.Context) -> None:
        cx.send(sender, Ball(message.hits + 1))


def tennis(peers: int) -> pg.Scenario:
    asks = [pg.ask(peer, pg.Peer(peer + 1)) for peer in range(0, peers, 2)]
    return pg.Scenario(Tennis, peers=peers, asks=asks, duration=f"{200_000 // peers} s")


def handlers(peers: int) -> None:
    scenario = tennis(peers)
    calls = scenario.simulate(capture="off").summary["messages"]["Ball"]["delivered"]
    for capture in ["off", "full"]:
        took = timeit.repeat(lambda at=capture: scenario.simulate(capture=at), number=1, repeat=3)
        print(f"{peers} peers, capture {capture}: {calls / statistics.median(took):,.0f} calls/s")


def seconds(*words: str | Path) -> float:
    """What the command line takes, as a whole process."""
    command = [sys.argv[1], *words]
    return timeit.timeit(lambda: subprocess.run(command, check=True, capture_output=True), number=1)


def native() -> None:
    scenario = pg.Scenario.from_file(LAB)
    ratios = [
        timeit.timeit(lambda: scenario.simulate(capture="off"), number=1)
        / seconds("sim", LAB, "--threads", "1")
        for _ in range(3)
    ]
    print(f"{LAB.name}: {statistics.median(ratios):.2f} times as long as by the command line")


def checker() -> None:
    os.environ["PEERGLASS_LONG"] = "1"  # the tests' Paxos then has its full size
    sys.path.append(str(ROOT / "python/tests"))
    from test_protocol import Paxos, agreement

    took = timeit.repeat(lambda: agreement(Paxos).check(max_faults=0), number=1, repeat=5)
    states = agreement(Paxos).check(max_faults=0).states
    print(f"Paxos in Python, {states:,} states: {statistics.median(took):.2f} s")
    raft = ["check", ROOT / "labs/leader.toml", "--states", "1000000"]
    print(f"Raft, a million states: {statistics.median(seconds(*raft) for _ in range(3)):.2f} s")


def table() -> None:
    run = pg.Scenario.from_file(LAB).but(peers=3300).simulate()
    _ = run.folder  # stores the records, so that no repeated simulation is timed
    rows = len(run.records.to_pandas())
    for copy in [True, False]:
        took = timeit.repeat(lambda copy=copy: run.records.to_pandas(copy=copy), number=1, repeat=3)
        print(f"{rows:,} records into pandas, {copy=}: {statistics.median(took):.2f} s")


if __name__ == "__main__":
    handlers(100)
    handlers(10_000)
    native()
    checker()
    table()
