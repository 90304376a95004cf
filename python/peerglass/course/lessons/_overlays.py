"""What the lessons on built-in protocols share."""

from typing import Any

import peerglass as pg


def workload(kind: str, count: int, start: float, end: float, **keys: Any) -> dict[str, Any]:
    """Returns `count` operations, evenly spaced from `start` to `end` seconds."""
    return {"kind": kind, "count": count, "from": f"{start} s", "until": f"{end} s", **keys}


def summary(scenario: pg.Scenario) -> dict[str, Any]:
    """Returns the summary of a run without invariants and records, which is much faster."""
    return scenario.but(builtin_laws=False, laws=[]).simulate(capture="off").summary


def all_found(run: pg.Run) -> None:
    """Every search finds a holder of its item."""
    found = run.summary["measures"]["found"]
    assert found == 1, f"only {found:.0%} of the searches find their item"
