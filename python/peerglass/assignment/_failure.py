"""Explains to a student why a test failed."""

from __future__ import annotations

import linecache
import traceback
from collections.abc import Iterable
from pathlib import Path
from types import FrameType
from typing import Any

from peerglass._native import BARE_ASSERTION, PeerglassError
from peerglass._outcome import Violation
from peerglass._search.classes import LACKS_COPIES
from peerglass.assignment import _imports
from peerglass.assignment._causes import Cause, Failure
from peerglass.assignment._limits import too_large
from peerglass.found import Found
from peerglass.protocol import InvariantViolated

EXPLANATION = "__peerglass_explanation__"
"""The attribute of an exception that holds what the solution's process said about it."""

Namespace = dict[str, Any]
"""The globals of a solution. They identify its frames, in a file and in a notebook alike."""

_FEWER_STATES = (
    "Every message and every value in `self` multiplies the states that the model checker visits: "
    "send only what is needed, and keep no history or statistics."
)


class FatalError(BaseException):
    """The solution cannot continue. Not an `Exception`, so that tests do not catch it."""

    def __init__(self, says: str = "", cause: Cause = Cause.OTHER) -> None:
        super().__init__(says)
        self.failure = Failure(says, cause)


def of_solution(why: BaseException, solution: Namespace) -> str:
    """Explains an exception that came out of a solution."""
    where = _where(traceback.walk_tb(why.__traceback__), solution)
    if isinstance(why, MemoryError):
        return too_large().says + where
    is_misencoded = "null bytes" in str(why) or "'utf-8' codec" in str(why)
    if isinstance(why, SyntaxError | ValueError) and is_misencoded and not where:
        return "Python cannot read the solution's encoding: save the file as UTF-8"
    if isinstance(why, SyntaxError) and not where:
        return f"Python cannot read line {why.lineno} of the solution: {why.msg}"
    if isinstance(why, PeerglassError | AttributeError) and not where:
        return str(why)
    if isinstance(why, ModuleNotFoundError) and why.name:
        where += f"\nthe grader has no module `{why.name}`: {_imports.REMEDY}"
    return f"the solution raised {type(why).__name__}: {why}{where}"


def of_test(why: BaseException, solution: Namespace, task: Path) -> Failure:
    """Explains an exception that ended a test."""
    frames = traceback.extract_tb(why.__traceback__)
    own = [frame for frame in frames if Path(frame.filename).is_relative_to(task)]
    line, place = "", ""
    if own:
        line, place = own[-1].line or "", f"{Path(own[-1].filename).name}, line {own[-1].lineno}"
    cause = Cause.OTHER
    if explanation := getattr(why, EXPLANATION, ""):
        says = explanation
    elif _where(traceback.walk_tb(why.__traceback__), solution):
        says = of_solution(why, solution)
    elif isinstance(why, AssertionError):
        says = str(why) or f"assertion failed: {line.removeprefix('assert ')}"
        cause = _of_assertion(why) if str(why) else Cause.BARE_TEST
    elif isinstance(why, PeerglassError | ImportError):
        says = str(why).removesuffix(" (unknown location)")
    else:
        says = f"the test raised {type(why).__name__}: {why}"
        says += f"\nin {place}: {line}" if own else ""
    says += "".join(f"\n{note}" for note in getattr(why, "__notes__", ()))
    if vars(why).get(LACKS_COPIES):
        cause = Cause.UNCOPYABLE_STATE
    return Failure(says, cause, f"{type(why).__name__} in {place}")


def _of_assertion(why: AssertionError) -> Cause:
    """Returns the cause that the simulation or the search behind a failed assertion gives."""
    frames = [frame for frame, _ in traceback.walk_tb(why.__traceback__)]
    variables = [it for frame in frames[-1:] for it in frame.f_locals.values()]
    # A test may have formatted a result into its message, and may hold others too.
    candidates: list[Any] = [why, why.__context__, *why.args, *variables]
    for it in candidates:
        if issubclass(type(it), InvariantViolated):
            return Cause.BARE_INVARIANT if _is_bare(it._violation) else Cause.OTHER
        if type(it) is Found and it and (it.broken or str(it)) in str(why):
            if (result := it._result).finding:
                bare = Cause.BARE_SEARCH if it in why.args else Cause.BARE_INVARIANT
                return bare if _is_bare(result.finding.violation) else Cause.OTHER
            is_at_limit = result.at_state_limit and not result.replays
            return Cause.STATE_LIMIT if is_at_limit else Cause.INCOMPLETE_SEARCH
    return Cause.OTHER


def _is_bare(violation: Violation | None) -> bool:
    return violation is not None and violation.found == BARE_ASSERTION


def with_values(bare: str, cause: Cause, rewritten: str) -> str:
    """Returns the explanation that pytest's rewriting gave, after the assertion's source."""
    first, _, events = bare.partition("\n")
    if cause is Cause.BARE_SEARCH:  # pytest abbreviates a message that is no string.
        return "\n".join([*rewritten.splitlines()[:1], events])
    return f"{first}\n{rewritten}" if cause is Cause.BARE_TEST else rewritten


def at_limit(failure: Failure, frame: FrameType | None, solution: Namespace) -> Failure:
    """Adds the place to the explanation of a limit that interrupted `frame`."""
    stack = reversed(list(traceback.walk_stack(frame))) if frame else ()
    return failure._replace(says=failure.says + _where(stack, solution))


def undecided(cause: Cause) -> str | None:
    """Returns the cause and the remedy if a test failed without finding a wrong result.

    The texts are fixed, because an explanation may hold the inputs of a hidden test.
    """
    if cause is Cause.TIMED_OUT:
        return "The test ran out of time. Look for an endless loop, or a handler that waits."
    if cause is Cause.OVERWORKED:
        return (
            "The test needed too many handler calls. Look for messages or timers that never stop. "
            + _FEWER_STATES
        )
    if cause is Cause.STATE_LIMIT:
        return f"The model checker reached its state limit. {_FEWER_STATES}"
    if cause is Cause.INCOMPLETE_SEARCH:
        return (
            "The model checker could not cover every run. Keep all state in `self`, iterate over "
            "sets with `sorted`, use no clock and no random values (`cx.now`, `cx.random`, `time`, "
            "`random`, `uuid`), use `None` or an enum as a marker instead of `object()`, store no "
            "lambda or helper's method that changes state, and make sure that messages and timers "
            "stop."
        )
    if cause is Cause.UNCOPYABLE_STATE:
        return (
            "The model checker cannot copy a peer's state. Keep only data in `self`: no `cx`, "
            "open file, lock, thread-safe queue or bound method, and no mutable object in two "
            "places."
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
