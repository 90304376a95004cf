"""SKELETON."""

from __future__ import annotations

from peerglass.net._base import _Base

__all__ = []


class _Services(_Base):
    pass
