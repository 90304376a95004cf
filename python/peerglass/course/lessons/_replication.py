"""What the lessons on replication share."""

from typing import Any

import peerglass as pg
from peerglass import history
from peerglass.protocol import Law

_PROMISES = {
    "linearizable": "Each operation takes effect at one instant between its call and its return.",
    "sequential": "One order of all operations explains the results, and keeps each client's own.",
    "read-your-writes": "No client reads a value that one of its own writes has replaced.",
    "snapshot-isolation": "Each cycle of dependencies has two anti-dependencies in a row.",
    "serializable": "The dependencies between committed transactions have no cycle.",
}


def promise(model: str, level: str, **options: Any) -> Law:
    """Returns the invariant of `peerglass.history`, with the sentence that reports print."""
    law = history.invariant(model, level, **options)
    law.__doc__ = _PROMISES[level]
    return law


def events(world: pg.World, name: str) -> list[pg.Event]:
    """Returns the events of one name, peer by peer."""
    return [event for peer in world.peers for event in peer.events if event.name == name]


def seed_of(run: pg.Run) -> int:
    return int(run.header["seed"])


def final(scenario: pg.Scenario, run: pg.Run) -> pg.World:
    """Simulates a scenario with the seed of `run` and without laws, and returns its last state."""
    worlds: list[pg.World] = []

    def keep(world: pg.World) -> None:
        worlds.append(world)

    quiet = scenario.but(laws=[], at_rest=[keep], simulate_at_rest=True, every_event=False)
    quiet.simulate(seed_of(run), capture="off")
    return worlds[-1]


def latency(low: str, high: str) -> dict[str, Any]:
    """Returns a network on which each message has a delay of its own."""
    return {"latency": {"kind": "uniform", "min": low, "max": high}, "spread": "per-packet"}
