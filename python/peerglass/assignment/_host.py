"""The solution's process: it confines itself, runs the student's file and serves the test's calls.

The student's code can take this process over, so the verdict relies on nothing in here.
"""

from __future__ import annotations

import dataclasses
import functools
import importlib.util
import inspect
import json
import os
import random
import sys
from collections.abc import Callable, Collection, Iterable
from contextlib import ExitStack, suppress
from enum import Enum
from pathlib import Path
from types import FrameType, ModuleType
from typing import IO, Any, NoReturn

from peerglass import slips
from peerglass._global_rngs import SearchRngs
from peerglass._native import Peer, PeerglassError, as_field
from peerglass._search import logs, probes
from peerglass.assignment import _entropy, _failure, _limits, _proxies, _sandbox
from peerglass.assignment._causes import Cause, Failure
from peerglass.assignment._channel import Channel
from peerglass.assignment._proxies import Handle
from peerglass.assignment._values import Copied, Encoder, Kept, attributes
from peerglass.protocol import MESSAGES, Protocol

_ONLY_FOR_A_NOTE = suppress(Exception)
"""A snapshot calls `repr` on a solution's globals. If that fails, it must cost no points."""


class Host(Channel):
    """Serves a solution."""

    unpickles = True

    def __init__(
        self, reader: IO[bytes], writer: IO[bytes], shared: Collection[str], file: Path
    ) -> None:
        super().__init__(reader, writer, shared)
        self._file = file
        self._check = functools.cache(slips.refuse)
        self._watches: list[tuple[ExitStack, set[str]]] = []
        self._rngs: SearchRngs | None = None
        self._before_peers: dict[type[Protocol], probes.Snapshot] = {}
        self._unchecked: set[str] = set()
        self.module = ModuleType("solution")
        self._requests = 0
        self._serving: int | None = None

    def perform(self, operation: str, arguments: tuple[Any, ...]) -> Any:
        self._requests += 1
        outer, self._serving = self._serving, self._serving or self._requests
        try:
            result = getattr(self, f"_do_{operation}")(*arguments)
        finally:
            self._serving = outer
        # Comparisons return it, and it has no form of its own.
        return False if result is NotImplemented else result

    def progress(self) -> object:
        """Returns a value that stays the same only during one request of the test."""
        return self._serving or object()

    def _do_load(self) -> tuple[ModuleType, dict[str, type], list[str]]:
        spec = importlib.util.spec_from_file_location("solution", self._file)
        assert spec and spec.loader, "the file ends in .py"
        self.module = sys.modules["solution"] = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(self.module)
        names = vars(self.module)
        classes = {name: kind for name, kind in (MESSAGES | names).items() if self._is_data(kind)}
        return self.module, classes, list(names)

    def _is_data(self, kind: Any) -> bool:
        if not isinstance(kind, type) or kind.__module__ not in {"solution", *self._shared}:
            return False
        return dataclasses.is_dataclass(kind) or issubclass(kind, Enum | tuple)

    def _do_get(self, target: Any, name: str) -> Any:
        if target is self.module and not hasattr(target, name):
            raise AttributeError(f"the solution does not define `{name}`")
        return getattr(target, name)

    def _do_set(self, target: Any, name: str, value: Any) -> None:
        if not isinstance(target, Protocol):
            self._note_changes()
        setattr(target, name, value)

    def _do_attributes(self, target: Any) -> Copied:
        return Copied(vars(target) if isinstance(target, Protocol) else attributes(target))

    def _do_show(self, target: Any) -> str:
        # One string crosses much faster than its parts, and this follows every handler call.
        return json.dumps(target.__peerglass_show__())

    def _do_attach(self, copy: Any) -> int:
        return self.export(copy)

    def _do_describe(self, number: int) -> dict[str, Any]:
        return _proxies.describe(self._exported[number])

    def _do_call(self, function: Any, values: Any, keywords: Any) -> Any:
        self._note_changes()
        return function(*values, **keywords)

    def _do_method(self, owner: type, target: Any, name: str, values: Any, keywords: Any) -> Any:
        if name == "__init__" and isinstance(target, Protocol) and not values and not keywords:
            self._check(owner)
            # A search takes its own snapshots, and replaces the aliases of clocks meanwhile.
            if not self._watches and owner not in self._before_peers:
                self._before_peers[owner] = _shared_state([owner])
        if type(target) is owner:
            return getattr(target, name)(*values, **keywords)
        # A subclass of the test calls `super()`.
        return getattr(owner, name)(target, *values, **keywords)

    _do_next = _do_method

    def _do_seed(self, seed: int) -> None:
        (self._rngs or random).seed(seed)

    def _do_drawn_from(self) -> list[str]:
        return self._rngs.drawn_from() if self._rngs else []

    def _note_changes(self) -> None:
        """Notes what peers have changed, before the test itself may change a setting.

        A simulation may have filled a global, which a later search then only reads.
        """
        while self._before_peers:
            owner, old = self._before_peers.popitem()
            with _ONLY_FOR_A_NOTE:
                probes.note_changes(old, [owner])

    def _note_unchecked(self, old: probes.Snapshot, protocols: probes.Classes) -> None:
        with _ONLY_FOR_A_NOTE:
            self._unchecked.update(probes.changed_inputs(old, protocols))

    def _do_unchecked(self) -> list[str]:
        """Returns the variables outside `self` that may have hidden a mistake from a search.

        They are no gap, because nothing tells them from a memo or a counter for debugging.
        """
        return list(self._unchecked)

    def _do_watch(self, protocols: list[type[Protocol]]) -> None:
        self._note_changes()
        watch, self._rngs = ExitStack(), SearchRngs(protocols)
        self._rngs.seed(0)
        watch.callback(self._note_unchecked, _shared_state(protocols), protocols)
        gaps = watch.enter_context(probes.system_inputs(protocols, allows_globals=True))
        self._watches.append((watch, gaps))

    def _do_unwatch(self) -> list[str]:
        watch, gaps = self._watches.pop()
        watch.close()
        return list(gaps)

    def _do_subclass(
        self, name: str, bases: list[type], members: dict[str, Any], methods: list[str]
    ) -> int:
        body = members | {
            key: _bound(members[key]) for key in methods if type(members[key]) is Handle
        }
        return self.export(type(name, tuple(bases), body))

    def is_copied(self, value: Any, wants_copies: bool) -> bool:
        kind = type(value)
        if isinstance(value, type) or inspect.isroutine(value):
            return False
        is_the_tests = self.number_at_owner(kind) is not None and dataclasses.is_dataclass(kind)
        return wants_copies or is_the_tests or _proxies.is_frozen(kind) or self.is_shared(kind)

    def refer(self, value: Any) -> list[Any]:
        if isinstance(value, type):
            return ["class", self.export(value)]
        if inspect.isroutine(value) or isinstance(value, ModuleType):
            return ["handle", self.export(value), getattr(value, "__qualname__", "solution")]
        return ["proxy", self.export(value), Encoder(self).encode(type(value))]

    def resolve(self, form: Any) -> Any:
        if form[0] == "context":
            return self.adopt(form[1], Context(self, Peer(form[2])))
        return super().resolve(form)

    def report(self, why: Exception) -> tuple[type, str]:
        return type(why), _failure.of_solution(why, vars(self.module))

    def fail(self, explanation: str | None, cause: Cause = Cause.OTHER) -> NoReturn:
        if explanation is not None:
            self.send(["fatal", explanation, cause])
        self.exit()

    def exit(self) -> NoReturn:  # pragma: no cover (a confined process cannot record coverage)
        """Ends the process without waiting for threads that the solution started."""
        os._exit(0)


