"""Finds invariants that are no plain functions of the world.

An invariant has a *memory* if its verdict depends on the states that it has seen, as in "the term
never falls". A search calls it on states of different runs, and once for each, which accuses
correct protocols and misses bugs. Caches and collectors change variables too, but no verdict.

A simulation leaves its last state in such a memory. So it notes what it has changed, and a later
search can go back to the values from before.
"""

from __future__ import annotations

import functools
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from itertools import count
from types import FunctionType, MemberDescriptorType
from typing import Any, NamedTuple

from peerglass._native import PeerglassError, judge_world
from peerglass._search import probes
from peerglass._search.result import Result
from peerglass._world.frames import is_users_module
from peerglass.protocol import World

_MAX_VALUES = 10_000
_MAX_SIMULATED_VALUES = 500
"""The limit for handlers, and in a simulation, which may be one of thousands."""
_KEPT_WORLDS = 100
"""An invariant's variables may change back, so they are compared in each of these first worlds."""
_SAMPLED_WORLDS = (0, 4, 9, 20, 41, 84)
"""The handlers' variables are compared only in these."""
_MEMORY = (
    "the invariant `{}` remembers earlier states, and the model checker visits each only once: "
    "use `hunt`, or emit events and state it with `peer.events`"
)

Contents = list[Any]


class Findings(set[Any]):
    """What invariants note about their violations. Those of a search's last run outlast it."""


class Place(NamedTuple):
    """A variable or a container, whose contents can be read and put back."""

    key: tuple[int, str]
    """Its owner's `id` and its name. The functions keep the owner alive."""
    read: Callable[[], Contents]
    write: Callable[[Contents], object]
    has_findings: bool = False


class _Change(NamedTuple):
    place: Place
    before: Contents
    after: Contents


_SIMULATED: deque[dict[tuple[int, str], _Change]] = deque(maxlen=16)
"""The changes of the latest runs that made any. Scenarios share them, as they do globals."""


class Traces:
    """Notes what a simulation leaves in its invariants' variables, or a search in its classes'."""

    def __init__(self, invariants: Iterable[Any]) -> None:
        self._places = [place for it in invariants for place in _places(it, _MAX_SIMULATED_VALUES)]
        self._changes: dict[tuple[int, str], _Change] = {}

    @contextmanager
    def noted(self) -> Iterator[None]:
        snapshot = [(place, place.read()) for place in self._places]
        try:
            yield
        finally:
            for place, before in snapshot:
                if not _is_same(after := place.read(), before):
                    self._changes[place.key] = _Change(place, _initial(place, before), after)
            if self._changes and not any(it is self._changes for it in list(_SIMULATED)):
                _SIMULATED.append(self._changes)


def _initial(place: Place, contents: Contents) -> Contents:
    """Returns what a place held before simulations left `contents` there, or else `contents`."""
    for changes in reversed(list(_SIMULATED)):
        if (change := changes.get(place.key)) and _is_same(contents, change.after):
            return change.before
    return contents


@contextmanager
def resetting(invariants: Iterable[Any]) -> Iterator[Callable[[], None]]:
    """Clears the invariants' memory for a block, and yields a function that clears it again."""
    watch, simulated = Watch(invariants), list(_SIMULATED)
    watch.memories = watch.watched
    try:
        watch.reset()
        yield watch.reset
    finally:
        watch.end_search()
        _SIMULATED.clear()
        _SIMULATED.extend(simulated)


class _Variables:
    """A snapshot of all that an invariant reads besides the world, or a class besides `self`."""

    def __init__(self, invariant: Any, most: int = _MAX_VALUES) -> None:
        self.invariant, self.name = invariant, name_of(invariant)
        self.snapshot = [(place, place.read()) for place in _places(invariant, most)]
        self.initial = [(place, _initial(place, contents)) for place, contents in self.snapshot]
        """The same without what simulations have left."""
        self.has_excused = False
        """Whether a world would have failed without them, as in "a commit follows some vote"."""
        self.worlds: list[World] = []
        self._has_changed = False

    def have_changed(self) -> bool:
        """Returns whether this call or an earlier one has seen other than their initial values."""
        changes = (not _is_same(place.read(), old) for place, old in self.initial)
        self._has_changed = self._has_changed or any(changes)
        return self._has_changed

    def observe(self, world: World) -> None:
        """Notes a world in which the invariant has held."""
        if len(self.worlds) < _KEPT_WORLDS:
            self.worlds.append(world)
            self.has_excused = self.has_excused or (self.have_changed() and self._fails([world]))

    def are_memory(self, result: Result) -> bool:
        # Without copies, the peers of the observed worlds have changed since.
        reordered = (it for world in reversed(self.worlds) for it in (self.worlds[0], world))
        return self.has_excused or (not result.replays and self._fails(reordered))

    def _fails(self, worlds: Iterable[World]) -> bool:
        try:
            with _set_aside([self]):
                return any(judge_world([self.invariant], it)[0] is not None for it in worlds)
        except Exception as why:
            # The search has skipped one that reads what its worlds lack, such as `world.history`.
            return not isinstance(why, PeerglassError)


