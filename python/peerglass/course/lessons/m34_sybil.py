"""Replication assumes that different peers fail independently. Where identities are free, one
attacker can be many peers: a Sybil attack. Here Kademlia stores the address of a file's publisher
on the k peers closest to the file's key. The attacker's peers route correctly, but lie about who
has the file.

One honest replica is enough. If the attacker has a fraction f of all identities and they are
random, it owns all k replicas of a key with a probability of only f^k. In `sybil`, it has a third
of the network, and gains nothing. An attacker that can choose its identifiers needs just k of them,
next to the key, however large the network is: an eclipse attack. The defences are to make
identifiers costly to choose, and to spread a record more widely. In `eclipse`, the attacker is one
identity short.

Watch where on the ring the attackers join at 8 s, and which peers around the key become its
replicas at 15 s. Arrows then show the answers to the first lookup.

How many of the record's eight replicas are honest in `sybil`, and how many in `eclipse`?
"""

import math
import statistics
import warnings
from collections import defaultdict
from collections.abc import Iterator
from functools import partial

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._overlays import since
from peerglass.course.lessons._replication import seed_of
from peerglass.course.lessons._story import Caption, Moment, listed, moments, tell
from peerglass.keys import Content

IDENTITIES = 3600


def available(run: pg.Run) -> None:
    """Every honest peer that asks for the file gets it."""
    for content in run.summary["contents"]:
        whole, fetchers = content["whole"], content["fetchers"]
        assert whole == fetchers, f"{fetchers - whole} of {fetchers} peers do not get the file"


def sybil(peers: int = 24, attackers: int = 12, k: int = 8, chosen: bool = False) -> pg.Scenario:
    """`peers` counts the honest ones. The attackers' identifiers are random unless `chosen`."""
    attack = partial(pg.eclipse, content="file") if chosen else partial(pg.sybil, bits=0)
    file: Content = {"name": "file", "size": "1 KiB", "publishers": 1, "publish_at": "15 s"}
    return pg.Scenario(
        f"{attackers} attackers with {'chosen' if chosen else 'random'} identifiers",
        peers=peers,
        duration="30 s",
        join={"within": "5 s"},
        kademlia={"k": k},
        content=[{**file, "fetchers": 4, "fetch_at": "18 s", "fetch_within": "3 s"}],
        faults=[attack(attackers, behaviour="lie", lie="providers", at="8 s", within="2 s")],
    )


def eclipse(peers: int = 24, attackers: int = 7, k: int = 8) -> pg.Scenario:
    return sybil(peers, attackers, k, chosen=True)


