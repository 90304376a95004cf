"""`peerglass check` and `hunt` for a Python file, and `recheck`. The program parses the flags."""

from __future__ import annotations

import contextlib
import inspect
import json
import re
import sys
import traceback
import warnings
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from peerglass import _platform, _source_file
from peerglass._native import PeerglassError
from peerglass._scenario.resolved import resolve
from peerglass._search.case import Case, is_case
from peerglass._search.engines import example_of
from peerglass._search.result import Verdict
from peerglass.found import OF_ERROR, Found, IncompleteSearchWarning
from peerglass.protocol import Protocol
from peerglass.scenario import Scenario

_FAILED, _USAGE, _NOT_REACHED, _INTERRUPTED = 1, 2, 3, 130
_CODES = {Verdict.REACHED: 0, Verdict.UNDECIDED: _FAILED, Verdict.VIOLATED: 4, Verdict.RAISED: 4}
_DEFAULT_PEERS, _NAME = 3, "__searched__"
_NESTED_SCENARIO = rb"(?ms)^([ \t]|def )[^#\n]*\bScenario\(.*\b(invariants|at_rest|laws) *="
_ADD_ONE = "add `scenario = pg.Scenario(…)` outside any function or `if`"


def main(arguments: Sequence[str]) -> int:
    """Takes the options as JSON, `FILE.py[:NAME]` and perhaps the case. Returns the exit code."""
    _platform.write_utf8()
    options, target, out = json.loads(arguments[0]), arguments[1], arguments[2:]
    method, given = options["method"], options["arguments"]
    named = re.fullmatch(r"(.*\.py):([^:/\\]*)", target, re.IGNORECASE | re.DOTALL)
    file, name = named.groups() if named else (target, "")
    ending = f"hunt-{given['seed']}" if method == "hunt" else "found"
    case = Path(out[0] if out else f"{Path(file).stem}.{ending}.json")
    scenario = None
    try:
        if method == "recheck":
            _refuse_swapped(target, out[0])
            given = {"counterexample": case}
        elif out and (case.exists() or not case.parent.is_dir()):
            raise PeerglassError(f"cannot write {case}: pass a new file in a folder that exists")
        # What the user's code prints must not mix with the result.
        with contextlib.redirect_stdout(sys.stderr), warnings.catch_warnings():
            warnings.simplefilter("ignore", IncompleteSearchWarning)
            scenario = _scenario(Path(file), name, options["peers"])
            found = _search(scenario, method, given)
        return _report(found, case, options)
    except SystemExit:
        remedy = "use `assert`" if scenario else "move that under `if __name__ == '__main__':`"
        print(f"error: {file} calls `sys.exit`: {remedy}", file=sys.stderr)
        return _USAGE
    except KeyboardInterrupt as stopped:
        print("interrupted", *getattr(stopped, "__notes__", ()), sep="\n", file=sys.stderr)
        return _INTERRUPTED
    except Exception as why:
        _print_error(why, is_loaded=scenario is not None)
        return _USAGE if isinstance(why, PeerglassError) or scenario is None else _FAILED


def _search(scenario: Scenario, method: str, given: dict[str, Any]) -> Found:
    if method == "recheck":
        example = example_of(resolve(scenario), given["counterexample"])
        if not isinstance(example, Case) and example.peers != scenario["peers"]:
            scenario = scenario.but(peers=example.peers)
    try:
        return getattr(scenario, method)(**{key: it for key, it in given.items() if it is not None})
    except Exception as why:
        if OF_ERROR not in vars(why):
            raise
        _print_error(why, is_loaded=True)
        return vars(why)[OF_ERROR]


def _refuse_swapped(first: str, second: str) -> None:
    is_python = [bool(re.search(r"\.py(:[^:/\\]*)?$", it, re.IGNORECASE)) for it in (first, second)]
    if is_python == [False, True] or (is_case(Path(first)) and not is_case(Path(second))):
        raise PeerglassError(
            f"the scenario comes first, then the case: run `peerglass recheck {second} {first}`"
        )


def _print_error(why: Exception, *, is_loaded: bool) -> None:
    if isinstance(why, PeerglassError):
        print(f"error: {why}", *getattr(why, "__notes__", []), sep="\n", file=sys.stderr)
    else:
        is_unparsed = isinstance(why, SyntaxError) and not is_loaded
        traceback.print_exception(why.with_traceback(None) if is_unparsed else why)


def _scenario(file: Path, name: str, peers: int | None) -> Scenario:
    """Returns the scenario that `name` stands for, or without a name the only one in `file`."""
    if file.suffix.lower() != ".py":
        return Scenario.from_file(file)
    members = vars(_source_file.load(file, _NAME))
    if name and name not in members:
        raise PeerglassError(f"{file} defines no `{name}`: name a Scenario or a Protocol class")
    value = members[name or _only_name(file, members)]
    if _is_protocol(value):
        print(
            f"warning: a class is no Scenario, so {value.__name__} gets no asks and no invariants: "
            f"{_ADD_ONE}, or name one",
            file=sys.stderr,
        )
        return Scenario(value, peers=peers or _DEFAULT_PEERS)
    if inspect.isfunction(value):
        try:
            inspect.signature(value).bind()
        except TypeError:
            raise PeerglassError(
                f"`{value.__name__}` in {file} needs arguments, so it is no scenario: name a "
                "Scenario or a Protocol class. An invariant belongs in the Scenario's `invariants`"
            ) from None
    value = value() if callable(value) else value
    if not isinstance(value, Scenario):
        raise PeerglassError(
            f"{file} gives a value of type {type(value).__name__}: name a Scenario instead"
        )
    return value.but(peers=peers) if peers else value


def _only_name(file: Path, members: dict[str, Any]) -> str:
    if "scenario" in members:
        return "scenario"
    names = [name for name, it in members.items() if isinstance(it, Scenario)]
    own = [name for name, it in members.items() if _is_protocol(it) and it.__module__ == _NAME]
    # A class alone would pass without the invariants of a scenario that a function creates.
    if not names and (not own or re.search(_NESTED_SCENARIO, file.read_bytes())):
        raise PeerglassError(f"{file} defines no Scenario: {_ADD_ONE}")
    first, *others = names = names or own
    if others:
        raise PeerglassError(f"{file} defines {', '.join(names)}: choose one, as in {file}:{first}")
    return first


def _is_protocol(value: Any) -> bool:
    return isinstance(value, type) and issubclass(value, Protocol)


def _report(found: Found, case: Path, options: dict[str, Any]) -> int:
    finding, verdict = found._result.finding, found._result.verdict
    has_case = finding and options["method"] != "recheck"
    if finding and isinstance(finding.example, Case):
        case = case if case.suffix != ".json" else case.with_suffix(".toml")
    is_saved = has_case and not case.exists()
    if is_saved:
        found.save(case)
    if options["json"]:
        print(json.dumps(found._summary() | {"case": {"file": str(case)} if is_saved else None}))
    else:
        print(f"{found}\n     case     {case}" if is_saved else found)
    if has_case and not is_saved:
        print(f"warning: {case} exists, so the run was not saved: pass --out", file=sys.stderr)
    return _CODES.get(verdict, _NOT_REACHED if options["arguments"].get("reach") else 0)


if __name__ == "__main__":
    # Most warnings would point at this file.
    warnings.formatwarning = lambda message, *_, **__: f"warning: {message}\n"
    sys.exit(main(sys.argv[1:]))
