"""Helpers for the tests of the course's demonstrations."""

from collections import Counter

import peerglass as pg
from peerglass import course


def run_of(name: str, demo: str | None = None, **changes: object) -> pg.Run:
    """Simulates a demonstration with its invariants, but not its figures."""
    return course.load(name).scenario(demo, **changes).simulate()


def sent(run: pg.Run) -> Counter[str]:
    return Counter(row["name"] for row in run.rows("kind == sent"))