def _set_aside(watched: Sequence[_Variables]) -> ExitStack:
    """Gives variables their initial values, until the returned context is closed."""
    initial, undo = [pair for it in watched for pair in it.initial], ExitStack()
    undo.callback(_write, [(place, place.read()) for place, _ in initial])
    _write(initial)
    return undo


def _has_blank(contents: Contents) -> bool:
    return any(it is None or it is False for it in contents)


def _write(snapshot: Iterable[tuple[Place, Contents]]) -> None:
    for place, old in snapshot:
        if not _is_same(place.read(), old):
            place.write(old)


class Watch:
    """The variables of the invariants of one search, and those among them that are `memories`."""

    def __init__(self, invariants: Iterable[Any], protocols: probes.Classes = ()) -> None:
        self._protocols, self.old = protocols, probes.shared_state(protocols)
        self.watched = [_Variables(it) for it in invariants if it is not None]
        self._shared = [_Variables(it, _MAX_SIMULATED_VALUES) for it in protocols]
        for it in self._shared:  # These values mark a set-up that must happen only once.
            it.initial = [(place, old) for place, old in it.initial if not _has_blank(old)]
        self.memories: list[_Variables] = []
        self._is_isolated = False

    def observing(self, invariants: Sequence[Any]) -> list[Any]:
        """Returns `invariants`, and a further one that keeps the worlds in which they hold."""
        self.watched += (own := [*map(_Variables, invariants)])
        worlds, samples = count(), list[probes.Snapshot]()

        def observer(world: World) -> None:
            if next(worlds) in _SAMPLED_WORLDS:
                # The first sample is the measure, because a search replaces the clocks' aliases.
                samples.append(now := probes.shared_state(self._protocols))
                self.old.update((name, "") for name, _ in now.items() - samples[0].items())
            for variables in () if self._is_isolated else own:
                variables.observe(world)

        return [*invariants, observer]

    def isolate(self, with_handlers: bool = False) -> ExitStack:
        """Lets the invariants see a run as their first, until the returned context is closed."""
        undo, self._is_isolated = _set_aside(self.watched + self._shared * with_handlers), True
        undo.callback(setattr, self, "_is_isolated", False)
        return undo

    def finds_memories(self, result: Result) -> bool:
        """Returns whether the search with this `result` has shown new ones. A check gets gaps."""
        changed = [it for it in self.watched if it not in self.memories and it.have_changed()]
        new = [it for it in changed if it.are_memory(result)]
        if result.suspect:
            new = new or [it for it in changed if it.name == result.suspect] or changed
        if result.suspect or result.difference:  # A void accusation must leave no `Findings`.
            _write(pair for it in self.watched for pair in it.snapshot)
        self.memories += new
        if result.request.method == "check":
            result.add_gaps((_MEMORY.format(it.name) for it in self.memories), undecided=True)
        return bool(new)

    def reset(self) -> None:
        _write(pair for it in self.memories for pair in it.initial)

    def end_search(self) -> None:
        """Restores the memories. Their `Findings` keep those of the last run too."""
        pairs = (pair for it in self.memories for pair in it.snapshot)
        _write((place, old + place.read() if place.has_findings else old) for place, old in pairs)


def name_of(invariant: Any) -> str:
    """Returns the name by which reports call an invariant."""
    if isinstance(invariant, functools.partial) and not hasattr(invariant, "__name__"):
        return name_of(invariant.func)
    return str(getattr(invariant, "__name__", None) or type(invariant).__name__)


