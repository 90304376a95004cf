"""Values keep their type and contents in messages, timers, commands and saved state."""

from __future__ import annotations

import asyncio
import enum
from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

import peerglass as pg
import pytest
from programs import python


class Color(enum.Enum):
    RED = object()
    BLUE = (0, 0, 255)


class Level(enum.IntEnum):
    LOW = 1


class Verb(enum.StrEnum):
    GET = "/ip4/is text here"


class Access(enum.Flag):
    READ = 1
    WRITE = 2


class Ballot(NamedTuple):
    number: int
    color: Color


@dataclass(frozen=True, slots=True)
class Term:
    number: int


@dataclass
class Entry:
    class State(enum.Enum):
        NEW = 1

    ballot: Ballot
    state: State = field(kw_only=True)
    hops: int = field(init=False, default=0)

    def __post_init__(self) -> None:
        self.hops += 1


@pg.message
class Hop:
    count: int
    path: list[int] = field(kw_only=True)

    def __post_init__(self) -> None:
        object.__setattr__(self, "count", self.count + 1)


def values() -> list[Any]:
    return [
        *(2**63, -(2**63), -(2**63) - 1, 2**160 + 1, -(3**500)),
        *(Color.RED, Color.BLUE, Level.LOW, Verb.GET, Access.READ | Access.WRITE, Access(0)),
        Ballot(2**70, Color.BLUE),
        Term(3),
        Entry(Ballot(1, Color.RED), state=Entry.State.NEW),
        Hop(0, path=[1]),
        frozenset({1}),
        {frozenset({Term(1)}): {frozenset()}},
        {"b": 1, "a": 2},
        Counter("abb"),
        OrderedDict(b=1, a=2),
        defaultdict(list, a=[1]),
        deque([1], maxlen=2),
        bytearray(b"x"),
        "/ipfs/bafy",
    ]


WAYS = ["command", "timer", "message"]
EXPECTED = repr(values())
"""`==` would take a frozenset for a set, an `IntEnum` for an int, and dicts in any order."""


class Courier(pg.Protocol):
    """Passes a value from a command through a timer to a message, and saves it."""

    survives = ("kept",)

    def start(self, cx: pg.Context) -> None:
        self.kept = None

    def restart(self, cx: pg.Context) -> None:
        if self.kept is not None:
            cx.emit("saved", value=self.kept)

    def on_command(self, command: tuple[pg.Peer, Any], cx: pg.Context) -> None:
        cx.emit("command", value=command[1])
        cx.wake_in("1 ms", command)

    def on_timer(self, timer: tuple[pg.Peer, Any], cx: pg.Context) -> None:
        cx.emit("timer", value=timer[1])
        cx.send(*timer)

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        self.kept = message
        cx.emit("message", value=message)


def carry(value: Any, **keys: Any) -> pg.Scenario:
    return pg.Scenario(Courier, peers=2, asks=[pg.ask(0, (pg.Peer(1), value))], **keys)


def seen_by_laws(scenario: pg.Scenario, how: str) -> set[tuple[str, str]]:
    """Returns each way that a value came, with the value, in a simulation or under the checker."""
    seen = set()

    def note(world: pg.World) -> None:
        seen.update((told.name, repr(told.value)) for peer in world.peers for told in peer.events)

    if how == "check":
        scenario.but(laws=note).check(1, kinds="crash")
    else:
        scenario.but(laws=note).simulate(faults=pg.crash(1, at=3, back=4))
    return seen


@pytest.mark.parametrize("how", ["simulate", "check"])
def test_values_are_unchanged_in_the_simulator_and_the_checker(how: str) -> None:
    assert seen_by_laws(carry(values()), how) == {(way, EXPECTED) for way in [*WAYS, "saved"]}


async def told(node: pg.Node) -> tuple[str, str]:
    event = await asyncio.wait_for(anext(node.events()), 60)
    return event.name, repr(event.value)


def test_values_are_unchanged_on_sockets_and_on_disk(tmp_path: Path) -> None:
    async def run() -> list[tuple[str, str]]:
        async with pg.Node(Courier) as a, pg.Node(Courier, folder=tmp_path) as b:
            await a.ask((b.address, values()))
            return [await told(a), await told(a), await told(b)]

    async def restart() -> tuple[str, str]:
        async with pg.Node(Courier, folder=tmp_path) as b:
            return await told(b)

    assert asyncio.run(run()) == [(way, EXPECTED) for way in WAYS]
    assert asyncio.run(restart()) == ("saved", EXPECTED)


