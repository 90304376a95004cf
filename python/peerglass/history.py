"""Consistency checkers: linearizability, sequential consistency, read-your-writes and isolation.

The operations of a run are its asks, which end with `cx.done(ask, result)`. `linearizable` and its
siblings make invariants for `Scenario.simulate` and `Scenario.check`, and `check` judges a finished
run or a file. docs/reference/history.md lists the commands of each model.

>>> from peerglass import Call, Peer
>>> write = Call(ask=1, peer=Peer(0), call=("write", 5), result=None, start=0, end=1)
>>> stale = Call(ask=2, peer=Peer(1), call="read", result=None, start=2, end=3)
>>> check([write, stale], "register").anomalies[0].impossible
(2,)
>>> check([write, stale], "register", "sequential").valid
True
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, NamedTuple

from peerglass import _native
from peerglass._models import ClassModel, as_json, plain_command, plain_value
from peerglass._native import Peer, PeerglassError
from peerglass._outcome import Call
from peerglass.protocol import Invariant, World
from peerglass.replay import Replay
from peerglass.run import Run

__all__ = [
    "FAILED",
    "UNKNOWN",
    "Anomaly",
    "Verdict",
    "check",
    "invariant",
    "linearizable",
    "read_your_writes",
    "sequential",
]

FAILED = ":fail"
"""The result of an ask that certainly had no effect."""

UNKNOWN = ":info"
"""The result of an ask that may take effect at any later time, like one that never ends."""

Model = str | Callable[[], Any]
"""The name of a built-in model, or a class whose methods are the operations."""

Translate = Callable[[Call], Call | None]
"""Rewrites an ask as an operation of the model, or leaves it out."""

_STRONGEST: dict[str, str] = {
    "list-append": "strict-serializable",
    "rw-register": "strict-serializable",
    "bank": "no-overdraft",
}

_PROMISES = {
    "linearizable": "Each operation takes effect at one instant between its call and its return.",
    "sequential": "One order of all operations explains the results, and keeps each client's own.",
    "read-your-writes": "No client reads a value that one of its own writes has replaced.",
    "read-uncommitted": "The writes of all transactions have a common order.",
    "read-committed": "Transactions read only committed writes, and never in a circle.",
    "snapshot-isolation": "Each cycle of dependencies has two anti-dependencies in a row.",
    "serializable": "The dependencies between committed transactions have no cycle.",
    "strict-serializable": "Transactions are serializable in an order that respects real time.",
}

_CLASS_STEPS = 200_000
"""The default budget for a model in Python, whose steps are slow."""


class Anomaly(NamedTuple):
    """Operations that cannot be ordered, given by their asks' numbers or their lines in a file."""

    name: str
    operations: tuple[int, ...]
    impossible: tuple[int, ...]
    """Those of the operations whose results the others rule out."""
    explanation: str


class Verdict:
    """The answer of `check`. It is true only if the history is known to be valid."""

    def __init__(self, answer: str, history: _native.History, source: Run | Path | None) -> None:
        name, text, anomalies, labels = json.loads(answer)
        self._name: str = name
        self._text: str = text
        self._history, self._source = history, source

        def numbers(indices: list[int]) -> tuple[int, ...]:
            return tuple(int(labels[index].split()[-1]) for index in indices)

        self.valid: bool = name == "valid"
        """Whether the history satisfies the consistency model."""
        self.violated: bool = name == "violated"
        """Whether it does not."""
        self.undecided: bool = name == "undecided"
        """Whether the search ran out of steps before it knew."""
        self.anomalies: tuple[Anomaly, ...] = tuple(
            Anomaly(
                it["name"], numbers(it["operations"]), numbers(it["impossible"]), it["explanation"]
            )
            for it in anomalies
        )
        """What is wrong: at most one anomaly of each name."""

    def replay(self) -> Replay:
        """Returns a replay with the operations as bars, which marks those of the first anomaly."""
        source = self._source
        try:
            whole = source.replay() if isinstance(source, Run) else source and Replay.open(source)
        except PeerglassError:  # a file without records, or too many messages
            whole = None
        if whole is None or not len(whole.operations):
            return Replay(self._history.replay(getattr(source, "name", "history")))
        explanation = self.anomalies[0].explanation if self.anomalies else ""
        return Replay(whole._native.with_violation(explanation), _until=whole._until)

    def __bool__(self) -> bool:
        return self.valid

    def __str__(self) -> str:
        return self._text

    def __repr__(self) -> str:
        return f"<Verdict: {', '.join([self._name, *(it.name for it in self.anomalies)])}>"


