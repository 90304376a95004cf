"""A NAT drops packets that its host has not asked for, so two hosts behind NATs cannot simply call
each other. A public server tells each the other's endpoint, and both send. The first probe may die
at the far NAT, but it has opened a hole in the near one.

This needs a NAT that uses the same public port for every destination. A symmetric NAT takes a new
port for each, so the endpoint that the server saw is useless. A full-cone or restricted NAT on the
other side still admits the probe, and its host answers to the new port. A port-restricted or
symmetric one does not, and the server must relay.

Watch the probes, and the box of each NAT, which has its public address and its holes. In `punch`
both NATs are port-restricted, and in `relay` that of p2 is symmetric. The parameters `a` and `b`
choose others.

In `punch`, one probe is dropped and the next, in the other direction, gets through. What did the
dropped one achieve?
"""

from collections.abc import Iterator
from functools import partial
from itertools import groupby, permutations, product, zip_longest
from typing import Any

import peerglass as pg
from peerglass._scenario.resolved import resolve
from peerglass.course import Bug, Demo, Figure, Hunt, Module
from peerglass.course._search import SCENARIOS, Explore
from peerglass.course.hole_punching import Client, S, Server
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import events
from peerglass.course.lessons._story import MOST_MARKS, Caption, moments, rows, steps, tell

KINDS = ("full-cone", "restricted", "port-restricted", "symmetric")
PAIRS = list(product(KINDS, repeat=2))

# Records have no addresses, so the picture assigns some, from the ranges for documentation.
PUBLIC = {S: "192.0.2.1", 1: "198.51.100.1", 2: "203.0.113.2"}
PRIVATE = {1: "10.0.0.1:4321", 2: "10.1.1.3:4321"}
GRAPH = "two hosts behind NATs"


def can_punch(a: str, b: str) -> bool:
    return {a, b} not in ({"symmetric"}, {"symmetric", "port-restricted"})


def connected(world: pg.World) -> None:
    """In the end, the caller is connected, directly or through the relay."""
    assert world.peers[1].state.sessions.get(2) in ("direct", "relayed"), "p1 has no session"


def punch(a: str = "port-restricted", b: str = "port-restricted") -> pg.Scenario:
    """p1 calls p2, which is further from the server and so starts later."""

    def direct_if_possible(world: pg.World) -> None:
        """Only a symmetric NAT that faces a symmetric or port-restricted one needs the relay."""
        is_relayed = any(event.result == "relayed" for event in events(world, "done"))
        assert not (is_relayed and can_punch(a, b)), f"a {a} and a {b} NAT use the relay"

    nats: Any = [{"kind": a, "who": {"peers": [1]}}, {"kind": b, "who": {"peers": [2]}}]
    return pg.Scenario(
        Client,
        title=f"Hole punching: {a} NAT to {b} NAT",
        peers=3,
        classes={S: Server},
        nat=nats,
        asks=[pg.ask(1, "register", 0.1), pg.ask(2, "register", 0.1), pg.ask(1, pg.Peer(2), 0.3)],
        faults=[pg.delay("80 ms", senders=S, receivers=2)],
        invariants=[direct_if_possible],
        at_rest=[connected],
    )


def relay(a: str = "port-restricted", b: str = "symmetric") -> pg.Scenario:
    return punch(a, b)


def any_pair(seed: int = 1) -> pg.Scenario:
    return punch(*PAIRS[(seed - 1) % len(PAIRS)])


def many_calls() -> pg.Scenario:
    """A random search has no NATs. A call may come before the other side has registered."""
    asks = [pg.ask(peer, "register") for peer in (1, 2, 3)]
    asks += [pg.ask(peer, pg.Peer(other)) for peer, other in [(1, 2), (1, 3), (1, 2), (3, 1)]]
    return punch().but(
        title="Hole punching among three clients",
        peers=4,
        asks=asks,
        invariants=[introduced],
        at_rest=[],
    )


def introduced(world: pg.World) -> None:
    """A call returns only after an introduction, and only to a client that has registered."""
    for call in [it for it in world.history if it.call != "register" and it.end is not None]:
        is_known = call.call in world.peers[int(call.peer)].state.sessions
        is_registered = call.call in world.peers[S].state.clients
        assert is_known and is_registered, f"the call of {call.peer} to {call.call} returns"


