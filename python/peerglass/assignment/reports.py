"""Output formats of grading results."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Sequence
from typing import Any

from peerglass.assignment._files import HIDDEN
from peerglass.assignment.task import BROKEN, FAILED, PASSED, Outcome

Outcomes = Sequence[Outcome]


def text(outcomes: Outcomes) -> str:
    """Returns a report for the terminal: one line per test, and feedback for each failure."""
    lines = []
    for outcome in outcomes:
        sign = {PASSED: "✓", FAILED: "✗", BROKEN: "?"}[outcome.status]
        lines.append(f"{sign} {outcome.name}   {outcome.score:g}/{outcome.test.points:g}")
        lines += [f"    {line}" for line in outcome.for_student().splitlines()]
    return "\n".join([*lines, f"{score(outcomes):g} of {worth(outcomes):g} points"])


def score(outcomes: Outcomes) -> float:
    """Returns the total points earned."""
    return sum(outcome.score for outcome in outcomes)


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
    return _json({"score": score(outcomes), "stdout_visibility": "hidden", "tests": tests})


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
        tests.append(
            {
                "nodeid": outcome.test.nodeid.replace(HIDDEN, "test_hidden.py", 1),
                "outcome": outcome_of[outcome.status],
                "user_properties": [{"points": outcome.test.points}, {"score": outcome.score}],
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
