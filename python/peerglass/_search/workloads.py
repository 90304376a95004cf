"""The commands that a search gives to the peers of a class.

A `Kademlia` or a `Discovery` gets its keys, joins and workloads from the simulator's plan. The
model checker learns them from a run without faults, in which the peers only note their commands.
"""

from __future__ import annotations

import warnings
from typing import Any

from peerglass import units
from peerglass._native import Context, PeerglassError
from peerglass._scenario import arguments
from peerglass._scenario.resolved import Resolved
from peerglass._search import Request
from peerglass.discovery import Discovery
from peerglass.kademlia import Kademlia
from peerglass.protocol import Ask

_JOIN = 0
"""The `cx.ask` of a join."""


def plan(scenario: Resolved, request: Request, commands: list[Any]) -> list[Any]:
    """Schedules the asks in `request`. Returns their `commands`, followed by any joins."""
    if not scenario.has_workloads:
        request.asks = sorted(enumerate(scenario.asks), key=lambda it: units.nanoseconds(it[1].at))
        return commands
    keys, issued = _observed(scenario)
    if missing := set(range(scenario.keys["peers"])) - keys.keys():
        raise PeerglassError(
            f"p{min(missing)} does not join within the scenario's `duration`: raise that, or "
            "shorten `join`"
        )
    commands, asks = [None] * max((number for number, _ in issued), default=0), []
    for number, ask in issued:
        if number == _JOIN:
            commands.append(None)
        index = (number or len(commands)) - 1
        commands[index] = ask.command
        asks.append((index, ask))
    request.asks, request.joins = asks, sum(number == _JOIN for number, _ in issued)
    request.keys = [key.to_bytes(32) for _, key in sorted(keys.items())]
    request.plan_seed = scenario.seed(None)
    return commands


def _observed(scenario: Resolved) -> tuple[dict[int, int], list[tuple[int, Ask]]]:
    """Returns each peer's key, and each command with its `cx.ask`."""
    keys: dict[int, int] = {}
    issued: list[tuple[int, Ask]] = []
    base: Any = Kademlia if scenario.shares_files else Discovery

    class Listener(base):
        finding = ()

        def start(self, cx: Context) -> None:
            super().start(cx)
            keys[cx.me.number] = cx.key(cx.me)

        def on_command(self, command: Any, cx: Context) -> None:
            issued.append((cx.ask, Ask(cx.me.number, command, cx.now)))

        def announce(self, item: bytes, cx: Context) -> None: ...

        def find(self, item: bytes, cx: Context) -> None: ...

    listening = scenario.but(protocol=Listener, invariants=(), at_rest=())
    listening = listening.without(*arguments.NOT_CHECKED, "parameters", "classes", "builtin_laws")
    # It warns that no operation has ended.
    with warnings.catch_warnings(action="ignore", category=UserWarning):
        listening.source.simulate(capture="off", progress=False)
    heard = {number for number, _ in issued}
    if missed := [it for number, it in enumerate(scenario.asks, 1) if number not in heard]:
        raise PeerglassError(
            f"the command {missed[0].command!r} reaches no handler: ask at a time at which "
            f"p{missed[0].peer} has joined"
        )
    return keys, issued
