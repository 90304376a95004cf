"""A primary orders the writes, and acknowledges each only when all backups have it. That costs a
round trip, and lets any backup take over. In `failover`, follow a write, its updates and their
acknowledgements. Watch `log`: an entry is dashed at the primary until the last backup has answered.
The client repeats the write that the crash interrupted.

A timeout cannot tell a crashed primary from a slow one. A lease makes the doubt harmless: the right
to act ends by itself, and the holder's countdown ends before the grantor's. But a process can be
paused between checking its lease and acting on it. So each lease has a larger fencing token than
the last, and the storage rejects older ones.

In `failover`, which write is under way when p0 crashes, and who acknowledges it in the end?

In `paused-holder`, p2 is frozen while it holds the lease, and writes when it wakes up. At no moment
are two leases in force. Who stops that write, and by comparing which two numbers?
"""

import random
from collections.abc import Iterator

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module, Script
from peerglass.course._build import require_peers
from peerglass.course._search import Explore
from peerglass.course.leases import GRANTOR, STORAGE, Grant, Grantor, Holder, Storage
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import all_return, emits, events, latency, retold, size
from peerglass.course.lessons._story import Caption, moments, steps, tell
from peerglass.course.primary_backup import Client, Server


def no_acknowledged_write_lost(world: pg.World) -> None:
    """The primary of the newest view has every write that was acknowledged."""
    for event in events(world, "acknowledged"):
        primary = world.peers[int(world.peers[-1].state.view[0])]
        assert not primary.up or event.entry in primary.state.log, (
            f"{event.entry[1]!r} was acknowledged, but the primary {primary} does not have it"
        )


def all_acknowledged(world: pg.World) -> None:
    """In the end, every write is acknowledged."""
    client = world.peers[-1]  # once it has crashed, it has no state here
    assert not (client.up and client.state.pending), "a write still waits"


def one_holder(world: pg.World) -> None:
    """At most one peer has a lease that has not expired."""
    holders = [peer for peer in world.peers[2:] if peer.up and peer.state.expiry > world.now]
    assert len(holders) <= 1, f"{holders} all hold the lease"


def no_stale_write(world: pg.World) -> None:
    """No holder overwrites what a later holder has written."""
    tokens = [write.token for write in getattr(world.peers[STORAGE].state, "writes", ())]
    assert tokens == sorted(tokens), f"the storage has accepted the tokens {tokens}"


def small(peers: int = 4) -> pg.Scenario:
    """Two writes, and a failover. The checker tries it at every moment."""
    require_peers(peers, 3, "there is a primary, a backup and a client")
    client = peers - 1
    asks = [pg.ask(client, ("write", "a"), 0.1), pg.ask(client, ("write", "b"), 0.4)]
    return pg.Scenario(
        Server,
        title="Primary-backup replication",
        peers=peers,
        classes={client: Client},
        asks=[*asks, pg.ask(client, ("failed", 0), 0.8)],
        invariants=[no_acknowledged_write_lost],
        at_rest=[all_acknowledged],
        model={"fifo": True, "permanent_crashes": True},
    )


def failover(peers: int = 4) -> pg.Scenario:
    """The primary crashes before it hears that the backups have the second write."""
    return small(peers).but(faults=[pg.crash(0, at=0.52)])


def two_failovers(seed: int = 1) -> pg.Scenario:
    """Of three to five servers, two are removed amid overlapping writes."""
    peers, (first, second) = size(seed, 4, 6), [(0, 1), (1, 0), (0, 2), (2, 1)][seed % 4]
    commands = [("write", "a"), ("write", "b"), ("failed", first), ("write", "c")]
    commands += [("failed", second), ("write", "d")]
    return small(peers).but(
        title="Primary-backup replication with two failures",
        asks=[pg.ask(peers - 1, command) for command in commands],
        invariants=[no_acknowledged_write_lost, applied_once],
        at_rest=[all_return, emits("acknowledged")],
    )


def two_crashes(seed: int = 1) -> pg.Scenario:
    """A server that is only removed still answers, so a client need not turn away from it."""
    rng, victims = random.Random(seed), (0, 1) if seed % 2 else (2, 0)
    asks = [pg.ask(3, ("write", turn), 0.2 * turn) for turn in range(1, 6)]
    crashes = [(server, rng.randrange(200, 800) / 1000) for server in victims]
    return small().but(
        title="Primary-backup replication with two crashes",
        asks=[*asks, *(pg.ask(3, ("failed", server), at + 0.15) for server, at in crashes)],
        faults=[pg.crash(server, at=at) for server, at in crashes],
        network=latency("10 ms", "200 ms"),
    )


def applied_once(world: pg.World) -> None:
    """No log holds a write twice."""
    for peer in world.peers[:-1]:
        assert len(set(peer.state.log)) == len(peer.state.log), f"{peer} has {peer.state.log}"


def leases(peers: int = 4) -> pg.Scenario:
    return pg.Scenario(
        Holder,
        title="Leases and fencing tokens",
        peers=peers,
        classes={GRANTOR: Grantor, STORAGE: Storage},
        asks=[pg.ask(peer, f"p{peer}", 0.1 * peer) for peer in range(2, peers)],
        invariants=[one_holder, no_stale_write],
    )


def paused_holder(peers: int = 4, pause: float = 2) -> pg.Scenario:
    require_peers(peers, 3, "there is a grantor, a storage and a holder")
    return leases(peers).but(faults=[pg.freeze(2, at=0.5, until=0.5 + pause)])


def any_pause(peers: int = 4, seed: int = 1) -> pg.Scenario:
    return paused_holder(peers, 0.4 * seed)


