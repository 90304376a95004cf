"""package.py PROGRAM: how fast the installed Python package is, beside the command line."""

import statistics
import subprocess
import sys
import timeit
from pathlib import Path

import peerglass as pg

LAB = Path(__file__).parents[2] / "labs/first-look.toml"


@pg.message
class Ball:
    hits: int


class Tennis(pg.Protocol):
    def on_command(self, command: pg.Peer, cx: pg.Context) -> None:
        cx.send(command, Ball(0))

    def on_message(self, sender: pg.Peer, message: Ball, cx: pg.Context) -> None:
        cx.send(sender, Ball(message.hits + 1))


def handlers(peers: int) -> None:
    asks = [pg.ask(peer, pg.Peer(peer + 1)) for peer in range(0, peers, 2)]
    scenario = pg.Scenario(Tennis, peers=peers, asks=asks, duration=f"{200_000 // peers} s")
    calls = scenario.simulate(capture="off").summary["messages"]["Ball"]["delivered"]
    for capture in ["off", "full"]:
        took = timeit.repeat(lambda at=capture: scenario.simulate(capture=at), number=1, repeat=3)
        print(f"{peers} peers, capture {capture}: {calls / statistics.median(took):,.0f} calls/s")


def native() -> None:
    scenario = pg.Scenario.from_file(LAB)
    command = [sys.argv[1], "sim", LAB, "--threads", "1"]
    ratios = [
        timeit.timeit(lambda: scenario.simulate(capture="off"), number=1)
        / timeit.timeit(lambda: subprocess.run(command, check=True, capture_output=True), number=1)
        for _ in range(7)
    ]
    print(f"{LAB.name}: {statistics.median(ratios):.2f} times as long as by the command line")


def table() -> None:
    run = pg.Scenario.from_file(LAB).but(peers=3300).simulate()
    rows = len(run.records.to_pandas())
    for copy in [True, False]:
        took = timeit.repeat(lambda copy=copy: run.records.to_pandas(copy=copy), number=1, repeat=3)
        print(f"{rows:,} records into pandas, {copy=}: {statistics.median(took):.2f} s")


if __name__ == "__main__":
    handlers(100)
    handlers(10_000)
    native()
    table()
