"""Where the caption of an invariant violation belongs."""

from __future__ import annotations

from collections.abc import Mapping

from peerglass.replay import Replay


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
    times = [replay.start, *earlier, *(it["start"] for it in notes if it["kind"] != "violation")]
    times += [it["start"] for it in replay._rows("states").dicts()]
    times += [it["end"] or judged for it in replay._rows("messages").dicts()]
    last = max(times)
    if judged - last > last - replay.start:
        return earlier | {last: stalled or text}
    return {**captions, judged: text}
