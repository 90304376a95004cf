"""The file of a counterexample: JSON with its events, its system model, and its story."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from peerglass import _native, _saving
from peerglass._native import PeerglassError

FORMAT, VERSION = "peerglass-counterexample", 1


class Counterexample(NamedTuple):
    peers: int
    model: dict[str, bool]
    script: str
    """The events as JSON, which the engine reads."""


def of_answer(answer: Mapping[str, Any]) -> Counterexample:
    """Returns the counterexample of a search."""
    request = answer["request"]
    model = {"fifo": request.fifo, "permanent_crashes": request.permanent_crashes}
    return Counterexample(answer["peers"], model, answer["script"])


def write(file: str | Path, example: Counterexample, story: list[str]) -> Path:
    """Writes one event in each line. `story` is only for readers."""
    head = {"format": FORMAT, "version": VERSION, "peers": example.peers, "model": example.model}
    members = [f"{json.dumps(name)}: {json.dumps(value)}" for name, value in head.items()]
    for name, items in (("story", story), ("events", json.loads(example.script))):
        members.append(f'"{name}": [\n  ' + ",\n  ".join(map(json.dumps, items)) + "\n ]")
    return _saving.write(file, "{\n " + ",\n ".join(members) + "\n}\n")


def read(file: Path) -> Counterexample:
    """Reads a file that `write` has written."""
    try:
        return _parse(_native.decode(file.read_bytes()) or "")
    except OSError as why:
        raise PeerglassError(f"cannot read the counterexample {file}: {why.strerror}") from why
    except (PeerglassError, ValueError, RecursionError) as why:
        remedy = "pass a file that `Found.save` has written"
        raise PeerglassError(f"cannot read the counterexample {file}: {why}: {remedy}") from None


def _parse(text: str) -> Counterexample:
    try:
        saved = json.loads(text)
    except json.JSONDecodeError as why:
        raise ValueError(f"line {why.lineno} is not JSON ({why.msg})") from why
    if not isinstance(saved, dict) or saved.get("format") != FORMAT:
        raise ValueError(f"its `format` is not {FORMAT}")
    if saved.get("version") != VERSION:
        raise ValueError(
            f"it has version {saved.get('version')!r}, and this package reads {VERSION}"
        )
    peers, model, events = (saved.get(name) for name in ("peers", "model", "events"))
    is_model = isinstance(model, dict) and {it: type(value) for it, value in model.items()} == {
        "fifo": bool,
        "permanent_crashes": bool,
    }
    if type(peers) is not int or not is_model or not events:
        raise ValueError("its `peers`, `model` or `events` are missing or damaged")
    script = json.dumps(events)
    _native.check_script(script)
    return Counterexample(peers, dict(saved["model"]), script)
