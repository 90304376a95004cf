"""Answers the buttons of a page. playground/worker.js passes requests and replies as JSON.

A request has `do` (`preview`, `run`, `check`, `live`, `sandbox` or `test`), the page's `files`, and
optionally a `demo` or a `bug`, a `seed`, and the names of the `edited` files. A reply has a
`verdict`, a one-line `summary`, the full `text` and what was `printed`. It may have a `replay`, the
`place` of an error, a `label` in place of the verdict's, and new `demos` and `bugs`.
"""

from __future__ import annotations

import io
import json
import traceback
from collections.abc import Callable, Sequence
from contextlib import closing, redirect_stderr, redirect_stdout
from dataclasses import replace
from types import FrameType
from typing import Any, NoReturn

from peerglass._native import PeerglassError, headline
from peerglass._outcome import Violation
from peerglass.course import Module, Report
from peerglass.course._search import Script
from peerglass.course.lessons._story import listed
from peerglass.live import Session
from peerglass.playground._cells import Cells, display
from peerglass.playground._sources import File, Places, Sources
from peerglass.protocol import InvariantViolated

Reply = dict[str, Any]

_MAX_PRINTED = 20_000

_LIVE = "The scenario runs as scripted, and you can interfere. Press Play, or click a peer."
_SANDBOX = "No scripted faults or end; scripted requests still come. Click a peer, act, and Play."
_UNJUDGED = "A sandbox does not judge “eventually” invariants."


class Worker:
    """Keeps the code of the last request loaded, because a live session goes on running it."""

    def __init__(self) -> None:
        self._sources: Sources | None = None
        self._session: _Session | None = None
        self._cells = Cells()
        self._printed = _Printed()
        self._summary = ""

    def answer(self, text: str) -> str:
        """Carries out a request. Only a `MemoryError` is raised, since it needs a new worker."""
        request = json.loads(text)
        self.close()
        sources = self._sources = Sources([File(**file) for file in request["files"]])
        return self._reply(lambda: self._carry_out(request, sources), sources)

    def cell(self, text: str) -> str:
        """Runs a chapter's cell, given its `name`, its `source` and the names of those `above`.

        If the request `shows` the value, the reply has the fields of `_cells.display`, and with
        a replay its `still` picture for print.
        """
        request = json.loads(text)

        def run() -> Reply:
            value = self._cells.run(request["name"], request["source"], request["above"])
            shown = display(value) if request["shows"] else {}
            if "replay" in shown:
                shown |= {"replay": shown["replay"]._document, "still": shown["replay"].still().svg}
            return {"verdict": "done", "summary": "Done."} | shown

        return self._reply(run, self._cells)

    def steer(self, text: str) -> str:
        """Passes a request of the player to its session.

        The page shows `failure` and `printed`, and a sandbox's `summary` when it has changed.
        """
        assert self._session is not None and self._sources is not None
        printed, before = self._printed, self._printed.tell()
        with redirect_stdout(printed), redirect_stderr(printed):
            reply = json.loads(self._session.answer(text))
        if (why := self._session.raised) and self._sources.place_of(why):
            reply["failure"] = _of_error(why, self._sources) | {"printed": printed.getvalue()}
        elif printed.tell() > before:
            reply["printed"] = printed.getvalue()
        # The first line says what a sandbox is, so it stays until the reader has done something.
        is_due = self._session.lists_requests and self._session.simulation.now > 0
        if is_due and (summary := self._session.progress()) != self._summary:
            reply["summary"] = self._summary = summary
        return json.dumps(reply)

    def sample(self, frame: FrameType) -> str:
        """Returns the output and the editable line that is running, to be shown after Stop."""
        place = (self._sources or self._cells).place_in(traceback.walk_stack(frame))
        sample: Reply = {"place": place} if place else {}
        return json.dumps(sample | {"printed": self._printed.getvalue()})

    def close(self) -> None:
        """Ends the live session, and unloads the code."""
        if self._sources is not None:
            self._sources.close()
        self._sources = self._session = None

    def _reply(self, work: Callable[[], Reply], places: Places) -> str:
        printed = self._printed = _Printed()
        with redirect_stdout(printed), redirect_stderr(printed):
            try:
                reply = work()
            except MemoryError:
                raise
            except BaseException as why:
                reply = _of_error(why, places)
        return json.dumps(reply | {"printed": places.named(printed.getvalue())})

    def _carry_out(self, request: dict[str, Any], sources: Sources) -> Reply:
        if request["do"] == "test":
            # Only the pages of assignments download pytest.
            from peerglass.playground import _tests

            return _tests.run(sources)
        module = sources.course_module()
        demos, bugs = ([it.name for it in options] for options in (module.demos, module.bugs))
        # An edit may have renamed the chosen one. The page then selects the first, as this does.
        demo = request.get("demo") if request.get("demo") in demos else None
        bug = request.get("bug") if request.get("bug") in bugs else None
        changes: dict[str, Any] = {"seed": int(request["seed"])} if request.get("seed") else {}
        if request["do"] in ("live", "sandbox"):
            is_sandbox = request["do"] == "sandbox"
            self._session = _Session.of_module(module, demo, bug, sandbox=is_sandbox, **changes)
            self._session.edits = sources.as_python(request.get("edited", ()))
            script = Script(module._shown(demo, bug).scenario)
            self._session.lists_requests = is_sandbox and script._has_operations()
            self._summary = _SANDBOX if is_sandbox else _LIVE
            reply = {"verdict": "live", "summary": self._summary, "text": ""}
            if is_sandbox:
                reply |= {"label": "Sandbox", "text": _UNJUDGED}
            reply |= {"replay": self._session.document()}
        elif bug is not None:
            reply = _of_report(module.run_bug(bug, **changes))
        else:
            reply = _of_report(_demonstrate(module, request["do"], demo, changes))
        return reply | {"demos": demos, "bugs": bugs}


