"""Transactions depend on each other in three ways: one overwrites another's version, reads it, or
overwrites what another has read. The last is an anti-dependency. A history is serializable if these
dependencies have no cycle, and Adya defines the weaker levels by the cycles that they allow.

Under snapshot isolation a transaction reads the database as of its start, and aborts only if a key
that it writes has changed since. That prevents lost updates. It allows write skew, a cycle of two
anti-dependencies that Adya calls G2-item.

Two doctors are on call, and one must stay. Each reads the other's record, finds no leave in it, and
books leave in their own. Watch the graph of the committed transactions: its arrows ww, wr and rw
are the three dependencies, and a cycle is highlighted. In `serializable`, the database also
validates what a transaction has read.

Both transactions commit in `write-skew`. What did each of them read, and what would the later one
have read in either serial order?
"""

import random
from collections.abc import Callable, Iterator
from functools import partial
from itertools import combinations, count, zip_longest

import peerglass as pg
from peerglass import history
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module, Script
from peerglass.course.isolation import Client, Operation, Serializable, SnapshotIsolation
from peerglass.course.lessons._dependencies import dependencies, in_cycles
from peerglass.course.lessons._figures import expected
from peerglass.course.lessons._replication import all_return, latency, requests, retold
from peerglass.course.lessons._story import Caption, listed, steps, tell

DRAWN = 20
"""The maximum number of transactions in the graph."""
MEANINGS = {
    "ww": "T{target} overwrites T{source}'s {key}",
    "wr": "T{target} reads T{source}'s {key}",
    "rw": "T{source} reads {key} without T{target}'s write",
}


def database(first: list[Operation], second: list[Operation]) -> pg.Scenario:
    """Two concurrent transactions, and a third that reads all keys and so reveals their order."""
    audit = [("r", key, None) for key in sorted({key for _, key, _ in first + second})]
    asks = [pg.ask(1, ("txn", first), 0.1), pg.ask(2, ("txn", second), 0.13)]
    return pg.Scenario(
        SnapshotIsolation,
        title="Snapshot isolation",
        peers=3,
        classes={(1, 2): Client},
        asks=[*asks, pg.ask(1, ("txn", audit), 0.6)],
        invariants=[history.invariant("list-append", "snapshot-isolation")],
    )


def write_skew() -> pg.Scenario:
    return database(
        [("r", "bob", None), ("append", "ann", "leave")],
        [("r", "ann", None), ("append", "bob", "leave")],
    )


def serializable() -> pg.Scenario:
    return write_skew().but(
        protocol=Serializable,
        title="Serializability",
        invariants=[history.invariant("list-append", "serializable")],
    )


def same_key() -> pg.Scenario:
    return database([("r", "x", None), ("append", "x", 1)], [("r", "x", None), ("append", "x", 2)])


def client_restarts() -> pg.Scenario:
    """The result of an operation reaches a client that has forgotten its transaction."""
    return write_skew().but(faults=[pg.crash(2, at=0.15, back=0.17)])


def at_rest(scenario: Callable[[], pg.Scenario]) -> Check:
    return Check(lambda: scenario().but(at_rest=[all_return]))


def mixed(scenario: Callable[[], pg.Scenario]) -> Hunt:
    """Returns the search of two clients that each run four random transactions on two keys."""

    def transactions(seed: int = 1) -> pg.Scenario:
        rng, items = random.Random(seed), count(1)

        def txn() -> list[Operation]:
            keys = rng.choices("xy", k=3)
            return [rng.choice([("r", it, None), ("append", it, next(items))]) for it in keys]

        asks = [pg.ask(peer, ("txn", txn()), turn) for turn in range(1, 5) for peer in (1, 2)]
        audit = pg.ask(1, ("txn", [("r", "x", None), ("r", "y", None)]), 5)
        return scenario().but(asks=[*asks, audit], network=latency("1 ms", "120 ms"))

    return Hunt(transactions, seeds=5, after=[commits_last])


def commits_last(run: pg.Run) -> None:
    """A transaction that runs alone at the end commits, and reads exactly the committed writes."""
    *others, audit = run.history
    assert audit.result, "the last transaction does not commit"
    done = [it for call in others if call.result for it in call.call[1] if it[0] == "append"]
    read = {("append", key, item) for _, key, items in audit.result for item in items}
    assert read == set(done), f"it reads {sorted(read)}, but {sorted(done)} are committed"
    assert done, "no write is committed"


