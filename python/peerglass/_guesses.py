"""Answers to calls that users try first and the API lacks. Each names the right call."""

from __future__ import annotations

import difflib
import functools
import inspect
import re
from collections.abc import Callable, Iterable
from typing import NoReturn, ParamSpec, TypeVar, get_args, get_type_hints

from peerglass._native import PeerglassError

P = ParamSpec("P")
T = TypeVar("T")

_LINKS = "pass senders=… and receivers=…, which select one direction"
_CHURN = (
    'write churn={"session": {"kind": "exponential", "mean": "30 s"}, '
    '"downtime": {"kind": "constant", "value": "10 s"}}'
)
_RATE = 'for a rate, pass network={"up": "10 Mbit/s", "down": "10 Mbit/s"}'
_ONE_VALUE = "for one chosen key, call scenario.start() and sim.peers[0].put(key, value)"

_ATTRIBUTES = {
    "peerglass.duplicate": "call pg.copies(share)",
    "peerglass.latency": 'call pg.delay(extra), or pass Scenario(network={"latency": …})',
    "Scenario.run": "call simulate(), or start() to advance it yourself",
    "LivePeer": "the fields and methods of its protocol are in `.state`",
    "Report": "the states, events and history of its simulation are in `.run`",
}
"""By the owner and the missing attribute, or by the owner for all of them."""

_KEYWORDS = {
    r"crash\.(until|duration)": "pass back=…, the time of the restart",
    r"\w+\.duration": "pass until=…, the time at which the fault ends",
    r"\w+\.(fraction|count)": 'select peers with {"fraction": 0.2} or {"count": 5}',
    r"(loss|copies|corrupt|delay)\.(between|peers|who|to)": _LINKS,
    r"Experiment\.metrics": "pass measures=…",
}
"""By the function and the unknown keyword."""

_KEYS = {
    "nodes": "pass peers=…",
    "files": "pass content=[…]",
    "topology": "pass graph=… with a Protocol class; built-in protocols build their own overlay",
    "bandwidth": _RATE,
    **{it: f'pass network={{"{it}": …}}' for it in ("latency", "loss", "jitter", "up", "down")},
    "group.protocol": 'give a group its protocol class with classes={"name": …}',
    "content.seeders": 'write "publishers"',
    "content.leechers": 'write "fetchers"',
    "workload.key": _ONE_VALUE,
    "workload.value": _ONE_VALUE,
    "workload.at": f'a workload has "from" and "until"; {_ONE_VALUE}',
}
"""By a key that scenarios do not have."""

_GRAPH = (
    'For the graph, use `run.topology().save("run.graphml")`, '
    "or `peerglass topology FOLDER --as {}`"
)
_PICTURE = "For a picture, use `run.sequence().save(file)` or `run.topology().picture().save(file)`"
_FORMATS = {
    "html": 'For a page with the player, use `run.replay().save("run.html")`',
    "parquet": "`run.save(folder)` writes the records as Parquet files",
    **{name: _GRAPH.format(name) for name in ("graphml", "gexf", "dot")},
    **dict.fromkeys(("svg", "png"), _PICTURE),
}
"""By a format that `Run.export` does not have."""


def for_key(key: str, value: object, protocol: object) -> str | None:
    """Returns the remedy for a `value` that the engine refused, if the mistake is a known one.

    `key` is dotted, and has no indices. `protocol` is that key of the scenario, if it has one.
    """
    shares_files = protocol in (None, "files")
    match key, value:
        case "network.bandwidth", str(rate) if rate[:1].isdigit():
            return _RATE
        case "network.loss", str():
            return "write 10 % as 0.1"
        case "churn" | "churn.session" | "churn.downtime" | "churn.interarrival", _:
            return None if isinstance(value, dict | list) else _CHURN
        case "content.publishers" | "content.fetchers", list():
            return f'choose the peers with "{key.removeprefix("content.")}_from": {{"peers": [0]}}'
        case "workload", {"kind": "put" | "get", **rest} if "popularity" not in rest:
            return _ONE_VALUE if shares_files else None
        case "lookup", _ if not shares_files:
            return 'leave `protocol` out, or pass workload=[{"kind": "find", "count": 5}]'
        case "content", _ if not shares_files:
            return "pass content=None, or leave `protocol` out"
        case "protocol", "bittorrent":
            return 'pass content=[{…, "swarm": True}] without `protocol`, or protocol="choking"'
        case "fault.at", "0 s":
            return "a fault begins at 0 s unless you pass a later at=…"
        case _:
            return _KEYS.get(key)


