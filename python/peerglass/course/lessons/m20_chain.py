"""The servers form a chain. An update enters at the head and travels to the tail, which replies.
The tail also answers all queries. Whatever it has, every server has, so one server's answer is
linearizable and no failure can take it back.

Each server's history is a prefix of its predecessor's, which makes recovery simple. If the head or
the tail fails, its neighbour takes the role. If a middle server fails, its predecessor sends the
successor what went missing between them.

Watch `hist`. An update is dashed until the tail's acknowledgement has come back up the chain: these
updates are the paper's list Sent. Then p1 crashes, and the dashed part grows at the head until its
arrow bypasses p1.

The read during the outage returns an old value, although the head has newer ones. Which updates
does p0 send again afterwards, and why would it have been wrong to show them to that reader?
"""

import random
from collections.abc import Iterator
from itertools import pairwise

import peerglass as pg
from peerglass import history
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module
from peerglass.course._build import require_peers
from peerglass.course._search import Explore
from peerglass.course.chain import Client, Server
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import all_return, latency, on_links, requests, retold
from peerglass.course.lessons._story import Caption, moments, steps, tell


def update_propagation(world: pg.World) -> None:
    """Each server's history is a prefix of its predecessor's."""
    chain = [world.peers[int(server)] for server in getattr(world.peers[-1].state, "chain", ())]
    for before, after in pairwise(server for server in chain if server.up):
        longer, shorter = ([update.value for update in it.state.hist] for it in (before, after))
        assert longer[: len(shorter)] == shorter, f"{before} has {longer}, and {after} {shorter}"


def all_stable(world: pg.World) -> None:
    """In the end, each server of the chain has all updates, and knows that the tail has them."""
    servers = [world.peers[int(server)] for server in world.peers[-1].state.chain]
    for server in servers:
        assert server.state.hist == servers[0].state.hist, f"{server} lacks an update"
        assert server.state.stable == len(server.state.hist), f"{server} never empties Sent"


def chain(peers: int, commands: list[tuple[float, object]]) -> pg.Scenario:
    require_peers(peers, 2, "there is a server and a client")
    linearizable = history.linearizable(
        "register", translate=lambda it: None if it.call[0] == "failed" else it
    )
    return pg.Scenario(
        Server,
        title="Chain replication",
        peers=peers,
        classes={peers - 1: Client},
        asks=[pg.ask(peers - 1, command, at) for at, command in commands],
        invariants=[update_propagation, linearizable],
        model={"fifo": True, "permanent_crashes": True},
    )


def middle_crash(peers: int = 5) -> pg.Scenario:
    writes = [(0.1, ("write", "a")), (0.5, ("write", "b")), (0.65, ("write", "c"))]
    rest = [(0.8, "read"), (1, ("failed", 1)), (1.5, "read")]
    return chain(peers, [*writes, *rest]).but(faults=[pg.crash(1, at=0.57)])


def any_crash(peers: int = 5, seed: int = 1) -> pg.Scenario:
    """The servers take turns to crash, seed by seed, amid writes and reads."""
    require_peers(peers, 3, "the client needs a server that does not fail")
    server, at = seed % (peers - 1), random.Random(seed).randrange(300, 600) / 1000
    commands: list[tuple[float, object]] = [(at + 0.25, ("failed", server))]
    for turn in range(1, 7):
        commands += [(turn / 5, ("write", turn)), (turn / 5 + 0.1, "read")]
    return chain(peers, sorted(commands, key=lambda it: it[0])).but(
        faults=[pg.crash(server, at=at)], network=latency("10 ms", "90 ms")
    )


def small(peers: int, *commands: object) -> pg.Scenario:
    """The model checker tries each command at every moment after the one before."""
    return chain(peers, [*enumerate(commands, 1)]).but(at_rest=[all_return])


def head_fails(peers: int = 3) -> pg.Scenario:
    require_peers(peers, 3, "the client needs a server that does not fail")
    return small(peers, ("write", "a"), "read", ("failed", 0), "read")


def middle_fails(peers: int = 4) -> pg.Scenario:
    return small(peers, ("write", "a"), ("failed", 1), ("write", "b"))


