"""Output formats of grading results."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Sequence
from typing import Any

from peerglass.assignment._files import HIDDEN
from peerglass.assignment.task import BROKEN, FAILED, PASSED, Outcome

Outcomes = Sequence[Outcome]

_UNCHECKED = (
    "Handlers change and may read variables outside `self`, which a search does not cover. This "
    "costs no points, but real peers share no variables: keep the protocol's state in `self`."
)
"""It has no names, because a solution could make them of the inputs of a hidden test."""


def text(outcomes: Outcomes) -> str:
    """Returns a report for the terminal: one line per test, and feedback for each failure."""
    return _text(outcomes, _notes(outcomes), score(outcomes))


def cell(outcomes: Outcomes, is_hidden: bool) -> tuple[str, float]:
    """Returns the report and the score of a notebook's cell for the open or the hidden tests.

    The hidden cell gets what the open one leaves of the total.
    """
    own = [outcome for outcome in outcomes if outcome.test.is_hidden == is_hidden]
    other = [outcome for outcome in outcomes if outcome.test.is_hidden != is_hidden]
    points = min(max(score(outcomes) - score(other), 0), worth(own))
    return _text(own, _cap_note(outcomes), points), points


def _text(outcomes: Outcomes, note: str, points: float) -> str:
    lines = []
    for outcome in outcomes:
        sign = {PASSED: "✓", FAILED: "✗", BROKEN: "?"}[outcome.status]
        lines.append(f"{sign} {outcome.name}   {outcome.score:g}/{outcome.test.points:g}")
        lines += [f"    {line}" for line in outcome.for_student().splitlines()]
    if note:
        lines.append(note)
    return "\n".join([*lines, f"{points:g} of {worth(outcomes):g} points"])


def score(outcomes: Outcomes) -> float:
    """Returns the total points earned, after the cap for a violation of safety."""
    points, cap = sum(outcome.score for outcome in outcomes), _cap(outcomes)
    return points if cap is None else min(points, cap * worth(outcomes))


def _notes(outcomes: Outcomes) -> str:
    unchecked = _UNCHECKED if any(it.unchecked for it in outcomes) else ""
    return "\n".join(filter(None, [unchecked, _cap_note(outcomes)]))


def _cap_note(outcomes: Outcomes) -> str:
    """Returns the line that announces the cap, if safety is violated."""
    if (cap := _cap(outcomes)) is None:
        return ""
    return f"Safety is violated, so the score is at most {100 * cap:g} % of all points."


def _cap(outcomes: Outcomes) -> float | None:
    return min((outcome.cap for outcome in outcomes if outcome.cap is not None), default=None)


def worth(outcomes: Outcomes) -> float:
    """Returns the total points available."""
    return sum(outcome.test.points for outcome in outcomes)


def gradescope(outcomes: Outcomes) -> str:
    """`results.json` of a Gradescope autograder."""
    tests = [
        {
            "number": str(number),
            "name": outcome.name,
            "score": outcome.score,
            "max_score": outcome.test.points,
            "status": "passed" if outcome.status == PASSED else "failed",
            "output": outcome.for_student(),
            "visibility": "visible",
        }
        for number, outcome in enumerate(outcomes, 1)
    ]
    # Gradescope takes the total from `score`, not from the tests.
    report = {"score": score(outcomes), "stdout_visibility": "hidden", "tests": tests}
    return _json(report | ({"output": note} if (note := _notes(outcomes)) else {}))


def gradescope_error(says: str) -> str:
    """`results.json` for a submission that could not be graded."""
    return _json({"score": 0, "output": says, "stdout_visibility": "hidden", "tests": []})


def json_report(outcomes: Outcomes) -> str:
    """Returns a report in pytest-json-report's format. For teachers: it reveals hidden tests."""
    outcome_of = {PASSED: "passed", FAILED: "failed", BROKEN: "error"}
    tests = []
    for outcome in outcomes:
        call: dict[str, Any] = {
            "duration": outcome.seconds,
            "outcome": "passed" if outcome.status == PASSED else "failed",
        }
        if outcome.says:
            call["longrepr"] = outcome.says
        properties: list[Any] = [{"points": outcome.test.points}, {"score": outcome.score}]
        if outcome.cap is not None:
            properties.append({"cap": outcome.cap})
        if outcome.unchecked:
            properties.append({"unchecked": outcome.unchecked})
        tests.append(
            {
                "nodeid": outcome.test.nodeid.replace(HIDDEN, "test_hidden.py", 1),
                "outcome": outcome_of[outcome.status],
                "user_properties": properties,
                "call": call,
            }
        )
    counts = {name: sum(test["outcome"] == name for test in tests) for name in outcome_of.values()}
    summary = {name: count for name, count in counts.items() if count}
    return _json(
        {
            "created": time.time(),
            "duration": sum(outcome.seconds for outcome in outcomes),
            "exitcode": 0 if counts["passed"] == len(tests) else 1,
            "summary": {**summary, "total": len(tests), "collected": len(tests)},
            "score": score(outcomes),
            "cap": _cap(outcomes),
            "tests": tests,
        }
    )


def _json(report: dict[str, Any]) -> str:
    # ASCII is valid JSON in every encoding of the output.
    return json.dumps(report, indent=2) + "\n"


FORMATS: dict[str, Callable[[Outcomes], str]] = {
    "text": text,
    "gradescope": gradescope,
    "json-report": json_report,
}
"""The formatters by name."""