def _shared_state(protocols: probes.Classes) -> probes.Snapshot:
    with _ONLY_FOR_A_NOTE:
        return probes.shared_state(protocols)
    return {}


def _bound(function: Handle) -> Callable[..., Any]:
    return lambda self, /, *values, **keywords: function(self, *values, **keywords)


class Context:
    """Stands in for the `cx` of a handler call. Each property takes at most one round trip."""

    def __init__(self, host: Host, me: Peer) -> None:
        self._host = host
        self.me = me
        self._times: dict[str, Any] = {}

    @property
    def now(self) -> Any:
        """Asks in each call, because the checker must know whether a handler uses the clock."""
        name = "_logged_now" if logs.is_logged(sys._getframe(1)) else "now"
        if name not in self._times:
            self._times[name] = self._ask(name)
        return self._times[name]

    @functools.cached_property
    def peers(self) -> Any:
        return self._ask("peers")

    @functools.cached_property
    def neighbours(self) -> Any:
        return self._ask("neighbours")

    @functools.cached_property
    def ask(self) -> Any:
        return self._ask("ask")

    def done(self, ask: Any, result: Any = None) -> None:
        self._ask("done", ask, Copied(result))

    def step(self, name: str, /, **fields: Any) -> None:
        # Objects become text here, where their attributes are.
        plain = {key: as_field(value) for key, value in fields.items()}
        self._host.request("cx", self, "step", (name,), plain)

    def trace(self, operation: int, name: str, /, **fields: Any) -> None:
        plain = {key: as_field(value) for key, value in fields.items()}
        self._host.request("cx", self, "trace", (operation, name), plain)

    def key(self, peer: Any) -> Any:
        return self._ask("key", peer)

    def send(self, to: Any, message: Any, *, size: int = 0) -> None:
        self._host.request("cx", self, "send", (to, Copied(message)), {"size": size})

    def wake_in(self, delay: Any, timer: Any = None) -> None:
        self._ask("wake_in", delay, Kept(timer))

    def emit(self, name: str, /, **fields: Any) -> None:
        self._host.request("cx", self, "emit", (name,), Copied(fields))

    def choose(self, options: Iterable[Any]) -> Any:
        if isinstance(options, set | frozenset):
            # The engine decides the order of a set.
            return self._ask("choose", Copied(options))
        listed = list(options)
        return listed[self._ask("choose", range(len(listed)))]

    def random(self) -> Any:
        return self._ask("random")

    def _ask(self, name: str, *values: Any) -> Any:
        return self._host.request("cx", self, name, values, {})


