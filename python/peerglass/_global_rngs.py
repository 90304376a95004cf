"""Makes the global RNGs of `random` and `numpy.random` follow the seed of a run.

While the engine runs, they hold the run's state, and otherwise the user's. The states are swapped,
because aliases such as `from random import random` escape any patch. That costs nothing per
handler, but about 20 µs whenever the engine returns or calls an interceptor. NumPy's state takes
ten times as long, so it is swapped only for protocols that may reach it.
"""

from __future__ import annotations

import importlib
import random
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, NamedTuple, Self, TypeVar

from peerglass._outcome import Setup
from peerglass._scenario.turns import turn_lock
from peerglass._scenario.unused_seed import Position, position, seeders
from peerglass._search import probes
from peerglass._warn import warn
from peerglass.protocol import Protocol

T = TypeVar("T")


class _Rng(NamedTuple):
    name: str
    module: Any
    get_state: Callable[[], Any]
    set_state: Callable[[Any], None]
    new: Callable[[], Any]
    """Returns a separate RNG with the same algorithm."""


class GlobalRngs:
    """A context in which the global RNGs have the state of one run. It can be entered again.

    Without `protocols`, no handlers run, and it does nothing.
    """

    _seed_advice: str | None = (
        "handlers, whose random numbers follow only the run's seed, as in `simulate(seed=2)`. If "
        "you pass one already, remove this call"
    )
    """The end of the warning about a seed of the user's, or `None` if no warning is due."""

    def __init__(self, protocols: Sequence[type[Protocol]], seed: int) -> None:
        self._rngs = _rngs(with_numpy=probes.may_reach_numpy(protocols)) if protocols else []
        # Not `seed` itself, from which the user may have drawn the scenario.
        self._first_seed = random.Random(f"handlers {seed}").getrandbits(32)
        self._states: list[Any] = []
        """The user's states inside the context, and the run's outside."""
        self._entered_at: list[Position] = []
        self._turn: threading.RLock | None = None
        # A graded solution has a process of its own, in which there is no other state to keep.
        self._remote = probes.remote(protocols)
        if self._remote:
            self._remote("seed", self._first_seed)

    def __enter__(self) -> Self:
        states = self._states
        self._take_turn()
        self._entered_at = [*map(position, states or (rng.get_state() for rng in self._rngs))]
        return self

    def __exit__(self, error: object, *_: object) -> None:
        users_states = self._states
        self._end_turn()
        if error is None:
            self._warn_of_unused_seed(users_states)

    def outside(self, callback: Callable[..., T] | None, *arguments: Any) -> T | None:
        """Calls the user's `callback` with the user's states, and lets other threads run."""
        self._end_turn()
        try:
            return callback(*arguments) if callback else None
        finally:
            self._take_turn()

    def seed(self, seed: int) -> None:
        for rng in self._rngs:
            _seed(rng.module, seed)

    def _take_turn(self) -> None:
        if self._rngs:
            turn = turn_lock()
            turn.acquire()
            seeders.append(self)
            self._turn = turn
            self._swap()

    def _end_turn(self) -> None:
        turn, self._turn = self._turn, None
        if turn is not None:
            try:
                seeders.remove(self)
                self._swap()
            finally:
                turn.release()

    def _warn_of_unused_seed(self, users_states: list[Any]) -> None:
        """Warns once if the run has drawn from an RNG that the user has seeded and not used."""
        for rng, users, before, after in zip(
            self._rngs, users_states, self._entered_at, self._states, strict=True
        ):
            if self._seed_advice and position(after) != before and position(users).is_users_seed():
                advice, self._seed_advice = self._seed_advice, None
                warn(f"`{rng.module.__name__}.seed` before a run has no effect on {advice}")

    def _swap(self) -> None:
        others, self._states = self._states, [rng.get_state() for rng in self._rngs]
        if not others:
            self.seed(self._first_seed)
        for rng, state in zip(self._rngs, others, strict=False):
            rng.set_state(state)


def for_run(setup: Setup | None, seed: int) -> GlobalRngs:
    """Returns the RNGs of a simulation. A built-in protocol has no `setup`."""
    return GlobalRngs(setup.classes if setup else (), seed)


class SearchRngs(GlobalRngs):
    """Also notices draws, for `crates/py/src/check/global_rngs.rs`.

    Each RNG has a twin with the same seed. Their next numbers differ once only one was drawn from.
    """

    # A search seeds the RNGs again and again, so a changed state does not mean a draw.
    _seed_advice = None

    def __init__(self, protocols: Sequence[type[Protocol]]) -> None:
        super().__init__(protocols, 0)
        self._twins = [(rng, rng.new()) for rng in self._rngs]
        self.gaps: set[str] = set()
        """What an exhaustive search has left out because of them."""

    def seed(self, seed: int) -> None:
        super().seed(seed)
        for _, twin in self._twins:
            _seed(twin, seed)
        if self._remote:
            self._remote("seed", seed)

    def drawn_from(self) -> list[str]:
        """Returns the names of the RNGs that were drawn from since they were seeded."""
        names = [rng.name for rng, twin in self._twins if rng.module.random() != twin.random()]
        return [*names, *map(str, self._remote("drawn_from") if self._remote else ())]

    def note_draws(self) -> bool:
        """Notes a gap for each RNG that was drawn from, and returns whether there is one."""
        names = self.drawn_from()
        self.gaps.update(
            f"`{name}` changed in a handler, and only one sequence of that RNG was tried: draw "
            "random numbers from `cx`"
            for name in names
        )
        return bool(names)


class WorldRngs(GlobalRngs):
    """For the code in a world. It leaves NumPy to the seed that the test may have given it."""

    _seed_advice = (
        "the code in a World, whose random numbers follow the world's seed, as in `World(2)`. If "
        "you pass one already, remove this call, or move it inside the run"
    )

    def __init__(self, seed: int) -> None:
        super().__init__((), seed)
        self._rngs = _rngs(with_numpy=False)


def _rngs(*, with_numpy: bool) -> list[_Rng]:
    rngs = [_Rng("random.getstate()", random, random.getstate, random.setstate, random.Random)]
    if with_numpy:
        with suppress(ImportError):
            # NumPy loads this module on first use, which could be in a handler.
            it = importlib.import_module("numpy.random")
            name, get_state = "numpy.random.get_state()", lambda: it.get_state(legacy=False)
            rngs.append(_Rng(name, it, get_state, it.set_state, it.RandomState))
    return rngs


def _seed(rng: Any, seed: int) -> None:
    # NumPy takes 32 bits.
    rng.seed((seed ^ seed >> 32) % 2**32)
