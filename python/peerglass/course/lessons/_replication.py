"""What the lessons on replication share."""

from typing import Any

import peerglass as pg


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
