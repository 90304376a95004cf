"""Records on demand for the package's own protocol classes.

Their code has no side effects, so it can run again. A user's code must not, so any run that may
contain some is recorded at once. Python peers have no checkpoints from which to compute a part of
the records again, so the first view records the whole run into a temporary folder.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path

from peerglass import _forgery, _native, _warn
from peerglass._outcome import Kind, Outcome, Setup
from peerglass._records.on_demand import OnDemandRun
from peerglass._records.originals import Originals
from peerglass._scenario.classes import renamed
from peerglass._scenario.turns import turn_lock
from peerglass._values import MessageCodec
from peerglass.bittorrent import BitTorrent
from peerglass.kademlia import Kademlia
from peerglass.protocol import messages_of
from peerglass.swarm import Swarm

_CLASSES = Kademlia, Swarm, BitTorrent


@cache
def originals() -> Originals:
    """Returns the code that such a run can execute. The package calls this as it is imported."""
    used_by_engine = messages_of, MessageCodec, Outcome, _native.Context
    return Originals([*_CLASSES, *used_by_engine], _forgery)


def may_repeat(setup: Setup, text: str) -> bool:
    """Returns whether a run of the scenario `text` executes only the package's own code."""
    return (
        all(map(_is_own, setup.classes))
        and not (setup.commands or setup.invariants or setup.at_rest)
        # The grader, which turns this off, charges a test for each call of a handler.
        and setup.shows_attributes
        # Flipped bits can turn the name of a message into that of a user's class.
        and "corrupt" not in text
        and originals().are_intact()
    )


def _is_own(cls: type) -> bool:
    """Also accepts the subclass that holds a scenario's `parameters`."""
    if type(cls) is not type:
        return False
    base, *others = cls.__bases__
    is_configured = base in _CLASSES and not others and cls.__module__ == base.__module__
    return cls in _CLASSES or (is_configured and all(map(_is_constant, vars(cls).values())))


def _is_constant(value: object) -> bool:
    """Accepts exact types only, because a subclass can have methods of the user's."""
    if type(value) is tuple:
        return all(map(_is_constant, value))
    return value is None or type(value) in (bool, int, float, str, bytes, _native.Peer)


class OwnClassRun(OnDemandRun):
    """A run for which `may_repeat` holds."""

    def __init__(self, simulation: _native.OnDemand, capture: str, setup: Setup) -> None:
        super().__init__(simulation, None, capture)
        self._outcome = setup.outcome
        # The user can reach the first run's classes through `states`, and change them.
        copies = {
            it: it if it in _CLASSES else renamed(it.__bases__[0], it.__name__, vars(it))
            for it in setup.classes
        }

        def copied(kind: Kind) -> Kind:
            return copies[kind[0]], kind[1]

        others = {peer: copied(kind) for peer, kind in setup.others.items()}
        self._setup = setup._replace(main=copied(setup.main), others=others)

    def _record(self, folder: str | Path) -> None:
        # The first run has issued the warnings, and has seen none of the later patches.
        with originals().restored(), _warn.silenced():
            self._simulation.record_class(folder, self._setup._replace(outcome=Outcome()))

    def _store(self) -> None:
        # No other thread may simulate while its patches are undone.
        with turn_lock():
            if not self._stored:
                super()._store()

    @property
    def _opened(self) -> _native.Recorded:
        return self._recorded._opened

    def _trace(self, peer: int, operation: str) -> _native.Recorded:
        return self._recorded._trace(peer, operation)

    def _write(self, folder: Path) -> None:
        self._recorded._write(folder)

    def _size(self) -> str:
        return super()._size() if self._stored else "records on demand"