def concurrent(run: pg.Run) -> Iterator[tuple[set[str], ...]]:
    """Yields the keys that each of two overlapping transactions reads and writes."""
    for a, b in combinations(run.history, 2):
        if a.end is None or b.start < a.end:
            yield tuple(
                {key for kind, key, _ in call.call[1] if kind == wanted}
                for call in (a, b)
                for wanted in ("r", "append")
            )


def aborted(run: pg.Run) -> int:
    return sum(call.result is False for call in run.history)


def skew(run: pg.Run) -> str | None:
    names = [it.name for it in history.check(run, "list-append", "serializable").anomalies]
    text = (
        "write skew. Two transactions commit although each has missed the other's write, so no "
        "serial order explains them. Snapshot isolation allows that."
    )
    return text if "G2-item" in names else None


def anomalies(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """Write skew needs two transactions that each write what the other reads, and no common key."""
    names = [it.name for it in history.check(run, "list-append", "serializable").anomalies]
    pairs = list(concurrent(run))
    is_skewed = any(r1 & w2 and r2 & w1 and not w1 & w2 for r1, w1, r2, w2 in pairs)
    yield expected("write skews (G2-item cycles)", names.count("G2-item"), int(is_skewed))
    yield expected("other anomalies", len(names) - names.count("G2-item"), 0)
    yield expected("aborted transactions", aborted(run), sum(bool(it[1] & it[3]) for it in pairs))


def aborts(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """The later of two writers aborts if the earlier has written a key that it has used."""
    conflicts = sum(bool(w2 and w1 & (r2 | w2)) for _, w1, r2, w2 in concurrent(run))
    yield expected("aborted transactions", aborted(run), conflicts)


def view(run: pg.Run) -> pg.Replay:
    replay, stages = run.replay(), commits(run)
    for start, end in zip_longest(stages, list(stages)[1:]):
        replay = replay.with_drawing(partial(graph, stages[start]), start=start, end=end)
    return tell(replay, captions(run), "graph")


def commits(run: pg.Run) -> dict[float, list[pg.Call]]:
    """Returns, for the time of each commit, the transactions that have committed by then."""
    calls = {call.ask: call for call in requests(run) if isinstance(call.result, list)}
    found = [it for it in steps(run, "commit") if it.fields.get("txn") in calls]
    order = [calls[it.fields["txn"]] for it in found]
    return {it.time: order[:count] for count, it in enumerate(found[:DRAWN], 1)}


def graph(committed: list[pg.Call], show: pg.Show) -> None:
    edges = dependencies(committed)
    cyclic = in_cycles(edges)
    for call in committed:
        show.graph_node("dependencies", f"T{call.ask}")
    for it in edges:
        label = f"{MEANINGS[it.kind].format(**it._asdict())} ({it.kind})"
        show.graph_edge(
            "dependencies", f"T{it.source}", f"T{it.target}", label, highlighted=it in cyclic
        )


def captions(run: pg.Run) -> Iterator[Caption]:
    yield from retold(steps(run, "read"), "The database {}.")
    yield from retold(
        steps(run, "commit"), "{}. Older snapshots do not see its writes.", opens=True
    )
    text = "{}: a key that it has used has changed since its snapshot. It adds no dependency."
    yield from retold(steps(run, "abort"), text, opens=True)
    for time, committed in commits(run).items():
        if cycle := in_cycles(dependencies(committed)):
            names = listed(dict.fromkeys(f"T{it.source}" for it in cycle))
            legend = "Reads use snapshots. An arrow means 'must come before'."
            text = f"{legend} {names} commit in a cycle, so no serial order explains them."
            yield Caption(time, text, opens=True)
            return


class NoWriteCheck(SnapshotIsolation):
    def must_be_unchanged(self, reads: set[str], writes: set[str]) -> set[str]:
        return set()


MODULE = Module(
    24,
    "isolation",
    title="Isolation levels: snapshots and serializability",
    paper="Berenson et al. 1995; Adya 1999",
    lesson=__doc__ or "",
    demos=[
        Demo(write_skew, view=view, figures=anomalies, finding=skew, check=at_rest(write_skew)),
        Demo(serializable, view=view, figures=aborts, check=at_rest(serializable)),
    ],
    bugs=[
        Bug(
            "no-write-check",
            "a transaction commits although a key that it writes has changed: a lost update",
            change={"protocol": NoWriteCheck},
            search=Check(same_key, view=view),
        )
    ],
    searches=[mixed(write_skew), mixed(serializable), Script(client_restarts)],
)
