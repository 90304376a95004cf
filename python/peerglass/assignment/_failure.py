"""Explains to a student why a test failed."""

from __future__ import annotations

import linecache
import traceback
from collections.abc import Iterable
from pathlib import Path
from types import FrameType
from typing import Any

from peerglass import _raised
from peerglass._native import BARE_ASSERTION, PeerglassError
from peerglass.assignment._limits import OVERWORKED, TIMED_OUT, too_large
from peerglass.found import Found

EXPLANATION = "__peerglass_explanation__"
"""The attribute of an exception that holds what the solution's process said about it."""

_BARE = "assertion failed: "
"""How the explanation of an `assert` without a message begins."""

_INCOMPLETE, _STATE_LIMIT = "the search is undecided", "the search reached its state limit"
_NO_COPY = "the search cannot copy a state"
"""The line that is put before the report of such a search, whose own wording may change."""

Namespace = dict[str, Any]
"""The globals of a solution. They identify its frames, in a file and in a notebook alike."""

_FEWER_STATES = (
    "Every message and every value in `self` multiplies the states that the model checker visits: "
    "send only what is needed, and keep no history or statistics."
)


class FatalError(BaseException):
    """The solution cannot continue. Not an `Exception`, so that tests do not catch it."""


def of_solution(why: BaseException, solution: Namespace) -> str:
    """Explains an exception that came out of a solution."""
    where = _where(traceback.walk_tb(why.__traceback__), solution)
    if isinstance(why, MemoryError):
        return too_large() + where
    is_misencoded = "null bytes" in str(why) or "'utf-8' codec" in str(why)
    if isinstance(why, SyntaxError | ValueError) and is_misencoded and not where:
        return "Python cannot read the solution's encoding: save the file as UTF-8"
    if isinstance(why, SyntaxError) and not where:
        return f"Python cannot read line {why.lineno} of the solution: {why.msg}"
    if isinstance(why, PeerglassError | AttributeError) and not where:
        return str(why)
    return f"the solution raised {type(why).__name__}: {why}{where}"


def of_test(why: BaseException, solution: Namespace, task: Path) -> tuple[str, str]:
    """Explains an exception that ended a test. Also returns a key that equal failures share."""
    frames = traceback.extract_tb(why.__traceback__)
    own = [frame for frame in frames if Path(frame.filename).is_relative_to(task)]
    line, place = "", ""
    if own:
        line, place = own[-1].line or "", f"{Path(own[-1].filename).name}, line {own[-1].lineno}"
    if explanation := getattr(why, EXPLANATION, ""):
        says = explanation
    elif _where(traceback.walk_tb(why.__traceback__), solution):
        says = of_solution(why, solution)
    elif isinstance(why, AssertionError):
        says = _about_search(why) + (str(why) or f"{_BARE}{line.removeprefix('assert ')}")
    elif isinstance(why, PeerglassError | ImportError):
        says = str(why).removesuffix(" (unknown location)")
    else:
        says = f"the test raised {type(why).__name__}: {why}"
        says += f"\nin {place}: {line}" if own else ""
    if _raised.circumstances(why).lacks_copies:
        says = f"{_NO_COPY}\n{says}"
    notes = "".join(f"\n{note}" for note in getattr(why, "__notes__", ()))
    return says + notes, f"{type(why).__name__} in {place}"


def _about_search(why: AssertionError) -> str:
    """Returns a first line if the message is the report of a search that decided nothing."""
    frames = [frame for frame, _ in traceback.walk_tb(why.__traceback__)]
    # A test may have formatted the report into its message.
    for found in (*why.args, *(it for frame in frames[-1:] for it in frame.f_locals.values())):
        if type(found) is not Found or found.broken is not None or found.reached:
            continue
        if found and str(found) in str(why):
            return f"{_STATE_LIMIT if found._answer.get('at_state_limit') else _INCOMPLETE}\n"
    return ""


def is_bare(says: str) -> bool:
    """Returns whether a test or a law failed at an `assert` without a message."""
    return says.startswith(_BARE) or f"{BARE_ASSERTION}\n" in f"{says}\n"


def with_values(bare: str, rewritten: str) -> str:
    """Returns the explanation that pytest's rewriting gave, after the assertion's source."""
    first = bare.partition("\n")[0]
    return f"{first}\n{rewritten}" if first.startswith(_BARE) else rewritten


def at_limit(says: str, frame: FrameType | None, solution: Namespace) -> str:
    """Adds the place to the explanation of a limit that interrupted `frame`."""
    stack = reversed(list(traceback.walk_stack(frame))) if frame else ()
    return says + _where(stack, solution)


def undecided(says: str) -> str | None:
    """Returns the cause and the remedy if a test failed without finding a wrong result.

    The texts are fixed, because `says` may hold the inputs of a hidden test.
    """
    first = says.partition("\n")[0]
    if first.startswith(TIMED_OUT):
        return "The test ran out of time. Look for an endless loop, or a handler that waits."
    if first.startswith(OVERWORKED):
        return (
            "The test needed too many handler calls. Look for messages or timers that never stop. "
            + _FEWER_STATES
        )
    if first == _STATE_LIMIT:
        return f"The model checker reached its state limit. {_FEWER_STATES}"
    if first == _INCOMPLETE:
        return (
            "The model checker could not cover every run. Keep all state in `self`, iterate over "
            "sets with `sorted`, use no clock and no random values (`cx.now`, `cx.random`, `time`, "
            "`random`, `uuid`), and make sure that messages and timers stop."
        )
    if first == _NO_COPY:
        return (
            "The model checker cannot copy a peer's state. Keep only data in `self`: no `cx`, "
            "lock, thread-safe queue or bound method, and no mutable object in two places."
        )
    return None


def printable(text: str) -> str:
    """Escapes control characters, with which a solution could redraw the teacher's terminal."""
    return "".join(
        char if char.isprintable() or char in "\n\t" else ascii(char)[1:-1] for char in text
    )


def _where(stack: Iterable[tuple[FrameType, int]], solution: Namespace) -> str:
    """Returns the innermost place in the solution, with its source line."""
    own = [(frame.f_code, number) for frame, number in stack if frame.f_globals is solution]
    if not own:
        return ""
    code, number = own[-1]
    # An instruction such as the jump of a loop may have no line.
    number = number or code.co_firstlineno
    return (
        f"\nin {code.co_name}, line {number}: {linecache.getline(code.co_filename, number).strip()}"
    )
