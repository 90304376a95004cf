"""A slow test has two sizes. `cargo xtask test --long` runs all tests at their full size."""

import os
import random
from collections.abc import Callable, Hashable, Iterable
from typing import TypeVar

T = TypeVar("T")

LONG = "PEERGLASS_LONG" in os.environ


def sized(small: T, full: T) -> T:
    """Returns `full` in the long tier, and otherwise `small`."""
    return full if LONG else small


def sampled(cases: Iterable[T], count: int, per: Callable[[T], Hashable] = lambda _: ()) -> list[T]:
    """Returns all cases in the long tier, and otherwise a seeded sample of each group `per`."""
    if LONG:
        return list(cases)
    groups: dict[Hashable, list[T]] = {}
    for case in cases:
        groups.setdefault(per(case), []).append(case)
    rng = random.Random(0)
    return [case for group in groups.values() for case in rng.sample(group, min(count, len(group)))]
