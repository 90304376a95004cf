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
    r"nodes: ": "pass peers=…",
    r"files: ": "pass content=[…]",
    r"topology: ": "pass graph=… with a Protocol class; built-in protocols build their own overlay",
    r"(latency|loss|jitter|up|down): unknown field": 'pass network={"\\1": …}',
    r"bandwidth: |network\.bandwidth: unknown variant `\d": (
        'for a rate, pass network={"up": "10 Mbit/s", "down": "10 Mbit/s"}'
    ),
    r"network\.loss: invalid type: string": "write 10 % as 0.1",
    r"[\w.]+: \S+ is not a share": "write 10 % as 0.1",
    r"churn(\.session|\.downtime|\.interarrival)?: invalid type": _CHURN,
    r"group\.protocol: ": 'give a group its protocol class with classes={"name": …}',
    r"content\.seeders: ": 'write "publishers"',
    r"content\.leechers: ": 'write "fetchers"',
    r"content\.(publishers|fetchers): invalid type: sequence": (
        'choose the peers with "\\1_from": {"peers": [0]}'
    ),
    r"content[\w.]*: nobody can fetch before": 'set "fetch_at" to a time after "publish_at"',
    r"workload\.(key|value): |workload: a put or get workload": _ONE_VALUE,
    r"workload\.at: ": f'a workload has "from" and "until"; {_ONE_VALUE}',
    r"lookup: .* is for scenarios that share files": (
        'leave `protocol` out, or pass workload=[{"kind": "find", "count": 5}]'
    ),
    r"content: .* is for scenarios that share files": "pass content=None, or leave `protocol` out",
    r"protocol: there is no protocol `bittorrent`": (
        'pass content=[{…, "swarm": True}] without `protocol`, or protocol="choking"'
    ),
    r"fault\.at: peer \d+ has not joined yet": "pass a later at=…",
}
"""By the start of the dotted key, without indices, and the engine's message."""

_GRAPH = (
    'For the graph, use `run.topology().save("run.graphml")`, '
    "or `peerglass topology FOLDER --as {}`"
)
_PICTURE = "For a picture, use `run.sequence().save(file)` or `run.topology().picture().save(file)`"
_HINTS = {
    "no column `protocol`": "Write `proto`, as in `proto == kad`",
    "no column `fate`": "Lost messages are `kind == dropped`; `fate` is a column of `run.messages`",
    "no format `html`": 'For a page with the player, use `run.replay().save("run.html")`',
    "no format `parquet`": "`run.save(folder)` writes the records as Parquet files",
    "no format `vega:": "`vega:` takes messages, hops, latency or alive",
    **{f"no format `{name}`": _GRAPH.format(name) for name in ("graphml", "gexf", "dot")},
    **{f"no format `{name}`": _PICTURE for name in ("svg", "png")},
}
"""By a part of the engine's error in a view of a run."""


def for_key(key: str, message: str) -> str | None:
    """Returns the remedy for a mistake in a scenario, if it is a known one."""
    return _remedy(_KEYS, f"{key}: {message}", re.match)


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
                    _remedy(_KEYWORDS, f"{name}.{keyword}", re.fullmatch)
                    or nearest(keyword, known)
                    or f"choose from {', '.join(known)}"
                )
                raise TypeError(
                    f"{name}() got an unexpected keyword argument {keyword!r}: {remedy}"
                )
        return function(*arguments, **keywords)

    return checked


def explained(usage: str) -> Callable[[Callable[P, T]], Callable[P, T]]:
    """Adds `usage` to a method's error for arguments that do not fit, and hints to the engine's.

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
            except PeerglassError as error:
                for part, hint in _HINTS.items():
                    if part in str(error) and hint not in str(error):
                        error.args = (f"{error}\n{hint}",)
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


def _remedy(
    remedies: dict[str, str], case: str, match: Callable[[str, str], re.Match[str] | None]
) -> str | None:
    for pattern, remedy in remedies.items():
        if found := match(pattern, case):
            return found.expand(remedy)
    return None
