"""The result of a search for invariant violations."""

from __future__ import annotations

import json
import warnings
from contextvars import ContextVar
from pathlib import Path
from typing import Any

from peerglass import pictures
from peerglass._native import PeerglassError
from peerglass._search import Request, counterexample
from peerglass._search.case import Case
from peerglass._search.result import Finding, Result, Verdict, add_note
from peerglass._search.story import in_lines as in_lines
from peerglass._search.story import links
from peerglass.replay import Replay
from peerglass.run import Run
from peerglass.units import _counted

_INDEPENDENT_CLOCKS = "independent: one may be slow, or stop while others run"
_UNTRIED = "the `at_rest` invariants were never evaluated: no run becomes quiescent"
_EQUAL_CLOCKS = "all run at the same rate, except under a fault"
OF_HANDLER = "_peerglass_of_handler"
OF_ERROR = "_peerglass_found"
"""The attribute in which an exception that a search has found carries its `Found`."""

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
    An exception of a handler or an invariant propagates, with the result as its attribute `found`.
    """

    def __init__(self, answer: dict[str, Any] | Result, has_rest_laws: bool = False) -> None:
        # Searches pass a `Result`. The other forms are released.
        if not isinstance(answer, Result):
            answer = Result.of(answer.get("request") or Request("check"), answer)
        answer.has_rest_invariants |= has_rest_laws
        self._result, finding = answer, answer.finding
        self.rested: bool = answer.rested
        """Whether some run became quiescent: no message in flight, and no timer with an effect.
        For `hunt` and `recheck`, whether the `at_rest` invariants were evaluated."""
        self.reached: bool = answer.verdict is Verdict.REACHED
        """Whether `path` leads to the goal of `check(reach=…)`."""
        self.broken: str | None = finding.says if finding and not self.reached else None
        """Which invariant is violated, and how; `None` if no violation was found."""
        self.states: int = answer.states
        """The number of states visited."""
        self.runs: int = answer.runs
        """The number of random runs."""
        self.faults: dict[str, int] = dict(answer.injected)
        """How many faults of each chosen kind the search has injected, in all of its runs. Those
        of a built-in protocol and of a simulated hunt are not counted."""
        self.gaps: tuple[str, ...] = tuple(answer.gaps)
        """Why runs within the fault budget were skipped, one sentence per reason. The commands'
        JSON also lists unevaluated `at_rest` invariants as a gap; here, `rested` reports them."""
        self.assumed: str = answer.assumed
        """What the search assumed about links and crashes."""
        self.clocks: str = _clocks(answer)
        """Its assumption about the peers' clocks."""
        self.invariants: tuple[str, ...] = tuple(answer.invariants)
        """The names of the invariants, including those `at_rest`."""
        self.complete: bool = answer.complete and not self.gaps
        """Whether every state was visited, with any number of faults of the chosen kinds."""
        self.path: list[dict[str, Any]] = finding.path if finding else []
        """The counterexample, one item per event. That of a built-in protocol has the tables of
        its scenario file: the `order` of `check`, or the faults of `hunt`."""
        self.cycle: int | None = finding and finding.cycle
        """For a livelock, the index in `path` from which the events repeat for ever."""
        if self.gaps and not finding:
            why = "; ".join(self.gaps)
            warnings.warn(f"the search is incomplete: {why}", IncompleteSearchWarning, stacklevel=3)

    def __bool__(self) -> bool:
        return self._result.verdict is not Verdict.PASSED

    def __setstate__(self, state: dict[str, Any]) -> None:
        old = state.get("_answer")  # in the pickles of 0.1.4
        vars(self).update(state | ({"_result": Result.of(old["request"], old)} if old else {}))

    @property
    def decided(self) -> bool:
        """False if an invariant was not evaluated or cannot be trusted, unlike with other gaps."""
        return self._result.verdict is not Verdict.UNDECIDED

    @property
    def covered(self) -> str:
        """A description of the runs that were searched."""
        return _covered(self._result)

    def __str__(self) -> str:
        return in_words(self._result)

    __repr__ = __str__

    @property
    def run(self) -> Run:
        """The records of the counterexample. Its events are a millisecond apart."""
        finding = self._finding()
        if finding.run is None or finding.raised is not None:
            which = "an unpickled result" if finding.raised is None else "a run that raises"
            raise PeerglassError(f"{which} has no records: `path` has its events")
        finding.run = run = finding.run if isinstance(finding.run, Run) else finding.run()
        return run

    def save(self, path: str | Path) -> Path:
        """Writes the counterexample as JSON, for `Scenario.recheck`, and returns the path.

        That of a built-in protocol, and that of a hunt of a `Kademlia` or `Discovery`, is a
        scenario file. `peerglass sim --check` also replays it if it needs no Python code.
        """
        if isinstance(example := self._finding().example, Case):
            return example.write(path)
        return counterexample.write(path, example, _story(self._finding()))

    def _summary(self) -> dict[str, Any]:
        """Returns what the commands print as JSON."""
        names = ("invariants", "covered", "complete", "assumed", "clocks", "states", "runs")
        says = self._result.finding and self._result.finding.says
        return {name: getattr(self, name) for name in names} | {
            "gaps": [*self.gaps, *([_UNTRIED] if self._result.lacks_rest else [])],
            "duration": None if says else duration_in_words(self._result),
            "cuts": [] if says else [*self._result.cuts],
            "says": says,
            "events": [*self._finding().lines] if says else [],
        }

    def _finding(self) -> Finding:
        if not self._result.finding:
            raise PeerglassError("there is no counterexample: no violation was found")
        return self._result.finding

    def replay(self) -> Replay:
        """Returns the animated replay of the counterexample."""
        return self.run.replay()

    def sequence(self) -> pictures.Picture:
        """Returns the counterexample as a space-time diagram."""
        return self.replay().sequence()

    def _has_picture(self) -> bool:
        return bool(self.path and self._finding().run) and self._finding().raised is None

    def _repr_html_(self) -> str:
        text = f"<pre>{pictures.escape(str(self))}</pre>"
        return text + (self.sequence().html if self._has_picture() else "")

    def _repr_svg_(self) -> str | None:
        return self.sequence().svg if self._has_picture() else None


