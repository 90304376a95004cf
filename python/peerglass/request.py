"""An operation that the user has started at one peer of a simulation."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Generic, TypeVar, cast

from peerglass import pictures
from peerglass._native import Peer, PeerglassError, Stepper
from peerglass._warn import warn
from peerglass.replay import Replay
from peerglass.run import Row

if TYPE_CHECKING:
    from peerglass.simulation import Simulation

T = TypeVar("T")

Reply = tuple[Any, str | None]
"""The result of an operation, and the reason for its failure."""

Begun = tuple[int, str | None, int]
"""The first record of an operation, its name at its peer, and that peer's crashes until then."""


UNANSWERED = {
    "lookup": "no peer has answered, so the result is empty",
    "put": "no other peer has stored the value",
    "share": "no peer has stored the announcement, so others may not find the file",
}
"""The warning for each call whose result is an empty list or no replicas."""


def begun(engine: Stepper, peer: int) -> Begun:
    """Returns the operation that the latest command has begun at `peer`."""
    for record in map(json.loads, engine.latest()):
        is_own = record["kind"] == "step" and record["peer"] == peer
        if is_own and not record["operation"].endswith("#0"):
            return record["seq"], record["operation"], engine.crashes(peer)
    return 0, None, engine.crashes(peer)


class Request(Generic[T]):
    """A join, lookup, put, get, share or fetch. It goes on while the simulation advances.

    It prints as the story of its steps and messages so far.
    """

    def __init__(
        self,
        simulation: Simulation,
        call: str,
        peer: int,
        start: Begun,
        reply: Callable[[], Reply | None],
        *,
        resumes: bool = False,
        doubt: Callable[[], str | None] = lambda: None,
    ) -> None:
        self._resumes, self._doubt = resumes, doubt
        self.peer = Peer(peer)
        self._simulation, self._call, self._reply = simulation, call, reply
        self._first, self._operation, self._crashes = start

    @property
    def done(self) -> bool:
        """Whether it has ended, with a result or a failure."""
        return self._end() is not None

    def wait(self) -> T:
        """Advances the simulation until the operation has ended, and returns its result.

        Raises `PeerglassError` if it fails, its peer goes down, or the scenario ends first. The
        download of a content with `resume` waits for its peer to restart; its steps and cost are
        those of the first attempt. A lookup, put or share that no peer has answered returns its
        result with a warning.
        """
        simulation = self._simulation
        simulation._run_while(lambda: not self.done, "change")
        result, failure = self._end() or (None, "the scenario has ended: raise its `duration`")
        if failure is not None:
            raise PeerglassError(
                f"{self._call} at {self.peer} failed by {simulation.now:g} s: {failure}"
            )
        if doubt := self._doubt():
            warn(f"{self._call} at {self.peer}: {doubt}")
        return cast("T", result)

    @property
    def name(self) -> str:
        """Its name for `Run.operation` and `Run.replay`, such as `p7:kad#1`."""
        return f"{self.peer}:{self._recorded()}"

    @property
    def steps(self) -> list[Row]:
        """The records of its steps so far, in order."""
        return [*map(json.loads, self._walk()[0])]

    def replay(self) -> Replay:
        """Returns the animated replay of its messages so far."""
        if not self._call.startswith("fetch"):
            return self._simulation.replay(operation=self.name)
        # An uploader sends most blocks from its queue, so no step of the download causes them.
        steps, its_own = self.steps, f"peer == {self.peer} || to == {self.peer}"
        start, end = (int(step["t_ns"]) / 1e9 for step in (steps[0], steps[-1]))
        return self._simulation.replay(start, end if self.done else None, filter=its_own)

    def sequence(self) -> pictures.Picture:
        """Returns the sequence chart of its messages so far."""
        return self.replay().sequence()

    def _end(self) -> Reply | None:
        reply = self._reply()
        if reply is not None or self._resumes:
            return reply
        if self._simulation._native.crashes(self.peer.number) > self._crashes:
            return None, f"{self.peer} went down, and forgot it: make a new call after a restart"
        return None

    def _walk(self) -> tuple[list[str], str]:
        return self._simulation._native.walk(self.peer.number, self._recorded(), self._first)

    def _recorded(self) -> str:
        if self._operation is None:
            raise PeerglassError(
                f"{self._call} at {self.peer} began no operation: its peer is frozen or slow, or "
                "has recorded no step with cx.trace. `sim.replay()` shows all messages"
            )
        return self._operation

    def __str__(self) -> str:
        return self._walk()[1]

    def __repr__(self) -> str:
        return f"<Request: {self._call} at {self.peer}, {'ended' if self.done else 'under way'}>"

    def _repr_html_(self) -> str:
        return self.replay()._repr_html_()

    def _repr_svg_(self) -> str:
        return self.replay()._repr_svg_()
