"""A consistency model says which histories a store may show its clients. In a linearizable store
each operation takes effect at one instant between its call and its return. Sequential consistency
also demands one order of all operations, but it need not respect real time between clients.
Read-your-writes only promises each client its own writes. The weaker the promise, the less a client
waits.

`linearizable`, `sequential` and `read-your-writes` run one program, with a slow link from the
leader to p2. First p1 writes x, and p2 reads it afterwards. Then each writes a key of its own, and
reads the other's key as soon as its write has returned. Watch the bars of the operations: their
lengths are the price, and their results are what it buys. If the instants at which they take effect
explain all results, each bar has a mark there: its linearization point.

`cap` shows the CAP theorem (Gilbert and Lynch 2002). A partition cuts two replicas off from the
leader's write: p1 waits for the leader. p2 answers every request, but its copy is stale.

In `linearizable`, why does a read take p2 longer than p1?

In `read-your-writes`, what do the last two reads return, and why can no single order of the last
four operations explain that?

In `cap`, could p2 tell that its value is stale, and what would p1's read need in order to return?
"""

import random
from collections.abc import Iterator
from functools import partial
from itertools import zip_longest

import peerglass as pg
from peerglass import history
from peerglass._scenario.resolved import resolve
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module
from peerglass.course._build import require_peers
from peerglass.course.consistency import LEADER, Linearizable, ReadYourWrites, Sequential
from peerglass.course.lessons._figures import expected
from peerglass.course.lessons._linearization import Point, is_linearization, linearized
from peerglass.course.lessons._replication import all_return, latency, requests, retold
from peerglass.course.lessons._story import MOST_MARKS, Caption, rows, steps, tell

LEVELS = {
    Linearizable: "linearizable",
    Sequential: "sequential",
    ReadYourWrites: "read-your-writes",
}
PROPERTIES = {
    "linearizable": "is linearizable",
    "sequential": "is sequentially consistent",
    "read-your-writes": "shows each client its own writes",
}


def store(protocol: type[Linearizable], peers: int, write_time: float) -> pg.Scenario:
    """`write_time` is how long the slower client waits for a write."""
    asks = [pg.ask(1, ("put", "x", 1), 0.1), pg.ask(2, ("get", "x"), 0.25)]
    asks += [pg.ask(1, ("put", "y", 1), 0.8), pg.ask(2, ("put", "z", 1), 0.8)]
    asks += [pg.ask(1, ("get", "z"), 0.82 + write_time), pg.ask(2, ("get", "y"), 0.82 + write_time)]
    slow = pg.delay("200 ms", senders=0, receivers=2)
    return pg.Scenario(
        protocol,
        title=f"A {LEVELS[protocol]} store",
        peers=peers,
        asks=asks,
        invariants=[history.invariant("kv", LEVELS[protocol])],
        faults=[slow],
        model={"fifo": True},
    )


def linearizable(peers: int = 3) -> pg.Scenario:
    return store(Linearizable, peers, 0.3)


def sequential(peers: int = 3) -> pg.Scenario:
    return store(Sequential, peers, 0.3)


def read_your_writes(peers: int = 3) -> pg.Scenario:
    return store(ReadYourWrites, peers, 0)


class Available(ReadYourWrites):
    """Answers every request. It shows no role, which would not fit beside its class's name."""

    @pg.shows
    def show(self, show: pg.Show) -> None:
        self._show_store(show)


def cap(peers: int = 3) -> pg.Scenario:
    """A partition cuts the leader off. p1 waits for the leader, and p2 never waits."""
    require_peers(peers, 3, "a leader and two kinds of follower take part")
    # The values are letters, because pictures number the sides of a partition.
    asks = [pg.ask(0, ("put", "x", "A"), 0.1), pg.ask(0, ("put", "x", "B"), 0.5)]
    asks += [pg.ask(1, ("get", "x"), 0.505), pg.ask(2, ("get", "x"), 0.545)]
    return read_your_writes(peers).but(
        protocol=Linearizable,
        classes={2: Available},
        parameters={"shows_choice": True},
        title="CAP: consistent or available during a partition",
        asks=asks,
        faults=[pg.partition(0, at=0.3)],
    )


def unanswered(run: pg.Run) -> str | None:
    """Only p1 may wait: it gives up availability."""
    stuck = [call for call in run.history if call.end is None and call.peer != 1]
    return f"{len(stuck)} of {len(run.history)} requests never returned" if stuck else None


