"""The standard names mean the same as the older ones, which keep working."""

from __future__ import annotations

import dataclasses
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from peerglass import course, net
from peerglass.net.testing import MockTransport
from peerglass.world import World


class Counter(pg.Protocol):
    def on_command(self, command: Any, cx: pg.Context) -> None:
        cx.send(1, "add")

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        cx.emit("added")


def once(world: pg.World) -> bool:
    return len(world.peers[1].events) <= 1


def counter(**keys: Any) -> pg.Scenario:
    return pg.Scenario(Counter, peers=2, asks=pg.ask(0, "add"), **keys)


@pytest.mark.parametrize("name", ["invariants", "laws"])
def test_invariants(name: str) -> None:
    given: dict[str, Any] = {name: [once]}
    for lab in (counter(**given), counter().but(**given)):
        with pytest.raises(pg.InvariantViolated, match="once"):
            lab.simulate(faults=pg.copies(1))
        lab.but(invariants=[]).simulate(faults=pg.copies(1))
    assert pg.InvariantViolated is pg.LawBroken
    assert pg.LawBroken.__name__ == "InvariantViolated"


def test_the_fault_budget() -> None:
    lab = counter(invariants=once)
    assert not lab.check(max_faults=0) and not lab.check(surprises=0) and not lab.check(0)
    assert lab.check(max_faults=1).broken and lab.check().broken
    with pytest.raises(pg.PeerglassError, match="pass only `max_faults`"):
        lab.check(1, max_faults=0)


def test_the_fault_budget_of_the_course() -> None:
    check = course.Check(counter, max_faults=1)
    assert check == course.Check(counter, surprises=1)
    assert dataclasses.replace(check, surprises=2).surprises == 2
    generals = course.load("two-generals")
    for name in ("max_faults", "surprises"):
        assert generals.check(copies=1, **{name: 0}).verdict == "held"
        assert generals.check(copies=1, **{name: 1}).verdict == "violated"


def test_transports(tmp_path: Path) -> None:
    with World(transports={"lan": 0.002, "radio": 1}) as world:
        world.open("alice", transports=["radio"])
        with pytest.raises(pg.PeerglassError, match="choose from radio"):
            world.address("alice", "lan")
    mock = MockTransport()
    with net.blocking.open(tmp_path / "a.db", transports=[mock]) as peer:
        assert [status.name for status in peer.transports()] == [mock.name]
    with pytest.raises(pg.PeerglassError, match="pass only `transports`"):
        net.open(tmp_path / "a.db", transports=[mock], carriers=[mock])