def captured(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """Takes the identifiers of a large network, and a k so small that the attacker often succeeds.

    In a small network, the attacker's share of the keys is largely luck.
    """
    honest, attackers, k = scenario["peers"], scenario["fault.0.count"], 2
    scale = math.ceil(IDENTITIES / (honest + attackers))
    at_once = {"join.within": "0 s", "fault.0.at": "0 s", "fault.0.within": "0 s"}
    large = sybil(scale * honest, scale * attackers).but(at_once, content=[], duration="1 ms")
    # Peers that share the first six bits with a key are closer to it than all others.
    regions: defaultdict[int, list[tuple[int, int]]] = defaultdict(list)
    # Only the identifiers matter, so the run ends before any link or lie exists, and warns of that.
    with warnings.catch_warnings(action="ignore", category=UserWarning):
        nodes = large.simulate(seed_of(run)).topology().nodes
    for peer, node in enumerate(nodes):
        regions[int(node["key"], 16) >> 250].append((int(node["key"], 16), peer))
    share = statistics.fmean(
        all(peer >= scale * honest for _, peer in distances[:k])
        for key in range(0, 2**256, 2**244)
        for distances in [sorted((own ^ key, peer) for own, peer in regions[key >> 250])]
    )
    theory = (attackers / (honest + attackers)) ** k
    # Nearby keys have the same closest peers, which leaves about one sample for four identities.
    error = 4 * math.sqrt(theory * (1 - theory) / (IDENTITIES / 4))
    name = f"share of keys whose k = {k} closest peers are all attackers"
    yield derived(name, share, theory, "f^k", tolerance=error)


def honest_replicas(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    replicas = {row["peer"] for row in run.rows("kind == received && type == ADD_PROVIDER")}
    honest = sum(peer < scenario["peers"] for peer in replicas)
    theory = max(scenario["kademlia.k"] - scenario["fault.0.count"], 0)
    yield derived("honest peers among the k replicas, with a attackers", honest, theory, "k - a")


def captions(run: pg.Run, stores: list[Moment]) -> Iterator[Caption]:
    joins = moments(run, "kind == fault", "byzantine")
    attackers, replicas = {it.peer for it in joins}, {it.peer for it in stores}
    yield Caption(joins[0].time, f"One attacker joins under {len(attackers)} identities.")
    text = f"The {len(replicas)} peers closest to the key by XOR store who has the file:"
    text += f" {len(replicas & attackers)} lying, {len(replicas - attackers)} honest."
    yield Caption(stores[-1].time, f"{text} A lookup needs an honest one.", opens=True)
    asked = moments(run, "kind == sent", "GET_PROVIDERS")[0]
    yield Caption(asked.time, f"p{asked.peer} wants the file, and looks up its key.")
    found = answers(run)
    honest = sorted({it.peer for it in found} - attackers)
    text = f"p{asked.peer} asks the peers nearest the key by XOR who has the file. Attackers lie;"
    text += f" a true answer comes from {listed(honest)}."
    arrival = moments(run, f"kind == received && cause == {found[-1].seq}")[0]
    yield Caption(arrival.time, text, opens=True)


def answers(run: pg.Run) -> list[Moment]:
    """Returns the first answer of each peer that names providers to the first fetcher."""
    first: dict[int, Moment] = {}
    for asked in moments(run, "kind == sent", "GET_PROVIDERS")[:1]:
        for it in moments(run, f"kind == sent && other == {asked.peer}", "PROVIDERS"):
            if it.fields.get("providers"):
                first.setdefault(it.peer, it)
    return list(first.values())


def _attack(run: pg.Run) -> pg.Replay:
    """Without the file transfers, the player orders the peers by their identifiers."""
    # A finished download cancels its lookup, which would then be listed as pending for ever.
    begun = 'type == begin && fields.job == "find providers"'
    replay = since(run, 7, f"(proto == kad || kind == step) && !({begun})")
    if stores := moments(run, "kind == step", "store provider"):
        turn = int(stores[0].fields["key"]["key"], 16) / 2**256
        # Peers that fetch the file announce it too.
        stores = [it for it in stores if it.fields == stores[0].fields]
        replicas = sorted({it.peer for it in stores})
        replay = replay.with_drawing(lambda show: show.ring_mark("key", turn))
        stored = max(stores[-1].time, replay.start)
        replay = replay.with_drawing(lambda show: show.group("replicas", replicas), start=stored)
    attackers = {it.peer for it in moments(run, "kind == fault", "byzantine")}
    for it in answers(run):
        is_lie = it.peer in attackers
        name = "false answer" if is_lie else "true answer"
        arrow = partial(pg.Show.edges, name=name, peers=[it.other or 0], dashed=is_lie)
        replay = replay.with_drawing(arrow, start=max(it.time, replay.start), peer=it.peer)
    return tell(replay, captions(run, stores), "network")


FETCHES = Hunt(sybil, seeds=3, after=[available], view=_attack)

MODULE = Module(
    34,
    "sybil",
    title="Sybil and eclipse attacks",
    paper="Douceur 2002; Castro et al. 2002; Baumgart and Mies 2007",
    lesson=__doc__ or "",
    demos=[
        Demo(sybil, figures=captured, after=[available], view=_attack, check=FETCHES),
        Demo(eclipse, figures=honest_replicas, after=[available], view=_attack),
    ],
    bugs=[
        Bug(
            "chosen-identifiers",
            "peers may choose their identifiers, so the same attackers surround the key",
            change={"chosen": True},
            search=FETCHES,
        )
    ],
)
