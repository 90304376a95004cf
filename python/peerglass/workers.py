"""Where work is done, if not here: in other processes, on Dask or on Ray.

Each piece of work crosses as bytes, with the message classes that it needs: classes of a notebook
are nowhere else.
"""

from __future__ import annotations

import importlib
import os
import subprocess
import sys
import traceback
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor, as_completed
from contextlib import contextmanager
from typing import Any

from peerglass._native import PeerglassError
from peerglass.protocol import MESSAGES

Submit = Callable[[Callable[[bytes], Any], bytes], "Future[Any]"]

SPREAD = 4
"""Pieces for each worker: whoever is done early takes one more."""

MANY = 64
"""Pieces for workers who do not say how many they are."""


@contextmanager
def on(workers: Any) -> Iterator[tuple[Submit, int]]:
    """A way to hand work to `workers`, and into how many pieces it is best cut.

    They are a number of processes here, a `distributed.Client`, the module `ray`, or any
    `concurrent.futures.Executor`.
    """
    if isinstance(workers, int) and workers > 0:
        with _processes(workers) as submit:
            yield submit, workers * SPREAD
    elif isinstance(workers, Executor):
        yield workers.submit, MANY
    elif hasattr(workers, "get_executor"):
        yield workers.get_executor(pure=False).submit, MANY
    elif getattr(workers, "__name__", "") == "ray":
        yield lambda work, job: workers.remote(work).remote(job).future(), MANY
    else:
        raise PeerglassError(
            f"{workers!r} are no workers: give a number of processes, a distributed.Client, the "
            "module ray, or an Executor of concurrent.futures"
        )


def scatter(
    submit: Submit, work: Callable[..., Any], pieces: Sequence[tuple[Any, ...]]
) -> Iterator[tuple[int, Any]]:
    """Calls `work` with each of `pieces`; gives what comes of it as it comes, with its number."""
    # The registry holds every message class of this process. One that the work refers to is
    # pickled with it, so an unrelated one that cannot be pickled must not stop it.
    messages = {name: cls for name, cls in MESSAGES.items() if _can_pickle(cls)}
    jobs = [_pickle().dumps((messages, work, piece)) for piece in pieces]
    futures = {submit(call, job): number for number, job in enumerate(jobs)}
    try:
        for future in as_completed(futures):
            yield futures[future], future.result()
    finally:
        for future in futures:
            future.cancel()


def call(job: bytes) -> Any:
    """Does a piece of work that crossed as bytes."""
    messages, work, arguments = _pickle().loads(job)
    MESSAGES.update(messages)
    return work(*arguments)


@contextmanager
def _processes(count: int) -> Iterator[Submit]:
    """Processes of this machine, each for one piece of work. They end with whoever waits."""
    running: set[subprocess.Popen[bytes]] = set()

    def work_apart(_: Callable[[bytes], Any], job: bytes) -> Any:
        path = os.pathsep.join(filter(None, sys.path))
        process = subprocess.Popen(
            [sys.executable, "-c", "from peerglass.workers import serve; serve()"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env={**os.environ, "PYTHONPATH": path},
            # Ctrl-C is for us alone, and we end them.
            start_new_session=True,
        )
        running.add(process)
        answer, _none = process.communicate(job)
        running.discard(process)
        if process.returncode != 0:
            raise PeerglassError(f"a process that worked for us ended with {process.returncode}")
        is_done, outcome = _pickle().loads(answer)
        if is_done:
            return outcome
        raise outcome

    with ThreadPoolExecutor(count) as threads:
        try:
            yield lambda work, job: threads.submit(work_apart, work, job)
        finally:
            threads.shutdown(wait=False, cancel_futures=True)
            for process in list(running):
                process.kill()


def serve() -> None:
    """Does one piece of work that comes by standard input, and answers by standard output."""
    with os.fdopen(os.dup(1), "wb") as out:
        # What handlers print is for people.
        os.dup2(2, 1)
        try:
            answer = _pickle().dumps((True, call(sys.stdin.buffer.read())))
        except Exception as why:
            why.add_note("in another process:\n" + "".join(traceback.format_exception(why)))
            try:
                answer = _pickle().dumps((False, why))
            except Exception:
                answer = _pickle().dumps((False, PeerglassError("\n".join(why.__notes__))))
        out.write(answer)


def _can_pickle(value: Any) -> bool:
    dumps = _pickle().dumps
    try:
        dumps(value)
    except Exception:
        return False
    return True


def _pickle() -> Any:
    """Plain pickle knows classes by their place only, and a notebook's have none elsewhere."""
    try:
        return importlib.import_module("cloudpickle")
    except ImportError as why:
        raise PeerglassError("workers need cloudpickle: pip install cloudpickle") from why
