"""What the checker found."""

from __future__ import annotations

from typing import Any

from peerglass import pictures
from peerglass._native import PeerglassError
from peerglass.run import Run


class Found:
    """The answer of `Scenario.check`: what was covered, and the shortest run that breaks a law.

    It is true when a law is broken, or when there are laws for rest and no rest comes. So
    `assert not scenario.check()` is a test.
    """

    def __init__(self, answer: dict[str, Any], has_rest_laws: bool = False) -> None:
        self._answer = answer
        self.rested: bool = answer["rested"]
        """Whether nothing was under way at some moment: the laws for rest are tried then."""
        self._is_untried = has_rest_laws and not self.rested
        self.broken: str | None = answer.get("says")
        """Which law is broken, and how; `None` when all hold."""
        self.states: int = answer["states"]
        """States that were looked at."""
        self.complete: bool = answer["complete"] and not answer["thrown"]
        """Whether there is no other state, however many surprises."""
        self.path: list[dict[str, Any]] = answer.get("path", [])
        """The run that breaks the law, an event each."""

    def __bool__(self) -> bool:
        return self.broken is not None or self._is_untried

    @property
    def covered(self) -> str:
        """What was searched, in words."""
        if self.complete:
            return "every state there is"
        surprises = self._answer["covered"]
        if surprises is None:
            return f"the first {self.states:,} states"
        if self._answer["complete"]:
            return "every state that some throws of the dice lead to: choose() tries all, up to 8"
        most = "no surprise" if surprises == 0 else f"at most {surprises} surprises"
        return f"all runs with {most}"

    def __str__(self) -> str:
        numbers = f"{self.states:,} states, {self._answer['calls']:,} handler calls"
        if self.broken is None:
            says = f"no law is broken in {self.covered} ({numbers})"
            if self._is_untried:
                says += "\nthe laws for rest were never tried: something is always under way"
            return says
        lines = [f"{self.broken}"]
        lines += in_lines(self.path)
        lines.append(f"     again    {self._answer['again']}")
        return "\n".join([*lines, f"     covered  {self.covered} ({numbers})"])

    __repr__ = __str__

    @property
    def run(self) -> Run:
        """The records of the run that breaks the law. Its events are a millisecond apart."""
        if self.broken is None:
            raise PeerglassError("there is no run to show: no law is broken")
        run: Run = self._answer["run"]
        return run

    def sequence(self) -> pictures.Picture:
        """The run as a chart of messages."""
        return self.run.sequence(limit=self.run.count("kind == sent") + len(self.path))

    def _repr_html_(self) -> str:
        text = f"<pre>{pictures.escape(str(self))}</pre>"
        return text + (self.sequence().html if self.broken else "")


def in_lines(path: list[dict[str, Any]]) -> list[str]:
    """A run in words, a line each event."""
    lines = []
    is_down: dict[int, bool] = {}
    for number, event in enumerate(path, 1):
        if event["what"] in ("start", "crash"):
            is_down[event["peer"]] = event["what"] == "crash"
        what, does = _what(event, is_down.get(event["peer"], False)), _does(event)
        surprise = f"   surprise: {event['surprise']}" if event["surprise"] else ""
        lines.append(f"{number:3}  {what:<40} {does}{surprise}".rstrip())
    return lines


def _what(event: dict[str, Any], is_down: bool) -> str:
    peer, value = f"p{event['peer']}", event["value"]
    match event["what"]:
        case "start":
            return f"{peer} comes up"
        case "crash":
            return f"{peer} crashes"
        case "ask":
            return f"{peer} is asked: {value!r}"
        case "timer":
            return f"{peer}'s timer {value!r} fires"
        case _ if event["surprise"] == "lost":
            return f"{value!r} from p{event['from']} to {peer} is lost"
        case _ if is_down:
            return f"{value!r} from p{event['from']} is lost: {peer} is down"
        case _:
            return f"{peer} gets {value!r} from p{event['from']}"


def _does(event: dict[str, Any]) -> str:
    sent = [f"sends {message!r} to p{to}" for to, message in event["sent"]]
    told = [f"tells {event!r}" for event in event["told"]]
    changed = [f"{name} {old!r} -> {new!r}" for name, old, new in event["changed"]]
    return ", ".join(sent + told + changed)
