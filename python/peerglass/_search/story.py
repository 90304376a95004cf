"""The events of a counterexample as text."""

from __future__ import annotations

import itertools
import re
from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from peerglass._native import Peer

Event = Mapping[str, Any]
GlobalEvents = Sequence[tuple[int, Mapping[str, Any]]]
"""Changes of the partition and waits, each with the number of events before it."""

_MIN_IDLE = 3
_MIN_ROUNDS, _MIN_REPEATED, _MAX_ROUND = 5, 20, 40
"""Rounds are folded from this many on, if they have this many lines in all and at most in each."""


class _Line(NamedTuple):
    events: range
    what: str
    does: str = ""
    shape: object = None
    """The common part of lines that differ only in their values. `None` is never folded."""


def in_lines(
    path: Sequence[Event], global_events: GlobalEvents = (), loop: int | None = None
) -> list[str]:
    """Formats a counterexample. No folded line hides the last event, or the start of the `loop`."""
    lines = _fold_rounds(list(_fold_idle(_lines(path, global_events, loop), path)), path)
    return [f"{_numbers(it.events):>3}  {it.what:<40} {it.does}".rstrip() for it in lines]


def _numbers(events: range) -> str:
    return "-".join(str(it + 1) for it in sorted({*events[:1], *events[-1:]}))


def _lines(path: Sequence[Event], global_events: GlobalEvents, loop: int | None) -> Iterator[_Line]:
    down, before = set[int](), defaultdict[int, list[_Line]](list)
    for index, act in global_events:
        before[index].append(_global_event(act))
    for index, event in enumerate(path):
        yield from before[index]
        if event["what"] in ("start", "crash"):
            (down.add if event["what"] == "crash" else down.discard)(event["peer"])
        fault = f"   fault: {event['surprise']}" if event["surprise"] else ""
        messages = [event["value"], *(message for _, message in event["sent"])]
        kinds = [beginning(shown(it)) for it in messages], [it.name for it in event["told"]]
        shape = (event["what"], event["peer"], event.get("from"), fault, kinds)
        yield _Line(
            range(index, index + 1),
            _what(event, event["peer"] in down),
            _does(event) + fault,
            None if index in (loop, len(path) - 1) or event["what"] == "ask" else shape,
        )
    yield from before[len(path)]


def _global_event(act: Mapping[str, Any]) -> _Line:
    if act["what"] == "wait":
        return _Line(range(0), f"{act['nanos'] / 1e9:g} s pass")
    if act["what"] == "heal":
        return _Line(range(0), "the partition heals")
    return _Line(range(0), f"a partition cuts all links {links(act)}, and no others")


def links(partition: Mapping[str, Any]) -> str:
    """Names the links of a partition."""
    one, other = (shown({Peer(peer) for peer in partition[side]}) for side in ("from", "to"))
    return f"from {one} to {other}" if partition["one_way"] else f"between {one} and {other}"


def _fold_idle(lines: Iterable[_Line], path: Sequence[Event]) -> Iterator[_Line]:
    """Joins consecutive timers that neither send nor report anything."""

    def is_idle(line: _Line) -> bool:
        event = path[line.events[0]] if line.shape else {}
        has_effect = any(event.get(it) for it in ("sent", "told", "surprise"))
        return event.get("what") == "timer" and not has_effect

    for are_idle, group in itertools.groupby(lines, is_idle):
        same = list(group)
        if not are_idle or len(same) < _MIN_IDLE:
            yield from same
            continue
        events = range(same[0].events.start, same[-1].events.stop)
        counts = Counter(path[it]["peer"] for it in events)
        each = ", ".join(f"{count} at p{peer}" for peer, count in sorted(counts.items()))
        yield _Line(events, f"idle timers fire: {each}", _net_changes(path, events), "idle")