def contended(peers: int = 6) -> pg.Scenario:
    return leases(peers).but(network=latency("1 ms", "300 ms"))


def restarts(peers: int = 4) -> pg.Scenario:
    """The grantor and the storage restart during the first lease and before the late write."""
    crashes = [pg.crash(GRANTOR, at=0.3, back=0.35), pg.crash(STORAGE, at=2.3, back=2.35)]
    scenario = paused_holder(peers)
    return scenario.but(title="Leases with restarts", faults=[*scenario["fault"], *crashes])


def last_holder_writes(run: pg.Run) -> None:
    """Each lease has its own token, and the storage accepts the write with the largest."""
    tokens = [call.result for call in run.history if call.end is not None]
    assert len(set(tokens)) == len(tokens), f"the holders have the tokens {tokens}"
    accepted = [write.token for write in run.states[STORAGE].writes]
    assert not tokens or max(tokens) in accepted, f"the storage accepts {accepted} of {tokens}"


def two_values() -> pg.Scenario:
    asks = [pg.ask(2, "a", 0.1), pg.ask(2, "b", 0.15)]
    return leases(3).but(title="Two writes under one lease", asks=asks)


def none_fenced(run: pg.Run) -> None:
    """The storage accepts every write of the only holder."""
    values = [write.value for write in run.states[STORAGE].writes]
    assert len(values) == len(run.history), f"the storage accepts only {values}"


def many_values(seed: int = 1) -> pg.Scenario:
    """Commands come in every role, and some grants are too late to use."""
    rng = random.Random(seed)
    asks = [pg.ask(2 + turn % 2, turn, rng.randrange(100, 6000) / 1000) for turn in range(12)]
    return leases().but(
        title="Leases for many writes",
        asks=asks,
        invariants=[one_holder, no_stale_write, writes_under_lease],
        network=latency("1 ms", "600 ms"),
        duration="60 s",
    )


def writes_under_lease(world: pg.World) -> None:
    """A holder that is never paused writes only while its lease is in force."""
    for time, peer, event in world.timeline:
        expiry = world.peers[int(peer)].state.expiry if event.name == "done" else time
        assert time <= expiry, f"{peer} writes at {time:.2f} s, with a lease until {expiry:.2f} s"


def written_once(run: pg.Run) -> None:
    """Each value is sent once, and after the last one no holder asks for the lease."""
    sent = [row["name"] for row in run.rows("kind == sent && peer >= 2")]
    writes, commands = sent.count("Write"), len(run.history)
    assert writes == commands, f"{writes} writes are sent for {commands} commands"
    assert sent[-1] == "Write", "an idle holder asks for the lease"


def per_write(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    client = scenario["peers"] - 1
    one = scenario.but(asks=[pg.ask(client, ("write", "a"))], faults=[]).simulate()
    theory = 2 + 2 * (client - 1)
    yield derived("messages per write", one.count("kind == sent"), theory, "2 + 2 * backups")


def view(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), captions(run), "space-time")


def captions(run: pg.Run) -> Iterator[Caption]:
    acks = steps(run, "acknowledge")
    yield from retold(steps(run, "order"), "The primary {}.")
    yield from retold(acks, "{}. A primary must wait until every backup has the write.", opens=True)
    for crash in moments(run, "kind == down")[:1]:
        yield Caption(crash.time, f"p{crash.peer} crashes. A write under way is not acknowledged.")
    for change in steps(run, "fail over")[:1]:
        yield from retold([change], "The client {}, and repeats its pending writes.")
        later = [it for it in steps(run, "written") if it.seq > change.seq]
        text = "After the failover, {}. A primary replies only when all its backups have the write."
        yield from retold(later, text, opens=True)


def lease_view(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), lease_captions(run), "space-time")


def lease_captions(run: pg.Run) -> Iterator[Caption]:
    grants = steps(run, "grant")
    yield from retold(grants, "{}.")
    yield from retold(grants[1:], "The first lease has expired, so {}.")
    yield from retold(steps(run, "accept"), "The storage {}.", opens=True)
    yield from retold(steps(run, "reject"), "The storage {}: it has seen a larger one.", opens=True)


class AcknowledgesAtOnce(Server):
    def stable(self) -> int:
        return len(self.log)


class NoFence(Storage):
    def is_fenced(self, token: int) -> bool:
        return False


class CountsFromReceipt(Holder):
    def expiry_of(self, grant: Grant, cx: pg.Context) -> float:
        return cx.now + grant.term


PAUSES = Hunt(any_pause, seeds=6)

MODULE = Module(
    19,
    "primary-backup",
    title="Primary-backup replication and leases",
    paper="Alsberg and Day 1976; Gray and Cheriton 1989",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(failover, view=view, figures=per_write, check=Check(small)),
        Demo(paused_holder, view=lease_view, check=PAUSES),
    ],
    bugs=[
        Bug(
            "early-ack",
            "the primary acknowledges a write before the backups have it",
            change={"protocol": AcknowledgesAtOnce},
            search=Check(small),
        ),
        Bug(
            "no-fencing",
            "the storage ignores the token, and so accepts the write of a holder that was paused",
            change={"classes": {GRANTOR: Grantor, STORAGE: NoFence}},
            search=PAUSES,
        ),
        Bug(
            "term-from-receipt",
            "a holder counts the term from when the grant arrives",
            change={"protocol": CountsFromReceipt},
            search=Hunt(contended, seeds=5),
        ),
    ],
    searches=[
        Hunt(two_crashes, seeds=2),
        Explore(two_failovers, runs=15, seeds=4),
        Hunt(many_values, seeds=3, after=[written_once]),
        Script(restarts, after=[last_holder_writes]),
        Script(two_values, after=[none_fenced]),
    ],
)
