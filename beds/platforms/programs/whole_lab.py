"""whole_lab.py PART: prints results that must be equal natively and in Pyodide."""

import hashlib
import json
import sys
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path

import peerglass as pg
from peerglass import course
from peerglass.playground import _pages
from peerglass.playground._worker import Worker
from peerglass.swarm import File

Results = Iterator[tuple[str, str]]


def digest(run: pg.Run | None) -> str:
    assert run is not None
    files = sorted(run.folder.glob("records*/*.parquet"))
    assert files
    return hashlib.sha256(b"".join(map(Path.read_bytes, files))).hexdigest()


def modules() -> Results:
    for module in course.modules():
        for demo in module.demos:
            yield f"{module.name} {demo.name}", digest(demo.play(module.scenario(demo.name)))
        report = module.run_bug()
        yield f"{module.name} bug", f"{report}\n{report.replay()}\n{digest(report.run)}"


def pages() -> Results:
    """Opens each module's page as the browser does."""
    worker = Worker()
    for page in list(_pages.included()):
        if page.kind == "module":
            reply = json.loads(worker.answer(json.dumps(asdict(page) | {"do": "preview"})))
            assert reply["verdict"] == "held" and reply["replay"], reply["text"]
            yield page.name, reply["text"]


def labs() -> Results:
    for file in sorted(Path("labs").glob("*.toml")):
        yield file.stem, digest(pg.Scenario.from_file(file).simulate())


class InOrder(pg.Swarm):
    def next_block(self, offered: list[int], file: File, cx: pg.Context) -> int:
        return min(offered)


def tools() -> Results:
    lookups = pg.Scenario(peers=20, duration="20 s", lookup=[{"count": 5, "at": "10 s"}])
    measures = {"ended": "lookups.ended"}
    experiment = pg.Experiment(lookups, measures=measures, sweep={"peers": [10, 20]}, runs=3)
    yield "experiment", str(experiment.run())
    yield "operations", str(lookups.simulate().operations)
    mutex = course.load("mutex")
    yield "check", str(mutex.check())
    yield "hunt", str(mutex.scenario().hunt(runs=100))
    yield "picture", mutex.run().replay().still().svg
    simulation = mutex.scenario().start()
    simulation.run_until(0.15)
    simulation.inject(pg.crash(0))
    simulation.step()
    yield "stepping", str(simulation.in_flight)
    yield "history", str(course.load("quorums").run())
    simulation = pg.Scenario(InOrder, peers=6, duration=60).start()
    simulation.run_for(20)
    fetch = simulation.peers[1].fetch(simulation.peers[0].share("film", size="4 MiB").wait())
    fetch.wait()
    yield "subclass", f"{fetch}\n{fetch.replay().still().svg}\n{digest(simulation.finish())}"


parts = {"modules": modules, "pages": pages, "labs": labs, "tools": tools}
print(json.dumps(dict(parts[sys.argv[1]]())))
