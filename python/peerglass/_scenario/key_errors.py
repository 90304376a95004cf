"""Rewords the engine's errors about a generated scenario file in terms of Python arguments.

The engine reads TOML, and reports a line of a text that the user has never seen. It also attaches
the path of the key on that line (crates/py/src/key_path.rs), which names the argument.
"""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import Any

from peerglass import _guesses
from peerglass._scenario.file_form import KeyPath, form_of, written
from peerglass.keys import Changes

_OF_A_FAULT = {"for": "the end", "who": "the peers", "from": "the senders", "to": "the receivers"}
"""The keys of a fault that have other names as arguments of its function."""


def reworded(error: Exception, text: str, file: Path, *, first_ask: int) -> str:
    """Returns the message of `error`, which is about `text` as `file`, in terms of arguments.

    From the index `first_ask` on, the workloads of `text` stand for the argument `asks`.
    """
    if (details := vars(error).pop("_key_error", None)) is None:
        # An unreadable content has no key, but names the file, which does not exist.
        return str(error).replace(f"{file.absolute()}: ", "").replace(f"{file}: ", "")
    action, parts, message = details
    # The extension appends the table `python`, which stands for no argument.
    keys = tomllib.loads(text)
    path = tuple(parts) if parts and parts[0] in keys else ()
    place = f"{_argument(path, keys, first_ask)}: " if path else ""
    return f"cannot {action}: {place}{_with_remedy(path, keys, message)}"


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


def _with_remedy(path: KeyPath, keys: dict[str, Any], message: str) -> str:
    value: Any = keys
    for part in path:
        value = value[part]
    key = ".".join(part for part in path if isinstance(part, str))
    remedy = _guesses.for_key(key, value, keys.get("protocol"))
    # Serde reports an unknown name, and the known ones, only as text.
    if unknown := re.match(r"(unknown (?:field|variant) `(.*?)`), expected (.*)", message):
        is_argument = len(path) == 1 and unknown[2] == path[0]
        known = form_of(Changes).keys if is_argument else re.findall(r"`(.*?)`", unknown[3])
        if remedy := remedy or _guesses.nearest(unknown[2], set(known) - {unknown[2]}):
            return f"{unknown[1]}: {remedy}"
    return f"{_in_python(message)}; {remedy}" if remedy else _in_python(message)


def _in_python(message: str) -> str:
    """Translates the TOML that a message quotes."""

    def as_dict(table: re.Match[str]) -> str:
        pairs = re.sub(r"(^|, )([a-z_]+)(?=,|$)", r"\1\2 = …", table[1])
        return "{" + re.sub(r"(\w+) = ", r'"\1": ', pairs) + "}"

    message = re.sub(r"\{ (.*?) \}", as_dict, message)
    return re.sub(r"(?<![\w`\]])\[\[?([a-z_.]+)\]\]?", r"`\1`", message)
