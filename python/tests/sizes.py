"""A slow test has two sizes. `cargo xtask test --long` runs all tests at their full size."""

import os
from typing import TypeVar

T = TypeVar("T")

LONG = "PEERGLASS_LONG" in os.environ


def sized(small: T, full: T) -> T:
    """Returns `full` in the long tier, and otherwise `small`."""
    return full if LONG else small