def _fold_rounds(lines: list[_Line], path: Sequence[Event]) -> Iterator[_Line]:
    """Of many rounds with the same shape, keeps the first and the last."""
    start = 0
    while start < len(lines):
        size, rounds = _rounds(lines, start)
        if rounds == 1:
            yield lines[start]
        else:
            first, last = lines[start : start + size], lines[start + (rounds - 1) * size :][:size]
            like = range(first[0].events.start, first[-1].events.stop)
            events = range(like.stop, last[0].events.start)
            what = f"{rounds - 2} more rounds like {_numbers(like)}"
            yield from (*first, _Line(events, what, _net_changes(path, events)), *last)
        start += size * rounds


def _rounds(lines: list[_Line], start: int) -> tuple[int, int]:
    """Returns the lines in a round that repeats from `start` on, and the number of rounds."""
    for size in range(1, _MAX_ROUND + 1):
        end = start + size
        while end < len(lines) and lines[end].shape and lines[end].shape == lines[end - size].shape:
            end += 1
        rounds = (end - start) // size
        if rounds >= _MIN_ROUNDS and rounds * size >= _MIN_REPEATED:
            return size, rounds
    return 1, 1


def _net_changes(path: Sequence[Event], events: range) -> str:
    changes: dict[tuple[int, str], tuple[Any, Any]] = {}
    for event in path[events.start : events.stop]:
        for name, old, new in event["changed"]:
            key = event["peer"], name
            changes[key] = changes.get(key, (old,))[0], new
    texts = {key: (shown(old), shown(new)) for key, (old, new) in sorted(changes.items())}
    return ", ".join(
        f"p{peer}.{name} {old} -> {new}" for (peer, name), (old, new) in texts.items() if old != new
    )


def _what(event: Event, is_down: bool) -> str:
    peer, value = f"p{event['peer']}", shown(event["value"])
    match event["what"]:
        case "start":
            return f"{peer} comes up"
        case "crash":
            return f"{peer} crashes"
        case "ask" if is_down:
            return f"{peer} misses the request {value}: it is down"
        case "ask":
            return f"{peer} gets the request {value}"
        case "timer":
            return f"{peer}'s timer {value} fires"
        case "unreachable" if is_down:
            return f"{peer} misses that p{event['from']} is unreachable: it is down"
        case "unreachable":
            return f"{peer} learns that p{event['from']} is unreachable"
        case "cut_off":
            return f"{value} from p{event['from']} to {peer} is lost with its sender"
        case _ if event["surprise"] in ("lost", "partition"):
            return f"{value} from p{event['from']} to {peer} is lost"
        case _ if is_down:
            return f"{value} from p{event['from']} is lost: {peer} is down"
        case _:
            return f"{peer} gets {value} from p{event['from']}"


def _does(event: Event) -> str:
    sent = [f"sends {shown(message)} to p{to}" for to, message in event["sent"]]
    told = [f"reports {shown(event)}" for event in event["told"]]
    changed = [f"{name} {shown(old)} -> {shown(new)}" for name, old, new in event["changed"]]
    return ", ".join(sent + told + changed)


def beginning(text: str) -> str:
    """Cuts a message's text after two words, which name its kind."""
    return re.findall(r"^(?:[\W\d]*[^\W\d]+){0,2}", text)[0]


def shown(value: Any) -> str:
    """Returns `repr(value)` without addresses and with sorted sets, as in every process."""
    return re.sub(r" at 0x[0-9a-fA-F]+>", ">", _sorted(value, 16))


def _sorted(value: Any, depth: int) -> str:
    text = repr(value)
    if "{" not in text or depth == 0:
        return text
    if type(value) in (set, frozenset):
        # Shorter first, so that p2 comes before p10.
        members = ", ".join(sorted(sorted(_sorted(it, depth - 1) for it in value), key=len))
        return f"{{{members}}}" if type(value) is set else f"frozenset({{{members}}})"
    if isinstance(value, dict):
        value = [*value, *value.values()]
    is_sequence = isinstance(value, list | tuple | deque)
    parts = value if is_sequence else getattr(value, "__dict__", {}).values()
    # The text of one part may contain that of a shorter one.
    for part in sorted(parts, key=lambda it: -len(repr(it))):
        # Following references that are not printed, as in a cycle, would take exponential time.
        if "{" in (printed := repr(part)) and printed in text:
            text = text.replace(printed, _sorted(part, depth - 1))
    return text
