"""Replicas drift apart when they miss writes. Anti-entropy repairs them in the background: two
replicas find their differences, and each keeps the newer version. To avoid sending all data, they
compare Merkle trees from the root down. Equal hashes rule out a whole subtree, so one difference
among 2^h leaves costs 2h + 1 comparisons.

A deletion must be a write too. Its tombstone, shown as †, has a version, and so wins against the
old value at another replica.

Watch the two trees: an exchange highlights the nodes whose hashes differ. Node 1 is the root, and
node i has the children 2i and 2i + 1. The first exchange copies all keys to p1. Then p1 deletes one
key, which changes one path of hashes, and the second exchange follows that path down. The third
finds equal roots.

Which nodes does the second exchange compare, and how many keys does it never look at?
"""

import math
import random
from collections.abc import Iterator
from functools import partial
from typing import Any

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module, Script
from peerglass.course.anti_entropy import Replica
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import emits, retold, seed_of
from peerglass.course.lessons._story import Caption, rows, steps, tell
from peerglass.keys import Fault

TRIALS = 10
SYNC = ("sync", pg.Peer(1))


def deletions_last(world: pg.World) -> None:
    """A replica that has deleted a key never holds an older value of it again."""
    for peer in world.peers:
        for event in peer.events:
            if event.name == "delete" and event.key in peer.state.store:
                version, value = peer.state.store[event.key]
                assert version >= event.version, f"{event.key}={value} is back at {peer}"


def convergence(world: pg.World) -> None:
    """After the last exchange, the replicas hold the same entries."""
    first, second = (peer.state.store for peer in world.peers[:2])
    assert first == second, f"p0 has {first}, and p1 has {second}"


def pair(asks: list[pg.Ask], height: int) -> pg.Scenario:
    return pg.Scenario(
        Replica,
        title="Anti-entropy with Merkle trees",
        peers=2,
        asks=asks,
        parameters={"height": height},
        invariants=[deletions_last],
        at_rest=[convergence],
    )


def repair(height: int = 3) -> pg.Scenario:
    asks = [
        pg.ask(0, ("put", key, value), 0.01 * (key + 1)) for key, value in enumerate("abcdefgh")
    ]
    asks += [pg.ask(0, SYNC, 0.1), pg.ask(1, ("delete", 5), 1)]
    return pair([*asks, pg.ask(0, SYNC, 1.1), pg.ask(0, SYNC, 2)], height)


def small(height: int = 1) -> pg.Scenario:
    commands = [("put", 0, "a"), SYNC, ("delete", 0), SYNC]
    return pair([pg.ask(0, command, turn + 1) for turn, command in enumerate(commands)], height)


def overlapping() -> pg.Scenario:
    """A write during an exchange may miss it, so the replicas can end with a difference."""
    asks = [pg.ask(1, ("put", 0, "a")), pg.ask(0, SYNC), pg.ask(0, ("put", 1, "b"))]
    title = "A write during an exchange"
    return pair(asks, 1).but(title=title, invariants=[distinct_roots], at_rest=[])


def distinct_roots(world: pg.World) -> None:
    """Replicas with different entries have different roots, or no exchange would repair them."""
    first, second = (peer.state for peer in world.peers[:2])
    if world.peers[0].up and world.peers[1].up and first.store != second.store:
        assert first.hash(1) != second.hash(1), f"{first.store} and {second.store} have one root"


def in_rounds(seed: int = 1) -> pg.Scenario:
    """In each round both replicas write, one of them restarts, and they synchronize."""
    rng, asks, faults = random.Random(seed), list[pg.Ask](), list[Fault]()
    for turn in range(1, 5):
        for place, key in enumerate(rng.sample(range(6), 4)):
            command = rng.choice([("put", key, turn), ("put", key, turn), ("delete", key)])
            asks.append(pg.ask(rng.randrange(2), command, turn + place / 100))
        faults.append(pg.crash(rng.randrange(2), at=turn + 0.1, back=turn + 0.2))
        asks.append(pg.ask(turn % 2, ("sync", pg.Peer(1 - turn % 2)), turn + 0.3))
    return pair(asks, 2).but(title="Anti-entropy in rounds", faults=faults)


def last_write_wins(run: pg.Run) -> None:
    """A write that follows an exchange replaces all that came before it."""
    writes = (call.call for call in run.history if call.call[0] != "sync")
    last = {key: value[0] if value else None for _, key, *value in writes}
    held = {key: value for key, (_, value) in run.states[0].store.items()}
    wrong = sorted(key for key in last if held.get(key) != last[key])
    assert not wrong, f"the keys {wrong} do not have their last values"


