"""Live controls: a simulation that the player advances and changes (docs/stepping.md).

    player ──request──▶ Session.answer ──▶ one call of `Simulation`
           ◀──reply──── changed rows, and the controls that are possible

A `Session` has no transport, so the notebook widget, `serve` and a web worker all use it.
"""

from __future__ import annotations

import json
import math
import warnings
from typing import Any, Self

from peerglass import course
from peerglass._live import controls
from peerglass._live.controls import Json
from peerglass._live.feed import Feed
from peerglass._live.picture import Picture
from peerglass._native import PeerglassError
from peerglass.course._sandbox import ENDLESS, SystemModel, system_model
from peerglass.protocol import InvariantViolated
from peerglass.simulation import Simulation
from peerglass.units import seconds as to_seconds

__all__ = ["Session", "serve"]

_IDLE_SPEEDUP = 12
"""How much faster time passes while no message is in flight."""
_SIMULTANEOUS = 1e-4
"""One step covers the arrivals within these seconds, which controls have set microseconds apart."""
_SEARCHED = 1000
"""The maximum number of instants that one step to the next decision covers."""
_HORIZON = 60
"""The maximum number of seconds that one step waits for an event in a run without an end."""


class Session:
    """Answers a player's requests about a simulation.

    `setup` is the Python that defines `scenario`, with which `python()` begins.
    """

    def __init__(self, simulation: Simulation, *, setup: str = "") -> None:
        self._setup = setup or "# `scenario` is the scenario of the run, with all its faults."
        self._revision = 0
        self._calls: dict[int, str] = {}
        """The Python of each control, by its index among the simulation's actions."""
        self._picture, self._model = Picture(), SystemModel()
        self._sketch = self._picture.sketch
        """What the picture had at the latest revision."""
        self._excesses: dict[int, str | None] = {}
        """What each control has added beyond the system model, by the same index."""
        self._adopt(simulation)

    @classmethod
    def of_module(
        cls,
        module: str | int | course.Module,
        demo: str | None = None,
        bug: str | None = None,
        *,
        sandbox: bool = False,
        **changes: Any,
    ) -> Self:
        """Starts a demonstration of a course module, or a bug's scenario; `""` is the first bug.

        The player shows the lesson's picture. A `sandbox` has no scripted faults and no end.
        `changes` are those of `Module.scenario`.
        """
        module = module if isinstance(module, course.Module) else course.load(module)
        make = module.scenario if bug is None else module.bug_scenario
        variant = (demo if bug is None else bug) or None
        arguments = [repr(variant)] if variant else []
        if sandbox:
            make, scenario = module.sandbox, module.sandbox(demo, bug=bug, **changes)
            arguments = arguments if bug is None else [f"bug={bug!r}"]
        else:
            scenario = make(variant, **changes)
        simulation = scenario.start()
        simulation.run_until(0)
        arguments += [f"{key}={getattr(it, '__name__', repr(it))}" for key, it in changes.items()]
        call = f"course.load({module.name!r}).{make.__name__}({', '.join(arguments)})"
        session = cls(simulation, setup=f"from peerglass import course\n\nscenario = {call}")
        shown = module._shown(demo, bug)
        session._picture, session._model = (
            Picture(shown.view, draws=module.views_draw),
            system_model(module.name, shown.name),
        )
        return session

    @property
    def simulation(self) -> Simulation:
        """The simulation that is shown. A control at an earlier moment replaces it by a fork."""
        return self._sim

    def document(self) -> Json:
        """Returns the replay so far, with which a player is mounted."""
        self._picture.update(self._sim)
        return self._picture.document(self._sim)

    def answer(self, request: str) -> str:
        """Carries out a request and returns the reply, both in JSON. A failure is in the reply.

        In the browser, `Peerglass.mount(element, document, {live: async (request) => reply})`
        connects a player, where `document` is `session.document()`.

        >>> reply = Session.of_module("raft").answer('{"do": "crash", "peer": 2}')
        >>> json.loads(reply)["controls"]["restart"]
        True

        | `do` | other keys |
        |---|---|
        | `open`, `look`, `python`, `heal` | |
        | `advance` | `by`, in seconds; up to 12 times as far while no message is in flight |
        | `step` | `to`: `events` or `decisions` |
        | `crash`, `restart` | `peer` |
        | `fire` | `peer`, and the number of a `timer` from `controls` |
        | `ask` | `peer`, and the number of a `request`, or a `text` as in `controls.forms` |
        | `drop`, `duplicate` | the number of a `message` |
        | `delay` | the number of a `message`, and one of the `delays` as `by` |
        | `partition` | `side`, a list of peers |

        `look` and the controls take an earlier moment as `at`. A control with a `revision` from
        before a fork is refused. A typed transaction must write new values.

        A reply has `now`, `state` (`running`, `ended`, `violated` or `failed`), `revision`, when
        each message is `due`, and the possible `controls`, the `python` or an `error`. It has the
        changed `rows` if the request names the latest revision. Otherwise, and after a fork, a
        violation or a new layout, it has the whole `document`. It has `idle` while a sandbox waits
        for the user, `beyond_model` with the faults that exceed the system model, and `stale` if
        the picture lags until the next `look`.
        """
        try:
            parsed = json.loads(request)
        except (ValueError, RecursionError):
            parsed = None
        return json.dumps(self._answer(parsed if isinstance(parsed, dict) else {}))

    def python(self) -> str:
        """Returns a program that repeats the run so far, with the same records."""
        sim, lines = self._sim, ["import peerglass as pg", self._setup]
        if len(self._calls) == len(sim._done):
            lines.append(f"sim = scenario.start(seed={sim.seed})")
            for action, call in zip(sim._done, self._calls.values(), strict=True):
                lines += [f"sim.run_until({action.time_ns / 1e9})", call]
        else:
            # Code has acted too, possibly between two events of one instant.
            lines += ["actions = [", *(f"    pg.{action!r}," for action in sim._done), "]"]
            lines.append(f"sim = scenario.start(seed={sim.seed}, actions=actions)")
        lines.append("sim.finish()" if sim.now == sim.duration else f"sim.run_until({sim.now})")
        if sim._stopped_by is not None:
            lines.append(f"# The run ends with {sim._stopped_by}.")
        return "\n".join(lines) + "\n"

    # Requests.

    def _answer(self, request: Json) -> Json:
        reply: Json = {}
        try:
            reply |= self._carry_out(request)
        except InvariantViolated:
            pass  # The replay shows it.
        except Exception as error:  # A protocol's handler can raise anything.
            kind = "" if isinstance(error, PeerglassError) else f"{type(error).__name__}: "
            reply["error"] = "; ".join([f"{kind}{error}", *getattr(error, "__notes__", ())])
        try:
            is_moving = request.get("do") in ("advance", "step") and _state(self._sim) == "running"
            self._picture.update(self._sim, may_lag=is_moving)
            return self._changes(request.get("revision")) | reply
        except PeerglassError as error:  # The run has outgrown a replay.
            return {"error": str(error)}

    def _carry_out(self, request: Json) -> Json:
        if (peer := request.get("peer")) is not None:
            controls.known_peer(self._sim, peer)
        match request.get("do"):
            case "open" | "look":
                return {"controls": _controls(self._at(request), peer)}
            case "python":
                return {"python": self.python()}
            case "advance" | "step" if self._sim._stopped_by or self._sim._run is not None:
                pass  # A player may have sent it before it learned that the run is over.
            case "advance":
                self._advance(_seconds(request, "by"))
            case "step":
                self._step(to_decision=request.get("to") == "decisions")
            case _:
                self._act(request)
        if self._sim.now == self._sim.duration:
            with warnings.catch_warnings(action="ignore"):
                self._sim.finish(progress=False)  # Some invariants are checked only then.
        return {"controls": _controls(self._sim, peer)}

    def _advance(self, seconds: float) -> None:
        sim = self._sim
        for _ in range(_IDLE_SPEEDUP):
            if _is_idle(sim):
                break
            was_busy = bool(sim.in_flight)
            sim.run_until(min(sim.now + seconds, sim.duration))
            if was_busy or sim.in_flight:
                break

    def _step(self, *, to_decision: bool) -> None:
        sim = self._sim
        for _ in range(_SEARCHED if to_decision else 1):
            has_happened = _next_event(sim)
            soon = min(sim.now + _SIMULTANEOUS, sim.duration)
            sim.run_until(max([sim.now, *(due for due in _due(sim).values() if due <= soon)]))
            notes = {it["row"]["kind"] for it in self._feed.read() if it["table"] == "notes"}
            if not has_happened or notes & {"decision", "fault"}:
                break

    def _act(self, request: Json) -> None:
        # The numbers of messages and timers mean others in a fork.
        if request.get("revision") in range(1, self._first_revision):
            raise PeerglassError("another view has forked the run: this is the fork, so act again")
        sim = self._at(request)
        if _state(sim) != "running":
            raise PeerglassError("the run has ended: go back to an earlier moment, and act there")
        controls.chosen(sim, request)  # A refusal must not move the time.
        self._earlier, before = None, sim.now
        sim.run_until(controls.next_instant(sim))
        control, index = controls.chosen(sim, request), len(sim._done)
        excess = self._model.excess(request["do"], request.get("peer"), [it.up for it in sim.peers])
        try:
            control.call()
            sim.run_until(sim.now)
        except Exception as error:
            if "text" in request and not isinstance(error, InvariantViolated):
                # A typo that only a handler or a checker notices must not end the run.
                error.add_note("the request is taken back")
                sim = sim.fork(at=before) if sim is self._sim else self._sim
                index = len(sim._done)
                self._adopt(sim)
            raise
        finally:
            # A control that violates an invariant raises, but has happened.
            if len(sim._done) > index:
                self._calls = {at: call for at, call in self._calls.items() if at < index}
                self._calls[index], self._excesses[index] = control.python, excess
                if sim is not self._sim:
                    self._adopt(sim)

    def _at(self, request: Json) -> Simulation:
        """Returns the simulation at the request's moment. A fork is kept for the next request."""
        if (
            request.get("at") is None
            or (time := round(_seconds(request, "at"), 9)) >= self._sim.now
        ):
            return self._sim
        if self._earlier is None or self._earlier.now != time:
            self._earlier = self._sim.fork(at=time)
        return self._earlier

    def _adopt(self, simulation: Simulation) -> None:
        self._sim, self._feed = simulation, Feed(simulation)
        self._earlier: Simulation | None = None
        self._revision += 1
        self._first_revision = self._revision

    # Replies.

    def _changes(self, known: object) -> Json:
        """Returns what a player lacks that has the revision `known`."""
        sim, rows, base = self._sim, self._feed.take(), self._revision
        if self._sketch != self._picture.sketch:
            rows, self._sketch = None, self._picture.sketch
        self._revision += rows != []
        reply = {"revision": self._revision, "now": sim.now, "state": _state(sim), "due": _due(sim)}
        if _is_idle(sim):
            reply["idle"] = True
        if self._picture.is_stale(sim):
            reply["stale"] = True
        if excesses := [*dict.fromkeys(filter(None, map(self._excesses.get, self._calls)))]:
            reply["beyond_model"] = excesses
        if rows is None or known != base:
            return reply | {"document": self._feed.document(self._picture)}
        return reply | {"base": base, "rows": rows}


