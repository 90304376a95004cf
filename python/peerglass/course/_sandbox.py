"""The sandbox of a module: its scenario without scripted faults or an end, and its system model.

The live controls can do more than a protocol is meant to survive. The system model says which of
them a violation can be blamed on. python/tests/test_live_sandbox.py uses all others at random.
"""

from __future__ import annotations

import inspect
from collections.abc import Collection
from typing import NamedTuple

from peerglass._scenario.resolved import resolve
from peerglass.scenario import Scenario

ENDLESS = 100 * 365 * 24 * 3600
"""A hundred years in seconds. The engine needs a duration."""

_SETTING = ("clock", "sybil", "eclipse")
"""The kinds of faults that are a lesson's subject, and that no live control can cause."""

_FAULTS = {
    "crash": "a crash",
    "restart": "a restart",
    "drop": "a lost message",
    "partition": "a partition",
    "duplicate": "a duplicated message",
    "delay": "a delayed message",
    "fire": "an early timer",
}


def without_script(scenario: Scenario, given: Collection[str] = ()) -> Scenario:
    """Returns the sandbox of a scenario. The keys that a user has `given` stay as they are."""
    keys = resolve(scenario).keys
    if "duration" not in given:
        open_ended = keys.get("open_ended") if "open_ended" in given else True
        scenario = scenario.but(duration=f"{ENDLESS} s", open_ended=open_ended)
    if not {"network", "network.loss", "loss"} & {*given} and "loss" in keys.get("network", {}):
        scenario = scenario.but({"network.loss": 0.0})
    if {"faults", "fault"} & {*given}:
        return scenario
    faults = [it for it in keys.get("fault") or () if it["kind"] in _SETTING]
    # "Eventually" has a deadline only in a script, and no endless run can violate it.
    invariants = [it for it in resolve(scenario).invariants if not _is_eventual(it)]
    scenario = scenario.but(faults=faults, invariants=invariants)
    if scenario.asks:
        # The report of a scripted crash never comes, but stays in the menu of requests.
        never = scenario["duration"]
        asks = [it._replace(at=never) if _reports_crash(it.command) else it for it in scenario.asks]
        scenario = scenario.but(asks=asks)
    return scenario


def _is_eventual(invariant: object) -> bool:
    return (inspect.getdoc(invariant) or "").startswith("Eventually")


def _reports_crash(command: object) -> bool:
    return isinstance(command, tuple) and command[:1] == ("failed",)


class SystemModel(NamedTuple):
    """The faults that a protocol is meant to survive."""

    controls: Collection[str] = tuple(_FAULTS)
    most_down: int | None = None
    """The maximum number of peers that are down at once."""
    reliable: Collection[int] = ()
    """The peers that never crash. A negative number counts from the last."""
    is_one_shot: bool = False
    """Whether all inputs come at one common start, as synchronous rounds need."""

    def excess(self, control: str, peer: int | None, up: list[bool]) -> str | None:
        """Names the fault that a control would add beyond the model, if any."""
        if control in _FAULTS and control not in self.controls:
            return _FAULTS[control]
        if control == "ask" and self.is_one_shot:
            return "an input beside the common start"
        if control == "crash" and peer in [it % len(up) for it in self.reliable]:
            return f"a crash of p{peer}"
        if control == "crash" and self.most_down is not None and up.count(False) >= self.most_down:
            return "too many crashes"
        return None


def system_model(module: str, demo: str) -> SystemModel:
    """Returns the model of a demonstration. By default, it has every fault."""
    return _MODELS.get(f"{module} {demo}") or _MODELS.get(module, SystemModel())


_ASYNCHRONOUS = ("delay", "fire")
"""Messages and timers take any time, but each message arrives once."""
_CRASH_STOP = (*_ASYNCHRONOUS, "crash")

_MODELS = {
    # Both decide alike only if a messenger arrives, which is the lesson.
    "two-generals": SystemModel((*_ASYNCHRONOUS, "duplicate")),
    "clock-sync": SystemModel(("delay", "drop", "partition", "duplicate", "crash")),
    "broadcast": SystemModel(_CRASH_STOP),
    "broadcast total": SystemModel(_CRASH_STOP, reliable=[0]),
    "snapshots": SystemModel(_ASYNCHRONOUS),
    "mutex": SystemModel(_ASYNCHRONOUS),
    "election": SystemModel(_ASYNCHRONOUS),
    "election bully": SystemModel(()),
    "failure-detectors swim": SystemModel(("crash", "duplicate")),
    "flooding flood": SystemModel((*_ASYNCHRONOUS, "duplicate")),
    "hashing": SystemModel(_ASYNCHRONOUS),
    "consistency": SystemModel(_ASYNCHRONOUS),
    "primary-backup": SystemModel(_CRASH_STOP, most_down=2, reliable=[-1]),
    "primary-backup paused-holder": SystemModel([it for it in _FAULTS if it != "fire"]),
    "chain": SystemModel(_CRASH_STOP, most_down=3, reliable=[-1]),
    "commit three-phase": SystemModel(["crash"]),
    "commit backup": SystemModel(["crash"]),
    "isolation": SystemModel(_ASYNCHRONOUS),
    "ben-or": SystemModel(_CRASH_STOP, most_down=2),
    "ben-or adversary": SystemModel(_CRASH_STOP, most_down=1),
    # Only a traitor may fall silent.
    "generals": SystemModel(["crash"], reliable=[1, 2, 3], is_one_shot=True),
    "generals seven-generals": SystemModel(["crash"], reliable=[1, 2, 4, 5, 6], is_one_shot=True),
    "pbft": SystemModel((*_CRASH_STOP, "duplicate"), most_down=1, reliable=[-1]),
    "pbft equivocation": SystemModel((*_ASYNCHRONOUS, "duplicate")),
    "erasure": SystemModel(("crash", "restart", "delay", "duplicate"), most_down=2, reliable=[0]),
    "hole-punching": SystemModel(["duplicate"]),
    "anonymity": SystemModel((*_ASYNCHRONOUS, "duplicate")),
}
