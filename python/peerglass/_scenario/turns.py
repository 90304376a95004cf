"""Threads take turns at running Python protocols, which share the global RNGs and their classes."""

from __future__ import annotations

import os
import threading

_LOCKS: dict[int, threading.RLock] = {}
"""By process, because a fork may inherit a held one."""


def turn_lock() -> threading.RLock:
    """Returns the lock that a thread holds while it runs a Python protocol."""
    return _LOCKS.setdefault(os.getpid(), threading.RLock())
