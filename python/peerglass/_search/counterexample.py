"""The file of a counterexample: JSON with its events, its system model, and its story."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from peerglass import _native
from peerglass._drawing import saving
from peerglass._native import PeerglassError
from peerglass._search import Request
from peerglass._search.story import beginning, shown

T = TypeVar("T")

FORMAT, VERSION = "peerglass-counterexample", 1
_MODEL = ("fifo", "permanent_crashes")

_INPUT_IN_STORY = re.compile(
    r" *\d+  (?:p\d+'s timer (.*?) fires|p\d+ gets (?!the request )(.*?) from p\d+"
    r"|(?!p\d+ )(.*?) from p\d+ (?:to p\d+ )?is lost|)"
)


class Counterexample(NamedTuple):
    peers: int
    model: dict[str, bool]
    script: str
    """The events as JSON, which the engine reads."""
    inputs: list[str | None]
    """The text of each event's message, timer or command."""
    sent: list[str]
    """How the texts of all sent messages begin."""
    invariant: str | None
    replays: bool
    """Whether peers were run again instead of copied, which draws other random numbers."""
    violated_from: int
    """The nanoseconds after which the run violates an at-rest invariant."""
    seed: int | None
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
        for event, text in zip(json.loads(self.script), self.inputs, strict=True):
            if event["what"] == "ask":
                own = next((at for at, it in enumerate(left) if it[0] == event["peer"]), None)
                if own is None or text not in (None, shown(left.pop(own)[1])):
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
    path, script = answer["path"], answer["script"]
    texts = [
        None if it["what"] in ("start", "crash", "unreachable") else shown(it["value"])
        for it in path
        if it["surprise"] != "partition"
    ]
    sent = sorted({beginning(shown(message)) for it in path for _, message in it["sent"]})
    inputs, invariant = _by_event(json.loads(script), texts), answer.get("invariant")
    may_cycle = request.method == "check" or request.ends_in_cycle
    is_cycle = answer.get("cycle") is not None and may_cycle
    rest = answer["replays"], answer.get("violated_from", 0), request.plan_seed, is_cycle
    return Counterexample(peers, model, script, inputs, sent, invariant, *rest, namesakes)


def _by_event(events: list[dict[str, Any]], texts: Iterable[str | None]) -> list[str | None]:
    """Spreads `texts` over those events that happen to a peer."""
    rest = iter(texts)
    return [
        None if it["what"] in ("partition", "heal", "wait") else next(rest, None) for it in events
    ]


def write(file: str | Path, example: Counterexample, story: list[str]) -> Path:
    """Writes one event in each line. `story` is for readers."""
    head = {"format": FORMAT, "version": VERSION, "peers": example.peers, "model": example.model}
    head |= {"invariant": example.invariant, "replays": example.replays, "sent": example.sent}
    head |= {"violated_from_ns": example.violated_from, "ends_in_cycle": example.ends_in_cycle}
    head |= {"namesakes": example.namesakes} if example.namesakes else {}
    head |= {} if example.seed is None else {"seed": example.seed}
    events = [
        event if text is None else event | {"input": text}
        for event, text in zip(json.loads(example.script), example.inputs, strict=True)
    ]
    members = [f"{json.dumps(name)}: {json.dumps(value)}" for name, value in head.items()]
    for name, items in (("story", story), ("events", events)):
        members.append(f'"{name}": [\n  ' + ",\n  ".join(map(json.dumps, items)) + "\n ]")
    return saving.write(file, "{\n " + ",\n ".join(members) + "\n}\n")


def read(file: Path) -> Counterexample:
    """Reads a file that `write` has written."""
    return load(file, FORMAT, VERSION, _parse, writer="Found.save")


def load(
    file: str | Path, name: str, version: int, parse: Callable[[dict[str, Any]], T], *, writer: str
) -> T:
    """Reads a counterexample of the format `name`. `parse` raises `ValueError` if it is damaged."""
    with reading(file, f"`{writer}`") as text:
        saved = json.loads(text)
        if not isinstance(saved, dict) or saved.get("format") != name:
            hint = " (`World.recheck` reads those of `World.hunt`)" if name == FORMAT else ""
            raise ValueError(f"its `format` is not {name}{hint}")
        if (found := saved.get("version")) != version:
            raise ValueError(f"it has version {found!r}, and this package reads {version}")
        return parse(saved)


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


def _parse(saved: dict[str, Any]) -> Counterexample:
    peers, model, events = (saved.get(name) for name in ("peers", "model", "events"))
    types = isinstance(model, dict) and {name: type(it) for name, it in model.items()}
    if type(peers) is not int or types != dict.fromkeys(_MODEL, bool) or not events:
        raise ValueError("its `peers`, `model` or `events` are missing or damaged")
    script = json.dumps(events)
    _native.check_script(script)
    if "sent" in saved:
        inputs = [event.get("input") for event in events]
        sent, invariant = saved["sent"], saved.get("invariant")
    else:
        inputs, sent, invariant = _from_story(events, saved.get("story"))
    texts = [invariant, *inputs]
    if not _are_texts(sent) or not _are_texts([it for it in texts if it is not None]):
        raise ValueError("its `invariant`, `sent` or an `input` is damaged")
    time, namesakes, seed = (_number(saved, it) for it in ("violated_from_ns", "namesakes", "seed"))
    replays, is_cycle = (saved.get(it) is True for it in ("replays", "ends_in_cycle"))
    rest = replays, time or 0, seed, is_cycle, namesakes or 0
    return Counterexample(peers, dict(saved["model"]), script, inputs, sent, invariant, *rest)


def _number(saved: dict[str, Any], name: str) -> int | None:
    if (value := saved.get(name)) is None or (type(value) is int and 0 <= value < 2**64):
        return value
    raise ValueError(f"its `{name}` is damaged")


def _are_texts(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(it, str) for it in value)


def _from_story(events: Any, story: Any) -> tuple[list[str | None], list[str], str | None]:
    """Returns the inputs, `sent` and the invariant of a file of 0.1.3, which has only its story."""
    lines: list[str] = story if _are_texts(story) else []
    matches = (_INPUT_IN_STORY.match(it) for it in lines if not it.endswith("fault: partition"))
    texts = [it[it.lastindex] if it.lastindex else None for it in matches if it]
    sent = re.findall(r"sends (.*?) to p\d", "\n".join(lines))
    violated = re.match(r"the invariant `(.*?)` is violated", "".join(lines[:1]))
    return _by_event(events, texts), sent, violated[1] if violated else None