def refuse_format(format: str) -> None:
    """Raises an error if another method than `Run.export` writes `format`."""
    if remedy := _FORMATS.get(format):
        raise PeerglassError(f"cannot export the records: there is no format `{format}`. {remedy}")


def no_attribute(owner: str, name: str, description: str) -> AttributeError:
    """Returns the error for a missing attribute of the module or class named `owner`."""
    remedy = _ATTRIBUTES.get(f"{owner}.{name}") or _ATTRIBUTES.get(owner)
    text = f"{description} has no attribute {name!r}"
    return AttributeError(f"{text}: {remedy}" if remedy else text)


def explains_attributes(owner: str) -> Callable[[object, str], NoReturn]:
    """Returns a `__getattr__` for the class named `owner`, whose errors have a remedy."""

    def refuse(self: object, name: str) -> NoReturn:
        raise no_attribute(owner, name, f"{type(self).__name__!r} object")

    return refuse


def nearest(name: str, known: Iterable[str]) -> str | None:
    """Returns a question that names what `name` is a misspelling of, if anything."""
    near = difflib.get_close_matches(name, list(known), 1, 0.75)
    return f"did you mean `{near[0]}`?" if near else None


def explains_keywords(function: Callable[P, T]) -> Callable[P, T]:
    """Makes a function refuse unknown keywords with a remedy, also in `**options: Unpack[…]`."""
    name = function.__qualname__.removesuffix(".__init__")

    @functools.wraps(function)
    def checked(*arguments: P.args, **keywords: P.kwargs) -> T:
        for keyword in keywords:
            if keyword not in (known := _keywords(function)):
                remedy = (
                    _for_keyword(f"{name}.{keyword}")
                    or nearest(keyword, known)
                    or f"choose from {', '.join(known)}"
                )
                raise TypeError(
                    f"{name}() got an unexpected keyword argument {keyword!r}: {remedy}"
                )
        return function(*arguments, **keywords)

    return checked


def explained(usage: str) -> Callable[[Callable[P, T]], Callable[P, T]]:
    """Adds `usage` to a method's error for arguments that do not fit.

    The signature stays as it is, so that type checkers still report the wrong call.
    """

    def decorate(method: Callable[P, T]) -> Callable[P, T]:
        @functools.wraps(method)
        def call(*arguments: P.args, **keywords: P.kwargs) -> T:
            try:
                return method(*arguments, **keywords)
            except TypeError as error:
                # Without a further frame, the method has not begun.
                if error.__traceback__ and not error.__traceback__.tb_next:
                    error.args = (f"{error}: write {usage}",)
                raise

        return call

    return decorate


@functools.cache
def _keywords(function: Callable[..., object]) -> list[str]:
    names: list[str] = []
    for name, parameter in inspect.signature(function).parameters.items():
        if parameter.kind is parameter.VAR_KEYWORD:
            names += get_args(get_type_hints(function)[name])[0].__annotations__
        elif parameter.kind is not parameter.VAR_POSITIONAL and name != "self":
            names.append(name)
    return names


def _for_keyword(case: str) -> str | None:
    return next((it for pattern, it in _KEYWORDS.items() if re.fullmatch(pattern, case)), None)
