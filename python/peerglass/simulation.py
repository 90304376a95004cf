"""Simulations in progress: stepping, injection, interception and forks (docs/stepping.md)."""

from __future__ import annotations

import copy
import json
import math
import warnings
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, SupportsFloat, SupportsIndex, TypeVar, get_args

from peerglass import _native, _platform
from peerglass._global_rngs import for_run
from peerglass._interrupt import DeferredInterrupt
from peerglass._live_peers import LivePeer, LiveWorld, View
from peerglass._native import PeerglassError
from peerglass._outcome import Violation
from peerglass._records import gaps
from peerglass._scenario import arguments
from peerglass._scenario.resolved import resolve
from peerglass._search.invariants import Traces
from peerglass._warn import warn
from peerglass.discovery import is_discovery
from peerglass.faults import Fault, as_table
from peerglass.interception import Action, InFlight, Intercepted, Interceptor, Timer, _delay_ns
from peerglass.keys import _FileOperation
from peerglass.progress import Progress, shown
from peerglass.protocol import Invariant, InvariantViolated
from peerglass.replay import Replay
from peerglass.request import UNANSWERED, Begun, Reply, Request, begun
from peerglass.run import Row, Run
from peerglass.topology import Topology
from peerglass.units import Duration, as_text, nanoseconds, seconds

if TYPE_CHECKING:
    from peerglass.scenario import Scenario

T = TypeVar("T")
Hook = Callable[[int, "_native.Packet", int], tuple[str, Any] | None]
"""What the engine calls with a message's number, the message and the time, for a verdict."""

_NOT_IN_FLIGHT = "it is no longer in flight, or its arrival has changed: take it from sim.in_flight"
_CALLS = "for a key of your own, call sim.peers[0].put(key, value), get(key) or lookup(key)"
_MEMBERSHIP = ("join", "leave")
_INTERVENTIONS = {
    "heal": "cannot heal: there is no partition now",
    "fire": "cannot fire the timer: it is no longer pending: take it from sim.timers",
    "deliver_in_flight": "cannot deliver the message: another is ahead of it on a FIFO link, or "
    f"{_NOT_IN_FLIGHT}",
    "drop_in_flight": f"cannot drop the message: {_NOT_IN_FLIGHT}",
    "delay_in_flight": f"cannot delay the message: {_NOT_IN_FLIGHT}",
    "duplicate_in_flight": f"cannot duplicate the message: {_NOT_IN_FLIGHT}",
}
"""The kinds of actions on what is pending, each with its error if that is gone."""

TIMED = ("inject", "ask", "add_peer", "request", *_INTERVENTIONS)
"""The kinds of actions that are taken between two events. The others are verdicts on messages."""


