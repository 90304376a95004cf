"""The decisions of `pg.Kademlia`, to edit. A subclass can override its handlers too."""

import peerglass as pg
from peerglass.course import Demo, Module
from peerglass.course.lessons.m15_dht import closest_found
from peerglass.kademlia import Lookup


class MyKademlia(pg.Kademlia):
    k = 4  # contacts in a bucket
    alpha = 2  # queries in flight

    def next_to_ask(self, candidates: list[pg.Peer], lookup: Lookup, cx: pg.Context) -> pg.Peer:
        """Returns whom to query next. The first candidate is the closest to the key."""
        return candidates[0]

    def evict(self, bucket: list[pg.Peer], newcomer: pg.Peer, cx: pg.Context) -> pg.Peer | None:
        """Returns who leaves a full bucket, if anyone. The first was heard least recently."""
        return None


def lookups(peers: int = 32) -> pg.Scenario:
    return pg.Scenario(
        MyKademlia,
        title="Lookups in your Kademlia",
        peers=peers,
        duration="32 s",
        lookup=[{"count": 20, "at": "20 s", "within": "10 s"}],
    )


def cost(run: pg.Run) -> str:
    queries, seconds = (run.summary["lookups"][it]["mean"] for it in ("requests", "seconds"))
    return f"On average, a lookup takes {queries:.1f} queries and {seconds:.2f} s."


def tree(run: pg.Run) -> pg.Replay:
    """Leaves out the joins."""
    return run.replay(start=20).presented(picture="xor-tree")


MODULE = Module(
    37,
    "kademlia",
    title="Your own Kademlia",
    paper="Maymounkov and Mazières 2002",
    lesson="""
A lookup asks ever closer peers, `alpha` at a time, until the `k` closest that it knows have all
answered. Predict the effect of each change, press **Run**, and click the verdict for the cost.

Make `next_to_ask` return `candidates[-1]`. Do the lookups still find the closest peer?

Set `alpha` to 1. What happens to the number of queries, and what to the time?
""",
    demos=[Demo(lookups, after=[closest_found], finding=cost, view=tree)],
    views_draw=False,
    bugs=[],
)
