"""A distributed hash table gives each key to the node whose identifier is nearest, and finds that
node in O(log n) hops. In Chord, nearest means next clockwise on a ring, and each finger halves the
remaining distance. In Kademlia it means the smallest XOR, and a node keeps k contacts for each
power of two. The demonstration `fingers` follows one lookup on a ring of 64 identifiers. `chord`
and `kademlia` run the protocols in crates/overlay and crates/kad; the latter shows a lookup in the
XOR tree, with the buckets of the node that starts it. The state panel's last bucket includes the
tree's deeper ones, because it splits only when it overflows.

Fingers only make Chord fast. It is correct as long as each node knows its successor, and
`stabilization` shows how that is kept. Seven nodes join p0 at once, and all take it for their
successor. In each period a node asks its successor for its predecessor, and adopts that one if it
is nearer. At 4 s two nodes crash. Watch the solid successor and dashed predecessor arrows.

In `stabilization`, p1 skips the crashed p2, and soon adopts it again. Who tells it to, and what
ends this?

In `kademlia`, where k is 4, p4 hears of the closest node, p32, after one round trip. Why does it
still ask p43, which is farther from the key, and why does it never ask p21?
"""

import math
import random
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import Any

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module, Script
from peerglass.course._build import require_peers
from peerglass.course._search import Explore
from peerglass.course.chord import Node
from peerglass.course.fingers import BITS, SIZE, Router, successor
from peerglass.course.lessons._figures import derived, expected
from peerglass.course.lessons._overlays import (
    all_found,
    first_crash,
    midway,
    since,
    summary,
    workload,
)
from peerglass.course.lessons._story import Caption, Moment, listed, moments, rows, steps, tell


def _formed(peers: int) -> float:
    """Returns when the ring is complete. Nodes that join at once take two periods each."""
    return peers / 2


def ordered_ring(world: pg.World) -> None:
    """Eventually, here 2 s after the crashes, each running node's successor is the next one."""
    if world.now >= _formed(len(world.peers)) + 2:
        up = [peer for peer in world.peers if peer.up]
        for peer, following in zip(up, up[1:] + up[:1], strict=True):
            first = peer.state.successors[:1]
            assert first == [following.peer], f"{peer} has the successor {first}, not {following}"


def closest_found(run: pg.Run) -> None:
    """Every lookup finds the running node that is closest to its key."""
    exact = run.summary["lookups"]["exact"]
    assert exact is not None, "no lookup finishes"
    assert exact == 1, f"only {exact:.0%} of the lookups find the closest node"


