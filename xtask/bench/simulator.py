"""The time and memory of `sim` on labs/lookup.toml, unrecorded, and the time of `demo`.

Further programs, such as an earlier release, run in turns with the first. With `--packages`, the
folder that holds the Python package of each, it also measures `simulate()`, its first views and its
events a second, for lookups and for a swarm of 1,000 peers. Needs Linux.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
from contextlib import chdir
from pathlib import Path

from sharing import in_turns, run, summary

BENCH = Path(__file__).resolve().parent
LAB = BENCH.parents[1] / "labs/lookup.toml"

MOMENTS = {"lab.toml": (100, 10, 39, 65, 129), "swarm.toml": (25, 5, 17, 20.3, 21, 32)}
"""By scenario, a second at which its workload is under way, and then some of its other phases."""


def write_lab() -> None:
    """Writes `lab.toml` without the lab's expectations, which large networks miss."""
    lab, _ = LAB.read_text().split("[experiment]")
    Path("lab.toml").write_text(lab)


def write_swarm() -> None:
    """Writes `swarm.toml`, in which 999 peers download 8 MiB."""
    swarm, *_ = (BENCH / "thousand.toml").read_text().split("[[expect]]")
    for old, new in ("256 MiB", "8 MiB"), ("fetchers = 1000", "fetchers = 999"), ("240 s", "60 s"):
        swarm = swarm.replace(old, new)
    Path("swarm.toml").write_text(swarm)


def sim(program: str, peers: int, *words: str) -> list[str]:
    return [program, "sim", "../lab.toml", "--peers", str(peers), *words]


def messages(program: str, peers: int) -> int:
    """Versions may send different numbers of messages, so each reports its own."""
    run(sim(program, peers, "--json"))
    report = json.loads(Path("log").read_text().splitlines()[-1])
    return sum(it["sent"] for it in report["messages"].values())


def unrecorded(programs: list[str], peers: int, rounds: int) -> None:
    sent = {program: messages(program, peers) for program in programs}
    cases = [(program, threads) for program in programs for threads in ("1", "2")]
    results = in_turns([sim(it, peers, "--threads", threads) for it, threads in cases], rounds)
    print(f"sim, {peers:,} peers")
    for (program, threads), runs in zip(cases, results, strict=True):
        rate = sent[program] / statistics.median(it.seconds for it in runs)
        one_thread = results[cases.index((program, "1"))]
        print(f"  {program} --threads {threads}: {summary(runs, one_thread)}")
        print(f"    {rate:,.0f} messages a second, {max(it.peak_mib for it in runs):.0f} MiB")


def first_view(package: str, file: str) -> dict[str, float]:
    command = [sys.executable, str(BENCH / "first_view.py"), file, *map(str, MOMENTS[file])]
    return json.loads(subprocess.check_output(command, env=os.environ | {"PYTHONPATH": package}))


def on_demand(packages: list[str], rounds: int) -> None:
    write_swarm()
    first_rates: dict[str, float] = {}
    for file in MOMENTS:
        turns = [[first_view(package, file) for package in packages] for _ in range(rounds)]
        print(f"{file}, 1,000 peers")
        for package, runs in zip(packages, zip(*turns, strict=True), strict=True):
            rate = statistics.median(it["events"] / it["off"] for it in runs)
            share = rate / first_rates.setdefault(package, rate)
            cost = statistics.median(it["simulate()"] / it["off"] for it in runs)
            print(f"  {package}")
            print(f"    {rate:,.0f} events a second, {share:.2f} times those of lookups")
            print(f'    simulate() takes {cost:.2f} times as long as capture="off"')
            for name in [name for name in runs[0] if name not in ("events", "off")]:
                print(f"    {name}: {statistics.median(it[name] for it in runs):.2f} s")


def demo(programs: list[str], rounds: int) -> None:
    results = in_turns([[program, "demo"] for program in programs], rounds)
    print("demo")
    for program, runs in zip(programs, results, strict=True):
        print(f"  {program}: {summary(runs, results[0])}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="+", type=os.path.abspath)
    parser.add_argument("--packages", nargs="+", type=os.path.abspath, default=[])
    parser.add_argument("--peers", nargs="+", type=int, default=[1000, 10_000])
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        os.environ["XDG_CONFIG_HOME"] = os.getcwd()  # the user's settings must not apply
        write_lab()
        if options.packages:
            on_demand(options.packages, options.rounds)
        for peers in options.peers:
            unrecorded(options.programs, peers, options.rounds)
        demo(options.programs, options.rounds)


if __name__ == "__main__":
    main()
