"""What watching a run costs: recording it, and opening views of it.

Commands and calls that are compared run in turns. Needs Linux, and the Python package of the same
build as the program.
"""

import argparse
import os
import shutil
import statistics
import tempfile
import time
from collections.abc import Callable, Mapping
from contextlib import chdir
from functools import partial
from pathlib import Path
from unittest.mock import patch

import peerglass as pg
from package import tennis
from peerglass import course
from peerglass._records import memory
from sharing import QUIC, TCP, Run, get, run, sharing, summary
from simulator import sim, write_lab

Trial = Callable[[], Run]
View = Callable[[pg.Run], object]

# Peers join until 40 s, which is the busiest part, and look up keys from 70 s to 130 s.
MOMENTS = 30, 100
MESSAGES = 200_000
# A budget for each record of a run. It holds less than half of them, and none of the first moment.
CACHED_BYTES = 40


class Options(argparse.Namespace):
    program: str
    peers: list[int]
    receivers: list[int]
    rounds: int
    mib: int
    only: list[str]

    def rounds_for(self, peers: int) -> int:
        """A simulation of 10,000 peers takes seconds, so it is repeated less often."""
        return self.rounds if peers <= 1000 else min(self.rounds, 3)


def call(function: Callable[..., object], *arguments: object, **keywords: object) -> Run:
    """Times a call, without the destruction of its result."""
    began = time.perf_counter()
    _result = function(*arguments, **keywords)
    return Run(time.perf_counter() - began, peak_mib=0)


def compare(title: str, trials: Mapping[str, Trial], rounds: int) -> None:
    """Runs the trials in turns, and prints their times."""
    turns = [[trial() for trial in trials.values()] for _ in range(rounds)]
    results = [list(runs) for runs in zip(*turns, strict=True)]
    print(title)
    for name, runs in zip(trials, results, strict=True):
        print(f"  {name}: {summary(runs, results[0])}")


def median_ms(trial: Trial, rounds: int = 3) -> str:
    return f"{1000 * statistics.median(trial().seconds for _ in range(rounds)):,.0f} ms"


def scenario(peers: int) -> pg.Scenario:
    return pg.Scenario.from_file("lab.toml").but(peers=peers)


def store(program: str, peers: int) -> Run:
    shutil.rmtree(f"run{peers}", ignore_errors=True)
    return run(sim(program, peers, "--out", f"../run{peers}"))


def stored(program: str, peers: int) -> Path:
    folder = Path(f"run{peers}").absolute()
    if not folder.exists():
        store(program, peers)
    return folder


def operation(peers: int) -> str:
    """The join of a peer in the busiest part of the run."""
    return f"p{peers * 3 // 4}:kad#1"


