"""A counterexample that is a scenario: that of a simulated hunt, or of a built-in protocol.

Its file is a scenario file. The first line is a comment with what no such file can hold, as JSON.
The commands write none if they search a scenario file.
"""

from __future__ import annotations

import json
import re
import tomllib
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from peerglass import _native
from peerglass._drawing import saving
from peerglass._native import PeerglassError
from peerglass._scenario.file_form import keys_in
from peerglass._scenario.protocol_keys import ProtocolTables
from peerglass._scenario.resolved import Resolved
from peerglass._search.counterexample import lacks_invariant, misfit, reading
from peerglass._search.invariants import name_of
from peerglass._search.story import shown
from peerglass.swarm import Swarm

_MARK, _VERSION = "# peerglass-case ", 1
_TABLES = frozenset(ProtocolTables.__annotations__)


class Origin(NamedTuple):
    """The scenario that was searched."""

    protocol: str
    invariants: list[str]
    """The names of those in Python."""
    asks: list[str]
    parameters: dict[str, Any]
    """The protocol's table, by its name. Shrinking may have removed it from the case."""


def origin(scenario: Resolved) -> Origin:
    keys = tomllib.loads(scenario.to_toml())
    protocol = keys.get("protocol", "files")
    if scenario.protocol:
        protocol = "Kademlia" if scenario.shares_files else "Discovery"
    names = [*map(name_of, scenario.all_invariants)]
    return Origin(protocol, names, [shown(tuple(it)) for it in scenario.asks], _tables(keys))


def _tables(keys: Mapping[str, Any]) -> dict[str, Any]:
    return {name: table for name, table in keys.items() if name in _TABLES and table}


class Case(NamedTuple):
    text: str
    file: Path | None
    """The base of its relative paths. Those of a class are relative to its scenario."""
    origin: Origin | None

    def write(self, file: str | Path) -> Path:
        text = _native.move_case(self.text, self.file, Path(file)) if self.file else self.text
        if "seeded_ties" not in tomllib.loads(text):
            text = f"seeded_ties = true\n{text}"
        head = {"version": _VERSION} | (self.origin._asdict() if self.origin else {})
        return saving.write(file, f"{_MARK}{json.dumps(head)}\n{text}")

    def has_tables_of(self, scenario: Resolved) -> bool:
        """Returns whether the protocol's table, such as `raft`, is the same in `scenario`."""
        return _tables(tomllib.loads(self.text)) == _tables(scenario.keys)

    def applied_to(self, scenario: Resolved, own: tuple[str, ...]) -> tuple[Resolved, list[str]]:
        """Returns the case with the code, parameters and `own` keys of `scenario`, and its gaps."""
        keys, now = keys_in(self.text), origin(scenario)
        before = self.origin or Origin(keys.get("protocol", "files"), [], [], _tables(keys))
        if before.protocol != now.protocol:
            raise PeerglassError(
                f"the counterexample is one of {before.protocol}, and the scenario runs "
                f"{now.protocol}: use the scenario in which it was found"
            )
        if now.parameters != before.parameters:
            keys = {key: it for key, it in keys.items() if key not in _TABLES} | now.parameters
        kept = {key: it for key, it in scenario.keys.items() if key in (*own, "builtin_laws")}
        case = scenario.with_keys(keys | kept, self.file)
        gone = Counter(map(str, before.invariants)) - Counter(now.invariants)
        reasons = [lacks_invariant(name, "invariants") for name in gone]
        if now.asks != before.asks:
            reasons.append("the scenario has other asks: use those of the saved run")
        is_early = "seeded_ties" in keys.keys() - tomllib.loads(self.text).keys()
        if is_early and "order" not in keys and not _runs_as_in_0_1_4(case):
            reasons.append("an earlier version saved it, whose runs differ: hunt again")
        if not self.origin and "kademlia" in now.parameters.keys() - before.parameters.keys():
            reasons.append("it has no `kademlia`, and may need the default: add the table to it")
        return case, [*map(misfit, reasons)]


def _runs_as_in_0_1_4(case: Resolved) -> bool:
    """Returns whether `seeded_ties = false` restores that version's run, as in `released/`."""
    if case.protocol is None:
        return case.keys.get("protocol") == "raft"
    return case.shares_files and not issubclass(case.protocol, Swarm)


def as_text(case: Resolved) -> str:
    """Returns the scenario file of a case. It cannot name a class, nor hold its asks."""
    if case.protocol is None:
        return case.to_toml()
    keys = tomllib.loads(case.to_toml())
    del keys["protocol"]
    keys["workload"] = [it for it in keys.get("workload", ()) if it["kind"] != "ask"]
    return _native.scenario_to_toml(json.dumps(keys))


def is_case(file: Path) -> bool:
    """Returns whether a file looks like a counterexample of any search."""
    if file.suffix.lower() == ".json" or re.search(r"\.hunt-\d+\.toml$", file.name):
        return True
    content = file.read_bytes() if file.suffix.lower() == ".toml" and file.is_file() else b""
    return content.startswith(_MARK.encode()) or b"\n[[order]]" in content


def read(file: Path, is_built_in: bool) -> Case | None:
    """Reads a case. Returns `None` for a file of JSON, which holds the events of a class."""
    with reading(file, "a search of this protocol") as text:
        if text.lstrip().startswith("{") and not is_built_in:
            return None
        if "seed" not in tomllib.loads(text):
            raise ValueError("it has no `seed`")
        return Case(text, file if is_built_in else None, _origin_in(text.partition("\n")[0]))


def _origin_in(line: str) -> Origin | None:
    if not line.startswith(_MARK):
        return None
    head = json.loads(line.removeprefix(_MARK))
    is_known = isinstance(head, dict) and head.get("version") == _VERSION
    match [head.get(name) for name in Origin._fields] if is_known else None:
        case [str(protocol), list(invariants), list(asks), dict(parameters)]:
            return Origin(protocol, invariants, asks, parameters)
    raise ValueError("its first line is damaged, or of another version")