def test_a_class_that_the_protocol_cannot_see_is_simulated_and_refused_on_sockets() -> None:
    hidden = enum.Enum("Hidden", "ONE")["ONE"]
    assert ("saved", repr(hidden)) in seen_by_laws(carry(hidden), "simulate")

    async def run() -> None:
        async with pg.Node(Courier) as node:
            await node.ask((node.address, hidden))
            for _ in WAYS:
                await told(node)

    with pytest.raises(pg.PeerglassError, match=r"`Hidden`.*import that class"):
        asyncio.run(run())


def test_a_message_that_cannot_be_rebuilt_does_not_end_the_receiver() -> None:
    def version(members: str) -> tuple[Any, Any]:
        shade = enum.Enum("Shade", members)
        return type("Versioned", (Courier,), {"Shade": shade}), shade

    (old, _), (new, shade) = version("DARK"), version("DARK PALE")

    async def run() -> tuple[str, str]:
        async with pg.Node(new) as a, pg.Node(old) as b:
            await a.ask((b.address, shade.PALE))
            await told(a), await told(a)
            await a.ask((b.address, shade.DARK))
            return await told(b)

    assert asyncio.run(run()) == ("message", "<Shade.DARK: 1>")


def test_what_would_be_altered_is_refused_or_reported() -> None:
    entry = Entry(Ballot(1, Color.RED), state=Entry.State.NEW)
    vars(entry)["note"] = "not a field"
    with pytest.raises(pg.PeerglassError, match="`note` would be lost"):
        carry(entry).simulate()
    namesakes = [enum.Enum("Twin", "ONE")["ONE"] for _ in range(2)]
    with pytest.raises(pg.PeerglassError, match="another class has the same name"):
        carry(namesakes).simulate()
    with pytest.warns(UserWarning, match="defaultdict, which is copied as a plain dict"):
        carry(defaultdict(lambda: 7)).simulate()


def test_a_deleted_attribute_does_not_come_back_after_a_crash() -> None:
    class Lease(pg.Protocol):
        survives = ("holder",)

        def on_command(self, command: str, cx: pg.Context) -> None:
            self.holder = command
            if not command:
                del self.holder

        def restart(self, cx: pg.Context) -> None:
            cx.emit("back", held=hasattr(self, "holder"))

    scenario = pg.Scenario(Lease, peers=1, asks=[pg.ask(0, "a", at=1), pg.ask(0, "", at=2)])
    run = scenario.simulate(faults=pg.crash(0, at=3, back=4))
    assert [row["fields"] for row in run.rows("type == back")] == [{"held": False}]


def test_records_show_values_exactly() -> None:
    numbers = [2**50, 2**64, -(2**53) - 1, -(2**200)]
    run = carry([*numbers, Color.RED, Verb.GET]).simulate()
    *shown, color, verb = next(run.rows("type == message"))["fields"]["value"]
    assert [int(str(number), 0) for number in shown] == numbers
    assert (color, verb) == ("Color.RED", Verb.GET.value)


@pg.message
class Vote:
    voters: frozenset[int]
    weight: int
    notes: dict[str, Any]


def test_the_bytes_of_a_message_are_those_that_inspect_reads() -> None:
    """`crates/cli/tests/inspect/packets.rs` takes the same bytes apart."""
    run = carry(Vote(frozenset({-2}), -(2**64), {"a": [None, 0.5]})).simulate(capture="wire")
    sent = next(run.rows("kind == sent"))
    assert sent["wire"] == (
        "270d04566f746503100103030f090100000000000000000c0105016108020004000000000000e03f"
    )
    assert sent["bytes"] == len(sent["wire"]) // 2


def test_a_peer_compares_and_hashes_as_its_number() -> None:
    peer = pg.Peer(3)
    assert peer == 3 and 3 == peer and peer != 4 and peer not in ("p3", None, 2**200)
    assert 2 < peer <= pg.Peer(3) < 4
    assert {3: "found"}[peer] == "found" and 3 in {peer}
    assert pg.Peer(0), "`if self.leader:` holds for p0 too"


CHOOSER = """
import peerglass as pg

class Chooser(pg.Protocol):
    def start(self, cx):
        options = {"red", "green", ("blue", 1), frozenset("grey")}
        cx.emit("chose", all=[len(cx.choose(options)) for _ in range(30)])

print(*next(pg.Scenario(Chooser, peers=1).simulate().rows("type == chose"))["fields"]["all"])
"""


def test_a_choice_from_a_set_does_not_depend_on_the_hash_seed() -> None:
    first, second, third = (python("-c", CHOOSER, PYTHONHASHSEED=seed).stdout for seed in "123")
    assert set(first.split()) == {"2", "3", "4", "5"}
    assert first == second == third
