"""The searches for violations. This module has their arguments; `engines` runs them."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from time import monotonic
from typing import TYPE_CHECKING, Any, ClassVar

from peerglass import _guesses, _native
from peerglass._interrupt import StickyInterrupt
from peerglass._native import PeerglassError
from peerglass._scenario import arguments
from peerglass.progress import Progress, shown
from peerglass.protocol import Ask, World

if TYPE_CHECKING:
    from peerglass._global_rngs import SearchRngs

FAULTS, SIMULATED_FAULTS = map(tuple, _native.fault_kinds())
"""The kinds of faults that every search has, and the further ones of a hunt that simulates."""
CHECKED_FAULTS = ("lost", "copied", "crash", "early")
HUNTED_FAULTS = (*CHECKED_FAULTS, "partition")
"""The kinds that `check` and the hunts inject by default."""

Keys = Mapping[str, Any]


@dataclass
class Request:
    """A search, as the engine reads it (`crates/py/src/check/request.rs`)."""

    method: str
    max_faults: int = 0
    kinds: Sequence[str] = ()
    states: int = 0
    events: int | None = None
    goal: Callable[[World], object] | None = None
    seed: int | None = None
    runs: int | None = None
    seconds: float = math.inf
    reach: str | None = None
    script: str | None = None
    texts: tuple[list[str | None], list[str]] = field(default_factory=lambda: ([], []))
    violated_from: int = 0
    ends_in_cycle: bool = False
    duration: tuple[int, int] = (0, 0)
    has_duration: bool = False
    plan_seed: int | None = None
    asks: Sequence[tuple[int, Ask]] = ()
    ask_times: Sequence[tuple[int, int]] = ()
    joins: int = 0
    keys: Sequence[bytes] = ()
    markers: Sequence[int] = ()
    replays: bool | None = None
    reset: Callable[[], object] | None = None
    isolate: Callable[[bool], Callable[[], None]] | None = None
    fifo: bool = False
    permanent_crashes: bool = False
    is_max_min: bool = False
    rngs: SearchRngs | None = None
    interrupt: StickyInterrupt = field(default_factory=StickyInterrupt)
    _start: float = 0
    _tell: Progress | None = None
    _told: float = 0
    steps: ClassVar[int] = 0
    """Grows while any search of this process advances, even without calling Python code."""

    @contextmanager
    def running(self, model: Keys, progress: Progress | bool | None) -> Iterator[None]:
        """Starts the clock, shows the progress, and lets Ctrl-C end the search."""
        self.fifo, self._start = model.get("fifo", False), monotonic()
        self.permanent_crashes = model.get("permanent_crashes", False)
        with self.interrupt, shown("searching", progress) as self._tell:
            yield

    @property
    def plan_clause(self) -> str:
        """What a search with the simulator's plan adds to its assumptions."""
        seed = self.plan_seed
        return "" if seed is None else f"; the keys, joins and workloads are those of seed {seed}"

    def __getstate__(self) -> dict[str, Any]:
        # A result needs none of the callbacks, which may be local functions.
        return vars(self) | {"_tell": None, "goal": self.goal and bool}

    def restarted(self, **changes: Any) -> Request:
        return replace(self, _start=monotonic(), _told=0, **changes)

    def go_on(self, count: int) -> bool:
        """Reports the progress after `count` states or runs, and returns whether any is left."""
        self.interrupt.check()
        Request.steps += 1
        elapsed, most = monotonic() - self._start, self.runs or self.states or math.inf
        share = max(elapsed / self.seconds, count / most)
        if self.rngs and elapsed >= self._told + 0.1:
            self._told = elapsed
            self.rngs.outside(self._tell, min(share, 1))
        # The engine enforces the limit on states, because it does not count all of them.
        return elapsed < self.seconds and count < (self.runs or math.inf)

    def has_time_left(self) -> bool:
        self.interrupt.check()
        return monotonic() - self._start < self.seconds


def kinds(chosen: Sequence[str], known: Sequence[str]) -> list[str]:
    """Returns the kinds of faults, in the order of `known`."""
    for unknown in sorted(str(it) for it in chosen if it not in known):
        hint = _guesses.nearest(unknown, known) or f"choose from {', '.join(known)}"
        if unknown in SIMULATED_FAULTS:
            hint = "only a hunt of a built-in protocol injects it"
        raise PeerglassError(f"unknown fault kind `{unknown}`: {hint}")
    return [kind for kind in known if kind in chosen]


def count(name: str, value: Any, least: int, bits: int = 32) -> int:
    """Returns an argument that must be a whole number."""
    number = value.__index__() if hasattr(value, "__index__") else -1
    if not least <= number < 2**bits:
        raise PeerglassError(f"`{name}` is {value!r}: pass a whole number from {least}")
    return number


def goal(reach: str | Callable[[World], object] | None) -> Callable[[World], object] | None:
    """Returns the argument `reach` as a function."""
    if reach is None or callable(reach):
        arguments.refuse_lazy_invariants([reach])
        return reach
    if not isinstance(reach, str):
        raise PeerglassError(f"`reach` is {reach!r}: pass an event's name, or a function")

    def is_emitted(world: World) -> bool:
        return any(event.name == reach for peer in world.peers for event in peer.events)

    is_emitted.__name__ = reach
    return is_emitted
