"""How the course presents a violation. A deadlock has happened long before it is judged."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from peerglass.replay import Replay


def captioned(
    replay: Replay, captions: Mapping[float, str], text: str, stalled: str | None = None
) -> dict[float, str]:
    """Returns `captions`, and `text` as the last one if the replay has a violation.

    The player's time axis includes every caption, so that of a deadlock starts at the last event,
    as `stalled`.
    """
    judged = _judged(replay)
    if judged is None:
        return dict(captions)
    earlier = {time: it for time, it in captions.items() if time < judged}
    last = stalled_since(replay, earlier)
    return {**captions, judged: text} if last is None else earlier | {last: stalled or text}


def stalled_since(replay: Replay, captions: Iterable[float] = ()) -> float | None:
    """Returns the time of the last event or caption, if a violation is judged long after it."""
    judged = _judged(replay)
    if judged is None:
        return None
    times = [it["start"] for it in replay._rows("notes").dicts() if it["kind"] != "violation"]
    times += [it["start"] for it in replay._rows("states").dicts()]
    times += [it["end"] or judged for it in replay._rows("messages").dicts()]
    last = max([replay.start, *captions, *times])
    return last if judged - last > last - replay.start else None


def _judged(replay: Replay) -> float | None:
    notes = replay._rows("notes").dicts()
    return next((it["start"] for it in notes if it["kind"] == "violation"), None)
