"""In a large network no peer knows all others. Peer sampling gives each a small random view
instead. HyParView keeps a few `active` neighbours, and a `passive` list to replace those that fail.
In the demonstration `cyclon`, peers keep swapping parts of their views. The oldest entry is tried
first, so crashed peers drop out.

Plumtree broadcasts over HyParView's links. Its first broadcast is a flood. A peer that gets a
duplicate answers PRUNE, and the links that stay `eager` form a spanning tree. The other links carry
only hints, I_HAVE. A peer that has a hint but no payload sends GRAFT, which repairs the tree. A
peer whose active neighbours all crash at once still misses a broadcast. The protocols are in
crates/overlay/src.

In `plumtree`, p0 broadcasts at 6, 8 and 10 s, and two peers crash just before the third time. Watch
the solid eager links thin out to a tree, and the dashed lazy ones repair it.

In `plumtree`, how many GOSSIP messages do the first and the second broadcast take, and how does the
third reach the peers whose parent has crashed?
"""

from collections import defaultdict
from collections.abc import Iterator
from functools import partial

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._overlays import first_crash, midway, since, workload
from peerglass.course.lessons._story import Caption, Moment, moments, steps, tell


def reliable_broadcast(run: pg.Run) -> None:
    """Every broadcast reaches every peer that stays up.

    Plumtree promises this only while the active views keep those peers connected.
    """
    arrived = {row["cause"] for row in run.rows("kind == received && type == GOSSIP")}
    reached: defaultdict[str, set[int]] = defaultdict(set)
    for row in run.rows("kind == sent && type == GOSSIP"):
        peers = reached[row["fields"]["news"]["number"]]
        peers |= {row["peer"], row["other"]} if row["seq"] in arrived else {row["peer"]}
    broadcasts = run.count("kind == event && type == announced")
    assert len(reached) >= broadcasts, "a broadcast never leaves its source"
    up = {peer for peer, node in enumerate(run.topology().nodes) if node["up"]}
    for number, peers in enumerate(reached.values(), 1):
        missed = ", ".join(f"p{peer}" for peer in sorted(up - peers))
        assert not missed, f"broadcast {number} never reaches {missed}"


def fresh_views(run: pg.Run) -> None:
    """In the end the views hold all running peers, and no crashed one."""
    graph = run.topology()
    up = {node["id"] for node in graph.nodes if node["up"]}
    known = {edge["target"] for edge in graph.edges if edge["source"] in up}
    assert known <= up, f"views still hold the crashed {', '.join(sorted(known - up))}"
    assert up <= known, f"no view holds {', '.join(sorted(up - known))}"


