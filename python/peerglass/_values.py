"""How instances of classes are copied, saved and sent: enums, dataclasses, named tuples, and the
containers of `collections`.

A value crosses the network as the name of its class and a few plain parts. The receiver looks the
name up among the classes that its own protocol can see (`visible_to`). It never imports a module
or calls a function that a peer names, as `pickle` would.
"""

from __future__ import annotations

import dataclasses
import enum
import functools
import sys
import warnings
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Iterable, Iterator
from types import FunctionType, ModuleType
from typing import Any, cast

from peerglass import _native

CONTAINERS = (Counter, OrderedDict, defaultdict, deque, bytearray)

FACTORIES: dict[str, Any] = {"": None} | {
    cls.__name__: cls
    for cls in (bool, int, float, str, bytes, tuple, list, set, frozenset, dict, Counter, deque)
}
"""The factories that a `defaultdict` keeps, by their names on the wire."""


class Codec:
    """Splits instances of one class into parts, and joins the parts again."""

    style = "fields"
    """How records show an instance: by its `fields`, as an enum's `member`, or as its last part."""

    def __init__(self, cls: Any, fields: Iterable[str], *, frozen: bool) -> None:
        self.cls, self.fields, self.frozen = cls, tuple(fields), frozen
        self.name: str = cls.__qualname__.rpartition("<locals>.")[2]

    def split(self, value: Any) -> tuple[Any, ...]:
        """Returns the parts. Raises `ValueError` if they would not give the same value back."""
        if (names := tuple(getattr(value, "__dict__", ()))) != self.fields:
            for name in names:
                is_cache = isinstance(getattr(self.cls, name, None), functools.cached_property)
                if name not in self.fields and not is_cache and name != "__orig_class__":
                    raise ValueError(f"its attribute `{name}` would be lost; declare it as a field")
        return tuple([getattr(value, name) for name in self.fields])

    def join(self, *parts: Any) -> Any:
        """Returns a new instance. No constructor runs, because it could change the fields."""
        return self._fill(object.__new__(self.cls), parts)

    def _fill(self, value: Any, parts: tuple[Any, ...]) -> Any:
        for name, part in zip(self.fields, parts, strict=True):
            object.__setattr__(value, name, part)
        return value


class MessageCodec(Codec):
    """For a `@message` whose constructor does more than store its positional arguments."""

    def __init__(self, cls: Any, fields: Iterable[str]) -> None:
        super().__init__(cls, fields, frozen=True)
        self.name = cls.__name__

    def split(self, value: Any) -> tuple[Any, ...]:
        return tuple(getattr(value, name) for name in self.fields)

    def join(self, *parts: Any) -> Any:
        """Runs the constructor, which may derive attributes, and then restores the sent fields."""
        fields = zip(dataclasses.fields(self.cls), parts, strict=True)
        return self._fill(self.cls(**{f.name: part for f, part in fields if f.init}), parts)


class _NamedTuple(Codec):
    def join(self, *parts: Any) -> Any:
        return tuple.__new__(self.cls, parts)


class _Enum(Codec):
    """A member is sent by name, since its value can be any object; flags and text by value."""

    def __init__(self, cls: type[enum.Enum]) -> None:
        self._by_value = issubclass(cls, enum.Flag | str)
        super().__init__(cls, ["value" if self._by_value else "name"], frozen=True)
        self.style = "part" if issubclass(cls, str) else "member"

    def split(self, value: enum.Enum) -> tuple[Any, ...]:
        return (value.value if self._by_value else value.name,)

    def join(self, *parts: Any) -> Any:
        return self.cls(parts[0]) if self._by_value else self.cls[parts[0]]