def named(invariant: Any) -> Any:
    """Returns `invariant` with the `__name__` that the engine reads."""
    if hasattr(invariant, "__name__") or not callable(invariant):
        return invariant
    wrapper: Any = functools.partial(invariant)
    wrapper.__name__ = name_of(invariant)
    return wrapper


def _is_same(new: Contents, old: Contents) -> bool:
    return len(new) == len(old) and all(
        a is b or (type(a) in probes.ATOMS and type(a) is type(b) and a == b)
        for a, b in zip(new, old, strict=True)
    )


def _places(invariant: Any, most: int) -> Iterator[Place]:
    """Yields the places that an invariant can reach, among the nearest `most` values."""
    values: list[Any] = [invariant]
    for function in _functions(invariant):
        code, cells = function.__code__, function.__closure__ or ()
        values += (_item(function.__globals__, name) for name in probes.names(code))
        values += (_attribute(cell, "cell_contents") for cell in cells)
        values += function.__defaults__, function.__kwdefaults__
    seen = set[int]()
    for value in values:
        if type(value) is Place:
            yield value
            # What it will hold after a reset counts too.
            values += _initial(value, held := value.read()) + held if len(seen) < most else []
        elif len(seen) < most and id(value) not in seen and type(value) not in probes.ATOMS:
            seen.add(id(value))
            place = _contents(value)
            values += [place] if place else [*_slots(value), *probes.parts(value, is_users_module)]


def _item(table: dict[str, Any], name: str) -> Place:
    return Place(
        (id(table), name),
        lambda: [table[name]] if name in table else [],
        lambda old: table.update({name: old[0]}) if old else table.pop(name),
    )


def _attribute(owner: Any, name: str) -> Place:
    def read() -> Contents:
        with suppress(AttributeError, ValueError):  # a slot or a cell that is not assigned yet
            return [getattr(owner, name)]
        return []

    def write(old: Contents) -> None:
        return setattr(owner, name, old[0]) if old else delattr(owner, name)

    return Place((id(owner), name), read, write)


def _slots(value: Any) -> list[Place]:
    """Returns the attributes that a user's object keeps in `__slots__`."""
    owners = [it for it in type(value).__mro__ if is_users_module(it.__module__)]
    members = (pair for it in owners if "__slots__" in vars(it) for pair in vars(it).items())
    return [_attribute(value, name) for name, it in members if isinstance(it, MemberDescriptorType)]


def _contents(value: Any) -> Place | None:
    """Returns the place that a container or a user's class is."""

    def pairs(old: list[Any]) -> Iterator[tuple[Any, Any]]:
        return zip(old[::2], old[1::2], strict=True)

    def refill(items: Any) -> None:
        value.clear()
        (value.update if isinstance(value, dict | set) else value.extend)(items)

    place = functools.partial(Place, (id(value), ""))
    if isinstance(value, dict):
        return place(
            # A copy, because simulations on other threads may fill it meanwhile.
            lambda: [it for pair in list(value.items()) for it in pair],
            lambda old: refill(dict(pairs(old))),
        )
    if isinstance(value, list | deque | set | bytearray):
        return place(lambda: [*value], refill, isinstance(value, Findings))
    numpy = sys.modules.get("numpy")
    if numpy and type(value) is numpy.ndarray and not value.dtype.hasobject:
        return place(
            lambda: [value.tobytes()],
            lambda old: setattr(value, "flat", numpy.frombuffer(old[0], value.dtype)),
        )
    if type(value) in probes.PLAIN_METACLASSES and is_users_module(value.__module__):
        return place(
            lambda: [it for pair in vars(value).items() if pair[0][:2] != "__" for it in pair],
            lambda old: [setattr(value, name, it) for name, it in pairs(old)],
        )
    return None


def _functions(invariant: Any) -> list[FunctionType]:
    """Returns the code of a user's invariant or class, and what it calls in its module."""
    while isinstance(invariant, functools.partial):
        invariant = invariant.func
    code = (it for it in probes.code_in(invariant, set()) if is_users_module(it.__module__))
    own = [it for it in code if type(it) in (FunctionType, *probes.PLAIN_METACLASSES)]
    return [it for it in probes.used_by(own) if isinstance(it, FunctionType)]
