"""Without shared memory, a lock is made of messages. Ricart and Agrawala let a node ask all others.
Each request carries a sequence number, a Lamport clock, and a node withholds its reply while its
own request is older. All nodes compare requests alike, so exactly one of them gets all replies.
Leaving sends the deferred replies, which hands the lock on.

Watch who defers whom: together the sets `deferred` are a queue that no single node stores. The
demonstrations `token-ring` and `central-server` need fewer messages, and have other weak points.

In `ricart-agrawala`, p1 and p2 ask at the same moment, with the same sequence number, and p0 asks a
little later. In which order do they enter, and why does the lowest node number not go first?
"""

import random
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import combinations, pairwise, permutations

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module, Script
from peerglass.course._search import Explore
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import all_return, latency, size
from peerglass.course.lessons._story import Caption, marked, moments, said_of, steps, tell
from peerglass.course.mutex import CentralServer, Contender, RicartAgrawala, TokenRing


def mutual_exclusion(world: pg.World) -> None:
    """At most one node is in the critical section."""
    inside = [peer for peer in world.peers if peer.up and peer.state.role == "inside"]
    assert len(inside) <= 1, f"{inside} are inside together"


def no_starvation(world: pg.World) -> None:
    """Every request is served in the end."""
    stuck = [peer for peer in world.peers if peer.up and peer.state.role != "idle"]
    assert not stuck, f"{said_of(stuck, 'waits', 'wait')} for ever{deadlock(stuck)}"


def deadlock(stuck: list[pg.SeenPeer]) -> str:
    """Names two nodes that each withhold the reply that the other needs, if there are any."""
    for pair in combinations(stuck, 2):
        # A student's class may keep its deferred replies in another form.
        with suppress(AttributeError, TypeError):
            if all(b.peer in a.state.deferred for a, b in permutations(pair)):
                return f"; {pair[0]} and {pair[1]} defer each other"
    return ""


def inside_until_done(world: pg.World) -> None:
    """A node has the role `inside` from its event `enter` until the request returns."""
    for peer in world.peers:
        names, role = [event.name for event in peer.events], peer.state.role
        entries, exits = names.count("enter"), names.count("done")
        assert entries - exits == (role == "inside"), (
            f"{peer} is {role} after {entries} entries and {exits} exits"
        )


def all_served(run: pg.Run) -> None:
    """Every request is served by the end of the run."""
    for call in run.history:
        assert call.end is not None, f"{call.peer} is still waiting"


def contest(protocol: type[Contender], title: str, peers: int, first: int = 0) -> pg.Scenario:
    """Each node from `first` on asks once, p0 later than the others."""
    asks = [pg.ask(peer, "enter", 0.1 if peer else 0.2) for peer in range(first, peers)]
    return pg.Scenario(
        protocol,
        title=title,
        peers=peers,
        asks=asks,
        invariants=[mutual_exclusion],
        at_rest=[no_starvation],
    )


def ricart_agrawala(peers: int = 3) -> pg.Scenario:
    return contest(RicartAgrawala, "Ricart and Agrawala's mutual exclusion", peers)


def two_nodes(peers: int = 2) -> pg.Scenario:
    return ricart_agrawala(peers)


def token_ring(peers: int = 3) -> pg.Scenario:
    """The token never rests, so the run is cut off after one turn for each node."""
    scenario = contest(TokenRing, "A token ring", peers)
    return scenario.but(at_rest=[], duration=f"{300 * peers + 400} ms")


def central_server(peers: int = 4) -> pg.Scenario:
    return contest(CentralServer, "A central lock server", peers, first=1)


def per_entry(run: pg.Run) -> float:
    return run.count("kind == sent") / run.count("kind == event && type == enter")


