"""A slow test has two sizes. `cargo xtask test --long` runs all tests at their full size."""

import os
import random
from collections.abc import Callable, Hashable, Iterable
from typing import Any, TypeVar

import pytest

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


def long_unless(is_default: Callable[..., bool], cases: Iterable[Any]) -> list[Any]:
    """Marks each case of `parametrize` as `long`, unless `is_default` accepts its arguments."""
    return [case if is_default(*_arguments(case)) else _long(case) for case in cases]


def long_after(count: int, cases: Iterable[Any]) -> list[Any]:
    """Marks all but the first `count` cases of `parametrize` as `long`."""
    return [case if index < count else _long(case) for index, case in enumerate(cases)]


def _arguments(case: Any) -> tuple[Any, ...]:
    return case if type(case) is tuple else (case,)


def _long(case: Any) -> Any:
    return pytest.param(*_arguments(case), marks=pytest.mark.long)
