"""What differs on Windows: suggested commands, narrow encodings, files in use, and waiting.

The grader's limits are in `assignment/_limits.py`.
"""

from __future__ import annotations

import codecs
import io
import os
import re
import select
import shlex
import sys
import tempfile
import threading
import time
import weakref
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextlib import suppress
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import TypeVar

T = TypeVar("T")

WINDOWS, MACOS = sys.platform == "win32", sys.platform == "darwin"

_PAUSE = 0.02
"""Seconds between two checks for Ctrl-C, and between two attempts on a file."""

_RETRIES = 100

_SPELLINGS = {
    "→": "->",
    "←": "<-",
    "↔": "<->",
    "≥": ">=",
    "✓": "+",
    "✗": "x",
    "✕": "x",
    "\N{MULTIPLICATION SIGN}": "x",
    "\N{EN DASH}": "-",
    "…": "...",
    "±": "+/-",
    "²": "^2",
    "µ": "u",
    "√": "sqrt ",
    "†": "+",
    "◇": "<>",
    "Δ": "Delta",
    "Σ": "Sum",
    "λ": "lambda",
    "φ": "phi",
    **dict(zip("áãçèéíö", "aaceeio", strict=True)),
}
"""ASCII for the characters in this package's reports."""


def program() -> str:
    """Returns the start of a suggested command. After `pipx install`, `python` lacks peerglass."""
    return "peerglass" if Path(sys.argv[0]).stem == "peerglass" else "python -m peerglass"


def quote(word: str) -> str:
    """Quotes an argument of a suggested command: for PowerShell on Windows, else for `sh`."""
    if not WINDOWS:
        return shlex.quote(word)
    if re.fullmatch(r"--[a-z-]+|[\w./\\][\w./\\:+@-]*", word):
        return word
    # PowerShell takes typographic quotes for plain ones.
    return "'" + re.sub("['\u2018-\u201b]", r"\g<0>\g<0>", word) + "'"


def write_utf8() -> None:
    """Replaces the code page of redirected output with UTF-8, unless the user chose an encoding."""
    if WINDOWS and not os.environ.get("PYTHONIOENCODING"):
        for stream in (sys.stdout, sys.stderr):
            if isinstance(stream, io.TextIOWrapper):
                stream.reconfigure(encoding="utf-8", errors=stream.errors)


def path_argument(text: str) -> Path:
    """Parses a path on the command line. The shells of Windows do not expand `~`."""
    path = Path(text)
    return path.expanduser() if WINDOWS and re.match(r"~($|[/\\])", text) else path


def spell_out(stream: object) -> None:
    """Makes a stream write ASCII for those of `_SPELLINGS` that its encoding lacks.

    Windows encodes redirected output in a code page, in which printing a report would raise.
    Other characters are left to the stream's error handler.
    """
    if not isinstance(stream, io.TextIOWrapper) or stream.closed or stream.encoding == "utf-8":
        return
    otherwise = codecs.lookup_error(stream.errors or "strict")

    def spell(why: UnicodeError) -> tuple[str | bytes, int]:
        if isinstance(why, UnicodeEncodeError):
            why.end = why.start + 1
            if spelling := _SPELLINGS.get(why.object[why.start]):
                return spelling, why.end
        return otherwise(why)

    codecs.register_error(name := f"peerglass-{stream.errors}", spell)
    stream.reconfigure(errors=name)


def temporary_folder(prefix: str = "peerglass-") -> tempfile.TemporaryDirectory[str]:
    """Returns a temporary folder. On Windows, a file in it that is still open stays behind."""
    return tempfile.TemporaryDirectory(prefix=prefix, ignore_cleanup_errors=WINDOWS)


class HeldFolder:
    """A temporary folder that lasts until `cleanup()`, or until nothing refers to it.

    A run is never closed, so the latter is no mistake and issues no `ResourceWarning`.
    """

    def __init__(self) -> None:
        folder = temporary_folder()
        self.name = folder.name
        self.cleanup = weakref.finalize(self, folder.cleanup)


def when_unused(change: Callable[[], T]) -> T:
    """Retries a rename or deletion, which Windows refuses while a virus scanner has the file."""
    for _ in range(_RETRIES if WINDOWS else 0):
        with suppress(PermissionError):
            return change()
        time.sleep(_PAUSE)
    return change()


def result(future: Future[T]) -> T:
    """Waits for a future. On Windows, Ctrl-C does not interrupt a wait for a lock."""
    while WINDOWS and not future.done():
        wait([future], _PAUSE)
    return future.result()


def take(queue: SimpleQueue[T]) -> T:
    """Waits for an item, and notices Ctrl-C as `result` does."""
    while True:
        with suppress(Empty):
            return queue.get(timeout=_PAUSE if WINDOWS else None)


class Input:
    """Standard input with timeouts."""

    def __init__(self) -> None:
        self._chunks: SimpleQueue[bytes] | None = None

    def read(self, timeout: float | None) -> bytes | None:
        """Returns some bytes, which are empty at the end, or `None` after `timeout` seconds."""
        if self._chunks is None:
            try:
                return os.read(0, 1 << 16) if select.select([0], [], [], timeout)[0] else None
            except OSError:
                # Windows selects only on sockets, unless virtual time has replaced `select`.
                self._chunks = _read_in_thread()
        with suppress(Empty):
            return self._chunks.get(timeout=timeout)
        return None


def _read_in_thread() -> SimpleQueue[bytes]:
    # A pending read blocks all other use of the pipe, as by a library that is being loaded.
    chunks, pipe = SimpleQueue[bytes](), os.dup(0)
    with open(os.devnull, "rb") as null:
        os.dup2(null.fileno(), 0)

    def forward() -> None:
        with suppress(OSError):
            while data := os.read(pipe, 1 << 16):
                chunks.put(data)
        chunks.put(b"")

    threading.Thread(target=forward, daemon=True).start()
    return chunks