def stops_at_root(run: pg.Run) -> None:
    """The last exchange, between equal replicas, sends no entries and descends no further."""
    *_, last = run.rows("kind == command")
    sent = run.count(f"kind == sent && seq > {last['seq']}")
    assert sent <= 2, f"equal replicas exchange {sent} messages"


def comparisons(scenario: pg.Scenario, height: int, rounds: list[list[int]]) -> float:
    """Returns the mean cost of an exchange. Before each, p0 writes the keys of one round."""
    asks: list[pg.Ask] = []
    for turn, keys in enumerate(rounds):
        asks += [pg.ask(0, ("put", key, turn), 2 * turn + 1) for key in keys]
        asks.append(pg.ask(0, SYNC, 2 * turn + 1.5))
    many = scenario.but({"parameters.height": height}, asks=asks, invariants=[])
    replicas = many.simulate(capture="off").states.values()
    return sum(replica.comparisons for replica in replicas) / len(rounds)


def expected(height: int, differences: int) -> float:
    """The root is compared, and both children of every inner node with a difference below it."""
    return 1 + 2 * sum(2**level * (1 - (1 - 2**-level) ** differences) for level in range(height))


def figures(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    h = scenario["parameters.height"]
    yield derived(
        "comparisons for one difference", comparisons(scenario, h, [[0]]), 2 * h + 1, "2h+1"
    )
    rng = random.Random(seed_of(run))
    measured = comparisons(scenario, 10, [rng.choices(range(1024), k=10) for _ in range(TRIALS)])
    error = 4 * 8 / math.sqrt(TRIALS)  # one exchange has a standard deviation of about 8
    name = "comparisons for 10 random differences in 1,024 leaves"
    yield derived(name, measured, expected(10, 10), tolerance=error)


def view(run: pg.Run) -> pg.Replay:
    """Neither replica remembers where the trees differ. The picture does, until one changes."""
    replay = run.replay()
    nodes, changes = rows(replay, "drawings", kind="graph_node"), steps(run, "write", "repair")
    for step in steps(run, "descend"):
        differ = [str(node) for node in step.fields.get("differ", ())]
        shown = {(it["name"], it["part"]): it for it in nodes if it["start"] <= step.time}
        draw = partial(highlight, [it for it in shown.values() if it["part"] in differ])
        end = min((it.time for it in changes if it.time > step.time), default=None)
        replay = replay.with_drawing(draw, start=step.time, end=end)
    return tell(replay, captions(run), "graph")


def highlight(nodes: list[dict[str, Any]], show: pg.Show) -> None:
    for node in nodes:
        show.graph_node(node["name"], node["part"], node["value"]["label"], highlighted=True)


def captions(run: pg.Run) -> Iterator[Caption]:
    yield from retold(steps(run, "sync"), "{}. A node is the hash of all that is below it.")
    deletion = steps(run, "delete")[0]
    text = f"p{deletion.peer} deletes key {deletion.fields['key']}"
    yield Caption(deletion.time, f"{text}, which changes the hashes from its leaf to the root.")
    repaired, *_ = [it for it in steps(run, "repair") if it.seq > deletion.seq]
    path = [it for it in steps(run, "descend") if deletion.seq < it.seq < repaired.seq]
    count = sum(len(it.fields["compared"]) for it in path)
    descent = f"The replicas descend only where hashes differ, and find it in {count} comparisons."
    yield Caption(path[-1].time, f"{text} (†). {descent}", opens=True)
    yield from retold([repaired], "{}.")
    for stop in steps(run, "stop")[-1:]:
        yield Caption(stop.time, "The hashes are equal, so the exchange ends without any entries.")


class NoTombstone(Replica):
    def delete(self, key: int, version: tuple[int, int]) -> None:
        self.store.pop(key, None)


MODULE = Module(
    22,
    "anti-entropy",
    title="Anti-entropy and Merkle trees",
    paper="DeCandia et al. 2007",
    lesson=__doc__ or "",
    demos=[Demo(repair, view=view, figures=figures, check=Check(small))],
    bugs=[
        Bug(
            "no-tombstone",
            "a deletion removes the entry, and the next exchange brings it back",
            change={"protocol": NoTombstone},
            search=Check(small),
        )
    ],
    searches=[
        Script(repair, after=[emits("delete"), stops_at_root]),
        Hunt(in_rounds, seeds=5, after=[last_write_wins]),
        Check(overlapping),
    ],
)