def two_failures(seed: int = 1) -> pg.Scenario:
    """Two of four servers are removed: neighbours in either order, or the ends of the chain."""
    first, second = [(1, 2), (2, 1), (3, 0), (2, 3), (1, 0)][seed % 5]
    a, b, c = (("write", value) for value in "abc")
    scenario = small(5, a, ("failed", first), b, "read", c, ("failed", second), "read")
    return scenario.but(title="A chain with two failures", at_rest=[all_return, all_stable])


def slow_repair(seed: int = 1) -> pg.Scenario:
    """Neighbours crash in either order, and writes go on while the two repairs overlap."""
    first, second = (1, 2) if seed % 2 else (2, 1)
    commands: list[tuple[float, object]] = [(0.2, ("failed", first)), (0.35, ("failed", second))]
    commands += [(turn / 8, ("write", turn)) for turn in range(1, 7)]
    upstream = on_links(range(1, 4), [0], pg.delay("300 ms"))
    return chain(5, sorted(commands, key=lambda it: it[0])).but(
        title="A chain with overlapping repairs",
        faults=[pg.crash(first, at=0.15), pg.crash(second, at=0.32), upstream],
        at_rest=[all_stable],
    )


def lost_ack(seed: int = 1) -> pg.Scenario:
    """A middle server or the tail crashes before it has acknowledged the last update."""
    victim = 1 if seed % 2 else 3
    scenario = chain(5, [(0.1, ("write", "a")), (1, ("failed", victim))])
    return scenario.but(faults=[pg.crash(victim, at=0.28)], at_rest=[all_stable])


def messages(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    n = scenario["peers"] - 1
    write, read = (
        scenario.but(asks=[pg.ask(n, command)], faults=[]).simulate()
        for command in (("write", "a"), "read")
    )
    acks = sum(row["name"] == "Ack" for row in write.rows("kind == sent"))
    updates = write.count("kind == sent") - acks
    yield derived("messages until a write returns", updates, n + 1, "n+1")
    yield derived("acknowledgements up the chain", acks, n - 1, "n-1")
    yield derived("messages per read", read.count("kind == sent"), 2)


def view(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), captions(run), "network")


def captions(run: pg.Run) -> Iterator[Caption]:
    commits = steps(run, "commit")
    yield Caption(requests(run)[0].start, "An update enters at the head, and follows the arrows.")
    yield from retold(commits, "{}. Its acknowledgement travels back up the chain.", opens=True)
    crash = moments(run, "kind == down")[0]
    yield Caption(crash.time, f"p{crash.peer} crashes. Dashed updates may not be at the tail yet.")
    for read in [it for it in requests(run) if it.call == "read" and it.start > crash.time][:1]:
        if read.end is not None:
            yield Caption(read.end, f"A read returns {read.result!r}, from one server alone.")
    resend = steps(run, "resend")[0]
    text = f"Updates flow to the tail, which answers queries. To bypass p{crash.peer},"
    yield from retold([resend], text + " {} to its new successor.", opens=True)
    yield from retold([it for it in commits if it.seq > resend.seq][-1:], "The chain works: {}.")


class NoResend(Server):
    def resend(self, successor: pg.Peer, received: int, cx: pg.Context) -> None:
        pass


MODULE = Module(
    20,
    "chain",
    title="Chain replication",
    paper="van Renesse and Schneider 2004",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[Demo(middle_crash, view=view, figures=messages, check=Hunt(any_crash, seeds=4))],
    bugs=[
        Bug(
            "read-at-head",
            "the head answers queries, with updates that its failure can still undo",
            change={"parameters.reads_at": 0},
            search=Check(head_fails),
        ),
        Bug(
            "no-resend",
            "after a middle server fails, its predecessor forwards only new updates",
            change={"protocol": NoResend},
            search=Check(middle_fails),
        ),
    ],
    searches=[
        Hunt(lost_ack, seeds=2),
        Hunt(slow_repair, seeds=2),
        Explore(two_failures, runs=20, seeds=5),
    ],
)
