"""When a violation has happened, which for a deadlock is long before it is judged."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress

from peerglass._native import PeerglassError
from peerglass.replay import Replay
from peerglass.run import Run

_AT_REST = re.compile(r"(once the run is at rest\n  when +)([\d.]+) s of virtual time.*")


def dated(violation: str, run: Run | None) -> str:
    """Returns the text of a violation. One that is judged at rest gets the last event's time."""
    found = _AT_REST.search(violation)
    if found and run is not None:
        # A run may be too large to replay.
        with suppress(PeerglassError):
            judged = float(found[2])
            if (last := _last_event(run.replay(), judged)) < judged:
                when = f"from the last event, at {last:g} s, until the check at {judged:g} s"
                return violation.replace(found[0], found[1] + when)
    return violation


def captioned(
    replay: Replay, captions: Mapping[float, str], text: str, stalled: str | None = None
) -> dict[float, str]:
    """Returns `captions`, and `text` as the last one if the replay has a violation.

    A deadlock is judged at the end of the run, which may be long after its last event. The player's
    time axis includes every caption, so the last one then starts at that event, as `stalled`.
    """
    notes = replay._rows("notes").dicts()
    judged = next((it["start"] for it in notes if it["kind"] == "violation"), None)
    if judged is None:
        return dict(captions)
    earlier = {time: it for time, it in captions.items() if time < judged}
    last = max([_last_event(replay, judged), *earlier])
    if judged - last > last - replay.start:
        return earlier | {last: stalled or text}
    return {**captions, judged: text}


def _last_event(replay: Replay, judged: float) -> float:
    """Returns the time of the last note, change of state or arrival of a message."""
    times = [it["start"] for it in replay._rows("notes").dicts() if it["kind"] != "violation"]
    times += [it["start"] for it in replay._rows("states").dicts()]
    times += [it["end"] or judged for it in replay._rows("messages").dicts()]
    return max([replay.start, *times])