def stabilization(peers: int = 8) -> pg.Scenario:
    return pg.Scenario(
        Node,
        title="Chord's ring forms, and survives two crashes",
        peers=peers,
        duration=f"{_formed(peers) + 2.5} s",
        asks=[pg.ask(peer, 0, 0.1 + peer / 1000) for peer in range(peers)],
        faults=[pg.crash(peers // 4, peers * 5 // 8, at=_formed(peers))],
        invariants=[ordered_ring],
    )


def jittery(peers: int = 8, seed: int = 1) -> pg.Scenario:
    """With an even seed, a crash is where the identifiers wrap around."""
    scenario = stabilization(peers).but(network={"jitter": "50 ms"})
    return scenario if seed % 2 else scenario.but(faults=[pg.crash(0, at=_formed(peers))])


def last_node() -> pg.Scenario:
    return stabilization(2).but(title="A node loses all others", faults=[pg.crash(0, at=1)])


def any_joins(peers: int = 5) -> pg.Scenario:
    """A node that asks one that is not yet a member stays outside."""
    asks = [pg.ask(peer, peer // 3) for peer in (0, *range(peers))]
    at_rest = [joins_complete, ideal_ring]
    keys = {"asks": asks, "invariants": [], "at_rest": at_rest, "progress_within": "10 s"}
    return stabilization(peers).but(keys, title="Nodes join in any order")


def joins_complete(world: pg.World) -> None:
    """In the end, the creator of the ring is a member, and so is each node that asked it later."""
    creators: set[int] = set()
    for call in world.history:
        if call.call == call.peer:
            creators.add(call.call)
        if call.call in creators:
            assert world.peers[int(call.peer)].state.successors, f"{call.peer} never joins"


def ideal_ring(world: pg.World) -> None:
    """In the end, each member knows the member before it and those after it."""
    members = [peer for peer in world.peers if peer.state.successors]
    for place, peer in enumerate(members):
        known = [peer.state.predecessor, *peer.state.successors]
        offsets = (-1, *range(1, peer.state.r + 1))
        ideal = [members[(place + it) % len(members)].peer for it in offsets]
        assert known[: len(members)] == ideal[: len(members)], f"{peer} has {known}, not {ideal}"


def late_joins(peers: int = 6) -> pg.Scenario:
    """Nodes join a ring that has formed, so their requests must travel along it."""
    order = [0, *range(2, peers, 2), *range(1, peers, 2)]
    asks = [pg.ask(peer, 0, 0.1 + 0.5 * turn) for turn, peer in enumerate(order)]
    return stabilization(peers).but(title="Nodes join one by one", asks=asks, faults=[])


def fingers(peers: int = 10, key: int = 54) -> pg.Scenario:
    """The second node looks up a key. Up to ten nodes have the identifiers in `Router.ids`."""
    require_peers(peers, 2, "a lookup needs another node")
    if peers > SIZE:
        raise pg.PeerglassError(f"`peers` is {peers}, but the ring has {SIZE} identifiers")
    is_few = peers <= len(Router.ids)
    ids = Router.ids[:peers] if is_few else sorted(random.Random(0).sample(range(SIZE), peers))
    return pg.Scenario(
        Router,
        title="A lookup along Chord's fingers",
        peers=peers,
        parameters={"ids": ids},
        asks=[pg.ask(1, key, 0.1)],
        invariants=[owner_found],
    )


def owner_found(world: pg.World) -> None:
    """A lookup returns the first node at or after its key."""
    for call in [it for it in world.history if it.end is not None]:
        owner = successor(call.call, world.peers[int(call.peer)].state.ids)
        assert call.result == owner, f"K{call.call} belongs to N{owner}, not to N{call.result}"


def chord(peers: int = 32) -> pg.Scenario:
    """Successor lists would shorten the lookups, so each node keeps only one successor."""
    require_peers(peers, 2, "a lookup needs another node")
    return pg.Scenario(
        "Lookups along Chord's fingers",
        protocol="chord",
        peers=peers,
        duration="50 s",
        join={"within": "20 s"},
        chord={"successors": 1, "copies": 1, "stabilise": "1 s", "fix": "2 s"},
        workload=[workload("announce", 30, 40, 42), workload("find", 5, 44, 49)],
    )


def kademlia(peers: int = 48, k: int = 4) -> pg.Scenario:
    require_peers(peers, 2, "a lookup needs another node")
    return pg.Scenario(
        "Lookups in Kademlia",
        peers=peers,
        duration="26 s",
        kademlia={"k": k},
        lookup=[{"count": 5, "at": "20 s", "within": "5 s"}],
        # The lesson's question follows one lookup, whose parallel queries are answered together.
        seeded_ties=False,
    )


def upkeep(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    nodes = scenario["peers"] - run.count("kind == down")
    end = run.summary["seconds"]
    each = run.count(f"kind == sent && time > {end - run.states[0].period:.3f}s")
    yield derived("messages per period in a stable ring", each, 2 * nodes, "2n")


def finger_hops(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """Each hop at least halves the distance to the key's predecessor."""
    every_key = scenario.but(asks=[pg.ask(1, key) for key in range(SIZE)], invariants=[])
    hops = Counter(it.fields["key"] for it in steps(every_key.simulate(), "forward"))
    most = max(hops.values(), default=0)
    yield derived("most hops to a key's predecessor, of all keys", most, BITS, "m", relation="<=")


def chord_hops(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """The paper's mean is (log2 n)/2 hops to the key's predecessor, and one more remains.

    Large rings come within 0.2 of that from below. In small ones a node is often its own answer.
    """
    hops = summary(scenario.but({"workload.1.count": 500}))["measures"]["hops"]
    name, most = "mean hops to the key's successor", math.log2(scenario["peers"]) / 2 + 1
    source = "Stoica et al. 2001 measured about (log2 n)/2"
    yield expected(name, hops, most, "(log2 n)/2 + 1", relation="<=", source=source)


def kademlia_hops(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    hops = summary(scenario.but({"lookup.0.count": 100}))["lookups"]["hops"]["max"]
    most = math.ceil(math.log2(scenario["peers"]))
    yield expected("most hops of 100 lookups", hops, most, "ceil(log2 n)", relation="<=")


def ring_captions(run: pg.Run, replay: pg.Replay) -> Iterator[Caption]:
    yield Caption(0, "Each node needs its successor: the next node clockwise on the ring.")
    adoptions = steps(run, "adopt")
    text = "Stabilization: a node asks its successor for its predecessor, and adopts a nearer one."
    yield Caption(adoptions[0].time, text)
    yield from first_crash(run, "Successor and predecessor pointers still lead there.")
    skip = steps(run, "skip")[0]
    text = f"p{skip.peer} gets no answer, and skips to the next node in its successor list."
    yield Caption(skip.time, text, opens=True)
    for again in [it for it in adoptions if it.seq > skip.seq and it.peer == skip.peer][:1]:
        lost, named_by = replay.at(again.time).state(again.peer)["successors"]["peers"][:2]
        text = f"p{again.peer} skipped the silent p{lost}, but adopts it again: p{named_by} still"
        text += f" names it as its predecessor. p{named_by} must time it out too."
        yield Caption(again.time, text)
    for forget in [it for it in steps(run, "forget") if it.seq > skip.seq][:1]:
        text = f"p{forget.peer} forgets its silent predecessor, and stops naming it to others."
        yield Caption(forget.time, text)


def ring(run: pg.Run) -> pg.Replay:
    replay = run.replay(filter="kind != command")
    count = len(replay.peers)
    for peer in range(count):
        replay = replay.with_drawing(partial(pg.Show.ring_place, turn=peer / count), peer=peer)
    return tell(replay, ring_captions(run, replay), "network")


def finger_captions(run: pg.Run) -> Iterator[Caption]:
    first, answer = steps(run, "forward", "answer")[0], steps(run, "answer")[0]
    ids, key = run.states[0].ids, f"K{first.fields['key']}"
    hops = [it for it in steps(run, "forward") if it.seq < answer.seq]
    text = f"N{ids[first.peer]} looks up {key}. Its fingers are the successors of the points 1, 2, "
    yield Caption(0, f"{text}4, 8, 16 and 32 ahead of it.")
    for hop in hops[:4]:
        text = f"N{ids[hop.peer]} forwards the lookup to N{hop.fields['node']}"
        yield Caption(hop.time, f"{text}, its last finger before {key}.")
    yield Caption(
        midway(run, moments(run, f"kind == sent && seq > {answer.seq}")[0]),
        f"Each node forwards to its last finger before {key}. N{ids[answer.peer]} finds the key "
        f"between itself and its successor, so N{answer.fields['node']} owns it.",
        opens=True,
    )


def with_fingers(replay: pg.Replay, router: Router) -> pg.Replay:
    """Places the nodes. Each finger of `router` gets an arrow, and the points that it succeeds."""
    own = router.ids.index(router.id)
    for peer, node in enumerate(router.ids):
        offsets = ", ".join(str(2**i) for i, it in enumerate(router.fingers) if it == node)
        label = f"N{node} (for N{router.id} + {offsets})" if offsets else f"N{node}"
        place = partial(pg.Show.ring_place, turn=node / SIZE, label=label)
        replay = replay.with_drawing(place, peer=peer)
    known = sorted({router.ids.index(node) for node in router.fingers} - {own})
    arrows = partial(pg.Show.edges, name=f"fingers of N{router.id}", peers=known, dashed=True)
    return replay.with_drawing(arrows, peer=own)


def finger_view(run: pg.Run) -> pg.Replay:
    """Adds the first lookup's key and route, and the fingers of the node that starts it."""
    replay, hops = run.replay(), steps(run, "forward", "answer")
    # A student's class may lack these fields, and a run may have no lookup.
    with suppress(AttributeError, LookupError, ValueError):
        router = run.states[hops[0].peer if hops else 1]
        replay = with_fingers(replay, router)
        key = hops[0].fields["key"]
        replay = replay.with_drawing(partial(pg.Show.ring_mark, name=f"K{key}", turn=key / SIZE))
        for hop in hops:
            following = router.ids.index(hop.fields["node"])
            arrow = partial(pg.Show.edges, name="route", peers=[following])
            replay = replay.with_drawing(arrow, hop.time, peer=hop.peer)
            if hop.name == "answer":
                break
    return tell(replay, finger_captions(run), "network")


def lookup_captions(run: pg.Run, lookup: dict[str, Any], rule: str) -> Iterator[Caption]:
    peer, start, end = lookup["peer"], lookup["start"], lookup["end"]
    yield Caption(start, f"p{peer} looks up a key, and starts from its own table. {rule}")
    queries = moments(run, f"kind == step && peer == {peer}", "ask", "query")
    times = sorted({it.time for it in queries if start < it.time < end})
    for time in times[:4]:
        now = [it for it in queries if it.time == time]
        asked = listed(it.fields["peer"]["peer"] for it in now)
        # At that moment the query would still cover the name of its sender.
        sent = next(it for it in moments(run, f"kind == sent && peer == {peer}") if it.time >= time)
        text = f"The answer leads p{peer} on to {asked}. {rule}"
        # Only Kademlia records distances, and only it asks nodes that bring it no closer.
        if now[0].name == "query":
            best = min((it for it in queries if start <= it.time < time), key=_distance)
            if min(map(_distance, now)) > _distance(best):
                text = f"p{peer} also asks {asked}, although p{best.other} is closer to the key: "
                text += "a lookup ends only when the k closest nodes it knows have all answered."
        yield Caption(midway(run, sent), text, opens=True)
    yield Caption(end, f"The lookup of p{peer} ends: {lookup['result']}.")


def _distance(query: Moment) -> int:
    return int(query.fields["distance"]["bytes"], 16)


def _hex(turn: float) -> str:
    """Returns the first four hexadecimal digits of an identifier."""
    return f"{int(turn * 2**16):04x}"


def _lookups(field: str, picture: str, rule: str, run: pg.Run) -> pg.Replay:
    """Follows the longest lookup, without the joins and the maintenance that would hide it."""
    shown = "kind == step || type in {ASK, ANSWER, FIND_NODE, NODES}"
    replay = since(run, run.summary["seconds"] - 7, shown)
    lookups = [it for it in rows(replay, "operations") if it["target"] and it["end"]]
    if not (lookups := [it for it in lookups if it["start"] >= replay.start]):
        return replay
    lookup = max(lookups, key=lambda it: round(it["end"] - it["start"], 3))
    table = replay.at(lookup["start"]).state(lookup["peer"]).get(field, {})

    def draw(show: pg.Show) -> None:
        show.ring_mark(f"key {_hex(lookup['target'])}", lookup["target"])
        known = sorted({peer for row in table.values() for peer in row["peers"]})
        show.edges(f"{field} of p{lookup['peer']}", known, dashed=True)

    peer, start, end = lookup["peer"], lookup["start"], lookup["end"]
    replay = replay.with_drawing(draw, start, end, peer=peer)
    route: set[int] = set()
    # Only Chord asks one node after another, which makes a route.
    for hop in moments(run, f"kind == step && peer == {peer}", "ask"):
        if start <= hop.time < end:
            following = hop.fields["peer"]["peer"]
            arrow = partial(pg.Show.edges, name="route", peers=[following])
            replay, peer = replay.with_drawing(arrow, hop.time, end, peer=peer), following
            route |= {lookup["peer"], peer}
    # The identifiers of all nodes would not fit.
    for node in rows(replay, "peers") if route else ():
        label = f"id {_hex(node['key'])}" if node["id"] in route else ""
        place = partial(pg.Show.ring_place, turn=node["key"], label=label)
        replay = replay.with_drawing(place, peer=node["id"])
    return tell(replay, lookup_captions(run, lookup, rule), picture)


routes = partial(
    _lookups, "fingers", "network", "Fingers approach the key, whose successor owns it."
)
buckets = partial(
    _lookups, "table", "xor-tree", "Nodes that share more leading bits with the key are closer."
)


class KeepsPredecessor(Node):
    def check_predecessor(self, cx: pg.Context) -> None:
        pass


MODULE = Module(
    15,
    "dht",
    title="Distributed hash tables: Chord and Kademlia",
    paper="Stoica et al. 2001; Maymounkov and Mazières 2002",
    lesson=__doc__ or "",
    demos=[
        Demo(stabilization, figures=upkeep, view=ring, check=Hunt(jittery, seeds=2)),
        Demo(chord, figures=chord_hops, after=[all_found], view=routes),
        Demo(kademlia, figures=kademlia_hops, after=[closest_found], view=buckets),
        Demo(fingers, figures=finger_hops, view=finger_view),
    ],
    bugs=[
        Bug(
            "no-successor-list",
            "a node knows only one successor, so two crashes split the ring in two",
            change={"parameters.r": 1, "title": "Chord with one successor"},
            search=Script(stabilization, view=ring),
        ),
        Bug(
            "dead-predecessor",
            "a node never checks whether its predecessor has failed",
            change={"protocol": KeepsPredecessor, "title": "Chord without predecessor checks"},
            search=Script(stabilization, view=ring),
        ),
    ],
    searches=[Script(late_joins), Script(last_node), Explore(any_joins, runs=4)],
    cover="fingers",
)