def check(
    source: Run | str | os.PathLike[str] | Iterable[Call],
    model: Model = "register",
    consistency: str | None = None,
    *,
    initial: Any = None,
    steps: int | None = None,
    translate: Translate | None = None,
) -> Verdict:
    """Checks the history of a run, of a Jepsen file (EDN, JSON or log), or of a list of calls.

    `model` is `register`, `kv`, `counter`, `queue`, `lock`, `set`, `bank`, `list-append`,
    `rw-register`, or a class: the command `("push", 1)` calls its method `push(1)`, which must
    return the result.
    `consistency` is `linearizable` (the default), `sequential` or `read-your-writes`; for
    transactions `strict-serializable` (the default), `serializable`, `snapshot-isolation`,
    `read-committed` or `read-uncommitted`. docs/reference/history.md lists further levels.

    `initial` is the value of each key before the first write. `steps` is the budget of the search.
    `translate` rewrites each ask as an operation of the model, or returns `None` to leave it out.
    A path whose history has nothing to check raises `PeerglassError`.
    """
    origin = Path(source) if isinstance(source, str | os.PathLike) else source
    calls = _calls(origin)
    if isinstance(calls, Path):
        if translate is not None:
            raise PeerglassError(f"`translate` rewrites asks, but {calls} is no recorded run")
        history, calls = _parse(calls), None
    else:
        calls = [*map(_checked, calls)]
        if translate is not None:
            calls = [_checked(it) for it in map(translate, calls) if it is not None]
        calls.sort(key=lambda call: call.start)
        history = _native.History(_as_asks(calls), model if isinstance(model, str) else "register")
    if isinstance(origin, Path):
        history.require_evidence()
    consistency = consistency or _strongest(model)
    if steps is not None and steps < 0:
        raise PeerglassError(f"`steps` is {steps}: give a number from 0")
    if isinstance(model, str):
        answer = history.check(model, consistency, as_json(initial), steps)
    elif initial is not None:
        raise PeerglassError("`initial` is for built-in models: set the state in `__init__`")
    else:
        steps = _CLASS_STEPS if steps is None else steps
        answer = _check_class(history, model, calls, consistency, steps)
    return Verdict(answer, history, origin if isinstance(origin, Run | Path) else None)


def invariant(
    model: Model,
    consistency: str | None = None,
    *,
    initial: Any = None,
    steps: int | None = None,
    translate: Translate | None = None,
) -> Invariant:
    """Returns the invariant that the asks so far pass `check` with these arguments.

    It works in simulations and in the model checker. If a check is undecided, the invariant raises
    `PeerglassError`, because it neither holds nor is broken.
    """

    def judge(calls: Iterable[Call]) -> Verdict:
        return check(calls, model, consistency, initial=initial, steps=steps, translate=translate)

    def holds(world: World) -> None:
        verdicts = world._outcome().verdicts
        if holds not in verdicts:
            verdict = judge(world.history)
            if verdict.undecided:
                raise PeerglassError(
                    f"the invariant `{holds.__name__}` is {verdict}; raise `steps`"
                )
            verdicts[holds] = "" if verdict.valid else str(verdict)
        if verdicts[holds]:
            raise AssertionError(verdicts[holds])

    judge(())  # Wrong arguments fail here, and not in the middle of a run.
    level = consistency or _strongest(model)
    holds.__name__ = level.replace("-", "_")
    holds.__doc__ = _PROMISES.get(level, f"The history satisfies `{level}`.")
    return holds


def linearizable(model: Model = "register", **options: Any) -> Invariant:
    """Returns the invariant that each ask takes effect at one instant while it is in progress."""
    return invariant(model, "linearizable", **options)


def sequential(model: Model = "register", **options: Any) -> Invariant:
    """Returns the invariant that one interleaving of the peers' asks explains the results."""
    return invariant(model, "sequential", **options)


def read_your_writes(model: Model = "register", **options: Any) -> Invariant:
    """Returns the invariant that no peer reads a value that its own writes have replaced."""
    return invariant(model, "read-your-writes", **options)


def _check_class(
    history: _native.History,
    model: Callable[[], Any],
    calls: list[Call] | None,
    consistency: str,
    steps: int,
) -> str:
    def search(level: str, *, in_place: bool) -> str:
        step = ClassModel(model, json.loads(history.operations()), calls, in_place=in_place).step
        return history.check_model(step, level, steps)

    # Without concurrency, real time allows one order, and that needs no copies of the state.
    if history.is_serial() and consistency in ("linearizable", "sequential"):
        answer = search("linearizable", in_place=True)
        if consistency == "linearizable" or json.loads(answer)[0] == "valid":
            return answer
    return search(consistency, in_place=False)


def _strongest(model: Model) -> str:
    return _STRONGEST.get(model, "linearizable") if isinstance(model, str) else "linearizable"


def _calls(source: Run | Path | Iterable[Call]) -> Iterable[Call] | Path:
    """Returns the asks of a source, or its path if it is a file without records."""
    if isinstance(source, Run) and source._outcome.order:
        return source._outcome.calls()
    if not isinstance(source, Run | Path):
        return source
    path = source.folder if isinstance(source, Run) else source
    if (asks := _native.History.recorded(path)) is None:
        return path
    return [Call(**ask | {"peer": Peer(ask["peer"])}) for ask in json.loads(asks)]


def _checked(call: object) -> Call:
    if not isinstance(call, Call):
        raise PeerglassError(f"cannot check {call!r}: an operation must be a `pg.Call`")
    if call.end is not None and not call.start <= call.end:
        raise PeerglassError(
            f"ask {call.ask} ends at {call.end}, before its start at {call.start}: swap the two"
        )
    return call


def _parse(file: Path) -> _native.History:
    try:
        return _native.History.parse(str(file), file.read_bytes())
    except OSError as why:
        raise PeerglassError(f"cannot read the history {file}: {why.strerror}") from why


def _as_asks(calls: list[Call]) -> str:
    times = sorted({time for call in calls for time in (call.start, call.end) if time is not None})
    ranks: dict[float | None, int] = {time: rank for rank, time in enumerate(times)}
    asks = [
        {
            "ask": call.ask,
            "peer": int(call.peer),
            "call": plain_command(call.call),
            "result": plain_value(call.result),
            "start": ranks[call.start],
            "end": ranks.get(call.end),
        }
        for call in calls
    ]
    return json.dumps(asks)
