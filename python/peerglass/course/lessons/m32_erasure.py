"""An erasure code turns a block into n fragments, of which any k restore it. Five fragments with
k = 3 survive two failures, as three whole copies do, in 5/3 of the block's space instead of three
times. If each holder is up with probability a, the block is unavailable when fewer than k of the n
are: a binomial tail.

Redundancy only buys time. Holders leave for good, so lost fragments must be replaced before more
than n - k are gone. Here coding has its price: the repair of one fragment downloads at least k.

Watch the number of fragments while holders crash one by one. After each crash the owner decodes
the block, computes the missing fragment again, and gives it to a spare peer.

More than n - k holders crash in this run, and the last read still succeeds. What is the smallest
number of fragments that exist at any moment after the first write?
"""

import math
import random
from collections.abc import Iterator
from functools import partial
from itertools import zip_longest

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module, Script
from peerglass.course._search import Explore
from peerglass.course.erasure import Holder, Owner
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._overlays import first_crash, midway
from peerglass.course.lessons._replication import all_return, emits, events, final
from peerglass.course.lessons._story import Caption, moments, steps, tell

TRIALS = 300


def any_k_suffice(world: pg.World) -> None:
    """Whichever k fragments answer, they decode to the block that was stored."""
    for read in events(world, "decoded"):
        if read.fragments >= world.peers[0].state.k:
            assert read.block == events(world, "put")[0].block, f"a read gives {read.block!r}"


def durability(world: pg.World) -> None:
    """Once the block is stored, at least k different fragments are on peers that are up."""
    holders = [peer for peer in world.peers[1:] if getattr(peer.state, "fragment", None)]
    left = {peer.state.fragment.index for peer in holders if peer.up}
    if holders and len(holders) >= (owner := world.peers[0].state).n:
        assert len(left) >= owner.k, f"only the fragments {sorted(left)} are left"


def readable(run: pg.Run) -> None:
    """The last read returns the block."""
    put, last = run.history[0], run.history[-1]
    assert last.call != "get" or last.result == put.call[1], f"the read returns {last.result!r}"


def stored(k: int, n: int, spares: int, asks: list[pg.Ask]) -> pg.Scenario:
    block = (b"keys and values " * k)[:k]
    return pg.Scenario(
        Holder,
        title="Erasure coding with repair",
        peers=1 + n + spares,
        classes={0: Owner},
        parameters={"k": k, "n": n},
        asks=[pg.ask(0, ("put", block), 0.1), *asks],
        invariants=[any_k_suffice, durability],
    )


def repair(k: int = 3, n: int = 5, seed: int = 1) -> pg.Scenario:
    """One holder more than the code tolerates crashes, with a repair after each crash."""
    victims = random.Random(seed).sample(range(1, n + 1), n - k + 1)
    times = [0.3 + 0.5 * turn for turn in range(len(victims))]
    asks = [*(pg.ask(0, "repair", at + 0.1) for at in times), pg.ask(0, "get", times[-1] + 0.5)]
    crashes = [pg.crash(victim, at=at) for victim, at in zip(victims, times, strict=True)]
    return stored(k, n, len(victims), asks).but(faults=crashes, seed=seed)


def just_enough(k: int = 3, n: int = 5) -> pg.Scenario:
    """Only k fragments are left, and they are the last ones, not the block's own bytes."""
    scenario = stored(k, n, 0, [pg.ask(0, "get", 0.5)])
    restart = pg.crash(n, at=0.2, back=0.25)
    return scenario.but(faults=[pg.crash(*range(1, n - k + 1), at=0.3), restart])


def unreliable(k: int = 2, n: int = 4) -> pg.Scenario:
    """Fragments may be late or never stored, so a read may find too few."""
    asks = [pg.ask(0, command) for command in ("get", "repair", "repair", "get")]
    return stored(k, n, 2, asks).but(
        title="Erasure coding on an unreliable network",
        invariants=[any_k_suffice, block_or_nothing],
        at_rest=[all_return, emits("put", "decoded")],
    )