def plumtree(peers: int = 12) -> pg.Scenario:
    return pg.Scenario(
        "Plumtree: a flood becomes a tree, which heals",
        protocol="plumtree",
        peers=peers,
        duration="16 s",
        join={"within": "3 s"},
        workload=[workload("announce", 3, 6, 12, who={"peers": [0]})],
        faults=[pg.crash(1, peers // 2 + 1, at=9.9)],
    )


def cyclon(peers: int = 24, view: int = 6) -> pg.Scenario:
    return pg.Scenario(
        "Cyclon: shuffled views forget crashed peers",
        protocol="cyclon",
        peers=peers,
        duration="22 s",
        join={"within": "3 s"},
        cyclon={"view": view, "swapped": view // 2, "period": "1 s"},
        faults=[pg.crash(*range(1, peers, 4), at=8)],
    )


def payloads(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    second = run.count("kind == sent && type == GOSSIP && time >= 8s && time < 10s")
    yield derived("payloads of the second broadcast", second, scenario["peers"] - 1, "n-1")


def shuffles(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    quiet = scenario.but(faults=[]).simulate(capture="summary")
    each = quiet.count("kind == sent && time >= 10s && time < 20s") / 10 / scenario["peers"]
    yield derived("messages per peer and period", each, 2, tolerance=0.1)


def broadcasts(run: pg.Run) -> list[list[Moment]]:
    """Returns the GOSSIP messages of each broadcast."""
    sent: defaultdict[str, list[Moment]] = defaultdict(list)
    for gossip in moments(run, "kind == sent", "GOSSIP"):
        sent[str(gossip.fields["news"])].append(gossip)
    return list(sent.values())


def tree_captions(run: pg.Run) -> Iterator[Caption]:
    flood, *later = broadcasts(run)
    text = f"All links are eager, so the first broadcast is a flood of {len(flood)} messages."
    yield Caption(flood[0].time, text)
    for prune in steps(run, "prune")[:1]:
        yield Caption(prune.time, f"p{prune.peer} gets a duplicate, and makes that link lazy.")
    for second in later[:1]:
        text = f"Links that brought duplicates are lazy. The second broadcast takes {len(second)}"
        text += f" messages along the eager ones; the first took {len(flood)}."
        yield Caption(midway(run, second[0]), text, opens=True)
    yield from first_crash(run, "Any peers below are cut off from the tree.")
    for graft in steps(run, "graft")[:1]:
        text = f"p{graft.peer} has a hint but no payload. Its GRAFT makes the lazy link eager."
        yield Caption(graft.time, text)


def tree(run: pg.Run) -> pg.Replay:
    """Puts each peer below the one from which the second broadcast reaches it."""
    replay = since(run, 5.5, "type in {GOSSIP, PRUNE, I_HAVE, GRAFT, prune, graft}")
    for second in broadcasts(run)[1:2] if len(replay.peers) <= 30 else []:
        parents = {it.other: it.peer for it in reversed(second) if it.other is not None}
        parents.pop(second[0].peer, None)
        level, depth = [second[0].peer], 0
        while level:
            for index, peer in enumerate(level):
                # A row bends, or the links within it would run through its peers.
                offset = (index + 0.5) / len(level) - 0.5
                place = partial(pg.Show.place, column=6 * offset + 3, row=depth - 3 * offset**2)
                replay = replay.with_drawing(place, peer=peer)
            level = [it for peer in level for it in sorted(parents) if parents[it] == peer]
            depth += 1
    return tell(replay, tree_captions(run), "network")


def shuffle_captions(run: pg.Run) -> Iterator[Caption]:
    yield Caption(0, "An arrow is an entry of a view. In a shuffle, two peers swap some entries.")
    yield from first_crash(run, "Views still point there.")
    crashes = moments(run, "kind == down")
    down = [{"peer": it.peer} for it in crashes]
    dropped = [it for it in steps(run, "evict") if it.seq > crashes[0].seq]
    dropped = [it for it in dropped if it.fields["peer"] in down]
    text = "A crashed peer makes no new entries. Its old ones age, are tried, and are dropped."
    yield Caption(dropped[0].time, text, opens=True)
    yield Caption(dropped[-1].time, f"p{dropped[-1].peer} is the last to drop a crashed peer.")


def views(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), shuffle_captions(run), "network")


BROADCASTS = Hunt(plumtree, seeds=5, after=[reliable_broadcast], view=tree)
SHUFFLES = Hunt(cyclon, seeds=2, after=[fresh_views], view=views)

MODULE = Module(
    12,
    "peer-sampling",
    title="Peer sampling and multicast trees: Cyclon, HyParView, Plumtree",
    paper="Voulgaris, Gavidia, van Steen 2005; Leitão, Pereira, Rodrigues 2007",
    lesson=__doc__ or "",
    demos=[
        Demo(plumtree, figures=payloads, after=[reliable_broadcast], view=tree, check=BROADCASTS),
        Demo(cyclon, figures=shuffles, after=[fresh_views], view=views, check=SHUFFLES),
    ],
    bugs=[
        Bug(
            "no-graft",
            "peers do not act on hints, so a crash cuts off a whole subtree",
            change={"plumtree.graft": "1 h", "title": "Plumtree without GRAFT"},
            search=BROADCASTS,
        ),
        Bug(
            "static-views",
            "peers keep the views with which they joined",
            change={"cyclon.period": "1 h", "title": "Cyclon without shuffles"},
            search=SHUFFLES,
        ),
    ],
)
