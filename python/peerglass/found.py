"""The result of a search for invariant violations."""

from __future__ import annotations

import json
import warnings
from collections.abc import Mapping
from contextvars import ContextVar
from pathlib import Path
from typing import Any

from peerglass import _counterexample, pictures
from peerglass._case import Case
from peerglass._native import PeerglassError
from peerglass._story import in_lines, links
from peerglass.replay import Replay
from peerglass.run import Run
from peerglass.units import _counted

_INDEPENDENT_CLOCKS = "independent: one may be slow, or stop while others run"
_UNTRIED = "the `at_rest` invariants were never evaluated: no run becomes quiescent"
_EQUAL_CLOCKS = "all run at the same rate, except under a fault"

_shows_again = ContextVar("shows_again", default=True)
"""Whether a report has the call that repeats its search."""


class IncompleteSearchWarning(UserWarning):
    """`Scenario.check` found no violation, but skipped runs that are within its fault budget."""


class Found:
    """The result of `Scenario.check`, `hunt` or `recheck`: what was tried, and a counterexample.

    `assert not found` is a test. The result is true if an invariant is violated (`broken`), if a
    goal is `reached`, if the search is incomplete (`gaps`), or if `at_rest` invariants were never
    evaluated (`rested`). That of `check` is therefore false only if every run within its bounds
    was searched. An incomplete search without a violation issues an `IncompleteSearchWarning`.
    """

    def __init__(self, answer: dict[str, Any], has_rest_laws: bool = False) -> None:
        # The second parameter is released. Searches put its value into `answer`.
        answer.setdefault("has_rest_laws", has_rest_laws)
        self._answer = answer
        self.rested: bool = answer["rested"]
        """Whether some run became quiescent: no message in flight, and no timer with an effect.
        For `hunt` and `recheck`, whether the `at_rest` invariants were evaluated."""
        self.reached: bool = answer.get("reached", False)
        """Whether `path` leads to the goal of `check(reach=…)`."""
        self.broken: str | None = None if self.reached else answer.get("says")
        """Which invariant is violated, and how; `None` if no violation was found."""
        self.states: int = answer["states"]
        """The number of states visited."""
        self.runs: int = answer["runs"]
        """The number of random runs."""
        self.faults: dict[str, int] = dict(answer["injected"])
        """How many faults of each chosen kind the search has injected, in all of its runs. Those
        of a built-in protocol and of a simulated hunt are not counted."""
        self.gaps: tuple[str, ...] = tuple(answer["gaps"])
        """Why runs within the fault budget were skipped, one sentence per reason. The commands'
        JSON also lists unevaluated `at_rest` invariants as a gap; here, `rested` reports them."""
        self.assumed: str = answer["assumed"]
        """What the search assumed about links and crashes."""
        self.clocks: str = _clocks(answer)
        """Its assumption about the peers' clocks."""
        self.invariants: tuple[str, ...] = tuple(answer.get("invariants", ()))
        """The names of the invariants, including those `at_rest`."""
        self.complete: bool = answer["complete"] and not self.gaps
        """Whether every state was visited, with any number of faults of the chosen kinds."""
        self.path: list[dict[str, Any]] = answer.get("path", [])
        """The counterexample, one item per event. That of a built-in protocol has the tables of
        its scenario file: the `order` of `check`, or the faults of `hunt`."""
        self.cycle: int | None = answer.get("cycle")
        """For a livelock, the index in `path` from which the events repeat for ever."""
        if self.gaps and "says" not in answer:
            why = "; ".join(self.gaps)
            warnings.warn(f"the search is incomplete: {why}", IncompleteSearchWarning, stacklevel=3)

    def __bool__(self) -> bool:
        return "says" in self._answer or _is_untried(self._answer) or bool(self.gaps)

    @property
    def covered(self) -> str:
        """A description of the runs that were searched."""
        return _covered(self._answer)

    def __str__(self) -> str:
        return in_words(self._answer)

    __repr__ = __str__

    @property
    def run(self) -> Run:
        """The records of the counterexample. Its events are a millisecond apart."""
        self._require_path()
        if "run" not in self._answer:
            self._answer["run"] = self._answer["simulate"]()
        run: Run = self._answer["run"]
        return run

    def save(self, path: str | Path) -> Path:
        """Writes the counterexample as JSON, for `Scenario.recheck`, and returns the path.

        That of a built-in protocol, and that of a hunt of a `Kademlia` or `Discovery`, is a
        scenario file. `peerglass sim --check` also replays it if it needs no Python code.
        """
        if isinstance(example := self._example(), Case):
            return example.write(path)
        return _counterexample.write(path, example, _story(self._answer))

    def _lines(self) -> list[str]:
        return _events(self._answer)

    def _summary(self) -> dict[str, Any]:
        """Returns what the commands print as JSON."""
        names = ("invariants", "covered", "complete", "assumed", "clocks", "states", "runs")
        says = self._answer.get("says")
        return {name: getattr(self, name) for name in names} | {
            "gaps": [*self.gaps, *([_UNTRIED] if _is_untried(self._answer) and not says else [])],
            "duration": None if says else duration_in_words(self._answer),
            "cuts": [] if says else self._answer.get("cuts", []),
            "says": says,
            "events": self._lines() if says else [],
        }

    def _example(self) -> _counterexample.Counterexample | Case:
        self._require_path()
        if text := self._answer.get("case"):
            return Case(text, self._answer["file"], self._answer["origin"])
        return _counterexample.of_answer(self._answer)

    def _require_path(self) -> None:
        if "says" not in self._answer:
            raise PeerglassError("there is no counterexample: no violation was found")

    def replay(self) -> Replay:
        """Returns the animated replay of the counterexample."""
        return self.run.replay()

    def sequence(self) -> pictures.Picture:
        """Returns the counterexample as a space-time diagram."""
        return self.replay().sequence()

    def _repr_html_(self) -> str:
        text = f"<pre>{pictures.escape(str(self))}</pre>"
        return text + (self.sequence().html if self.path else "")

    def _repr_svg_(self) -> str | None:
        return self.sequence().svg if self.path else None