def block_or_nothing(world: pg.World) -> None:
    """A read that cannot decode the block returns `None`."""
    for call in world.history[1:]:
        assert call.result in (None, world.history[0].call[1]), f"a read returns {call.result!r}"


def unavailability(k: int, n: int, a: float) -> float:
    return sum(math.comb(n, up) * a**up * (1 - a) ** (n - up) for up in range(k))


def figures(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """A holder that is down is one that a request does not reach."""
    large = stored(10, 16, 0, [pg.ask(0, "get", 1 + trial) for trial in range(TRIALS)])
    keys = {"parameters.k": 10, "parameters.n": 16, "peers": large["peers"], "asks": large.asks}
    down = pg.loss(0.3, at=0.5, senders=0)
    reads = events(final(scenario.but(keys, faults=[down]), run), "decoded")
    p = unavailability(10, 16, 0.7)
    yield derived(
        "failed reads with 10 of 16 fragments, each up with 0.7",
        sum(read.block is None for read in reads) / TRIALS,
        p,
        "P(fewer than k are up)",
        tolerance=4 * math.sqrt(p * (1 - p) / TRIALS),
    )
    repairs = [call for call in run.history if call.call == "repair"]
    fetched = [row["fields"]["ask"] for row in run.rows("kind == sent && type == Fragment")]
    downloads = sum(fetched.count(call.ask) for call in repairs)
    if restored := run.count("kind == sent && type == Store") - run.states[0].n:
        name = "bytes that the repairs download for each that they restore"
        source = "the owner asks all holders, which also shows who has failed"
        yield derived(
            name, downloads / restored, run.states[0].k, "k", relation=">=", source=source
        )


def captions(run: pg.Run) -> Iterator[Caption]:
    k, n = run.states[0].k, run.states[0].n
    text = f"p0 turns a block into {n} fragments, values of a polynomial f. Any {k} determine it."
    yield Caption(steps(run, "put")[0].time, text)
    yield from first_crash(run, "A holder's fragment is lost with it.")
    reads = steps(run, "decoded")
    for store in moments(run, "kind == sent", "Store")[n : n + 1]:
        left = [it.fields["fragments"] for it in reads if it.seq < store.seq][-1]
        text = f"Fragments are values of a polynomial f. Any {k} of the {left} left determine it,"
        text += f" so p0 recomputes the lost f({store.fields['index']}) for p{store.other}."
        yield Caption(midway(run, store), text, opens=True)
    text = f"The last read finds {reads[-1].fields['fragments']} fragments, and needs {k}."
    yield Caption(reads[-1].time, text)


def view(run: pg.Run) -> pg.Replay:
    """Plots how many holders are up, which no peer knows."""
    replay = run.replay()
    if k := getattr(run.states.get(0), "k", None):
        replay = replay.with_drawing(lambda show: show.threshold("fragments", "k", k))
    changes = moments(run, "kind in {up, down}")
    one = partial(pg.Show.plot, plot="fragments", series="available", value=1)
    for peer, start in {it.peer: it.time for it in reversed(steps(run, "keep"))}.items():
        times = [start, *(it.time for it in changes if it.peer == peer and it.time > start)]
        for up, down in zip_longest(times[::2], times[1::2]):
            replay = replay.with_drawing(one, peer=peer, start=up, end=down)
    return tell(replay, captions(run), "network")


class NoRepair(Owner):
    def repair(self, block: bytes, missing: list[int], cx: pg.Context) -> None:
        pass


CRASHES = Hunt(repair, seeds=5, after=[readable], view=view)

MODULE = Module(
    32,
    "erasure",
    title="Erasure coding and repair",
    paper="Rodrigues and Liskov 2005; Reed and Solomon 1960",
    lesson=__doc__ or "",
    demos=[Demo(repair, figures=figures, view=view, check=CRASHES)],
    bugs=[
        Bug(
            "no-repair",
            "lost fragments are not replaced as long as the block can still be read",
            change={"classes": {0: NoRepair}, "title": "Erasure coding without repair"},
            search=CRASHES,
        )
    ],
    searches=[
        Script(just_enough, after=[readable]),
        Explore(unreliable, kinds=["lost", "copied", "early"], runs=15),
    ],
)