class _Raised(Found):
    """The result that an exception carries. It must not keep that from being pickled."""

    def __reduce__(self) -> tuple[Any, ...]:
        return type(None), ()


def raise_error(result: Result) -> None:
    """Raises the interrupt of a search, or the exception that it has found."""
    if result.interrupt:
        result.interrupt.add_note(in_words(result))
        raise result.interrupt
    if result.finding and (error := result.finding.raised) is not None:
        events = "\n".join(["after", *result.finding.lines]) if result.finding.lines else None
        for note in filter(None, [events, result.finding.remedy]):
            add_note(error, note)
        # Our own errors refuse the search, unless the engine has marked them as a handler's.
        if not isinstance(error, PeerglassError) or OF_HANDLER in vars(error):
            vars(error)[OF_ERROR] = found = _Raised(result)
            vars(error).setdefault("found", found)
        raise error


def in_words(result: Result) -> str:
    """Returns the report of a search."""
    request, gaps = result.request, result.gaps
    faults = ", ".join(f"{count:,} {kind}" for kind, count in result.injected.items()) or "none"
    covered = _covered(result)
    if request.method != "recheck" and result.calls is not None:
        numbers = f"{result.states:,} states, {result.calls:,} handler calls"
        covered += f" (faults injected: {faults}; {numbers})"
    names = ", ".join(result.invariants)
    if finding := result.finding:
        again = _shows_again.get() and result.again
        notes = {"again": again, "covered": covered, "assumed": result.assumed}
        notes["clocks"] = _clocks(result)
        if request.method == "check" and not finding.shortest:
            notes["length"] = "a random run found it, so a shorter one may exist"
        if request.method == "check" and finding.cycle is not None:
            notes["timing"] = "unlike in `hunt`, timers may be late and choices repeat for ever"
        if result.replays:
            notes["gaps"] = "; ".join(gaps)
        rest = [f"     {name:<8} {note}" for name, note in notes.items() if note]
        return "\n".join([*_story(finding), *rest])
    if request.method == "hunt":
        lines = [f"no violation found in {covered}", "other runs may still violate an invariant"]
    else:
        goal = "the goal is not reached, and " if request.goal else ""
        verdict = "no violation found; searched only" if gaps else "no invariant is violated in"
        lines = [f"{goal}{verdict} {covered}"]
    lines += [f"invariants: {names}"] if names else []
    if duration := duration_in_words(result):
        lines.append(f"duration: {duration}")
    lines += [f"cut: {cut}" for cut in result.cuts]
    lines += [f"clocks: {_clocks(result)}", f"assumed: {result.assumed}"]
    lines += [f"the search is incomplete: {gap}" for gap in gaps]
    if not names and not request.goal:
        lines.append("no invariants were given: the search looked only for exceptions")
    if result.lacks_rest:
        lines.append(_UNTRIED)
    return "\n".join(lines)


def duration_in_words(result: Result) -> str | None:
    """Says how much of the scenario's duration the long runs have covered, if there were any."""
    runs, whole, longest, cut = result.long_runs
    if not runs:
        return None
    duration = f"the scenario's {result.request.duration[0] / 1e9:g} s"
    why = f", because {cut}" if cut else ""
    if not whole:
        return f"no run has lasted for more than {longest / 1e9:g} s of {duration}{why}"
    others = f"; the others were cut{why}" if cut else ""
    return f"{whole} of {runs} further runs have lasted for {duration}, with clocks in step{others}"


def _clocks(result: Result) -> str:
    return _EQUAL_CLOCKS if result.is_simulated else _INDEPENDENT_CLOCKS


def _covered(result: Result) -> str:
    request = result.request
    if result.bounds:
        return result.bounds
    if request.script:
        count = len(json.loads(request.script))
        skipped = f", {len(result.skipped)} of which cannot happen" if result.skipped else ""
        others = f", and {result.runs - 1:,} runs like it" if result.runs > 1 else ""
        return f"the {count} events of the counterexample{skipped}{others}"
    if request.method == "hunt":
        runs = _counted(result.runs, "random run")
        return f"{runs} with {_at_most(request.max_faults)}"
    if result.complete and not result.gaps:
        return "every reachable state"
    if result.covered is None:
        return f"the first {result.states:,} states"
    length = "" if request.events is None else f" and at most {request.events} events"
    return f"{'some' if result.sampled else 'all'} runs with {_at_most(result.covered)}{length}"


def _at_most(faults: int) -> str:
    return {0: "no fault", 1: "at most 1 fault"}.get(faults, f"at most {faults} faults")


def _story(finding: Finding) -> list[str]:
    """Returns the violation, its events, and how the run goes on."""
    lines, last = [finding.says, *finding.lines], len(finding.path)
    loop = finding.stall if finding.cycle is None else finding.cycle
    if loop is not None and loop < last:
        how = "make no progress, nor do later ones" if finding.cycle is None else "repeat for ever"
        lines.append(f"     livelock events {loop + 1} to {last} {how}")
    changes = [act for _, act in finding.global_events if act["what"] != "wait"]
    if changes and changes[-1].get("lasting"):
        lines.append(f"     lasting  all messages {links(changes[-1])} are lost for ever")
        remedy = "if progress needs every peer, use `healing-partition` in `kinds`"
        lines.append(f"              {remedy}")
    return lines