def preview(files: Sequence[File], demo: str) -> tuple[Reply, str] | None:
    """Returns the reply to `preview` and its picture as SVG, if the module has a replay."""
    printed = _Printed()
    with closing(Sources(files)) as sources, redirect_stdout(printed), redirect_stderr(printed):
        try:
            report = _demonstrate(sources.course_module(), "preview", demo, {})
            reply, picture = _of_report(report), report.replay().still().svg
        except Exception:
            # The page then runs the module itself, and marks the line of the error.
            return None
    return reply | {"printed": printed.getvalue()}, picture


def refuse_input(prompt: object = "") -> NoReturn:
    """Replaces `input`, which in a worker fails with a bare I/O error."""
    raise PeerglassError(
        "`input` and `breakpoint` need a terminal: put values into the code, and use `print`"
    )


def _demonstrate(module: Module, action: str, demo: str | None, changes: dict[str, Any]) -> Report:
    if action == "check":
        # A seed would reduce each search over many seeds to one run.
        return module.check(demo)
    if action == "preview":
        # Some figures take hundreds of further runs.
        module = replace(module, demos=[replace(it, figures=None) for it in module.demos])
    return module.run(demo, **changes)


def _of_error(why: BaseException, places: Places) -> Reply:
    message = why.msg if isinstance(why, SyntaxError) else str(why).partition("\n")[0]
    if isinstance(why, ModuleNotFoundError):
        message += ". A page has only its own files, Peerglass and most of the standard library"
    return {
        "verdict": "error",
        "summary": f"{type(why).__name__}: {message}".removesuffix(": "),
        "text": places.explain(why),
        "place": places.place_of(why),
    }


def _of_report(report: Report) -> Reply:
    if report.violation is not None:
        summary = _headline(report)
    elif report.gaps:
        summary = report.gaps[0]
    else:
        summary = f"in {len(report._parts)} searches" if report._parts else f"in {report.covered}"
    reply = {"verdict": report.verdict, "summary": " ".join(summary.split()), "text": str(report)}
    try:
        return reply if report.run is None else reply | {"replay": report.replay()._document}
    except PeerglassError as why:
        # The verdict also stands for a run that is too large to replay.
        return reply | {"text": f"{report}\n\n{why}"}


def _headline(report: Report) -> str:
    """Returns the finding, and then the invariant: the page cuts off a long line."""
    if not isinstance(parts := report._violation, Violation):
        return str(report.found.broken if report.found else report.violation)
    return f"{headline(parts.found)} (invariant `{parts.invariant}`)"


class _Session(Session):
    """Also keeps the exception of the last request, for its line, and the reader's edits."""

    raised: Exception | None = None
    edits: str = ""
    lists_requests: bool = False

    def progress(self) -> str:
        """Says who waits, because in a sandbox no invariant tells of a deadlock."""
        sim = self.simulation
        calls = sim._outcome.calls() if sim._outcome else []
        waiting = sorted({int(call.peer) for call in calls if call.end is None})
        names = [f"p{it}" if sim.peers[it].up else f"p{it} (down)" for it in waiting]
        return f"Requests unanswered at {listed(names)}. {_UNJUDGED}" if names else _SANDBOX

    def python(self) -> str:
        return self.edits + super().python()

    def _carry_out(self, request: dict[str, Any]) -> Reply:
        self.raised = None
        try:
            return super()._carry_out(request)
        except Exception as why:
            self.raised = None if isinstance(why, InvariantViolated) else why
            raise


class _Printed(io.StringIO):
    """Keeps the start of the output: in a search, a `print` in a handler runs very often."""

    def write(self, text: str, /) -> int:
        if (room := _MAX_PRINTED - self.tell()) >= 0:
            super().write(text if len(text) <= room else f"{text[:room]}\n(the rest is left out)")
        return len(text)
