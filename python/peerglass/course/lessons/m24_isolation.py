"""Transactions depend on each other in three ways: one overwrites another's version, reads it, or
overwrites what another has read. The last is an anti-dependency. A history is serializable if these
dependencies have no cycle, and Adya defines the weaker levels by the cycles that they allow.

Under snapshot isolation a transaction reads the database as of its start, and aborts only if a key
that it writes has changed since. That prevents lost updates. It allows write skew, a cycle of two
anti-dependencies that Adya calls G2-item.

Two doctors are on call, and one must stay. Each reads the other's record, finds no leave in it, and
books leave in their own. Watch the records `ann` and `bob` at the database. In `serializable`, the
database also validates what a transaction has read.

Both transactions commit in `write-skew`. What did each of them read, and what would the later one
have read in either serial order?
"""

from collections.abc import Iterator

import peerglass as pg
from peerglass import history
from peerglass.course import Bug, Check, Demo, Figure, Module
from peerglass.course.isolation import Client, Operation, Serializable, SnapshotIsolation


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
        laws=[history.invariant("list-append", "snapshot-isolation")],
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
        laws=[history.invariant("list-append", "serializable")],
    )


def same_key() -> pg.Scenario:
    return database([("r", "x", None), ("append", "x", 1)], [("r", "x", None), ("append", "x", 2)])


def anomalies(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    names = [it.name for it in history.check(run, "list-append", "serializable").anomalies]
    yield Figure("G2-item cycles", names.count("G2-item"), 1)
    yield Figure("other anomalies", len(names) - names.count("G2-item"), 0)


def aborts(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    yield Figure("aborted transactions", sum(call.result is False for call in run.history), 1)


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
        Demo(write_skew, figures=anomalies, check=Check(write_skew)),
        Demo(serializable, figures=aborts, check=Check(serializable)),
    ],
    bugs=[
        Bug(
            "no-write-check",
            "a transaction commits although a key that it writes has changed: a lost update",
            change={"protocol": NoWriteCheck},
            search=Check(same_key),
        )
    ],
)
