"""Chooses the searches of `Module.check`, and the changes that each of them gets.

A demonstration's own search gets all changes. The module's further searches for the same protocol,
which include those of its bugs, get the changes to the protocol. They keep their workloads,
faults and own parameters, because those are what exposes a mistake.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING, Any

from peerglass._scenario.arguments import NOT_CHECKED
from peerglass._scenario.resolved import resolve
from peerglass.course._build import Build, parameters, replaced_classes, roles
from peerglass.course._search import OPTIONS, Check, Explore, Hunt, Script, Search, with_options

if TYPE_CHECKING:
    from peerglass.course._module import Demo, Module
    from peerglass.scenario import Scenario

Changes = Mapping[str, Any]
Step = tuple[Search, Changes]

_OF_THE_PROTOCOL = (
    "protocol",
    "parameters",
    "model",
    "invariants",
    "laws",
    "every_event",
    "builtin_laws",
)
_ONLY_SIMULATED = ("faults", *NOT_CHECKED)


def plan(module: Module, demo: Demo | None, changes: Changes) -> list[Step]:
    """Returns the searches in order, starting with the own one of `demo` or of the best fit."""
    _default.cache_clear()  # a notebook may have redefined a class since the last plan
    options = {key: changes[key] for keys in OPTIONS.values() for key in keys if key in changes}
    rest = {key: value for key, value in changes.items() if key not in options}
    chosen = demo or _best_fit(module, rest)
    steps = list(_own(chosen, rest))
    # Other asks are another experiment, with commands that a variant may be the only one to know.
    if "asks" not in rest:
        steps += _further(module, chosen, rest, is_named=demo is not None)
    if all(isinstance(search, Check | Explore) for search, _ in steps):
        # Only a simulation notices by itself that an operation never returns.
        steps.append((Script(steps[0][0].scenario), steps[0][1]))
    unused = options
    distinct: list[Step] = []
    for search, own in steps:
        search, left = with_options(search, options)
        search = search.within(options) if isinstance(search, Explore) else search
        unused = {key: value for key, value in unused.items() if key in left}
        if not any(own == theirs and _includes(other, search) for other, theirs in distinct):
            distinct.append((search, own))
    # Building the scenario refuses an option that no search takes.
    (first, own), *others = distinct
    return [(first, {**own, **unused}), *others]


def demo_of(module: Module, search: Search) -> Demo:
    """Returns the demonstration with the scenario of a search, or else with its protocol."""
    alike = [it for it in module.demos if _protocol(module, it) == _protocol(module, search)]
    same = [it for it in alike if it.scenario is search.scenario]
    return (same or alike or module.demos)[0]


def _own(demo: Demo, changes: Changes) -> Iterator[Step]:
    """The model checker chooses its own faults, so the student's need a simulation."""
    script = Script(
        demo.scenario, play=demo.play, after=demo.after, view=demo.view, stall=demo.stall
    )
    checked = _checkable(changes)
    if isinstance(demo.check, Check) and len(checked) < len(changes):
        yield demo.check, checked
        own, others = parameters(demo.scenario), parameters(demo.check.scenario)
        yield script, {key: it for key, it in changes.items() if key in own or key not in others}
    else:
        yield demo.check or script, changes


def _further(module: Module, demo: Demo, changes: Changes, *, is_named: bool) -> Iterator[Step]:
    own, protocol = demo.check or demo, _protocol(module, demo)
    searches: list[Step] = [(bug.search, bug.change) for bug in module.bugs]
    for search, planted in [*searches, *((search, {}) for search in module.searches)]:
        # Changing what a bug changes, such as `faults`, may plant that bug.
        shared = _settings(planted) & _settings(changes)
        is_other = _protocol(module, search) != protocol
        if is_other and (is_named or not shared or not _fits(module, search, changes)):
            continue
        if search.scenario is not own.scenario:
            yield search, _adapted(search, changes, protocol, shared)
        else:
            yield search, _checkable(changes) if isinstance(search, Check | Explore) else changes


