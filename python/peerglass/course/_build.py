"""Applies a student's changes to the scenario of a demonstration or a search."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass._scenario.resolved import resolve
from peerglass.protocol import Protocol
from peerglass.scenario import Scenario

Build = Callable[..., Scenario]
"""A function that returns a scenario. Its parameters, which all have defaults, are for students."""


def build(scenario: Build, changes: Mapping[str, Any]) -> Scenario:
    """Calls `scenario` with the changes that it takes, and gives the rest to `Scenario.but`.

    A table, such as `parameters` or `network`, is merged with the scenario's own, except `classes`.
    """
    if not __debug__:
        raise PeerglassError("cannot check invariants, which are assertions: run Python without -O")
    if changes.get("peers") == 0:
        raise PeerglassError("`peers` is 0, which would check nothing: pass at least 1")
    own = parameters(scenario)
    built = scenario(**{key: value for key, value in changes.items() if key in own})
    # The seed is also the run's own. Dotted keys come last, or a table would overwrite them.
    keys = [key for key in changes if key == "seed" or key not in own]
    rest = {key: changes[key] for key in sorted(keys, key=lambda key: "." in key)}
    variant = None if built.protocol is None else rest.get("protocol")
    if isinstance(variant, type):
        built = _with_variant(built, rest.pop("protocol"), changes)
    elif isinstance(variant, str) and variant != "python":
        raise PeerglassError(f"`protocol` is the text {variant!r}: pass a class, without quotes")
    for key, table in resolve(built).keys.items():
        if key != "classes" and isinstance(table, dict) and isinstance(rest.get(key), dict):
            rest[key] = table | rest[key]
    strict = ["builtin_laws"] if built.protocol is None else ["every_event", "simulate_at_rest"]
    built = built.but({key: True for key in strict if key not in resolve(built).keys} | rest)
    if rest.keys() - {"seed", "protocol"}:
        _refuse_unknown(built, rest, own)
    return built


def require_peers(peers: int, least: int, reason: str) -> None:
    """Refuses a size at which the correct protocol would raise, hang or violate an invariant."""
    if peers < least:
        raise PeerglassError(f"`peers` is {peers}, but {reason}: pass at least {least}")


def parameters(scenario: Build) -> dict[str, Any]:
    """Returns the parameters of a scenario's function, with their defaults."""
    return {name: it.default for name, it in inspect.signature(scenario).parameters.items()}


def roles(scenario: Scenario) -> list[type[Protocol]]:
    """Returns the classes that the peers run, the main one first. A built-in protocol has none."""
    main = scenario.protocol
    return [] if main is None else [main, *resolve(scenario).keys.get("classes", {}).values()]


def replaced_classes(scenario: Scenario, variants: Iterable[type]) -> dict[Any, type]:
    """Returns the scenario's `classes`, with each replaced by a variant that derives from it."""
    variants = list(variants)
    return {
        who: next((variant for variant in variants if issubclass(variant, original)), original)
        for who, original in resolve(scenario).keys.get("classes", {}).items()
    }


def _with_variant(scenario: Scenario, variant: type, given: Mapping[str, Any]) -> Scenario:
    """Puts a class in the place of the one that it derives from, or else of the main one."""
    main, *others = roles(scenario)
    original = next((it for it in (main, *others) if issubclass(variant, it)), main)
    # A parameter that only repeats the original's default must not undo the variant's own value.
    attributes = {
        f"parameters.{name}": getattr(variant, name)
        for name, value in resolve(scenario).keys.get("parameters", {}).items()
        if name not in given and hasattr(variant, name) and getattr(original, name, ...) == value
    }
    # A subclass is still that protocol, but an unrelated class must not be reported as it.
    if scenario.title == main.__name__ and not issubclass(variant, original):
        attributes["title"] = variant.__name__
    if original is main:
        return scenario.but(attributes, protocol=variant)
    return scenario.but(attributes, classes=replaced_classes(scenario, [variant]))


def _refuse_unknown(scenario: Scenario, keys: Iterable[str], own: Iterable[str]) -> None:
    """The engine would name only its own keys, in a file that the student has never seen."""
    try:
        _native.check_scenario(*resolve(scenario).for_engine())
    except PeerglassError as why:
        for key in keys:
            if f"unknown field `{key}`" in str(why):
                raise PeerglassError(
                    f"cannot change `{key}`: pass {''.join(f'`{it}`, ' for it in own)}a key of a "
                    "scenario, or attributes of the protocol's class as `parameters={…}`"
                ) from None