def replicated(world: pg.World) -> None:
    """In the end, every replica has every key that was written."""
    written = {call.call[1] for call in world.history if call.call[0] == "put"}
    for peer in world.peers:
        assert written <= set(peer.state.data), f"{peer} has only {peer.state.data}"


def small(protocol: type[Linearizable]) -> Check:
    """Each client writes one key, and reads one: the other's, or for read-your-writes its own."""
    first, second = "xy" if protocol is ReadYourWrites else "yx"
    asks = [pg.ask(1, ("put", "x", 1)), pg.ask(2, ("put", "y", 1))]
    asks += [pg.ask(1, ("get", first), 2), pg.ask(2, ("get", second), 2)]
    keys = {"asks": asks, "faults": [], "at_rest": [all_return, replicated]}
    return Check(lambda peers=3: store(protocol, peers, 0).but(keys))


def reads_converge(run: pg.Run) -> None:
    """Long after the last write, all clients read the same value."""
    results = {call.result for call in run.history if call.start == 5 and call.end is not None}
    assert len(results) <= 1, f"the last reads return {results}"


def overwrites(protocol: type[Linearizable]) -> Hunt:
    """Returns the search in which all clients write and read two keys, on slow links."""

    def scenario(peers: int = 3, seed: int = 1) -> pg.Scenario:
        rng, gap = random.Random(seed), 0.15 if protocol is ReadYourWrites else 0.45
        asks = [
            pg.ask(peer, rng.choice([("put", key, f"{peer}.{turn}"), ("get", key)]), at)
            for turn in range(6)
            for peer in range(peers)
            for key, at in [(rng.choice("xxy"), round(gap * turn + rng.uniform(0.1, 0.14), 3))]
        ]
        asks += [pg.ask(peer, ("get", "x"), 5) for peer in range(peers)]
        keys = {"asks": asks, "faults": [], "network": latency("1 ms", "200 ms")}
        return store(protocol, peers, 0).but(keys)

    return Hunt(scenario, seeds=5, after=[reads_converge])


