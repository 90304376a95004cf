"""How much memory the tables and the cached records of runs may take."""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from pathlib import Path

from peerglass import _native

TABLE_ROW = 200
"""Typical peak bytes for each record while a table is built."""

PAGE_ROW = 16_000
"""Bytes to allow for each record in a page of `Run.rows`: twenty times the typical peak."""

_ROOT = Path("/")


def available() -> int | None:
    """Returns the bytes that this process can expect to get, if the system tells."""
    limits = [_native.available_memory()]
    if sys.platform != "win32":
        with suppress(AttributeError, ValueError, OSError):
            limits.append(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"))
    if sys.platform == "linux":
        limits += [_address_space(), *_cgroup_limits()]
    return min((limit for limit in limits if limit and limit > 0), default=None)


def _address_space() -> int | None:
    """Returns what `ulimit -v` leaves, after what the process has mapped already."""
    if sys.platform != "linux":
        return None
    import resource

    if (limit := resource.getrlimit(resource.RLIMIT_AS)[0]) <= 0:
        return None
    with suppress(ValueError, OSError):
        limit -= int((_ROOT / "proc/self/statm").read_bytes().split()[0]) * resource.getpagesize()
    return max(limit, 1)


def _cgroup_limits() -> list[int]:
    """Returns the limits of a container, JupyterHub or Slurm, which `/proc/meminfo` ignores."""
    files = {"": "memory.max", "memory": "memory.limit_in_bytes"}  # versions 2 and 1
    limits: list[int] = []
    with suppress(ValueError, OSError):
        for line in os.fsdecode((_ROOT / "proc/self/cgroup").read_bytes()).splitlines():
            _, controller, name = line.split(":", 2)
            if file := files.get(controller):
                mount, own = _ROOT / "sys/fs/cgroup" / controller, Path(name.lstrip("/"))
                for group in (own, *own.parents):
                    with suppress(ValueError, OSError):
                        limits.append(int((mount / group / file).read_bytes()))
    return limits


def most_rows(row: int) -> int | None:
    """Returns how many rows of this size fit."""
    return (free := available()) and free // row


def page_rows() -> int:
    """Returns how many records `Run.rows` reads at a time."""
    return max((available() or 4 << 30) // PAGE_ROW, 1000)


def budget() -> int:
    """Returns the bytes for the checkpoints and cached records of a run."""
    return min((available() or 4 << 30) // 8, 2 << 30)