def views(peers: int) -> dict[str, View]:
    """Each view includes what is computed only on first use."""
    found: dict[str, View] = {}
    for at in MOMENTS:
        found[f"frame at {at} s, picture"] = lambda it, t=at: it.replay(t, t + 1).at(t).svg
        found[f"frame at {at} s, states"] = lambda it, t=at: it.replay(t, t + 1).at(t).states
        found[f"topology at {at} s"] = lambda it, t=at: it.topology(t)
    return found | {
        "operation, text": lambda it: str(it.operation(operation(peers))),
        "operation, steps": lambda it: it.operation(operation(peers)).steps,
        "operation, replay": lambda it: it.replay(operation=operation(peers)),
        "why": lambda it: it.why(len(it) // 2),
    }


def simulate(options: Options) -> None:
    for peers in options.peers:
        trial = partial(call, scenario(peers).simulate)
        trials = {'capture="off"': partial(trial, capture="off"), "default": trial}
        compare(f"simulate(), {peers:,} peers", trials, options.rounds_for(peers))


def on_demand(options: Options) -> None:
    firsts = f"frame at {MOMENTS[1]} s, picture", f"topology at {MOMENTS[0]} s", "operation, text"
    for peers in options.peers:
        print(f"on demand, {peers:,} peers")
        for name in firsts:
            print(f"  first {name}: {median_ms(partial(first, peers, views(peers)[name]))}")
        runs = [scenario(peers).simulate() for _ in range(3)]
        records = max(map(len, runs))  # computes every record
        for name, view in views(peers).items():
            seconds = statistics.median(call(view, it).seconds for it in runs)
            print(f"  later {name}: {1000 * seconds:,.0f} ms")
        evicted(peers, records)


def first(peers: int, view: View) -> Run:
    """A first view may simulate the run again, so each gets a new run."""
    return call(view, scenario(peers).simulate())


def evicted(peers: int, records: int) -> None:
    """Times a frame after the later records of the run have displaced its own from the cache."""
    name = f"frame at {MOMENTS[0]} s, picture"

    def trial() -> Run:
        it = scenario(peers).simulate()
        len(it)  # computes every record
        return call(views(peers)[name], it)

    budget = min(memory.budget(), records * CACHED_BYTES)
    with patch.object(memory, "budget", return_value=budget):
        print(f"  evicted {name}, with a budget of {budget / 1e6:,.0f} MB: {median_ms(trial)}")


def everything(options: Options) -> None:
    """Counts by a field, which reads the contents of every record and keeps none."""

    def count(it: pg.Run) -> int:
        return it.count("fields.hops > 2")

    for peers in options.peers:
        trials = {
            "stored": partial(call, count, pg.open(stored(options.program, peers))),
            "on demand": partial(first, peers, count),
        }
        compare(f"reading everything, {peers:,} peers", trials, options.rounds_for(peers))


def recording(options: Options) -> None:
    for peers in options.peers:
        trials = {
            "unrecorded": partial(run, sim(options.program, peers)),
            "--out": partial(store, options.program, peers),
        }
        compare(f"sim, {peers:,} peers", trials, options.rounds_for(peers))
        size = sum(it.stat().st_size for it in stored(options.program, peers).rglob("*"))
        print(f"  on disk: {size / 1e6:,.0f} MB")


def python_protocol(options: Options) -> None:
    """Raft's `@shows` method runs only when recording, whereas its invariants always run."""
    raft = course.load("raft").scenario().but(duration="60 s")
    scenarios = {
        "a Python protocol whose handler only replies": tennis(100).but(duration="200 s"),
        "the course's Raft": raft,
        "the course's Raft without invariants": raft.but(laws=[]),
    }
    for title, it in scenarios.items():
        trials = {level: partial(call, it.simulate, capture=level) for level in ("off", "full")}
        compare(f"{title}, by capture", trials, options.rounds)


def cpu_time(function: Callable[..., object], **keywords: object) -> Run:
    """Like `call`, in the CPU time of all threads."""
    began = time.process_time()
    _result = function(**keywords)
    return Run(time.process_time() - began, peak_mib=0)


def swarm(protocol: type[pg.Swarm], receivers: int, size: str = "8 MiB") -> pg.Scenario:
    lab = pg.Scenario(protocol, peers=receivers + 1, duration=120, network={"up": "20 Mbit/s"})
    content = {"name": "f", "size": size, "publishers": 1, "publish_at": 15, "fetch_at": 20}
    return lab.but(join={"within": 10}, content=[content | {"fetchers": receivers}])


def own_classes(options: Options) -> None:
    """The package's classes record on demand, and a user's subclass records at once."""
    lookups = pg.Scenario(pg.Kademlia, peers=80, duration=60, join={"within": 30})
    scenarios = {
        pg.Kademlia: lookups.but(lookup=[{"count": 80, "at": 40}]),
        pg.Swarm: swarm(pg.Swarm, 30),
        pg.BitTorrent: swarm(pg.BitTorrent, 12, "4 MiB"),
    }
    for cls, it in scenarios.items():
        subclass = type("Mine", (cls,), {"evict": lambda *_: None})
        trials = {
            'capture="off"': partial(cpu_time, it.simulate, capture="off"),
            "default": partial(cpu_time, it.simulate),
            "a subclass": partial(cpu_time, it.but(protocol=subclass).simulate),
        }
        compare(f"pg.{cls.__name__}, CPU time", trials, options.rounds)


def swarm_sizes(options: Options) -> None:
    def download(receivers: int) -> None:
        [content] = swarm(pg.Swarm, receivers).simulate().summary["contents"]
        assert content["whole"] == receivers, content

    trials = {f"{it:,}": partial(cpu_time, download, receivers=it) for it in options.receivers}
    compare("pg.Swarm, CPU time by receivers", trials, options.rounds)


def stored_views(options: Options) -> None:
    for peers in options.peers:
        commands = [f"trace {operation(peers)}"]
        for at in MOMENTS:
            commands += [f"inspect --as frame --start {at}s --end {at + 1}s --at {at}s"]
            commands += [f"topology --at {at}s"]
        folder = stored(options.program, peers)
        print(f"stored, {peers:,} peers")
        for command in commands:
            verb, *words = command.split()
            trial = partial(run, [options.program, verb, str(folder), *words])
            print(f"  peerglass {command}: {median_ms(trial)}")
        for name, view in views(peers).items():
            print(f"  {name}: {median_ms(partial(call, view, pg.open(folder)))}")


def replay(options: Options) -> None:
    """The longest replay that is allowed, from the start of a run of 1,000 peers."""
    folder = stored(options.program, min(1000, max(options.peers)))
    it = pg.open(folder)
    *_, last = it.rows("kind == sent", MESSAGES)
    end = f"{int(last['t_ns']) - 1}ns"
    print(f"a replay of {len(it.replay(end=end).messages):,} messages")
    print(f"  run.replay: {median_ms(partial(call, it.replay, end=end))}")
    command = [options.program, "inspect", str(folder), "--as", "replay", "--end", end]
    print(f"  peerglass inspect --as replay: {median_ms(partial(run, command))}")


def transfer(options: Options) -> None:
    with open("big", "wb") as file:
        file.writelines(os.urandom(1 << 20) for _ in range(options.mib))
    for listen in TCP, QUIC:
        share = partial(sharing, options.program, "--json", "big", listen=listen)
        with share() as plain, share("--record", tempfile.mkdtemp(dir=".")) as recorded:
            commands = {
                "unrecorded": get(options.program, plain.field("ticket")),
                "both record": get(options.program, recorded.field("ticket"), "--record", "run"),
            }
            trials = {name: partial(run, command) for name, command in commands.items()}
            compare(f"{options.mib} MiB from {listen}", trials, options.rounds)


SECTIONS = {
    "simulate": simulate,
    "demand": on_demand,
    "recording": recording,
    "python": python_protocol,
    "classes": own_classes,
    "receivers": swarm_sizes,
    "stored": stored_views,
    "replay": replay,
    "everything": everything,
    "transfer": transfer,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--only", nargs="+", choices=SECTIONS, default=list(SECTIONS))
    parser.add_argument("--peers", nargs="+", type=int, default=[100, 1000, 10_000])
    parser.add_argument("--receivers", nargs="+", type=int, default=[30, 100])
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--mib", type=int, default=256, help="the size of the transfer")
    options = parser.parse_args(namespace=Options())
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        os.environ["XDG_CONFIG_HOME"] = os.getcwd()  # the user's settings must not apply
        write_lab()
        for name in options.only:
            SECTIONS[name](options)


if __name__ == "__main__":
    main()
