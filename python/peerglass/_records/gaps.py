"""What a run's records cannot tell, and why.

A view of records that were never written would be empty, as if nothing had happened. Each function
here returns the cause and the remedy for such a view, or `None` if the run can give it.

| `capture` | lacks |
|---|---|
| `off` | all records |
| `operations` | messages and timers |
| `summary` | steps, peer state and contents |

A real node records everything, but only its own end of each message.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from peerglass.units import seconds

MESSAGES, STEPS = "operations", "summary"
"""What a view needs, by the capture level that lacks it."""

_LACKS = {
    "off": "no records",
    MESSAGES: "no messages or timers",
    STEPS: "no steps, contacts, peer state or contents",
}
_KINDS = {MESSAGES: {"sent", "received", "dropped", "timer"}, STEPS: {"step"}}
_COLUMNS = {
    MESSAGES: r"(?<![\w.])(?:from|to|size|bytes)\s*(?:[=!<>]|in\b)",
    STEPS: r"\bfields\.|(?<![\w.])operation\b|\bproto\s*==\s*state\b",
}
_KIND = r"(?<![\w.])kind\s*(?:==\s*\"?(\w+)|in\s*\{([^}]*)\})"

_FORMATS = {
    **dict.fromkeys(("mermaid", "mermaid:parts", "pcapng", "shiviz"), (MESSAGES,)),
    **dict.fromkeys(("chrome", "otlp"), (MESSAGES, STEPS)),
    **dict.fromkeys(("vega:messages", "vega:latency"), (MESSAGES,)),
    "vega:hops": (STEPS,),
}

ONE_END = (
    "a real node records only itself, so this run lacks the other peers and the fate of the "
    "messages that it sent: record each node, and join the runs with `peerglass merge`"
)

NO_DOWNLOADS = (
    "this run has no downloads: give the scenario a `content` with `fetchers`, or a `workload` of "
    "the kind `fetch`. `run.history` has the results of `asks`"
)
NO_LOOKUPS = (
    "the scenario asked for no lookups: give it a `workload` of the kind `lookup` or `find`. "
    "`run.operations` has those that peers begin themselves"
)


def uncaptured(capture: str, *needs: str) -> str | None:
    """Explains what a view lacks that needs records, and among them `MESSAGES` or `STEPS`."""
    if capture != "off" and capture not in needs:
        return None
    return (
        f'this run has {_LACKS[capture]}, because it was recorded with capture="{capture}": '
        'simulate it with capture="full"'
    )


def of_filter(capture: str, condition: str | None, *, is_empty: bool) -> str | None:
    """Explains a filter that asks for what was not captured, or may be empty for that reason."""
    if capture not in _KINDS or not condition:
        return uncaptured(capture)
    # What a filter excludes, it does not need.
    wanted = re.sub(rf"(?:!|\bnot\b)\s*(?:\([^()]*\)|{_KIND})", "", condition)
    is_named = _kinds(wanted) & _KINDS[capture] or re.search(_COLUMNS[capture], wanted)
    if is_named or (is_empty and not all(map(_kinds, _alternatives(wanted)))):
        return uncaptured(capture, capture)
    return None


def _kinds(condition: str) -> set[str]:
    return set(re.findall(r"\w+", " ".join(map("".join, re.findall(_KIND, condition)))))


def _alternatives(condition: str) -> list[str]:
    """Splits a filter at each `or`, except within parentheses that name no kind."""
    outer = re.sub(r"\([^()]*\)", lambda it: it[0] if _kinds(it[0]) else "", condition)
    return re.split(r"\|\||\bor\b", outer)


def of_format(capture: str, format: str, *, is_real: bool) -> str | None:
    """Explains an export or a chart that the records cannot fill."""
    is_global = format in ("vega:latency", "vega:alive")
    one_end = ONE_END if is_real and is_global else None
    return uncaptured(capture, *_FORMATS.get(format, ())) or one_end


def of_empty_picture(what: str, condition: str | None) -> str:
    """Explains a chart or diagram of `what` that is empty although its records were captured."""
    absent = {
        "hops": "no lookup ended with a field `hops`",
        "latency": "no message arrived",
        "alive": "no peer started",
        "progress": "no download started",
        "completion": "no measured download started",
        "transfers": "no block reached a download",
    }.get(what, "no message was sent")
    if condition:
        return (
            f"the picture is empty, because {absent} that matches `{condition}`: widen the filter"
        )
    return f"the picture is empty, because {absent}: `run.records` shows what happened"


def of_times(condition: str, origin: float) -> str | None:
    """Explains a filter that takes a real node's times, which start at `origin`, to start at 0."""
    if not origin:
        return None
    times = re.findall(r"\btime\s*(?:[<>=!]=?|in)\W*([\d.]+\s*(?:[num]?s|min|h))\b", condition)
    if not any(0 < seconds(time) < origin / 2 for time in times):
        return None
    return (
        f"`time` in `{condition}` counts from the Unix epoch, because this is a real node's run: "
        f"add {origin:.3f}s, the time of its first record"
    )


def of_files(manifest: Mapping[str, Any], records: int) -> str | None:
    """Explains a stored run that has only some of its records."""
    if (missing := manifest.get("records", 0) - records) > 0:
        return f"{missing:,} of its records are missing: copy the folder again, with all its files"
    if window := manifest.get("partial"):
        return f"only `{window}` was recorded: record the whole run to count or plot the rest"
    if manifest.get("state") == "running":
        return "it is still being recorded, or was killed: open it again for any later records"
    return None


def of_summary(summary: Mapping[str, Any], *, is_real: bool) -> str | None:
    """Explains a summary that is absent, or whose `watched` describes contacts that none had."""
    if not summary:
        why = "a real node" if is_real else "a counterexample, or an unfinished simulation,"
        return f"this run has no summary, because {why} writes none: use `run.count(…)`"
    watched = summary.get("watched") or {}
    if "lonely" in watched and watched.get("first_contact") is None:
        return (
            f'`summary["watched"]` counts every peer as lonely, because {no_contacts(summary)}. '
            'To measure only the load, pass watch={"contacts": False}'
        )
    return None


def no_contacts(summary: Mapping[str, Any]) -> str:
    """Explains a simulation in which no peer ever had a contact."""
    protocol = summary.get("protocol", "files" if summary else "python")
    if protocol == "python":
        return (
            "no peer declared a contact: mark a method that returns the peers that it knows with "
            "@pg.contacts, or pass graph=…"
        )
    return f"no peer of `{protocol}` recorded a contact: `run.messages` shows who sent to whom"
