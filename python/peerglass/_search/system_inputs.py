"""Notices when a protocol reads a clock or an RNG of the system.

Calling a handler twice does not reveal them: `int(time.time())` gives the same result for a whole
search. So they are wrapped while it runs, also where the protocol has another name for one.
"""

from __future__ import annotations

import contextlib
import datetime
import functools
import inspect
import os
import pkgutil
import random
import secrets
import sys
import time
import uuid
from collections.abc import Collection, Container, Iterator
from types import FrameType, FunctionType, MethodType
from typing import Any

from peerglass._scenario.unreached import codes_of
from peerglass._search.logs import is_logged
from peerglass._world.patches import DATES, Aliases, Patch, Watcher, patched, unwatched

_CLOCK = (
    "the system clock, which stands still in a search: express timeouts as timers, and log the "
    "time with `print` or `logging`"
)
_RNG = "the system's RNG, whose values a search does not try: draw random numbers from `cx`"

CLOCKS = ("time", "monotonic", "perf_counter", "process_time", "thread_time", "clock_gettime")
_SOURCES: list[tuple[Any, str, Any, str, int]] = [
    (owner, name, getattr(owner, name), what, most)
    # With more than `most` arguments, such as a time or a seed, a function reads nothing.
    for what, owner, names, most in [
        (_CLOCK, time, [name + unit for name in CLOCKS for unit in ("", "_ns")], 1),
        (_CLOCK, time, ["localtime", "gmtime", "ctime", "asctime"], 0),
        (_CLOCK, time, ["strftime"], 1),
        (_CLOCK, datetime.datetime, ["now", "utcnow"], 2),
        (_CLOCK, datetime.date, ["today"], 1),
        (_RNG, os, ["urandom", "getrandom"], 2),
        (_RNG, random, ["_urandom"], 1),
        (_RNG, random.Random, ["seed"], 1),
        (_RNG, secrets, ["randbelow", "token_bytes", "token_hex", "token_urlsafe"], 1),
        (_RNG, uuid, ["uuid1", "uuid4"], 2),
    ]
    for name in names
    if hasattr(owner, name)
]
_KNOWN_AS = {"_urandom": "random.SystemRandom", "seed": "random.Random()"}

_CLOCKS = {real: f"{of.__name__}.{name}" for of, name, real, what, _ in _SOURCES if what is _CLOCK}

Owner = type | FunctionType
Tables = list[tuple[Any, dict[str, Any]]]
"""Further dictionaries and modules, each with those of its members that may be clocks."""

_watches: list[tuple[dict[int, Owner], set[str]]] = []
"""For each search, the owners of its code by `id`, and its gaps. Threads share the wrappers."""
_wrapped = contextlib.ExitStack()


class _Source(Watcher):
    """Like a built-in function, it is not bound when it is put in a class."""

    def __init__(self, real: Any, owner: Any, name: str, what: str, most: int) -> None:
        functools.update_wrapper(self, real)
        self.watched, self._name, self._most = real, name, most
        self._place = f"{owner.__name__}.{name}"
        self._gap = f"`{_KNOWN_AS.get(name, self._place)}`, {what}"

    def __call__(self, *arguments: Any, **keywords: Any) -> Any:
        if sum(it is not None for it in arguments) <= self._most:
            for owners, gaps in list(_watches):
                frame = self._reader(caller := sys._getframe(1), owners)
                is_seeded = self._name == "seed" and {"seed", "setstate"} & {*frame.f_code.co_names}
                owner = None if is_seeded else owners.get(id(frame.f_code))
                if owner and not (frame is caller and is_logged(frame)):
                    gaps.add(f"`{owner.__qualname__}` uses {self._gap}")
        return getattr(self.watched, "__func__", self.watched)(*arguments, **keywords)

    def _reader(self, frame: FrameType, owners: Container[int]) -> FrameType:
        """Skips the frames that act for their caller, such as a library that was given a clock."""
        is_given = self._name not in (*frame.f_code.co_names, *_KNOWN_AS)
        while frame.f_back and id(frame.f_code) not in owners:
            if not is_given and frame.f_globals.get("__name__") != "random":
                break
            frame = frame.f_back
        return frame

    def __reduce__(self) -> tuple[Any, ...]:
        return pkgutil.resolve_name, (self._place,)


class _Method(_Source):
    def __get__(self, instance: object, owner: type) -> Any:
        target = owner if issubclass(owner, DATES) else instance  # Theirs are class methods.
        return self if target is None else MethodType(self, target)


@contextlib.contextmanager
def watching(owners: Collection[Owner], tables: Tables, gaps: set[str]) -> Iterator[None]:
    """Adds a gap for each clock and RNG of the system that `owners` read in the block."""
    # The methods that a dataclass generates are not among the `owners`.
    parts = [(it, part) for it in owners for part in (it, *vars(it).values())]
    _watches.append(own := ({id(code): it for it, part in parts for code in codes_of(part)}, gaps))
    try:
        _wrapped.enter_context(patched(_patches(owners, tables)))
        yield
    finally:
        _watches[:] = [it for it in _watches if it is not own]
        if not _watches:
            _wrapped.close()


def unwatched_clocks(name: str, held: list[Any]) -> Iterator[str]:
    """Yields a gap for each clock in a variable that no wrapper could replace, as in a tuple."""
    for it in held:
        if type(it) is type(len) and it in _CLOCKS:
            yield f"`{name}` holds `{_CLOCKS[it]}`, {_CLOCK}"


def _patches(owners: Collection[Owner], tables: Tables) -> Iterator[Patch]:
    wrappers: dict[Any, Any] = {}
    for owner, name, original, what, most in _SOURCES:
        real = unwatched(vars(owner)[name])
        # The grader may have wrapped it too. A user's mock is no input.
        if owner in DATES or inspect.unwrap(real) is inspect.unwrap(original):
            kind = _Method if isinstance(owner, type) else _Source
            wrapper = kind(real, owner, name, what, most)
            current = getattr(owner, name) if owner in DATES else real
            wrappers[current] = MethodType(wrapper, owner) if owner in DATES else wrapper
            yield Patch(owner, name, real, wrapper)
    aliases = Aliases(wrappers)
    modules = {id(it): it for it in (getattr(it, "__globals__", {}) for it in owners)}
    for owner, members in (*((it, it) for it in modules.values()), *tables):
        yield from aliases.among(owner, members)
    yield from (patch for it in owners for patch in aliases.in_definition(it))