def _adapted(search: Search, changes: Changes, protocol: object, shared: set[str]) -> Changes:
    """Returns the changes for a scenario that has its own size, layout and parameters."""
    adapted: dict[str, Any] = {}
    # More peers would make an exhaustive search incomplete. Fewer ask about a smaller system,
    # but the workloads of these searches need two.
    if 2 <= changes.get("peers", 0) < parameters(search.scenario).get("peers", 0):
        adapted["peers"] = changes["peers"]
    scenario = search.scenario(**adapted)
    if "classes" in changes:
        adapted["classes"] = replaced_classes(scenario, changes["classes"].values())
    tables, fixed = (*_OF_THE_PROTOCOL, protocol), _flat(resolve(scenario).keys)
    for key, value in _flat(changes).items():
        is_fixed = _table(key) == "parameters" and key in fixed
        if key in shared or (_table(key) in tables and not is_fixed):
            adapted[key] = value
    return adapted


def _best_fit(module: Module, changes: Changes) -> Demo:
    """Returns the first demonstration to which the changes apply."""
    fitting = (demo for demo in module.demos if _fits(module, demo.check or demo, changes))
    return next(fitting, module.demos[0])


def _fits(module: Module, search: Search | Demo, changes: Changes) -> bool:
    """Returns false if a change is meant for another scenario of the module."""
    classes, protocol = roles(_default(search.scenario)), _protocol(module, search)
    is_first = protocol == _protocol(module, module.demos[0])
    known = [role for demo in module.demos for role in roles(_default(demo.scenario))]
    for variant in [changes.get("protocol"), *changes.get("classes", {}).values()]:
        base = next((it for it in getattr(variant, "__mro__", ()) if it in known), None)
        # A weaker or stronger relative of the first protocol is held to that protocol's promises.
        if base and not any(
            base is role or (is_first and (issubclass(base, role) or issubclass(role, base)))
            for role in classes
        ):
            return False
    foreign = {_protocol(module, demo) for demo in module.demos} - {protocol}
    foreign |= {name for demo in module.demos for name in parameters(demo.scenario)}
    foreign -= {"peers", "seed", "asks", *parameters(search.scenario)}
    return not any(
        table in foreign or (table == "parameters" and not any(hasattr(it, name) for it in classes))
        for table, _, name in (key.partition(".") for key in _settings(changes))
    )


def _protocol(module: Module, search: Search | Demo) -> object:
    """Returns the nearest class that a demonstration runs, or the name of a built-in protocol."""
    scenario = _default(search.scenario)
    if scenario.protocol is None:
        return resolve(scenario).keys.get("protocol", "files")
    shown = [_default(demo.scenario).protocol for demo in module.demos]
    return next((it for it in scenario.protocol.__mro__ if it in shown), shown[0])


@cache
def _default(scenario: Build) -> Scenario:
    """Building a scenario inspects its classes, and a plan needs each one many times."""
    return scenario()


def _settings(changes: Changes) -> set[str]:
    """Returns the changed keys other than classes."""
    return _flat(changes).keys() - {"protocol", "classes"}


def _flat(keys: Changes) -> dict[str, Any]:
    """Returns the keys with each parameter as `parameters.NAME`."""
    named = {f"parameters.{name}": it for name, it in keys.get("parameters", {}).items()}
    return named | {key: value for key, value in keys.items() if key != "parameters"}


def _checkable(changes: Changes) -> Changes:
    return {key: it for key, it in changes.items() if _table(key) not in _ONLY_SIMULATED}


def _table(key: str) -> str:
    return key.partition(".")[0]


def _includes(search: Search, other: Search) -> bool:
    if isinstance(search, Hunt) and isinstance(other, Hunt) and other.seeds < search.seeds:
        other = replace(other, seeds=search.seeds)
    return search == other
