"""The file of a counterexample: JSON with its events, its system model, and its story."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from peerglass import _native
from peerglass._drawing import saving
from peerglass._native import PeerglassError
from peerglass._search import Request
from peerglass._search.story import beginning, shown

FORMAT, VERSION = "peerglass-counterexample", 1
_MODEL = ("fifo", "permanent_crashes")
_SCALARS = dict(replays=bool, violated_from_ns=int, seed=int, ends_in_cycle=bool, namesakes=int)

_INPUT_IN_STORY = re.compile(
    r" *\d+  (?:p\d+'s timer (.*?) fires|p\d+ gets (?!the request )(.*?) from p\d+"
    r"|(?!p\d+ )(.*?) from p\d+ (?:to p\d+ )?is lost|)"
)


class Counterexample(NamedTuple):
    """Its fields are the keys of the file."""

    peers: int
    model: dict[str, bool]
    events: list[dict[str, Any]]
    """The engine's script. An event's `input` is the text of its message, timer or command."""
    sent: list[str]
    """How the texts of all sent messages begin."""
    invariant: str | None = None
    replays: bool = False
    """Whether peers were run again instead of copied, which draws other random numbers."""
    violated_from_ns: int = 0
    """The time after which the run violates an at-rest invariant."""
    seed: int | None = None
    """The seed of the keys and workloads, if the protocol has any."""
    ends_in_cycle: bool = False
    """Whether the last events are a livelock of `check`. That of a hunt follows its events."""
    namesakes: int = 0
    """How many other invariants had the same name, as all lambdas do."""

    def differences(self, invariants: Sequence[str], asks: Iterable[tuple[int, Any]]) -> list[str]:
        """Returns a gap for each difference from a scenario with these invariants and commands."""
        reasons, left = [], list(asks)
        if self.invariant is not None and invariants.count(self.invariant) <= self.namesakes:
            reasons.append(lacks_invariant(self.invariant, "invariant"))
        for event in (it for it in self.events if it["what"] == "ask"):
            own = next((at for at, it in enumerate(left) if it[0] == event["peer"]), None)
            if own is None or event.get("input") not in (None, shown(left.pop(own)[1])):
                reasons.append(f"p{event['peer']} has other asks: use those of the saved run")
                break
        return [*map(misfit, reasons)]


def misfit(reason: str) -> str:
    """Returns the gap of a counterexample that no longer fits."""
    return f"the counterexample no longer fits, because {reason}"


def lacks_invariant(name: str, key: str) -> str:
    """Explains that an invariant is gone, which the file names under `key`."""
    renamed = f"if it has a new name, change `{key}` in the file"
    return f"the scenario has no invariant `{name}`: {renamed}"


def of_answer(request: Request, peers: int, answer: Any, namesakes: int) -> Counterexample:
    """Returns the counterexample in the engine's answer."""
    model = {name: getattr(request, name) for name in _MODEL}
    path, events = answer["path"], json.loads(answer["script"])
    texts = [
        None if it["what"] in ("start", "crash", "unreachable") else shown(it["value"])
        for it in path
        if it["surprise"] != "partition"
    ]
    sent = sorted({beginning(shown(message)) for it in path for _, message in it["sent"]})
    _add_inputs(events, texts)
    may_cycle = request.method == "check" or request.ends_in_cycle
    is_cycle = answer.get("cycle") is not None and may_cycle
    rest = answer["replays"], answer.get("violated_from", 0), request.plan_seed, is_cycle
    return Counterexample(peers, model, events, sent, answer.get("invariant"), *rest, namesakes)


def _add_inputs(events: list[dict[str, Any]], texts: Iterable[str | None]) -> None:
    """Spreads `texts` over those events that happen to a peer."""
    of_peers = (it for it in events if it["what"] not in ("partition", "heal", "wait"))
    for event, text in zip(of_peers, texts, strict=False):
        event.update({} if text is None else {"input": text})


def write(file: str | Path, example: Counterexample, story: list[str]) -> Path:
    """Writes one event in each line. `story` is for readers."""
    head = {"format": FORMAT, "version": VERSION} | example._asdict()
    members = [f'"{name}": {json.dumps(it)}' for name, it in head.items() if name != "events"]
    for name, items in (("story", story), ("events", example.events)):
        members.append(f'"{name}": [\n  ' + ",\n  ".join(map(json.dumps, items)) + "\n ]")
    return saving.write(file, "{\n " + ",\n ".join(members) + "\n}\n")


def read(file: Path) -> Counterexample:
    """Reads a file that `write` has written."""
    with reading(file, "`Found.save`") as text:
        saved = parsed(text, FORMAT, VERSION)
        peers, model, events = (saved.get(name) for name in ("peers", "model", "events"))
        types = isinstance(model, dict) and {name: type(it) for name, it in model.items()}
        if type(peers) is not int or types != dict.fromkeys(_MODEL, bool) or not events:
            raise ValueError("its `peers`, `model` or `events` are missing or damaged")
        _native.check_script(json.dumps(events))
        if "sent" not in saved:
            _complete_from_story(saved)
        texts = [saved.get("invariant"), *(it.get("input") for it in events)]
        if not _are_texts(saved["sent"]) or not _are_texts([it for it in texts if it is not None]):
            raise ValueError("its `invariant`, `sent` or an `input` is damaged")
        given = {it: saved[it] for it in Counterexample._fields if saved.get(it) is not None}
        for name, kind in _SCALARS.items():
            if name in given and not (type(given[name]) is kind and 0 <= given[name] < 2**64):
                raise ValueError(f"its `{name}` is damaged")
        return Counterexample(**given)


@contextmanager
def reading(file: str | Path, writer: str) -> Iterator[str]:
    """Yields the text of any counterexample, and explains an error of the block that parses it."""
    failure = f"cannot read the counterexample {file}"
    try:
        yield _native.decode(Path(file).read_bytes()) or ""
    except OSError as why:
        raise PeerglassError(f"{failure}: {why.strerror}") from why
    except (PeerglassError, ValueError, RecursionError) as why:
        if isinstance(why, json.JSONDecodeError):
            why = f"line {why.lineno} is not JSON ({why.msg})"
        raise PeerglassError(f"{failure}: {why}: pass a file that {writer} has written") from None


def parsed(text: str, name: str, version: int) -> dict[str, Any]:
    """Parses JSON that must have the format `name`."""
    saved = json.loads(text)
    if not isinstance(saved, dict) or saved.get("format") != name:
        hint = " (`World.recheck` reads those of `World.hunt`)" if name == FORMAT else ""
        raise ValueError(f"its `format` is not {name}{hint}")
    if (found := saved.get("version")) != version:
        raise ValueError(f"it has version {found!r}, and this package reads {version}")
    return saved


def _are_texts(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(it, str) for it in value)


def _complete_from_story(saved: dict[str, Any]) -> None:
    """Adds the keys that a file of 0.1.3 lacks. The wording of its story can no longer change."""
    lines: list[str] = saved["story"] if _are_texts(saved.get("story")) else []
    matches = (_INPUT_IN_STORY.match(it) for it in lines if not it.endswith("fault: partition"))
    _add_inputs(saved["events"], ("".join(it.groups("")) or None for it in matches if it))
    saved["sent"] = re.findall(r"sends (.*?) to p\d", "\n".join(lines))
    violated = re.match(r"the invariant `(.*?)` is violated", "".join(lines[:1]))
    saved["invariant"] = violated and violated[1]
