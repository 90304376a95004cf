"""Rewords the engine's errors about a generated scenario file in terms of Python arguments.

The engine reads TOML, and reports a line of a text that the user has never seen. The key on that
line is the argument.
"""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import Any

from peerglass import _guesses
from peerglass._file_form import KeyPath, form_of, written
from peerglass.keys import Changes

_OF_A_FAULT = {"for": "the end", "who": "the peers", "from": "the senders", "to": "the receivers"}
"""The keys of a fault that have other names as arguments of its function."""

_PHRASES = {
    r"a table \[(\w+)\], or several \[\[\1\]\]": "a dict, or a list",
    r" by line \d+$": "",
    r"with --peers": "with peers=…",
    r"with --force": "with force=True",
    r"`peerglass sim FILE --json`": "`run.summary`",
}


def reworded(error: str, text: str, file: Path, *, first_ask: int) -> str:
    """Returns `error` with an argument in the place of a line of `text`, which was read as `file`.

    From the index `first_ask` on, the workloads of `text` stand for the argument `asks`.
    """
    error = re.sub(r"\nline \d+ of `to_toml\(\)` is: .*", "", error)
    names = "|".join(re.escape(str(name)) for name in (file.absolute(), file))
    error = re.sub(rf" of (?:{names})(?= cannot be read)", "", error)
    found = re.search(rf"(?:{names}):(\d+)(:\d+)?: (.*)", error, re.DOTALL)
    if not found:
        return error
    line, message = int(found[1]), found[3]
    # The first line also stands for a key that is not written.
    is_absent = line == 1 and (not found[2] or message.startswith("missing field"))
    path = () if is_absent else _path(text.split("\n"), line)
    place = f"{_argument(path, tomllib.loads(text), first_ask)}: " if path else ""
    return f"{error[: found.start()]}{place}{_with_remedy(path, message)}"


def _path(lines: list[str], number: int) -> KeyPath:
    """Returns the key or table that a line adds to the lines before it."""
    if number > len(lines):
        return ()
    try:
        # Floats stay text, so that they always equal themselves.
        before = tomllib.loads("\n".join(lines[: number - 1]), parse_float=str)
        line = lines[number - 1]
        # A value may take several lines, and is not needed.
        line = line if line.startswith("[") else f"{line.split(' = ')[0]} = 0"
        after = tomllib.loads("\n".join([*lines[: number - 1], line]), parse_float=str)
    except tomllib.TOMLDecodeError:
        return ()
    return _added(before, after)


def _added(before: Any, after: Any) -> KeyPath:
    if isinstance(after, list) and after:
        last = len(after) - 1
        return (last, *_added(before[last] if last < len(before or ()) else None, after[last]))
    for key, value in after.items() if isinstance(after, dict) else ():
        if (old := (before or {}).get(key)) != value:
            return (key, *_added(old, value))
    return ()


def _argument(path: KeyPath, keys: dict[str, Any], first_ask: int) -> str:
    match path:
        case ("workload", int(index), *_) if index >= first_ask:
            return f"`asks[{index - first_ask}]`"
        case ("fault", int(index), *inner):
            # Its index counts the faults of the scenario and those of the call together.
            table = keys["fault"][index]
            fault = f"the {table.get('kind')} fault at {table['at']}"
            if not inner or inner == ["kind"]:
                return fault
            return f"{_OF_A_FAULT.get(str(inner[0]), f'`{written(tuple(inner))}`')} of {fault}"
        case _:
            return f"`{written(path)}`"


def _with_remedy(path: KeyPath, message: str) -> str:
    remedy = _guesses.for_key(".".join(part for part in path if isinstance(part, str)), message)
    if unknown := re.match(r"(unknown (?:field|variant) `(.*?)`), expected (.*)", message):
        is_argument = len(path) == 1 and unknown[2] == path[0]
        known = form_of(Changes).keys if is_argument else re.findall(r"`(.*?)`", unknown[3])
        if remedy := remedy or _guesses.nearest(unknown[2], set(known) - {unknown[2]}):
            return f"{unknown[1]}: {remedy}"
    return f"{_in_python(message)}; {remedy}" if remedy else _in_python(message)


def _in_python(message: str) -> str:
    """Translates what a message says in terms of TOML and the command line."""

    def as_dict(table: re.Match[str]) -> str:
        pairs = re.sub(r"(^|, )([a-z_]+)(?=,|$)", r"\1\2 = …", table[1])
        return "{" + re.sub(r"(\w+) = ", r'"\1": ', pairs) + "}"

    for pattern, python in _PHRASES.items():
        message = re.sub(pattern, python, message)
    message = re.sub(r"\{ (.*?) \}", as_dict, message)
    return re.sub(r"(?<![\w`\]])\[\[?([a-z_.]+)\]\]?", r"`\1`", message)
