"""Python invariants in the model check of a built-in protocol, and in its `[[order]]`.

They see what a simulation shows them: each peer's `up`, its `State` and its events.
"""

from __future__ import annotations

import tomllib
import warnings
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from itertools import zip_longest
from pathlib import Path
from typing import TYPE_CHECKING, Any

from peerglass import _native, _raised
from peerglass._counterexample import misfit
from peerglass._invariant_probes import Observer, Variables, memory_gap, name_of, resetting
from peerglass._live_peers import state_of
from peerglass._native import Peer
from peerglass.protocol import Event, SeenPeer, World

if TYPE_CHECKING:
    from peerglass._search import Request
    from peerglass.scenario import Scenario

Entries = list[tuple[str, dict[str, Any]]]
"""State records or events, each with its name and fields."""
Described = list[tuple[bool, list[tuple[str, int]]]]
"""For each event: whether `check` could not replay it, and each message's name and receiver."""


class _Judge:
    """What the engine calls in each state (`crates/py/src/check/external.rs`)."""

    def __init__(
        self, invariants: Sequence[Any], goal: Callable[[World], object] | None = None
    ) -> None:
        self._invariants, self._goal = list(invariants), goal
        self.is_needed = bool(invariants or goal)
        self.gaps: set[str] = set()
        self.findings: dict[str, Exception | bool] = {}
        """For each text that it has returned, an exception or whether it is about the goal. The
        engine reports any one of them, because it shrinks the violations of its random runs."""

    def __call__(self, peers: list[tuple[bool, Entries, Entries]]) -> str | None:
        world = World(tuple(_seen(number, *peer) for number, peer in enumerate(peers)))
        try:
            says, finding = self._verdict(world)
        except Exception as error:
            says, finding = f"{type(error).__name__}: {error}", error
        if says:
            self.findings[says] = finding
        return says

    def _verdict(self, world: World) -> tuple[str | None, bool]:
        broken, untimed = _native.judge_world(self._invariants, world)
        self.gaps.update(untimed)
        if broken:
            return f"the invariant `{broken[0]}` is violated: {broken[1]}", False
        if self._goal and self._goal(world):
            return f"the goal `{name_of(self._goal)}` is reached", True
        return None, False


def _seen(number: int, is_up: bool, fields: Entries, events: Entries) -> SeenPeer:
    state = state_of((kind, 0.0, it) for kind, it in fields)
    return SeenPeer(Peer(number), state, is_up, [Event(*it) for it in events])


def check(scenario: Scenario, request: Request, text: str, file: Path) -> dict[str, Any]:
    """Model-checks a built-in protocol, and returns the engine's answer with that of Python."""
    observer, goal = Observer(scenario._laws), None if request.reach else request.goal
    watched = [*observer.watched, *map(Variables, filter(None, [goal]))]
    judge = _Judge(observer.after(scenario._laws), goal)
    answer = _native.search_built_in(text, file, request, request.reach, _if_needed(judge))
    answer["invariants"] = [
        *map(name_of, scenario._laws),
        *(() if request.reach else answer["invariants"]),
    ]
    answer["gaps"] += sorted(judge.gaps)
    changed = [it for it in watched if it.have_changed()]
    finding = judge.findings.get(answer.get("says", ""))
    if changed and finding is not None:
        if not _recurs(answer["case"], file, _Judge(scenario._laws, goal), changed):
            for variables in changed:
                variables.restore()
            kept = {key: it for key, it in answer.items() if key not in ("says", "reached")}
            return kept | {"case": None, "gaps": [*answer["gaps"], *map(memory_gap, changed)]}
    for variables in (it for it in observer.watched if it in changed):
        if variables in observer.excusing or observer.depends_on_order(variables):
            answer["gaps"].append(memory_gap(variables))
            variables.end_search()
    if isinstance(finding, Exception):
        raise _raised.after(finding, lines(tomllib.loads(answer["case"])["order"]))
    return answer if finding is None else answer | {"reached": finding}


def _recurs(case: str, file: Path, judge: _Judge, changed: Sequence[Variables]) -> bool:
    """Returns whether a finding recurs for invariants that have seen no other run."""
    with ExitStack() as stack:
        for variables in changed:
            stack.enter_context(variables.preserved())
            variables.reset()
        _native.follow_order(case, file, judge)
    return bool(judge.findings)


def recheck(case: Scenario, is_unchanged: bool) -> dict[str, Any]:
    """Runs the `[[order]]` of `case`, and returns what `Found` reads.

    If the protocol's table `is_unchanged`, the events must happen as they are described.
    """
    judge, order = _Judge(case._laws), case["order"]
    with resetting(case._laws) as reset:
        reset()
        answer = _native.follow_order(case.to_toml(), case._file, _if_needed(judge))
    answer["invariants"] = [*map(name_of, case._laws), *answer["invariants"]]
    answer |= {"bounds": f"the {len(order)} events of the counterexample", "runs": 1}
    answer |= {"gaps": sorted(judge.gaps), "case": None}
    why, described = answer.pop("replay_error", None), answer.pop("described")
    if not why and "says" not in answer and (number := _divergence(case, described, is_unchanged)):
        why = f"event {number} does not replay as it is described"
    if why:
        answer["gaps"].append(misfit(f"{why}: replace it with what `check` finds"))
    for says, finding in judge.findings.items():
        if isinstance(finding, Exception):
            raise _raised.after(finding, lines(order))
        answer["says"] = says
    return answer | {"case": case.to_toml()} if "says" in answer else answer


def _divergence(case: Scenario, described: Described, is_unchanged: bool) -> int | None:
    """Returns the number of an event whose replay differs from its description."""
    events = case["order"]
    for number, (has_diverged, _) in enumerate(described, 1):
        if has_diverged:
            return number
    # An order without `dice` was written by hand, and its descriptions are free text.
    if not is_unchanged or not all("says" in it for it in events) or "dice" not in events[0]:
        return None
    saved = [
        (number, (event["peer"], *message))
        for number, (event, (_, messages)) in enumerate(zip(events, described, strict=True), 1)
        for message in messages
    ]
    with warnings.catch_warnings(action="ignore", category=UserWarning):
        run = case.but(invariants=[], builtin_laws=False).simulate(progress=False)
        rows = list(run.rows("kind == sent"))
    sent = [(it["peer"], it["name"], it["other"]) for it in rows if it["other"] < case["peers"]]
    pairs = zip_longest(saved, sent, fillvalue=(len(events), None))
    return next((number for (number, expected), found in pairs if expected != found), None)


def lines(order: Sequence[dict[str, Any]]) -> list[str]:
    """Formats the events of an `[[order]]`."""
    return [f"{number:4}  {it.get('says', it['what'])}" for number, it in enumerate(order, 1)]


def _if_needed(judge: _Judge) -> _Judge | None:
    return judge if judge.is_needed else None
