"""The requests of the live controls: those of the menu, and those that the user types.

A typed request is written as the menu writes it: `put(x, 7)`, `read`, `(p2, 5)`. It is parsed into
plain values and never evaluated. The scenario's own asks say which forms a peer takes.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Callable
from typing import Any, NamedTuple

from peerglass._native import Peer, PeerglassError
from peerglass.course._report import written
from peerglass.discovery import is_discovery
from peerglass.simulation import Simulation

LONGEST_TEXT = 200

_KADEMLIA = {"lookup": "lookup(key)", "put": "put(key, value)", "get": "get(key)"}


class Control(NamedTuple):
    """One call of the stepping API, and the same as a line of Python."""

    call: Callable[[], object]
    python: str


def listed(sim: Simulation, peer: int) -> dict[str, Control]:
    """Returns the scenario's own commands that `peer` can take, by their labels."""
    scenario, requests = sim._resolved, {}
    if not sim.peers[peer].up or is_discovery(scenario.protocol):
        return requests

    def add(label: str, python: str, command: Any, **keys: Any) -> None:
        requests.setdefault(label, Control(lambda: sim.ask(peer, command, **keys), python))

    for index, command in _examples(sim, peer).items():
        if not _writes(command):
            label = _label(command)
            add(label, f"sim.ask({peer}, scenario.asks[{index}].command)  # {label}", command)
    for workload in scenario.keys.get("workload") or ():
        if (kind := workload["kind"]) != "publish":
            keys = {key: workload[key] for key in ("content", "popularity") if key in workload}
            keywords = "".join(f", {key}={value!r}" for key, value in keys.items())
            label = line(f"{kind} {keys.get('content', '')}")
            add(label, f"sim.ask({peer}, {kind!r}{keywords})", kind, **keys)
    return requests


def forms(sim: Simulation, peer: int) -> list[str]:
    """Returns an example of each form of request that can be typed for `peer`."""
    if not sim.peers[peer].up:
        return []
    if sim._resolved.runs_kademlia:
        return [*_KADEMLIA.values()]
    if not sim._takes_commands:
        return [*listed(sim, peer)]
    commands = _examples(sim, peer).values()
    return [*{_form(it): _label(it) for it in reversed(commands)}.values()][::-1]


def typed(sim: Simulation, peer: int, text: str) -> Control:
    """Returns the request that `text` stands for."""
    if control := listed(sim, peer).get(text := text.strip()):
        return control
    if len(text) > LONGEST_TEXT or not text.isprintable():
        raise PeerglassError(f"cannot send that: type one line of up to {LONGEST_TEXT} characters")
    if not (known := forms(sim, peer)):
        raise PeerglassError(f"p{peer} takes no requests now: choose another peer or moment")
    try:
        if sim._resolved.runs_kademlia:
            return _kademlia_call(sim, peer, _parse(text))
        command = _command(sim, peer, text)
    except ValueError:
        like = " or ".join(f"`{it}`" for it in known)
        raise PeerglassError(f"p{peer} cannot take `{text}`: write it like {like}") from None
    _refuse_second_write(sim, command)
    return Control(lambda: sim.ask(peer, command), f"sim.ask({peer}, {_python(command)})")


def line(text: str) -> str:
    """Returns text that cannot leave a comment."""
    return "".join(it if it.isprintable() else " " for it in text).strip()


def _examples(sim: Simulation, peer: int) -> dict[int, Any]:
    """Returns the commands of `scenario.asks` by index. A peer of another class has others."""
    kinds = [type(it.state) for it in sim.peers] if sim._scenario.asks else []
    return {
        index: ask.command
        for index, ask in enumerate(sim._scenario.asks)
        if kinds[ask.peer] is kinds[peer] and not _is_setup(kinds[peer], ask.command)
    }


def _is_setup(kind: type, command: object) -> bool:
    """A class lists in `_setup_commands` the commands that it takes only once."""
    match command:
        case (str(name), *_):
            return name in getattr(kind, "_setup_commands", ())
        case _:
            return False