def verdicts(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """Each model implies the next, and this program tells them apart."""
    invariants = [it.__name__.replace("_", "-") for it in resolve(scenario).invariants]
    is_promised = False
    for level in LEVELS.values():
        is_promised = is_promised or level in invariants
        is_valid = history.check(run, "kv", level).valid
        yield expected(f"the history {PROPERTIES[level]}", is_valid, is_promised)


def cap_verdicts(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    is_linearizable = history.check(run, "kv", "linearizable").valid
    yield expected("the history is linearizable", is_linearizable, False)
    is_available = all(call.end is not None for call in run.history)
    yield expected("the store is available (every request returns)", is_available, False)
    # One stale read is sequentially consistent. Refuting that model takes a write on each side.
    asks = [pg.ask(0, ("put", "y", "C"), 0.5), pg.ask(2, ("put", "z", "D"), 0.5)]
    asks += [pg.ask(0, ("get", "z"), 1), pg.ask(2, ("get", "y"), 1)]
    both = scenario.but(asks=asks, invariants=[]).simulate()
    case = "if p0 and p2 each write a key and read the other's"
    yield expected(f"{case}, every request returns", unanswered(both) is None, True)
    is_sequential = history.check(both, "kv", "sequential").valid
    yield expected(f"{case}, the history is sequentially consistent", is_sequential, False)


def cap_finding(run: pg.Run) -> str | None:
    match requests(run):
        case [_, write, waiting, read] if waiting.end is None and is_stale(read, write):
            return (
                f"a replica that is cut off must choose. {waiting.peer} stays consistent, but is "
                f"not available: its read never returns. {read.peer} stays available, but is not "
                f"consistent: it reads the old value {read.result} after the write of "
                f"{write.call[2]} has returned. Such a read breaks linearizability, the C of CAP. "
                "An available store cannot promise sequential consistency either."
            )
        case _:
            return None


def is_stale(read: pg.Call, write: pg.Call) -> bool:
    """Returns whether a read has missed a write that had returned before it."""
    is_later = write.end is not None and read.end is not None and write.end < read.start
    return is_later and read.result != write.call[2]


def view(run: pg.Run) -> pg.Replay:
    return tell(linearized(run, points(run)), captions(run), "lanes")


def points(run: pg.Run) -> list[Point]:
    """A write takes effect when the leader orders it, and a read when it looks at a copy."""
    calls = {call.ask: call for call in requests(run)}
    effects = [it for it in steps(run, "order", "read") if it.fields.get("ask") in calls]
    return [(it.time, calls[it.fields["ask"]]) for it in effects]


def captions(run: pg.Run) -> Iterator[Caption]:
    yield Caption(requests(run)[0].start, "Each bar is a request, from its call to its return.")
    yield from retold(steps(run, "order"), "The leader {}, and sends it to the followers.")
    yield from retold(steps(run, "read"), "{}. To be linearizable, it must see completed writes.")
    end = max(call.end or call.start for call in requests(run))
    if is_linearization(run, points(run)):
        text = "Linearizable: each request takes effect at its mark, when the store serves it."
        yield Caption(end, f"{text} Each get returns the last put marked before it.", opens=True)
    elif history.check(run, "kv", "sequential").violated:
        text = "Not sequentially consistent: no single order of the requests explains all results."
        yield Caption(end, text, opens=True)
    elif history.check(run, "kv", "linearizable").violated:
        text = "Not linearizable: an order that explains all results must contradict real time."
        yield Caption(end, text, opens=True)


def cap_captions(run: pg.Run) -> Iterator[Caption]:
    first, second, waiting, stale = requests(run)
    yield Caption(first.start, "p0 writes x = A, and the write reaches every replica.")
    split = rows(run.replay(), "faults", kind="partition")[0]
    yield Caption(split["start"], "A partition cuts p0 off from the other replicas.")
    yield Caption(second.start, "p0 writes x = B. The write returns, but cannot cross over.")
    if waiting.end is None and is_stale(stale, second):
        yield Caption(
            stale.start,
            "p1 waits for p0: consistent, but not available. p2 answers at once with the old "
            "value: available, but not consistent.",
            opens=True,
        )


def cap_view(run: pg.Run) -> pg.Replay:
    """Puts the leader opposite its followers, and each peer's latest request beside it."""
    replay = run.replay()
    count = len(replay.peers)
    for peer in range(count):
        column, row = (0, count / 2) if peer == LEADER else (1, peer)
        replay = replay.with_drawing(partial(pg.Show.place, column=column, row=row), peer=peer)
        calls = rows(replay, "operations", peer=peer)[-MOST_MARKS:]
        for call, following in zip_longest(calls, [it["start"] for it in calls[1:]]):
            result = "waits" if call["end"] is None else f"returns {call['result']}"
            name = f"p{peer}: {call['call']} {result}".removesuffix(" None")[:80]
            outline = partial(pg.Show.group, name=name, peers=[peer])
            replay = replay.with_drawing(outline, call["start"], following, peer=peer)
    return tell(replay, cap_captions(run), "network")


class ForgetsTentative(ReadYourWrites):
    def get(self, key: str, cx: pg.Context) -> None:
        Sequential.get(self, key, cx)


SMALL = {protocol: small(protocol) for protocol in LEVELS}

MODULE = Module(
    17,
    "consistency",
    title="Consistency models, linearizability and the CAP theorem",
    paper="Herlihy and Wing 1990; Attiya and Welch 1994; Terry et al. 1994; Gilbert and Lynch 2002",
    lesson=__doc__ or "",
    demos=[
        Demo(linearizable, view=view, figures=verdicts, check=SMALL[Linearizable]),
        Demo(sequential, view=view, figures=verdicts, check=SMALL[Sequential]),
        Demo(read_your_writes, view=view, figures=verdicts, check=SMALL[ReadYourWrites]),
        Demo(cap, view=cap_view, figures=cap_verdicts, finding=cap_finding, stall=unanswered),
    ],
    bugs=[
        Bug(
            "follower-read",
            "a store that promises linearizability reads from a follower",
            change={"protocol": Sequential},
            search=SMALL[Linearizable],
        ),
        Bug(
            "early-return",
            "a store that promises sequential consistency does not wait for its writes",
            change={"protocol": ReadYourWrites},
            search=SMALL[Sequential],
        ),
        Bug(
            "own-write-missed",
            "a write returns at once, but reads see it only when it is back from the leader",
            change={"protocol": ForgetsTentative},
            search=SMALL[ReadYourWrites],
        ),
    ],
    searches=[*map(overwrites, LEVELS)],
)
