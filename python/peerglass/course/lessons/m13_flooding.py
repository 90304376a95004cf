"""Without an index, a search must ask around. A flood asks everybody: each peer forwards a new
query to all its other neighbours, until the time to live runs out. It takes the shortest paths, but
most of its messages are duplicates. The network may duplicate a query too, and a peer must still
forward it only once. In `random-walk` the query goes to one neighbour at a time, which is cheap for
popular items and slow for rare ones.

How far a flood gets depends on the graph. If peers link only to those near them, their neighbours
know each other (high clustering) and paths are long. In `small-world` one link in five is random.
Clustering stays high, but paths become short enough for seven hops to reach everybody. These two
demonstrations run the protocols in crates/overlay/src.

In `flood`, watch the two fronts of the flood run around the ring. Solid arrows brought a peer its
first copy; the other links carry only duplicates.

In `flood`, how many of the messages bring a peer something new, and which peers are reached last?
"""

import math
import statistics
from collections.abc import Iterator
from functools import partial
from typing import Any

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module, Script
from peerglass.course._build import require_peers
from peerglass.course._search import Explore
from peerglass.course.flooding import Query, Servent, all_reached, handled_once
from peerglass.course.lessons._built_in import search_view
from peerglass.course.lessons._figures import derived, expected
from peerglass.course.lessons._overlays import all_found, summary, workload
from peerglass.course.lessons._story import MOST_MARKS, Caption, rows, steps, tell

ITEMS = 400

Message = dict[str, Any]
"""A row of a replay's table of messages."""


def flood(peers: int = 12) -> pg.Scenario:
    return pg.Scenario(
        Servent,
        title="A flood on a ring lattice",
        peers=peers,
        asks=[pg.ask(0, "search", 0.1)],
        invariants=[handled_once],
        at_rest=[all_reached],
    )


def small_flood(peers: int = 4) -> pg.Scenario:
    return flood(peers).but(parameters={"degree": 2})