def serve(session: Session, *, open_browser: bool = True) -> None:
    """Serves the player of `session` on loopback until Ctrl-C, and prints its secret address."""
    # A web worker has no sockets, and must be able to import this module.
    from peerglass._live import server

    server.serve(session, open_browser)


def _is_open_ended(sim: Simulation) -> bool:
    declared = sim._resolved.keys.get("open_ended")
    # Version 0.1.3 had no key, and marked its sandboxes by their duration.
    return sim.duration >= ENDLESS if declared is None else bool(declared)


def _next_event(sim: Simulation) -> bool:
    """Lets the next event happen, and returns whether there is one."""
    if not _is_open_ended(sim):
        return bool(sim.step())
    # Without a next event, `step` would go to the end of time.
    reason, horizon = "busy", min(sim._native.now + _HORIZON * 10**9, sim._native.duration)
    while reason == "busy" and not _is_idle(sim):
        reason = sim._advance(horizon, "record")
    return reason == "paused"


def _is_idle(sim: Simulation) -> bool:
    """Returns whether an endless run waits for the user. Time then stops, to keep the picture."""
    if not _is_open_ended(sim) or not sim._takes_commands or _state(sim) != "running":
        return False
    is_asked = any(sim.now < to_seconds(ask.at) < sim.duration for ask in sim._scenario.asks)
    # The engine does not list the starts, faults and workloads that are still to come.
    is_scripted = (
        any(peer.state is None for peer in sim.peers)
        or any(it["kind"] != "clock" for it in sim._resolved.keys.get("fault") or ())
        or sim._resolved.has_workloads
    )
    return not (is_asked or is_scripted or sim.in_flight or sim.timers)


def _state(sim: Simulation) -> str:
    if sim._stopped_by is not None:
        return "violated" if sim._stopped_by == InvariantViolated.__name__ else "failed"
    return "running" if sim.now < sim.duration else "ended"


def _due(sim: Simulation) -> dict[int | None, float]:
    """Returns when each message in flight first arrives, by its `sent` record."""
    return {it.record: it.due for it in reversed(sim.in_flight) if it.due is not None}


def _controls(sim: Simulation, peer: int | None) -> Json | None:
    return controls.offered(sim, peer) if _state(sim) == "running" else None


def _seconds(request: Json, key: str) -> float:
    value = request.get(key)
    if not isinstance(value, int | float) or not 0 <= value < math.inf:
        raise PeerglassError(f"`{key}` is {value!r}: pass a number of seconds, at least 0")
    return value
