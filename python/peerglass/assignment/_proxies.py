"""Local stand-ins for the classes, objects and functions of the other process.

| original | stand-in |
|---|---|
| enum, named tuple, frozen dataclass, message | a class of the same kind; instances are copied |
| exception class | a class with the same bases |
| any other class | a subclass of `Proxy` |
| function | a `Handle` |

A class is built from a description that holds only names and plain values. The solution writes
that description, so it cannot define special methods beyond `FORWARDED` and `COMPARISONS`.
"""

from __future__ import annotations

import copyreg
import dataclasses
import enum
import inspect
import json
import keyword
from collections import namedtuple
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from peerglass._values import delivery_of
from peerglass.assignment._values import is_special
from peerglass.protocol import Protocol, message, survivors
from peerglass.slips import HANDLERS

if TYPE_CHECKING:
    from peerglass.assignment._channel import Channel

FORWARDED = {
    *("__init__", "__call__", "__repr__", "__str__", "__hash__", "__bool__", "__len__"),
    *("__iter__", "__next__", "__contains__", "__getitem__", "__setitem__", "__delitem__"),
}
COMPARISONS = {f"__{name}__" for name in ("eq", "lt", "le", "gt", "ge")}
"""Forwarded only between objects of one class: a solution never judges an expected value."""

_ENUMS = (enum.IntFlag, enum.Flag, enum.IntEnum, enum.StrEnum, enum.Enum)


class Handle:
    """A function of the other process, or an object of the test's process."""

    def __init__(self, channel: Channel, name: str) -> None:
        self.__channel = channel
        # The checker tells functions in a peer's state apart by their names.
        self.__name__ = self.__qualname__ = name

    def __call__(self, /, *arguments: Any, **keywords: Any) -> Any:
        return self.__channel.request("call", self, arguments, keywords)

    def __getattr__(self, name: str) -> Any:
        if is_special(name):
            raise AttributeError(name)
        return self.__channel.request("get", self, name)

    def __deepcopy__(self, _memo: object) -> Handle:
        return self

    def __repr__(self) -> str:
        return f"<{self.__name__}>"


class _ProxyType(type):
    __peerglass_channel__: Channel

    def __getattr__(cls, name: str) -> Any:
        if is_special(name) or not hasattr(cls, "__peerglass_channel__"):
            raise AttributeError(name)
        return cls.__peerglass_channel__.request("get", cls, name)


class _Plain:
    """Owns the descriptor of the real `__dict__`, which `Proxy` hides."""


local = vars(_Plain)["__dict__"]


class Proxy(_Plain, metaclass=_ProxyType):
    """An object of a solution's class.

    It is either attached to an original in the solution's process, or a detached copy that has
    only attributes. The checker and invariants make copies; calling a method attaches one. The
    attributes of an attached proxy are a cache (`_attributes.py`).
    """

    __peerglass_channel__: Channel

    @property  # pyright: ignore[reportGeneralTypeIssues]
    def __dict__(self) -> dict[str, Any]:  # pyright: ignore[reportIncompatibleVariableOverride]
        self.__peerglass_channel__.attributes.fetch(self)
        cached: dict[str, Any] = local.__get__(self)
        return cached

    def __getattr__(self, name: str) -> Any:
        if is_special(name):
            raise AttributeError(name)
        return self.__peerglass_channel__.attributes.fetch_one(self, name)

    def __setattr__(self, name: str, value: Any) -> None:
        self.__peerglass_channel__.attributes.touch(self)
        local.__get__(self)[name] = value

    def __reduce_ex__(self, _protocol: object) -> tuple[Any, ...]:
        return vars(copyreg)["__newobj__"], (type(self),), dict(vars(self)), None, None


def describe(kind: type) -> dict[str, Any]:
    """Returns what `build` needs to make a stand-in for a class."""
    about: dict[str, Any] = {"name": kind.__name__, "module": kind.__module__}
    members = {name: inspect.getattr_static(kind, name, None) for name in _names(kind)}
    about["methods"] = [name for name, member in members.items() if is_method(member)]
    about["properties"] = [name for name, member in members.items() if isinstance(member, property)]
    if issubclass(kind, enum.Enum):
        about["enum"] = next(index for index, base in enumerate(_ENUMS) if issubclass(kind, base))
        about["members"] = {name: member.value for name, member in kind.__members__.items()}
    elif issubclass(kind, tuple) and hasattr(kind, "_fields"):
        about["row"] = list(kind._fields)  # pyright: ignore[reportAttributeAccessIssue]
    elif issubclass(kind, Exception):
        about["exception"] = [base for base in kind.__bases__ if issubclass(base, Exception)]
    elif issubclass(kind, Protocol):
        about["survives"] = survivors(kind)
        about["computed"] = [it for it in about["survives"] if hasattr(members.get(it), "__set__")]
        about["shows"] = hasattr(kind, "__peerglass_show__")
        if kind.on_unreachable is Protocol.on_unreachable:
            # The checker explores this event only for a class that handles it.
            about["methods"].remove("on_unreachable")
    elif dataclasses.is_dataclass(kind):
        about["fields"] = [field.name for field in dataclasses.fields(kind)]
        about["frozen"] = is_frozen(kind)
        about["message"] = "__peerglass_message__" in vars(kind)
        about["delivery"] = delivery_of(kind)
    about["bases"] = [base for base in kind.__bases__ if base.__module__ == kind.__module__]
    return about


def is_frozen(kind: type) -> bool:
    """Returns whether a class is a frozen dataclass, as messages are."""
    return bool(getattr(getattr(kind, "__dataclass_params__", None), "frozen", False))