def two_floods(peers: int = 8) -> pg.Scenario:
    """The time to live suffices for any detour."""
    asks = [pg.ask(peer, "search") for peer in (0, peers // 2)]
    return flood(peers).but(title="Two floods", asks=asks, parameters={"ttl": 8, "degree": 4})


def short_flood(peers: int = 12) -> pg.Scenario:
    return flood(peers).but(title="A flood of two hops", parameters={"ttl": 2}, at_rest=[])


def within_ttl(run: pg.Run) -> None:
    """With equal delays, a flood reaches exactly the peers within its time to live."""
    ball = {0}
    for _ in range(run.states[0].ttl):
        ball |= {int(other) for peer in ball for other in run.states[peer].neighbours}
    reached = {row["peer"] for row in run.rows("kind == event && type == query")}
    assert reached == ball, f"the flood reaches {sorted(reached)}, not {sorted(ball)}"


def mutual_links(run: pg.Run) -> None:
    """A link is a connection, so a flood can cross it in both directions."""
    links = {(peer, int(it)) for peer, state in run.states.items() for it in state.neighbours}
    assert links == {(b, a) for a, b in links}, "a link has only one direction"


def random_walk(peers: int = 30, walkers: int = 2) -> pg.Scenario:
    require_peers(peers, 2, "a search needs a neighbour")
    return pg.Scenario(
        "Random walkers search for an item",
        protocol="walk",
        peers=peers,
        duration="40 s",
        join={"within": "3 s"},
        walk={"walkers": walkers},
        workload=[workload("announce", 30, 4, 5), workload("find", 3, 6, 18)],
    )


def small_world(peers: int = 100, random: float = 0.2) -> pg.Scenario:
    """A newcomer links to the four peers before it, or with the chance `random` to any."""
    require_peers(peers, 2, "a search needs a neighbour")
    return pg.Scenario(
        "Floods in a small world",
        protocol="flood",
        peers=peers,
        duration="21 s",
        join={"within": "12 s", "contacts": 4, "random": random},
        watch={"load": False},
        workload=[workload("announce", 10, 13, 14), workload("find", 4, 15, 17)],
    )


def cost(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """The formula is only a bound if the time to live runs out."""
    n, ends = scenario["peers"], sum(len(it.neighbours) for it in run.states.values())
    sent, relation = run.count("kind == sent"), "<=" if run.count("type == stop") else "="
    yield derived(
        "messages of a flood over E links", sent, ends - (n - 1), "2E - (n-1)", relation=relation
    )


def steps_to(target: str, links: dict[str, list[str]]) -> float:
    """Returns the mean hops from any other peer, for a walker that turns back only in a dead end.

    h[u][v] is the mean of the hops to come when the walker sets out from u to v.
    """
    h = {u: dict.fromkeys(links[u], 1.0) for u in links}
    mean, before = 0.0, -1.0
    while mean - before > 1e-4 * mean:
        for v in links:
            total, choices = sum(h[v].values()), len(links[v]) - 1
            for u in links[v] if v != target else ():
                h[u][v] = 1 + ((total - h[v][u]) / choices if choices else total)
        starts = (sum(h[u].values()) / len(h[u]) for u in links if u != target)
        mean, before = statistics.fmean(starts), mean
    return mean


def hitting_time(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    searches = [workload("announce", ITEMS, 4, 5), workload("find", 4 * ITEMS, 6, 18)]
    # A walker that checks with its initiator forgets where it came from, so this one never does.
    alone = scenario.but(
        walk={"walkers": 1, "check": 10_000, "silence": "60 s", "timeout": "60 s"}, duration="80 s"
    )
    hops = summary(alone.but(workload=searches))["measures"]["hops"]
    links: dict[str, list[str]] = {}
    for edge in run.topology().edges:
        links.setdefault(edge["source"], []).append(edge["target"])
    times = [steps_to(target, links) for target in links]
    mean = statistics.fmean(times)
    # The length of a walk deviates by about its mean, and the holders are a sample too.
    error = 4 * math.sqrt(mean**2 / (4 * ITEMS) + statistics.pvariance(times) / ITEMS)
    yield derived("hops of one walker", hops, mean, "the mean hitting time", tolerance=error)


def graph_metrics(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """Without random links, the peers form a line in which each has k neighbours.

    Two random points are n/3 apart on a line, and n/4 on a ring. A hop covers k/2.
    """
    n, k = scenario["peers"], 2 * scenario["join.contacts"]
    lattice = summary(scenario.but({"join.random": 0.0}))["watched"]["graph"]
    clustering = 3 * (k - 2) / (4 * (k - 1))
    name = "clustering without random links"
    yield derived(name, lattice["clustering"], clustering, "3(k-2)/(4(k-1))", tolerance=3 / n)
    path = 2 * n / (3 * k) + 0.5
    name = "mean path length without random links"
    source = "for a line; Watts and Strogatz's n/2k is for a ring"
    yield derived(name, lattice["path"], path, "2n/(3k) + 1/2", tolerance=0.3, source=source)
    shortened = run.summary["watched"]["graph"]["path"]
    yield expected(
        "mean path length with random links", shortened, path, "2n/(3k) + 1/2", relation="<="
    )


class Forgetful(Servent):
    def is_new(self, query: Query) -> bool:
        return True


def floods(replay: pg.Replay) -> list[list[Message]]:
    """Returns the messages of each flood, in the order in which the floods start."""
    by_ask: dict[str, list[Message]] = {}
    for message in rows(replay, "messages"):
        by_ask.setdefault(message["operation"], []).append(message)
    return [*by_ask.values()]


def first_copies(flood: list[Message]) -> dict[int, Message]:
    """Returns the first message to reach each peer but the origin, in the order of arrival."""
    received = (it for it in flood if it["fate"] == "received" and it["to"] != flood[0]["from"])
    first: dict[int, Message] = {}
    for message in sorted(received, key=lambda it: it["end_record"]):
        first.setdefault(message["to"], message)
    return first


def captions(run: pg.Run, replay: pg.Replay) -> Iterator[Caption]:
    first, *_, last = first_copies(floods(replay)[0]).values()
    yield Caption(first["start"], f"p{first['from']} sends a query to all its neighbours.")
    yield Caption(first["end"], "A peer forwards a new query, with a time to live of one less.")
    yield Caption(
        (last["start"] + last["end"]) / 2,
        f"The flood from p{first['from']} nears its last peers. Each peer forwards its "
        "first copy to its other neighbours, and drops all later ones.",
        opens=True,
    )
    dropped, sent = len(steps(run, "drop")), len(replay.messages)
    yield Caption(replay.end, f"{dropped} of the {sent} messages were dropped as duplicates.")


def view(run: pg.Run) -> pg.Replay:
    """Adds the latest flood's tree of first copies, which no peer stores."""
    drawn = replay = run.replay()
    end, room = None, MOST_MARKS
    for flood in reversed(floods(replay)):
        tree = [it for it in first_copies(flood).values() if end is None or it["end"] < end]
        if (room := room - len(tree)) < 0:
            break
        for message in tree:
            edge = partial(pg.Show.edges, name="first copy", peers=[message["to"]])
            drawn = drawn.with_drawing(edge, message["end"], end, peer=message["from"])
        end = flood[0]["start"]
    return tell(drawn, captions(run, replay), "network")


SEARCHES = Hunt(small_world, seeds=2, after=[all_found])

MODULE = Module(
    13,
    "flooding",
    title="Flooding, random walks and small worlds",
    paper="Gnutella 0.4, 2000; Lv et al. 2002; Watts and Strogatz 1998",
    lesson=__doc__ or "",
    demos=[
        Demo(flood, figures=cost, check=Check(small_flood), view=view),
        Demo(random_walk, figures=hitting_time, after=[all_found], view=search_view),
        Demo(
            small_world, figures=graph_metrics, after=[all_found], check=SEARCHES, view=search_view
        ),
    ],
    bugs=[
        Bug(
            "no-duplicate-suppression",
            "a peer forwards every copy of a query, and relies on the time to live alone",
            change={"protocol": Forgetful},
            search=Check(small_flood),
        ),
        Bug(
            "no-long-links",
            "peers link only to those near them, so most items are beyond the flood's horizon",
            change={"random": 0.0},
            search=SEARCHES,
        ),
    ],
    searches=[
        Script(short_flood, after=[within_ttl, mutual_links]),
        Explore(two_floods, kinds=["copied"], runs=10),
    ],
)
