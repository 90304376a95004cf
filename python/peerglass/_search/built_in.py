"""Searches of a built-in protocol that need no simulation from Python.

Python invariants see what a simulation shows them: each peer's `up`, its `State` and its events.
"""

from __future__ import annotations

import tomllib
import warnings
from collections.abc import Sequence
from itertools import zip_longest
from typing import Any

from peerglass import _native
from peerglass._live_peers import state_of
from peerglass._native import Peer
from peerglass._outcome import Violation
from peerglass._scenario.resolved import Resolved, resolve
from peerglass._search import Request, simulated
from peerglass._search.case import Case
from peerglass._search.counterexample import misfit
from peerglass._search.invariants import Watch, name_of, resetting
from peerglass._search.result import UNREPEATABLE, Finding, Result, summary
from peerglass.protocol import Event, Invariant, SeenPeer, World

Entries = list[tuple[str, dict[str, Any]]]
"""State records or events, each with its name and fields."""
Described = list[tuple[bool, list[tuple[str, int]]]]
"""For each event: whether `check` could not replay it, and each message's name and receiver."""


class _Judge:
    """What the engine calls in each state (`crates/py/src/check/external.rs`)."""

    def __init__(self, invariants: Sequence[Invariant], goal: Invariant | None = None) -> None:
        self._invariants, self._goal = list(invariants), goal
        self.if_needed = self if invariants or goal else None
        self.gaps: set[str] = set()
        self.findings: dict[str, Finding] = {}
        """By the text that it has returned. The engine shrinks runs, so it may report any."""

    def __call__(self, peers: list[tuple[bool, Entries, Entries]]) -> str | None:
        try:
            finding = self._finding(peers)
        except Exception as error:
            finding = Finding(summary(error), raised=error)
        return finding and self.findings.setdefault(finding.says, finding).says

    def _finding(self, peers: list[tuple[bool, Entries, Entries]]) -> Finding | None:
        world = World(tuple(_seen(number, *peer) for number, peer in enumerate(peers)))
        broken, untimed = _native.judge_world(self._invariants, world)
        self.gaps.update(untimed)
        if broken:
            violation = Violation.of_function(*broken)
            return Finding(violation.text, violation=violation)
        if self._goal and self._goal(world):
            return Finding(f"the goal `{name_of(self._goal)}` is reached", reached=True)
        return None


def _seen(number: int, is_up: bool, fields: Entries, events: Entries) -> SeenPeer:
    state = state_of((kind, 0.0, it) for kind, it in fields)
    return SeenPeer(Peer(number), state, is_up, [Event(*it) for it in events])


def search(scenario: Resolved, request: Request) -> Result:
    """Model-checks a built-in protocol, or hunts one that has no Python invariants."""
    watch = Watch([goal := None if request.reach else request.goal])
    judge = _Judge(scenario.invariants and watch.observing(scenario.invariants), goal)
    text, file, reach = scenario.to_toml(), scenario.file, request.reach
    answer = _native.search_built_in(text, file, request, reach, judge.if_needed)
    result = _result(scenario, request, answer | ({"invariants": []} if reach else {}), judge)
    if result.finding and result.finding.says in judge.findings:
        with watch.isolate():
            _native.follow_order(answer["case"], file, fresh := _Judge(scenario.invariants, goal))
        if not fresh.findings:
            result.finding, result.suspect = None, result.finding.says
    if not watch.finds_memories(result) and result.suspect:
        result.add_gaps([UNREPEATABLE.format(f"only once, {result.suspect}")], undecided=True)
    watch.end_search()
    return result


def _result(scenario: Resolved, request: Request, answer: dict[str, Any], judge: _Judge) -> Result:
    result = Result.of(request, answer | {"is_simulated": request.method == "hunt"})
    result.add_gaps(sorted(judge.gaps), undecided=True)
    if result.finding:
        result.finding = finding = judge.findings.get(result.finding.says, result.finding)
        text, file, tables = answer["case"], scenario.file, tomllib.loads(answer["case"])
        order = tables.get("order", [])
        finding.path = order or [*tables.get("fault", ()), *tables.get("crash", ())]
        lines = [f"{at:4}  {it.get('says', it['what'])}" for at, it in enumerate(order, 1)]
        lines = answer["report"].splitlines()[-len(lines) :] if "report" in answer else lines
        finding.lines = lines or simulated.fault_lines(finding.path)
        finding.example = Case(text, file, None)
        finding.run = lambda: simulated.recorded(resolve(scenario.source.from_text(text, file)))
    return result


def recheck(case: Resolved, request: Request, is_unchanged: bool) -> Result:
    """Runs an `[[order]]`. If the protocol's table `is_unchanged`, it must go as described."""
    judge, text = _Judge(case.invariants), case.to_toml()
    with resetting(case.invariants):
        answer = _native.follow_order(text, case.file, judge.if_needed)
    answer.update(("says", says) for says in judge.findings)
    result = _result(case, request, answer | {"case": text}, judge)
    result.bounds, result.runs = f"the {len(case.keys['order'])} events of the counterexample", 1
    why, described = answer.get("replay_error"), answer["described"]
    if not why and not result.finding and (number := _divergence(case, described, is_unchanged)):
        why = f"event {number} does not replay as it is described"
    result.add_gaps([misfit(f"{why}: replace it with what `check` finds")] if why else [])
    return result


def _divergence(case: Resolved, described: Described, is_unchanged: bool) -> int | None:
    """Returns the number of an event whose replay differs from its description."""
    events = case.keys["order"]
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
        run = case.but(invariants=[], builtin_laws=False).source.simulate(progress=False)
        rows = list(run.rows("kind == sent"))
    sent = [
        (it["peer"], it["name"], it["other"]) for it in rows if it["other"] < case.keys["peers"]
    ]
    pairs = zip_longest(saved, sent, fillvalue=(len(events), None))
    return next((number for (number, expected), found in pairs if expected != found), None)