class Simulation:
    """A simulation in progress, which `Scenario.start` returns. Only its own thread may use it.

    `intercept` is the interceptor, or `None`. It can be changed between two events.
    """

    def __init__(
        self,
        scenario: Scenario,
        seed: int | None,
        *,
        laws: Sequence[Invariant],
        intercept: Interceptor | None,
        actions: Iterable[Action] = (),
        folder: str | Path | None = None,
        capture: str = "full",
        observe: str = "full",
        force: bool = False,
    ) -> None:
        arguments.check_invariants(laws)
        actions = _checked(actions, intercept)
        holder = None if folder else _platform.HeldFolder()
        self._folder = Path(folder or (holder.name if holder else "."))
        self._resolved = resolved = resolve(scenario)
        text, file, setup = resolved.for_engine(seed)
        self._native = _native.Stepper(
            text,
            file,
            setup,
            folder=self._folder,
            seed=seed,
            capture=capture,
            observe=observe,
            force=force,
            is_as_written=resolved.text is not None,
            has_builtin_invariants=resolved.has_builtin_invariants,
        )
        self.intercept = intercept
        self._scenario, self._force, self._invariants = scenario, force, list(laws)
        self._outcome = setup.outcome if setup else None
        self._rngs = for_run(setup, self.seed)
        self._traces = Traces(resolved.all_invariants)
        self._view = View(self._native, self._outcome)
        self._peers: tuple[LivePeer, ...] = ()
        self._done: list[Action] = []
        self._timed = deque(action for action in actions if action.kind in TIMED)
        self._verdicts = {it.position: it for it in actions if it.kind not in TIMED}
        self._checked_changes = 0
        self._stopped_by: str | None = None
        self._last_in_flight: list[InFlight] = []
        self._run: Run | None = None
        self._tag = 0
        # The reply to each request by its peer and tag, once it was seen or the engine has ended.
        self._replies: dict[tuple[int, int], Reply | None] = {}
        # The first record and the operation of each join that `add_peer` has begun.
        self._joins: dict[int, Begun] = {}
        self._holder = holder

    # Inspecting.

    @property
    def now(self) -> float:
        """The virtual time, in seconds."""
        return self._native.now / 1e9

    @property
    def duration(self) -> float:
        """The time at which the scenario ends, in seconds."""
        return self._native.duration / 1e9

    @property
    def seed(self) -> int:
        """The seed of the run."""
        return self._native.seed

    @property
    def peers(self) -> tuple[LivePeer, ...]:
        """All peers by number, including those that are down or have yet to join."""
        if len(self._peers) != (count := self._native.peers):
            self._peers = tuple(LivePeer(self, number) for number in range(count))
        return self._peers

    @property
    def in_flight(self) -> list[InFlight]:
        """The messages that are sent and neither delivered nor dropped, earliest arrival first."""
        if self._run is not None:
            return list(self._last_in_flight)
        flying = [
            InFlight(packet, key[0] if key else None, key, record)
            for packet, key, record in self._native.in_flight()
        ]
        # Those with an arrival come in the order of the event queue, which the sort keeps.
        return sorted(flying, key=lambda it: () if it._key else (it.receiver, it.sender))

    @property
    def timers(self) -> list[Timer]:
        """The pending timers of the peers that are up, earliest first. A finished run has none."""
        pending = [] if self._run is not None else self._native.timers()
        return [Timer(*timer) for timer in pending]

    @property
    def is_partitioned(self) -> bool:
        """Whether there is a partition that `heal` would end."""
        return self._run is None and self._native.is_partitioned()

    @property
    def actions(self) -> list[Action]:
        """The changes and verdicts so far. `Scenario.start(actions=…)` repeats them."""
        return copy.deepcopy(self._done)

    def topology(self) -> Topology:
        """Returns the overlay graph as it is now."""
        graph = self._native.topology()
        graph["graph"]["t_ns"] = str(self._native.now)
        if not graph["edges"] and sum(node["up"] for node in graph["nodes"]) > 1:
            is_silent = self._outcome is not None and not self._resolved.shares_files
            why = gaps.no_contacts({}) if is_silent else "no peer has recorded a contact so far"
            warn(f"the topology has no links, because {why}")
        return Topology(graph)

    def replay(
        self,
        start: Duration | None = None,
        end: Duration | None = None,
        *,
        filter: str | None = None,
        operation: str | None = None,
    ) -> Replay:
        """Returns the replay of the run so far. The arguments are those of `Run.replay`."""
        first, last = (None if time is None else seconds(time) for time in (start, end))
        native = self._native.replay(first, last, filter, operation)
        replay = Replay(native, _until=self.now if last is None else min(last, self.now))
        if filter and not len(replay.messages):
            warnings.warn(f"no message so far passes the filter `{filter}`", stacklevel=2)
        return replay

    # Advancing.

    def step(self) -> list[Row]:
        """Lets the next event happen, and returns its records. There are none at the end."""
        with self._working() as interrupt:
            while (reason := self._advance(self._native.duration, "record")) == "busy":
                interrupt.check()
        return [] if reason == "time" else [*map(json.loads, self._native.latest())]

    def run_until(self, goal: Duration | Callable[[Simulation], object]) -> bool:
        """Advances up to and including a time (`"20 s"`, or seconds), or until a predicate holds.

        A predicate is called with the simulation, now and after every event. The result is false
        if the scenario ends before it holds.
        """
        if callable(goal):
            return self._run_while(lambda: not goal(self), "record")
        if isinstance(goal, bool) or not isinstance(goal, str | timedelta | SupportsFloat):
            raise PeerglassError(
                f"cannot run until {goal!r}: pass a time, or a function without calling it"
            )
        until = self._instant(goal)
        with self._working() as interrupt:
            while self._advance(until) != "time":
                interrupt.check()
        return True

    def run_for(self, time: Duration) -> None:
        """Advances by `time` (`"500 ms"`, or seconds)."""
        if (span := nanoseconds(time)) < 0:
            raise PeerglassError(f"cannot run for {time}: to go back, call fork(at=…)")
        self.run_until(f"{self._native.now + span} ns")

    def _run_while(self, condition: Callable[[], object], pause: str) -> bool:
        """Advances while `condition` holds, and returns whether it ceased to before the end."""
        with self._working() as interrupt:
            while condition():
                interrupt.check()
                if self._advance(self._native.duration, pause) == "time":
                    return not condition()
        return True

    def finish(self, progress: Progress | bool | None = None) -> Run:
        """Advances to the end, and returns the run. After an exception it returns the run so far.

        `progress` is as in `Scenario.simulate`.
        """
        if self._run is not None or self._stopped_by is not None:
            return self._close(is_complete=False)
        with shown("simulating", progress) as tell, self._working() as interrupt:
            told, end = 0.0, self._native.duration
            while self._advance(end) != "time":
                interrupt.check()
                if tell is not None and (share := self._native.now / max(end, 1)) > told + 0.005:
                    tell(told := share)
            if waiting := [*self._timed, *self._verdicts.values()]:
                raise self._mismatch(waiting[0])
            # An invariant may depend on the time, which has passed even if no state has changed.
            self._checked_changes = -1
            self._call(lambda _: self._native.end())
            if tell is not None:
                tell(1.0)
        run = self._close(is_complete=True)
        if self._outcome is not None:
            self._outcome.warn_of_unrest()
            if self._resolved.shares_files:
                self._outcome.warn_of_missed_asks()
        return run

    def fork(self, at: Duration | None = None) -> Simulation:
        """Returns an independent simulation in the same state, with the same interceptor.

        With `at`, it has the state after all events and actions up to and including that earlier
        time. It repeats the run from its start, so it takes as long as the run took until then.
        """
        if at is not None and not 0 <= seconds(at) <= self.now:
            raise PeerglassError(
                f"cannot fork at {seconds(at)} s: choose a time from 0 s to now, {self.now} s"
            )
        time = self._native.now if at is None else nanoseconds(at)
        is_earlier = time < self._native.now
        if self._stopped_by is not None and not is_earlier:
            raise self._stopped()
        twin = Simulation(
            self._scenario,
            self.seed,
            laws=(),
            intercept=None,
            actions=[action for action in self._done if action.time_ns <= time],
            force=self._force,
        )
        if is_earlier:
            twin.run_until(f"{time} ns")
            expected = self._native.fingerprint_at(twin._native.records)
        else:
            twin._catch_up(self._native.steps, time)
            expected = self._native.fingerprint
        if expected not in (None, twin._native.fingerprint) or twin._timed:
            raise PeerglassError(
                "cannot fork: repeating the run gave other records. Handlers must use only `self` "
                "and `cx` (no globals or clocks), and `state` must not be changed"
            )
        twin.intercept, twin._invariants = self.intercept, self._invariants
        if not is_earlier:
            twin._timed, twin._verdicts = self._timed.copy(), self._verdicts.copy()
            twin._checked_changes = self._checked_changes
        return twin

    # Changing.

    def inject(self, fault: Fault) -> None:
        """Adds a fault: `pg.crash(2)`, or any `[[fault]]` table as a dict (docs/scenarios.md).

        Its times count from the start of the run. Without `at`, or with 0, it begins at once.
        """
        if not isinstance(fault, dict):
            raise PeerglassError(f"cannot inject {fault!r}: pass one fault, such as pg.crash(2)")
        at = nanoseconds(fault.get("at", 0)) or self._native.now
        self._take("inject", arguments.to_json(as_table(fault | {"at": f"{at} ns"})))

    def ask(
        self, peer: SupportsIndex, command: Any, at: Duration | None = None, **keys: Any
    ) -> None:
        """Issues a command to `peer`, at once or at the time `at`. A peer that is down misses it.

        For a built-in protocol, `command` is the `kind` of a `[[workload]]`, and `keys` are the
        other keys that this kind needs: `sim.ask(3, "fetch", content="film")`. So it is for
        a subclass of `Kademlia`, whose own `on_command` gets every other command.
        """
        if is_discovery(self._scenario.protocol):
            raise PeerglassError("cannot ask a Discovery: its commands come from its `workload`")
        is_kind = isinstance(command, str) and command in get_args(_FileOperation) + _MEMBERSHIP
        is_python = self._takes_commands or (self._resolved.handles_own_commands and not is_kind)
        if extra := sorted(keys.keys() - (() if is_python else ("content", "popularity"))):
            remedy = f"; {_CALLS}" if extra[0] in ("key", "value") else ""
            raise PeerglassError(f"cannot ask: `{extra[0]}` is no key of a single command{remedy}")
        if not is_python and not isinstance(command, str):
            raise PeerglassError(
                f"cannot ask for {command!r}: name the kind of a workload; {_CALLS}"
            )
        if not is_python and command in _MEMBERSHIP:
            raise PeerglassError(f"cannot ask for `{command}`: call sim.add_peer() or peer.leave()")
        workload = keys | {
            "kind": "ask" if is_python else command,
            "count": 1,
            "from": f"{self._native.now} ns" if at is None else as_text(at),
            "who": {"peers": [arguments.peer_number(peer)]},
        }
        self._take("ask", (arguments.to_json(workload), copy.deepcopy(command)))

    def add_peer(self) -> LivePeer:
        """Starts one more peer, which joins through some of those that are up."""
        if self._resolved.keys.get("graph") is not None:
            raise PeerglassError("cannot add a peer: it would have no edge in `graph`")
        self._take("add_peer", None)
        return self.peers[-1]

    def heal(self) -> None:
        """Ends every partition that exists now, whether it was injected or is the scenario's."""
        self._take("heal", (None, 0))

    def fire(self, timer: Timer) -> None:
        """Fires one of `timers` at once. Its peer's clock jumps ahead to when it was due."""
        if not isinstance(timer, Timer):
            raise PeerglassError(f"cannot fire {timer!r}: pass one of sim.timers")
        self._take("fire", (timer._key, 0))

    def deliver(self, packet: InFlight) -> None:
        """Lets one of the messages `in_flight` arrive now, before all others."""
        self._impair("deliver", packet)

    def drop(self, packet: InFlight) -> None:
        """Loses one of the messages `in_flight`."""
        self._impair("drop", packet)

    def delay(self, packet: InFlight, time: Duration) -> None:
        """Postpones one of the messages `in_flight` by `time` (`"50 ms"`, or seconds)."""
        self._impair("delay", packet, _delay_ns(time))

    def duplicate(self, packet: InFlight) -> None:
        """Delivers one of the messages `in_flight` twice."""
        self._impair("duplicate", packet)

    def __repr__(self) -> str:
        return f"<Simulation: {self._scenario.title}, seed {self.seed}, at {self.now:g} s>"

    # Requests.

    @property
    def _takes_commands(self) -> bool:
        """Whether `ask` passes any Python value to a handler, and not the kind of a workload."""
        return self._outcome is not None and not self._resolved.shares_files

    def _request(
        self, peer: LivePeer, call: str, key: object, value: bytes = b"", size: str | None = None
    ) -> Request[Any]:
        if call == "lookup" and isinstance(key, LivePeer | _native.Peer):
            target = int(key)
        elif isinstance(key, str | bytes):
            target = key.encode() if isinstance(key, str) else key
        else:
            what = 'a name, such as share("film", …).wait()'
            what = what if call == "fetch" else "text or bytes as the key"
            what += ", or one of sim.peers" if call == "lookup" else ""
            raise PeerglassError(f"cannot {call} {key!r}: pass {what}")
        number = peer.peer.number
        if number in self._joins and peer.up and self._resolved.runs_kademlia:
            # A join that fails must not fail all later calls: the peer may find contacts after it.
            joining = peer.joining
            self._run_while(lambda: not joining.done, "change")
        self._take("request", (number, (call, target, value, size)))
        tag = self._tag

        def reply() -> Reply | None:
            found = self._reply(number, tag)
            return (key, found[1]) if found and call == "share" else found

        def doubt() -> str | None:
            found = self._reply(number, tag)
            return None if found and found[0] else UNANSWERED.get(call)

        content = target.decode(errors="replace") if isinstance(target, bytes) else ""
        resumes = call == "fetch" and self._resolved.resumes(content)
        name, start = f"{call}({key!r})", begun(self._native, number)
        return Request(self, name, number, start, reply, resumes=resumes, doubt=doubt)

    def _reply(self, peer: int, tag: int) -> Reply | None:
        if self._replies.get((peer, tag)) is None and not self._native.is_finished:
            self._replies[peer, tag] = self._native.reply(peer, tag)
        return self._replies[peer, tag]

    def _join_of(self, peer: int) -> Request[int]:
        if peer not in self._joins or not self._resolved.runs_kademlia:
            raise PeerglassError(
                f"p{peer} has no `joining`: use a peer from add_peer() that shares files"
            )

        def reply() -> Reply | None:
            joined = (event for event in self._view.events(peer) if event.name == "joined")
            alone = "no peer has answered"
            return next(((it.contacts, None if it.contacts else alone) for it in joined), None)

        return Request(self, "the join", peer, self._joins[peer], reply)

    # The engine.

    @contextmanager
    def _working(self) -> Iterator[DeferredInterrupt]:
        """Surrounds the calls into the engine that one of the user's calls makes."""
        with DeferredInterrupt() as interrupt, self._traces.noted():
            yield interrupt

    def _simulate(self, progress: Progress | bool | None) -> Run:
        """Runs to the end as `Scenario.simulate` promises: no exception leaves the run open."""
        try:
            return self.finish(progress)
        except BaseException as error:
            if not self._native.is_finished:
                self._close(is_complete=False)
            if isinstance(error, KeyboardInterrupt):
                vars(error)["run"] = self._run
                error.add_note("sys.last_value.run holds the partial run")
            raise

    def _advance(self, until: int, pause: str | None = None, last: int | None = None) -> str:
        """Advances a little, and returns `time`, `paused` or `busy` as `Stepper.advance` does."""
        if self._timed:
            action = self._timed[0]
            if self._native.steps < action.position:
                last = action.position
            elif action.time_ns <= until:
                return self._repeat(action)
        wanted = pause or ("change" if self._invariants else None)
        reason = self._call(lambda hook: self._native.advance(until, last, wanted, hook))
        return "busy" if reason == "steps" else reason

    def _catch_up(self, steps: int, now: int) -> None:
        """Repeats all given actions, and stops after exactly `steps` events at the time `now`."""
        with self._working() as interrupt:
            while self._timed or self._native.steps < steps:
                interrupt.check()
                if self._advance(now, last=steps) == "time":
                    break
            self._wait(now)

    def _wait(self, until: int) -> None:
        """Lets time pass in which no event is expected. If there is one, it happens."""
        if self._native.now < until:
            last = self._native.steps + 1
            self._call(lambda hook: self._native.advance(until, last, None, hook))

    def _repeat(self, action: Action) -> str:
        self._wait(action.time_ns)
        if action != self._here(action.kind, action.value):
            raise self._mismatch(action)
        records = self._native.records
        self._apply(action)
        self._timed.popleft()
        return "busy" if self._native.records == records else "paused"

    def _impair(self, verb: str, packet: object, delay: int = 0) -> None:
        if not isinstance(packet, InFlight) or packet._key is None:
            raise PeerglassError(
                f"cannot {verb} {packet!r}: pass one of sim.in_flight whose `due` is known"
            )
        self._take(f"{verb}_in_flight", (packet._key, delay))

    def _take(self, kind: str, value: Any) -> None:
        if self._timed or self._verdicts:
            raise PeerglassError(
                f"cannot {kind.removesuffix('_in_flight')} while given actions are still to come: "
                "advance past them, or start with fewer"
            )
        with self._working():
            self._apply(self._here(kind, value))

    def _here(self, kind: str, value: Any) -> Action:
        native = self._native
        return Action(kind, native.steps, native.now, value, native.fingerprint)

    def _apply(self, action: Action) -> None:
        def work(hook: Hook | None) -> str | None:
            # Noted first, so that a handler's exception can be reproduced.
            self._done.append(action)
            if action.kind in _INTERVENTIONS:
                key, delay = action.value
                is_done = self._native.intervene(action.kind, key, delay, hook)
                return None if is_done else _INTERVENTIONS[action.kind]
            if action.kind == "inject":
                refusal = self._native.inject(action.value, hook)
                return refusal and f"cannot inject the fault: {refusal}"
            if action.kind == "add_peer":
                if refusal := self._native.add_peer(hook):
                    return f"cannot add a peer: {refusal}"
                self._joins[self._native.peers - 1] = begun(self._native, self._native.peers - 1)
                return None
            if action.kind == "request":
                peer, request = action.value
                self._tag, refusal = self._native.request(peer, request, hook)
                if refusal is None:
                    self._replies[peer, self._tag] = None
                return refusal and f"cannot {request[0]}: {refusal}"
            workload, command = action.value
            if self._outcome is None or json.loads(workload)["kind"] != "ask":
                refusal = self._native.ask(workload, None, hook)
                return refusal and f"cannot ask: {refusal}"
            # An invariant may read the history before the call returns.
            commands = self._outcome.commands
            commands[self._native.last_ask + 1] = command
            refusal = self._native.ask(workload, copy.deepcopy(command), hook)
            if refusal is not None:
                commands.popitem()
            return refusal and f"cannot ask: {refusal}"

        if (refusal := self._call(work)) is not None:
            self._done.pop()
            raise PeerglassError(refusal)

    def _call(self, work: Callable[[Hook | None], T]) -> T:
        """Calls into the engine, and then checks the invariants."""
        if self._stopped_by is not None:
            raise self._stopped()
        self._native.check_running()
        try:
            with self._rngs:
                result = work(self._decide if self.intercept or self._verdicts else None)
            broken = self._native.violation() or self._broken_invariant()
        except BaseException as error:
            self._stopped_by = type(error).__name__
            raise
        if self._outcome is not None:
            self._outcome.warn_of_spared()
        if broken is not None:
            self._stopped_by = InvariantViolated.__name__
            raise InvariantViolated._of(broken, self._close(is_complete=False))
        return result

    def _decide(self, number: int, packet: _native.Packet, time: int) -> tuple[str, Any] | None:
        action = self._verdicts.pop(number, None)
        if action is not None and action.time_ns != time:
            raise self._mismatch(action)
        if action is None and self.intercept is not None:
            action = self._rngs.outside(Intercepted(packet, number, time)._ask, self.intercept)
        if action is None:
            return None
        self._done.append(action)
        return action.kind, action.value

    def _broken_invariant(self) -> Violation | None:
        """Checks the invariants of a built-in protocol, if anything has changed."""
        if not self._invariants or self._checked_changes == self._native.changes:
            return None
        self._checked_changes = self._native.changes
        peers: Any = self.peers
        world = LiveWorld(peers)
        world.view = self._view
        return self._native.judge(self._invariants, world)

    def _close(self, *, is_complete: bool) -> Run:
        if self._run is None:
            if self._native.keeps_records:
                self._view.freeze()
                for peer, tag in self._replies:
                    self._reply(peer, tag)
                self._last_in_flight = self.in_flight
            self._native.finish(is_complete, bool(self._done))
            self._run = Run(self._folder, _holder=self._holder, _outcome=self._outcome)
        return self._run

    def _instant(self, time: Duration) -> int:
        instant = nanoseconds(time) if math.isfinite(seconds(time)) else -1
        if not self._native.now <= instant <= self._native.duration:
            raise PeerglassError(
                f"cannot run until {seconds(time)} s: choose a time from {self.now} s, which is "
                f"now, to the scenario's `duration` of {self.duration} s"
            )
        return instant

    def _stopped(self) -> PeerglassError:
        return PeerglassError(
            f"the simulation was stopped by {self._stopped_by} at {self.now} s: finish() returns "
            f"its run, and scenario.start({self.seed}, actions=sim.actions) repeats it"
        )

    def _mismatch(self, action: Action) -> PeerglassError:
        self._stopped_by = PeerglassError.__name__
        return PeerglassError(
            f"the action `{action.kind}` at {action.time_ns / 1e9} s does not fit this run: use "
            "the scenario and the seed that it was taken with, and deterministic handlers"
        )


def _checked(actions: Iterable[Any], intercept: object) -> list[Action]:
    if intercept is not None and not callable(intercept):
        raise PeerglassError(f"`intercept` is {intercept!r}: pass a function that takes a packet")
    actions = list(actions)
    if not all(isinstance(action, Action) for action in actions):
        raise PeerglassError("`actions` takes the `actions` of another simulation")
    return actions