def _label(command: object) -> str:
    return line(written(command))


def _form(command: object) -> object:
    """Commands of one form differ only in their values."""
    match command:
        case (str(name), *arguments):
            return name, len(arguments)
        case [*parts]:
            return tuple(map(_form, parts))
        case int() | float() | Peer():
            return int
        case _:
            return type(command)


def _command(sim: Simulation, peer: int, text: str) -> Any:
    """Returns `text` in the form of one of the peer's examples, or raises `ValueError`."""
    examples = _examples(sim, peer).values()
    alike = {_form(it): it for it in examples}
    try:
        value = _parse(text)
    except ValueError:
        value = None
    if text and value is not None and _form(value) in alike:
        return _like(value, alike[_form(value)], len(sim.peers))
    # Where a command is a word, such as the text of a broadcast, any plain text is one.
    if str in alike and text and (len(alike) == 1 or "(" not in text):
        return text
    raise ValueError(text)


def _like(value: Any, example: Any, peers: int) -> Any:
    """Converts `value` where `example` has text or a peer, which handlers may sort or address."""
    if isinstance(example, str):
        return str(value)
    if isinstance(example, Peer) or isinstance(value, Peer):
        if not isinstance(value, int | Peer) or not 0 <= int(value) < peers:
            raise ValueError(value)
        return Peer(int(value)) if isinstance(example, Peer) else int(value)
    if isinstance(example, tuple):
        if not isinstance(value, tuple):
            raise ValueError(value)
        return tuple(_like(*pair, peers) for pair in zip(value, example, strict=True))
    return value


def _kademlia_call(sim: Simulation, peer: int, command: object) -> Control:
    match command:
        case ("lookup" | "get" as name, key):
            arguments = [str(key)]
        case ("put" as name, key, value):
            arguments = [str(key), str(value).encode()]
        case _:
            raise ValueError(command)
    python = f"sim.peers[{peer}].{name}({', '.join(map(repr, arguments))})"
    return Control(lambda: getattr(sim.peers[peer], name)(*arguments), python)


def _writes(command: object) -> list[Any]:
    """Returns the writes of a transaction, whose checker stops a run that has one twice."""
    match command:
        case ("txn", [*operations]):
            lists = (it for it in operations if isinstance(it, list | tuple))
            return [tuple(it[1:]) for it in lists if "r" not in it[:1]]
        case _:
            return []


def _refuse_second_write(sim: Simulation, command: object) -> None:
    commands = sim._outcome.commands.values() if sim._outcome else ()
    known = [write for other in commands for write in _writes(other)]
    for write in _writes(command):
        if write in known:
            raise PeerglassError(f"cannot write {write} twice: the checker needs a new value")
        known.append(write)


def _parse(text: str) -> Any:
    """Reads a literal in which a word is text, `p2` a peer, and `f(a)` the tuple `("f", "a")`."""

    def value(node: ast.expr) -> Any:
        match node:
            case ast.Name(id=word):
                return Peer(int(word[1:])) if re.fullmatch(r"p[0-9]{1,6}", word) else word
            case ast.Call(func=ast.Name(id=name), args=arguments, keywords=[]):
                return name, *map(value, arguments)
            case ast.Tuple(elts=parts):
                return tuple(map(value, parts))
            case ast.List(elts=parts):
                return list(map(value, parts))
            case ast.Constant() | ast.UnaryOp():
                if isinstance(it := ast.literal_eval(node), int | str | bytes | None):
                    return it
                if isinstance(it, float) and abs(it) < float("inf"):
                    return it
        raise ValueError(text)

    try:
        return value(ast.parse(text, mode="eval").body)
    except SyntaxError as why:
        raise ValueError(text) from why


def _python(value: object) -> str:
    match value:
        case Peer():
            return f"pg.Peer({int(value)})"
        case list():
            return f"[{', '.join(map(_python, value))}]"
        case tuple():
            return f"({', '.join(map(_python, value))}{',' * (len(value) == 1)})"
        case _:
            return repr(value)
