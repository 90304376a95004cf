"""What the engine is given for a run of a Python protocol, and what it leaves besides records."""

from __future__ import annotations

import warnings
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from peerglass._native import Peer, PeerglassError
from peerglass._warn import warn
from peerglass.protocol import Invariant, Protocol


class UnrestWarning(UserWarning):
    """A run ended before it came to rest, so its `at_rest` invariants have no verdict."""

    why = ""
    """The message without its subject."""


class Violation(NamedTuple):
    """The report of a violated invariant, and the parts of it that a headline needs."""

    text: str
    brief: str
    """The shorter text that the course prints. `text` stays, as released programs match on it."""
    invariant: str
    found: str
    """What was observed: for a Python function, the message of its assertion."""

    @classmethod
    def of_function(cls, name: str, message: str) -> Violation:
        text = f"the invariant `{name}` is violated: {message}"
        return cls(text, text, name, message)

    def __str__(self) -> str:
        return self.text


class Call(NamedTuple):
    """An ask in a run's history. `result` and `end` are `None` until `cx.done` ends it."""

    ask: int
    """The ask's number, which its handler sees as `cx.ask`."""
    peer: Peer
    call: Any
    """The command."""
    result: Any
    start: float
    """When it began: in seconds in `Run.history`, and as a rank in `World.history`."""
    end: float | None


class Outcome:
    """The Python objects of one simulation. The engine fills it in while it runs."""

    def __init__(self, commands: Sequence[Any] = ()) -> None:
        self.commands = dict(enumerate(commands, 1))
        self.results: dict[int, Any] = {}
        self.objects: dict[int, Protocol] = {}
        self.rested: bool | None = None
        self.unrest: str | None = None
        self.spared: tuple[str, str] | None = None
        """The first type of message that its size has spared from a fault, and that fault."""
        self.order: list[tuple[int, int | None]] = []
        """The start of each ask with its peer, and each `cx.done` with `None`."""
        self.verdicts: dict[Invariant, str] = {}
        """What consistency invariants say of the asks so far: nothing if they hold."""

    def note(self, ask: int, peer: int | None) -> None:
        """Adds the start or the end of an ask."""
        self.order.append((ask, peer))
        self.verdicts.clear()

    def calls(self) -> list[Call]:
        """Returns the asks so far. Their starts and ends are places in `order`, not times."""
        calls: dict[int, Call] = {}
        for place, (ask, peer) in enumerate(self.order):
            if peer is not None:
                # A resumed download starts more than once.
                call = Call(ask, Peer(peer), self.commands.get(ask), None, place, None)
                calls.setdefault(ask, call)
            elif ask in calls and calls[ask].end is None:
                calls[ask] = calls[ask]._replace(result=self.results[ask], end=place)
        return list(calls.values())

    def warn_of_unrest(self) -> None:
        """Warns the caller's caller if `at_rest` invariants have no verdict."""
        if self.unrest is not None:
            # Users filter this warning by its text, so that keeps the older term.
            warning = UnrestWarning(f"the `at_rest` laws {self.unrest}")
            warning.why = self.unrest
            warnings.warn(warning, stacklevel=3)

    def warn_of_spared(self) -> None:
        """Warns, once, if the size of a message has spared it from a fault."""
        if self.spared is not None:
            (name, fault), self.spared = self.spared, None
            warn(
                f"{fault} spares large messages of the type `{name}`, which travel on a reliable, "
                'ordered stream from 64 KiB on (16 KiB with bandwidth="max-min"): declare their '
                'class with @pg.message(delivery="packet"), or "stream" if that is intended'
            )

    def warn_of_missed_asks(self) -> None:
        """Warns if a command has reached no handler, for runs whose summary does not count them."""
        if missed := self.commands.keys() - {ask for ask, _ in self.order}:
            warn(
                f"the command {self.commands[min(missed)]!r} has reached no handler: ask at a time "
                "at which its peer has joined and is up"
            )

    def states(self) -> dict[int, Any]:
        """Returns the object of each peer that has started."""
        if not self.objects:
            raise PeerglassError(
                "this run has no protocol objects: only the `Run` of a simulated Protocol class "
                "has them; `run.replay().at(…)` gives the recorded state of any run"
            )
        return dict(sorted(self.objects.items()))

    def history(self, rows: Iterable[dict[str, Any]]) -> list[Call]:
        """Pairs the records of commands with those of `cx.done`.

        Records hold simplified values, so the original objects take their place where known.
        """
        calls: list[Call] = []
        # By ask and peer: real nodes each count their own asks.
        waiting: dict[int, dict[int, int]] = defaultdict(dict)
        for row in rows:
            fields, peer, seconds = row.get("fields", {}), row["peer"], int(row["t_ns"]) / 1e9
            if not isinstance(ask := fields.get("ask"), int):
                continue
            if row["kind"] == "command":
                waiting[ask][peer] = len(calls)
                command = self.commands.get(ask, fields.get("command"))
                calls.append(Call(ask, Peer(peer), command, None, seconds, None))
            elif (asked := waiting[ask]) and self._is_end(ask, fields):
                index = asked.pop(peer) if peer in asked else asked.popitem()[1]
                result = self.results.get(ask, fields["result"])
                calls[index] = calls[index]._replace(result=result, end=seconds)
        if not calls:
            raise PeerglassError(
                "no ask of this run was recorded: a history needs a Protocol class with `asks`, "
                'and capture="full"'
            )
        return calls

    def _is_end(self, ask: int, fields: dict[str, Any]) -> bool:
        """Tells `cx.done` from a protocol's own event `done`, as far as that is known."""
        return "result" in fields and (ask in self.results or not self.objects)


Kind = tuple[type[Protocol], list[str]]
"""A class that peers run, and its attributes that survive a crash."""


class Setup(NamedTuple):
    """A Python protocol as the engine takes it, for one run or one search."""

    main: Kind
    others: dict[int, Kind]
    commands: list[Any]
    invariants: list[Invariant]
    at_rest: list[Invariant]
    progress_within: float | None
    every_event: bool
    shows_attributes: bool
    shares_files: bool
    graph: list[list[int]] | None
    latencies: list[tuple[int, int, int]]
    outcome: Outcome

    @property
    def classes(self) -> list[type[Protocol]]:
        """The classes that peers run, each once."""
        return [*dict.fromkeys(made for made, _ in (self.main, *self.others.values()))]