def in_words(answer: Mapping[str, Any]) -> str:
    """Returns the report of a search."""
    request, gaps = answer["request"], answer["gaps"]
    faults = ", ".join(f"{count:,} {kind}" for kind, count in answer["injected"].items()) or "none"
    covered = _covered(answer)
    if request.method != "recheck" and "case" not in answer:
        numbers = f"{answer['states']:,} states, {answer['calls']:,} handler calls"
        covered += f" (faults injected: {faults}; {numbers})"
    names = ", ".join(answer["invariants"])
    if "says" in answer:
        again = _shows_again.get() and answer["again"]
        notes = {"again": again, "covered": covered, "assumed": answer["assumed"]}
        notes["clocks"] = _clocks(answer)
        if request.method == "check" and not answer.get("shortest", True):
            notes["length"] = "a random run found it, so a shorter one may exist"
        if request.method == "check" and answer.get("cycle") is not None:
            notes["timing"] = "unlike in `hunt`, timers may be late and choices repeat for ever"
        rest = [f"     {name:<8} {note}" for name, note in notes.items() if note]
        return "\n".join([*_story(answer), *rest])
    if request.method == "hunt":
        lines = [f"no violation found in {covered}", "other runs may still violate an invariant"]
    else:
        goal = "the goal is not reached, and " if request.goal else ""
        verdict = "no violation found; searched only" if gaps else "no invariant is violated in"
        lines = [f"{goal}{verdict} {covered}"]
    lines += [f"invariants: {names}"] if names else []
    if duration := duration_in_words(answer):
        lines.append(f"duration: {duration}")
    lines += [f"cut: {cut}" for cut in answer.get("cuts", ())]
    lines += [f"clocks: {_clocks(answer)}", f"assumed: {answer['assumed']}"]
    lines += [f"the search is incomplete: {gap}" for gap in gaps]
    if not names and not request.goal:
        lines.append("no invariants were given: the search looked only for exceptions")
    if _is_untried(answer):
        lines.append(_UNTRIED)
    return "\n".join(lines)


def duration_in_words(answer: Mapping[str, Any]) -> str | None:
    """Says how much of the scenario's duration the long runs have covered, if there were any."""
    runs, whole, longest, cut = answer.get("long_runs", (0, 0, 0, None))
    if not runs:
        return None
    duration = f"the scenario's {answer['request'].duration[0] / 1e9:g} s"
    why = f", because {cut}" if cut else ""
    if not whole:
        return f"no run has lasted for more than {longest / 1e9:g} s of {duration}{why}"
    others = f"; the others were cut{why}" if cut else ""
    return f"{whole} of {runs} further runs have lasted for {duration}, with clocks in step{others}"


def _clocks(answer: Mapping[str, Any]) -> str:
    return _EQUAL_CLOCKS if answer.get("is_simulated") else _INDEPENDENT_CLOCKS


def _is_untried(answer: Mapping[str, Any]) -> bool:
    return bool(answer["has_rest_laws"] and not answer["rested"])


def _covered(answer: Mapping[str, Any]) -> str:
    request = answer["request"]
    if "bounds" in answer:
        return answer["bounds"]
    if request.method == "recheck":
        count = len(json.loads(request.script))
        skipped = f", {len(answer['skipped'])} of which cannot happen" if answer["skipped"] else ""
        others = f", and {answer['runs'] - 1:,} runs like it" if answer["runs"] > 1 else ""
        return f"the {count} events of the counterexample{skipped}{others}"
    if request.method == "hunt":
        runs = _counted(answer["runs"], "random run")
        return f"{runs} with {_at_most(request.max_faults)}"
    if answer["complete"] and not answer["gaps"]:
        return "every reachable state"
    if answer["covered"] is None:
        return f"the first {answer['states']:,} states"
    length = "" if request.events is None else f" and at most {request.events} events"
    return (
        f"{'some' if answer['sampled'] else 'all'} runs with {_at_most(answer['covered'])}{length}"
    )


def _at_most(faults: int) -> str:
    return {0: "no fault", 1: "at most 1 fault"}.get(faults, f"at most {faults} faults")


def _story(answer: Mapping[str, Any]) -> list[str]:
    """Returns the violation, its events, and how the run goes on."""
    lines, last = [answer["says"], *_events(answer)], len(answer["path"])
    if answer.get("cycle") is not None:
        lines.append(f"     livelock events {answer['cycle'] + 1} to {last} repeat for ever")
    elif (stall := answer.get("stall")) is not None and stall < last:
        lines.append(
            f"     livelock events {stall + 1} to {last} make no progress, nor do later ones"
        )
    changes = [act for _, act in answer.get("global_events", ()) if act["what"] != "wait"]
    if changes and changes[-1].get("lasting"):
        lines.append(f"     lasting  all messages {links(changes[-1])} are lost for ever")
        lines.append(
            "              if progress needs every peer, use `healing-partition` in `kinds`"
        )
    return lines


def _events(answer: Mapping[str, Any]) -> list[str]:
    if "case" in answer:
        return answer["lines"]
    loop = answer["stall"] if answer["cycle"] is None else answer["cycle"]
    return in_lines(answer["path"], answer["global_events"], loop)