def _names(kind: type) -> set[str]:
    return {name for base in kind.__mro__[:-1] for name in vars(base)} | {"__init__"}


def is_method(member: Any) -> bool:
    """Returns whether a class attribute is called with the instance as its first argument."""
    is_bound_otherwise = isinstance(member, type | staticmethod | classmethod)
    return callable(member) and hasattr(member, "__get__") and not is_bound_otherwise


def build(channel: Channel, about: dict[str, Any]) -> type:
    """Returns a stand-in for the class that `describe` described."""
    name = str(about["name"])
    kind: Any
    if "exception" in about:
        return type(name, tuple(about["exception"]), {"__module__": "solution"})
    if "enum" in about:
        members = {_identifier(key): value for key, value in about["members"].items()}
        base: Any = _ENUMS[about["enum"]]
        kind = base(name, members)
    elif "row" in about:
        row = namedtuple(name, about["row"])
        kind = type(name, (row,), {"__new__": _new_row, "__slots__": ()})
    elif about.get("frozen") or not channel.has_proxies:
        kind = _dataclass(name, about)
    else:
        kind = _proxy_class(name, about)
    kind.__module__ = "solution"
    # Not in closures: the checker would report it as a variable that handlers change.
    kind.__peerglass_channel__ = channel
    _forward(kind, about)
    return kind


def _proxy_class(name: str, about: dict[str, Any]) -> type:
    bases: list[type] = [base for base in about["bases"] if issubclass(base, Proxy)] or [Proxy]
    body: dict[str, Any] = {}
    if "survives" in about:
        bases.append(Protocol)
        body["survives"] = tuple(map(str, about["survives"]))
        body |= {_identifier(it): _computed(it) for it in about.get("computed", ())}
        if about.get("shows"):
            body["__peerglass_show__"] = _fields
    kind = _ProxyType(name, tuple(bases), body)
    if "fields" in about:
        # Borrowed, because `dataclass` would ask the solution for a default of each field.
        plain = dataclasses.make_dataclass(name, map(_identifier, about["fields"]))
        for part in ("__dataclass_fields__", "__dataclass_params__", "__match_args__"):
            setattr(kind, part, getattr(plain, part))
    return kind


def _computed(name: str) -> property:
    """Stands for a property that survives. The engine would otherwise look for it in `__dict__`."""

    def get(peer: Proxy) -> Any:
        cached = local.__get__(peer)
        return cached[name] if name in cached else peer.__getattr__(name)

    return property(get)


def _fields(peer: Proxy, _kept: object = None) -> Any:
    """Returns the fields that the original shows. The engine accepts only plain values in them."""
    channel = peer.__peerglass_channel__
    channel.attributes.attach(peer)
    return _with_tuples(json.loads(channel.request("show", peer)))


def _with_tuples(value: Any) -> Any:
    return tuple(map(_with_tuples, value)) if type(value) is list else value


def _dataclass(name: str, about: dict[str, Any]) -> type:
    fields = [_identifier(field) for field in about["fields"]]
    bases = tuple(base for base in about["bases"] if is_frozen(base) or not about.get("frozen"))
    kind: Any = type(name, bases, {"__annotations__": dict.fromkeys(fields, Any)})
    as_dataclass = dataclasses.dataclass(frozen=bool(about["frozen"]))
    kind = message(kind, delivery=about["delivery"]) if about["message"] else as_dataclass(kind)

    def initialize(self: Any, /, *values: Any, **keywords: Any) -> None:
        if keywords or len(values) != len(fields):
            # Only the original knows the defaults.
            made = kind.__peerglass_channel__.request("call", kind, values, keywords)
            vars(self).update(vars(made))
        else:
            vars(self).update(zip(fields, values, strict=True))

    kind.__init__ = initialize
    return kind


def _new_row(kind: Any, /, *values: Any, **keywords: Any) -> Any:
    if keywords or len(values) != len(kind._fields):
        return kind.__peerglass_channel__.request("call", kind, values, keywords)
    return tuple.__new__(kind, values)


def _forward(kind: type, about: dict[str, Any]) -> None:
    """Gives a stand-in the methods and properties of its original."""
    is_proxy = issubclass(kind, Proxy)
    # Copies compare, hash and print by their values.
    ordering = COMPARISONS - {"__eq__"} if "fields" in about else set()
    special = FORWARDED | COMPARISONS if is_proxy else ordering
    for name in about["methods"]:
        is_ordinary = not is_special(name) if is_proxy else _is_free(kind, name)
        if is_ordinary or name in special:
            setattr(kind, name, _method(kind, name))
    for name in about["properties"]:
        if not is_proxy and _is_free(kind, name):
            setattr(kind, name, _property(name))


def _is_free(kind: type, name: str) -> bool:
    return not name.startswith("_") and not hasattr(kind, name)


def _method(owner: type, name: str) -> Callable[..., Any]:
    def method(self: Any, /, *arguments: Any, **keywords: Any) -> Any:
        if name in COMPARISONS and type(arguments[0]) is not type(self):
            return NotImplemented
        channel = self.__peerglass_channel__
        channel.attributes.attach(self)
        if name in HANDLERS:
            channel.attributes.release()
        operation = "next" if name == "__next__" else "method"
        return channel.request(operation, owner, self, name, arguments, keywords)

    return method


def _property(name: str) -> property:
    return property(lambda self: self.__peerglass_channel__.request("get", self, name))


def _identifier(name: str) -> str:
    """Checks a name that `dataclass` puts into source code, or `Enum` into a class."""
    if not name.isidentifier() or keyword.iskeyword(name) or is_special(name):
        raise ValueError(f"{name!r} is not a valid field name")
    return name