def figures(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    relayed = 0
    for a, b in PAIRS:
        pair = scenario.but({"nat.0.kind": a, "nat.1.kind": b}, invariants=[])
        relayed += pair.simulate(capture="off").states[1].sessions[2] == "relayed"
    yield derived("of 16 pairs of NATs, those that need the relay", relayed, 3)


class OneSided(Client):
    def punch(self, other: pg.Peer, cx: pg.Context) -> None:
        if self.asks:
            super().punch(other, cx)


def captions(run: pg.Run, replay: pg.Replay) -> Iterator[Caption]:
    for it in steps(run, "register")[:1]:
        yield Caption(it.time, "Each client registers, which opens its NAT for the server.")
    for it in steps(run, "introduce")[:1]:
        yield Caption(it.time, "The server tells each client the other's public endpoint.")
    for lost in rows(replay, "messages", type="Probe", reason="filtered")[:1]:
        a, b = lost["from"], lost["to"]
        yield Caption(lost["end"], f"p{b}'s NAT drops the probe: it has no hole for that endpoint.")
        for back in rows(replay, "messages", type="Probe", fate="received", to=a)[:1]:
            yield Caption(
                (back["start"] + back["end"]) / 2,
                f"p{a}'s probe was dropped at p{b}'s NAT, but it opened a hole at p{a}'s own port "
                f"{port(run, a, b)}. p{b}'s probe now passes through it.",
                opens=True,
            )
    for it in steps(run, "fall back")[:1]:
        text = "No probe has matched a hole, so the server relays."
        for host, other in [(1, 2), (2, 1)]:
            known, used = port(run, host, S), port(run, host, other)
            if known != used and rows(replay, "messages", type="Probe", to=other):
                text += f" p{host} is known by port {known}, but uses {used}."
        yield Caption(it.time, text, opens=True)
    for it in steps(run, "connected")[:1]:
        yield Caption(it.time, f"p{it.peer} has an answer, and the session is established.")


def port(run: pg.Run, host: int, destination: int) -> int:
    """Numbers a host's public port."""
    nats = resolve(SCENARIOS[run]).keys.get("nat", [])
    kinds = {peer: nat["kind"] for nat in nats for peer in nat.get("who", {}).get("peers", [host])}
    return 1000 * (host + 5) + (kinds.get(host) == "symmetric" and destination != S)


def holes(run: pg.Run, host: int) -> dict[float, str]:
    """Returns the holes of a host's NAT in words, by the times at which they change."""
    far: dict[int, str] = {}
    changes = {"no hole": 0.0}
    arrivals = moments(run, f"kind == received && peer == {host}")
    for sent in moments(run, f"kind == sent && peer == {host}"):
        to = sent.other or S
        # A host sends to the port that the server saw, until a packet comes from another one.
        has_heard = any(it.other == to and it.seq < sent.seq for it in arrivals)
        if to in PRIVATE:
            far[to] = f"{PUBLIC[to]}:{port(run, to, host if has_heard else S)}"
        elif to == S:
            far[to] = "the server"
        ports = [
            f"port {own} is open to {' and '.join(far[it] for it in peers)}"
            for own, peers in groupby(far, partial(port, run, host))
        ]
        changes.setdefault("; ".join(ports) or "no hole", sent.time)
    return {time: text for text, time in changes.items()}


def with_boxes(run: pg.Run, replay: pg.Replay) -> pg.Replay:
    """Draws the NATs, which the protocol cannot see, between their hosts and the Internet."""
    nats = {
        host: {t: f"p{host}'s NAT at {PUBLIC[host]}: {it}" for t, it in holes(run, host).items()}
        for host in PRIVATE
    }
    hosts = {host: {0.0: f"host p{host}, private address {it}"} for host, it in PRIVATE.items()}
    server = {0.0: f"server p0 at {PUBLIC[S]}"}
    # A graph with cycles is drawn clockwise, in the order of its nodes.
    boxes = {"p0": server, "NAT 2": nats[2], "p2": hosts[2], "p1": hosts[1], "NAT 1": nats[1]}
    for name, stages in boxes.items():
        for start, end in zip_longest(stages, list(stages)[1:]):
            box = partial(pg.Show.graph_node, graph=GRAPH, node=name, label=stages[start])
            replay = replay.with_drawing(box, start, end)
    return replay


def with_packets(replay: pg.Replay) -> pg.Replay:
    """Highlights an arrow while a packet is in flight. Those between the NATs keep its name."""
    drawn = replay
    for a, b in permutations(PUBLIC, 2):
        source, target = ("p0" if it == S else f"NAT {it}" for it in (a, b))
        stages = {0.0: ("", False)} if S in (a, b) else {}
        for row in rows(replay, "messages", to=b, **{"from": a})[:MOST_MARKS]:
            stages[row["start"]] = row["type"], True
            if row["end"] is not None:
                fate = "dropped" if row["fate"] == "dropped" else "passed"
                stages[row["end"]] = "" if S in (a, b) else f"{row['type']} {fate}", False
        for start, end in zip_longest(sorted(stages), sorted(stages)[1:]):
            label, is_flying = stages[start]
            arrow = partial(pg.Show.graph_edge, graph=GRAPH, source=source, target=target)
            drawn = drawn.with_drawing(
                partial(arrow, label=label, highlighted=is_flying), start, end
            )
    return drawn


def draw_private_links(show: pg.Show) -> None:
    for host in PRIVATE:
        show.graph_edge(GRAPH, f"p{host}", f"NAT {host}")
        show.graph_edge(GRAPH, f"NAT {host}", f"p{host}")


def view(run: pg.Run) -> pg.Replay:
    drawn = replay = run.replay(filter="kind != command")
    for peer, (column, row) in enumerate([(1, 0), (0, 1), (2, 1)]):
        drawn = drawn.with_drawing(partial(pg.Show.place, column=column, row=row), peer=peer)
    if run in SCENARIOS:
        drawn = with_packets(with_boxes(run, drawn)).with_drawing(draw_private_links)
    return tell(drawn, captions(run, replay))


EVERY_PAIR = Hunt(any_pair, seeds=len(PAIRS), view=view)

MODULE = Module(
    33,
    "hole-punching",
    title="NAT traversal by hole punching",
    paper="Ford, Srisuresh and Kegel 2005",
    lesson=__doc__ or "",
    demos=[
        Demo(punch, figures=figures, check=EVERY_PAIR, view=view),
        Demo(relay, check=EVERY_PAIR, view=view),
    ],
    bugs=[
        Bug(
            "one-sided",
            "only the caller sends probes, and the other side waits for them",
            change={"protocol": OneSided},
            search=EVERY_PAIR,
        )
    ],
    searches=[Explore(many_calls, kinds=["lost", "copied", "early"], runs=25)],
)
