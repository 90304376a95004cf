"""Keeps the `__slots__` of a protocol in its `__dict__`, which the engines copy and restore."""

from __future__ import annotations

from types import MemberDescriptorType
from typing import NoReturn


def store_in_dict(protocol: type) -> None:
    """Hides the slots of a class and its bases. Every protocol has a `__dict__` anyway."""
    members = {name: it for of in reversed(protocol.__mro__) for name, it in vars(of).items()}
    for name, member in members.items():
        if type(member) is MemberDescriptorType and "__slots__" in vars(member.__objclass__):
            setattr(protocol, name, _Unset(name))


class _Unset:
    """A descriptor without `__set__`, which applies only while the `__dict__` lacks its name."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, instance: object, owner: type) -> NoReturn:
        raise AttributeError(f"{owner.__name__!r} object has no attribute {self._name!r}")