def permissions(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    messages, source = 2 * (scenario["peers"] - 1), "Ricart and Agrawala 1981"
    yield Figure("messages per entry", per_entry(run), messages, "2(n-1)", source=source)


def handovers(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    entries = [row["seq"] for row in run.rows("kind == event && type == enter")]
    passes = run.count(f"kind == sent && seq > {entries[0]} && seq < {entries[-1]}")
    yield derived("messages per entry while all wait", passes / (len(entries) - 1), 1)


def round_trips(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    yield derived("messages per entry", per_entry(run), 3)


class NoTieBreak(RicartAgrawala):
    def has_priority(self, ours: tuple[int, pg.Peer], theirs: tuple[int, pg.Peer]) -> bool:
        return ours[0] < theirs[0]


class StoppedClock(RicartAgrawala):
    def request(self, cx: pg.Context) -> None:
        self.highest = 0
        super().request(cx)


def diagram(run: pg.Run) -> pg.Replay:
    """A counterexample is an order of events, which the network's picture would not show."""
    return run.replay().presented(picture="space-time")


def every_order(scenario: Callable[..., pg.Scenario]) -> Check:
    """A node may leave while messages are in flight, which the checker calls an early timer."""
    return Check(scenario, max_faults=3, kinds=["early"], view=diagram)


def repeated(scenario: Callable[..., pg.Scenario]) -> Explore:
    """Returns the search in which each node asks three times, also while it waits or is inside."""

    def contended(peers: int = 4, seed: int = 1) -> pg.Scenario:
        once = scenario(size(seed, 1, peers))
        invariants = [mutual_exclusion, inside_until_done]
        return once.but(asks=once.asks * 3, invariants=invariants, at_rest=[all_return])

    return Explore(contended, kinds=["early"], max_faults=12, runs=10, seeds=4)


def busy_ring(peers: int = 4, seed: int = 1) -> pg.Scenario:
    """The token never rests, so only a simulation shows that repeated requests are served."""
    once, rng = token_ring(peers), random.Random(seed)
    asks = [it._replace(at=rng.randrange(1, 2000) / 1000) for it in once.asks * 3]
    return once.but(asks=asks, network=latency("10 ms", "300 ms"), duration="15 s")


def crossing() -> pg.Scenario:
    """p0 has deferred p1 before. It leaves just as p1 asks again, and must reply only once."""
    asks = [pg.ask(peer, "enter", at) for peer, at in [(0, 0.1), (1, 0.2), (0, 1), (2, 1.1)]]
    return ricart_agrawala(3).but(
        title="A request that crosses a release", asks=[*asks, pg.ask(1, "enter", 1.28)]
    )


def captions(run: pg.Run) -> Iterator[Caption]:
    for sent in moments(run, "kind == sent", "Request")[:1]:
        yield Caption(sent.time, f"p{sent.peer} requests permission to enter.")
    deferrals, entries = steps(run, "defer"), steps(run, "enter")
    for first in deferrals[:1]:
        yield Caption(first.time, f"p{first.peer} defers its reply: its own request has priority.")
    yield Caption(entries[0].time, f"p{entries[0].peer} has permission, and enters.")
    for left, entry in pairwise(entries[:3]):
        text = f"p{left.peer} has left, and p{entry.peer} enters."
        if deferrals:
            text += " A node needs replies from all, and defers each higher (number, node) pair."
        yield Caption(entry.time, text, opens=True)


def view(run: pg.Run) -> pg.Replay:
    replay = marked(run.replay(), "{says}", steps(run, "defer"))
    replay = marked(replay, "enters", steps(run, "enter"))
    return tell(marked(replay, "leaves", steps(run, "release")), captions(run), "space-time")


TWO_NODES = every_order(two_nodes)


MODULE = Module(
    8,
    "mutex",
    title="Mutual exclusion",
    paper="Ricart and Agrawala 1981; Le Lann 1977",
    lesson=__doc__ or "",
    demos=[
        Demo(ricart_agrawala, figures=permissions, check=every_order(ricart_agrawala), view=view),
        Demo(
            token_ring,
            after=[all_served],
            figures=handovers,
            check=every_order(token_ring),
            view=view,
        ),
        Demo(central_server, figures=round_trips, check=every_order(central_server), view=view),
    ],
    bugs=[
        Bug(
            "no-tie-break",
            "equal sequence numbers are not ordered by node number",
            change={"protocol": NoTieBreak},
            search=TWO_NODES,
        ),
        Bug(
            "stopped-clock",
            "a request's sequence number does not exceed those that the node has seen",
            change={"protocol": StoppedClock},
            search=TWO_NODES,
        ),
    ],
    searches=[
        *map(repeated, (ricart_agrawala, central_server)),
        Hunt(busy_ring, seeds=4),
        Script(crossing),
    ],
)