class _NoAnswers:
    """An import hook that refuses the packages with finished protocols, also without Landlock."""

    def find_spec(self, name: str, *_: object) -> None:  # pragma: no cover (as `main`)
        if name in ("peerglass.course", "peerglass.assignment.tasks"):
            raise ImportError(f"a solution cannot import {name}: write the protocol yourself")


def main() -> None:  # pragma: no cover (a confined process cannot record coverage)
    """Serves `solution.py` of a scratch folder over standard input and output."""
    settings = json.loads(sys.argv[1])
    folder, seconds = Path(settings["folder"]), settings["seconds"]
    reader, writer = os.fdopen(os.dup(0), "rb"), os.fdopen(os.dup(1), "wb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    host = Host(reader, writer, settings["shared"], folder / "solution.py")
    os.chdir(folder)
    sys.path.insert(0, str(folder))
    sys.meta_path.insert(0, _NoAnswers())
    try:
        _limits.limit_solution(seconds)
    except PeerglassError as why:
        host.fail(str(why))
    _sandbox.confine(folder, [Path(path) for path in settings["denied"]])
    # Sent before any code of the student runs, so the grader can believe it.
    host.send(["return", any(map(_sandbox.can_read, settings["secrets"]))])

    def expire(failure: Failure, frame: FrameType | None) -> None:
        host.fail(_failure.at_limit(failure, frame, vars(host.module)).says, failure.cause)

    is_stalled = _limits.stalled(seconds, host.progress)
    _entropy.replace_clocks()

    def check() -> Failure | None:
        _limits.renew(seconds)
        return is_stalled()

    try:
        with _limits.enforced(check, expire), _entropy.seeded("solution"):
            host.serve()
    except BaseException as why:
        host.fail(_failure.of_solution(why, vars(host.module)))


if __name__ == "__main__":
    main()