class _Container(Codec):
    """The parts are an option (a deque's `maxlen`, a defaultdict's factory) and the contents."""

    style = "part"

    def __init__(self, cls: type) -> None:
        super().__init__(cls, ["option", "contents"], frozen=False)

    def split(self, value: Any) -> tuple[Any, ...]:
        if self.cls is deque:
            return value.maxlen, list(value)
        if self.cls is bytearray:
            return None, bytes(value)
        if self.cls is not defaultdict:
            return None, dict(value)
        for name, factory in FACTORIES.items():
            if factory is value.default_factory:
                return name, dict(value)
        raise ValueError("its factory is not a built-in type")

    def join(self, *parts: Any) -> Any:
        option, contents = parts
        if self.cls is deque:
            return deque(contents, option)
        if self.cls is bytearray:
            # A peer's `bytearray(2**40)` must not allocate.
            return bytearray(memoryview(contents))
        if self.cls is defaultdict:
            return defaultdict(FACTORIES[option], contents)
        return self.cls(contents)


@functools.cache
def shape_of(cls: Any) -> _native.Message | None:
    """Returns how instances of `cls` are copied, or `None` if they cannot be."""
    codec: Codec
    if "__peerglass_message__" in vars(cls):
        own: _native.Message = cls.__peerglass_message__
        return own
    if issubclass(cls, enum.Enum):
        codec = _Enum(cls)
    elif issubclass(cls, tuple) and hasattr(cls, "_make"):
        codec = _NamedTuple(cls, cast("Any", cls)._fields, frozen=True)
    elif not issubclass(cls, dict | list | set | BaseException) and dataclasses.is_dataclass(cls):
        frozen = cast("Any", cls).__dataclass_params__.frozen
        codec = Codec(cls, (field.name for field in dataclasses.fields(cls)), frozen=frozen)
    elif cls in CONTAINERS:
        codec = _Container(cls)
    else:
        return None
    return _native.Message(cls, codec.fields, codec, is_streamed(cls))


def delivery_of(cls: type) -> str | None:
    """Returns the `delivery` that `cls` or a base class has declared."""
    return getattr(cls, "__peerglass_delivery__", None)


def is_streamed(cls: type) -> bool | None:
    """Returns whether instances travel on streams, or `None` if their size decides."""
    return None if delivery_of(cls) is None else delivery_of(cls) == "stream"


def warn_of_base(value: object, what: str, base: str) -> None:
    """Warns that an instance of a subclass is copied as its built-in base class."""
    cls = type(value)
    # These differ from their base class in nothing that a protocol uses.
    if cls.__module__.partition(".")[0] not in ("numpy", "peerglass"):
        text = f"{what} holds a {cls.__name__}, which is copied as a plain {base}"
        warnings.warn(text, stacklevel=2)


def visible_to(protocol: type, registered: Iterable[type]) -> list[_native.Message]:
    """Returns the classes that names on the wire can mean to `protocol`. Of several with one name,
    the one that is nearest to the protocol comes last.
    """
    own = [cls for cls in reversed(protocol.__mro__) if cls is not object]
    near = [value for cls in own for value in _globals(cls.__module__)]
    for cls in own:
        near += [found for member in vars(cls).values() for found in _with_closure(member)]
    modules = [value.__name__ for value in near if isinstance(value, ModuleType)]
    modules += [cls.__module__ for cls in _classes(near) if shape_of(cls)]
    imported = [
        cls
        for module in dict.fromkeys(modules)
        for cls in _classes(_globals(module))
        if cls.__module__ == module
    ]
    classes = [*CONTAINERS, *imported, *registered, *_classes(near)]
    return [shape for cls in classes if (shape := shape_of(cls))]


def _globals(module: str) -> list[Any]:
    return list(vars(sys.modules[module]).values()) if module in sys.modules else []


def _with_closure(member: Any) -> Iterator[Any]:
    """Yields a class member, and the local variables that it captured if it is a function."""
    yield member
    for cell in (member.__closure__ or ()) if isinstance(member, FunctionType) else ():
        try:
            yield cell.cell_contents
        except ValueError:  # not assigned yet
            continue


def _classes(values: Iterable[Any]) -> Iterator[type]:
    """Yields the classes among `values`, and those that are defined inside them."""
    for cls in values:
        if isinstance(cls, type) and type(cls).__hash__ is not None:
            inner = (value for value in vars(cls).values() if isinstance(value, type))
            yield from _classes(
                c for c in inner if c.__qualname__.startswith(f"{cls.__qualname__}.")
            )
            yield cls
