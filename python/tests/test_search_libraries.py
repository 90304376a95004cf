"""`hunt` and `check` on peers whose state cannot be copied."""

from __future__ import annotations

import random
import threading
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest


class Node:
    """A library's object: a lock, a callback, and a timer that is a bound method."""

    def __init__(self, call_later: Callable[[float, Any], None]) -> None:
        self.lock, self.total, self.pending = threading.Lock(), 0, 0
        self.handlers, self.call_later = {"add": self.add}, call_later

    def add(self, amount: int) -> None:
        self.pending += amount
        self.call_later(1, self.flush)

    def flush(self) -> None:
        with self.lock:
            self.total, self.pending = self.total + self.pending, 0


class Wrapper(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.node, self.seen = Node(lambda delay, call: self.cx.wake_in(delay, call)), 0

    def on_command(self, amount: int, cx: pg.Context) -> None:
        cx.send(1, ("add", amount))
        cx.done(cx.ask)

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        self.cx, self.seen = cx, self.seen + 1
        cx.step("handle")
        self.node.handlers[message[0]](message[1])

    def on_timer(self, call: Any, cx: pg.Context) -> None:
        call()


def at_most_once(world: pg.World) -> None:
    assert not world.peers[1].up or world.peers[1].state.node.total <= 10, "added twice"


def added(world: pg.World) -> None:
    assert world.peers[1].state.node.total >= 10, "not added"


def lab(protocol: type[pg.Protocol] = Wrapper, **keys: Any) -> pg.Scenario:
    return pg.Scenario(protocol, peers=2, asks=[pg.ask(0, 10)], **keys)


def test_a_library_s_object_is_searched_shrunk_and_rechecked(tmp_path: Path) -> None:
    safe = lab(invariants=[at_most_once])
    assert not safe.hunt(runs=100, kinds=["lost", "crash", "early", "partition"])
    found = safe.hunt(runs=200, kinds=["copied"])
    assert found.broken and len(found.path) == 6
    assert "seen 1 -> 2" in str(found) and "timer 'Node.flush' fires" in str(found)
    assert found.run.count("type == handle") == 2
    assert safe.recheck(found.save(tmp_path / "bug.json")).path == found.path


@pytest.mark.filterwarnings("ignore:.*incomplete")
def test_a_bounded_model_check_finds_the_bug_or_states_its_gap(tmp_path: Path) -> None:
    safe = lab(invariants=[at_most_once])
    found = safe.check(1, kinds=["copied"], events=6)
    assert found.broken and len(found.path) == 6 and found.run.count("type == handle") == 2
    assert safe.recheck(found.save(tmp_path / "bug.json")).path == found.path
    short = safe.check(1, kinds=["copied"], events=5)
    assert short and short.broken is None and "cannot be copied" in short.gaps[0]
    by_chance = safe.check(1, kinds=["copied"], events=9, states=4)
    assert "a random run found it" in str(by_chance) and "seen 1 -> 2" in str(by_chance)
    for kind in ("lost", "copied"):
        assert bool(lab(at_rest=[added]).check(1, kinds=[kind], events=9).broken) == (
            kind == "lost"
        )


@pytest.mark.parametrize("kind", ["lost", "copied", "crash", "early", "healing-partition"])
def test_progress_is_judged_without_copies(kind: str) -> None:
    found = lab(at_rest=[added]).hunt(runs=100, kinds=[kind], max_faults=1)
    assert bool(found) == bool(found.broken) == (kind not in ("copied", "early"))


def test_only_what_survives_comes_back_after_a_crash() -> None:
    class Durable(Wrapper):
        survives = ("seen",)

    def amnesia(world: pg.World) -> bool:
        peer = world.peers[1]
        return not (
            peer.up and peer.state.seen and not peer.state.node.pending + peer.state.node.total
        )

    assert not lab(invariants=[amnesia]).hunt(runs=100, kinds=["crash"])
    assert lab(Durable, invariants=[amnesia]).hunt(runs=100, kinds=["crash"]).broken


@pytest.mark.parametrize("draw", [lambda cx: random.randrange(20), lambda cx: cx.choose(range(20))])
def test_random_numbers_vary_between_runs_and_repeat_within_one(draw: Any) -> None:
    class Lottery(Wrapper):
        def on_command(self, amount: int, cx: pg.Context) -> None:
            cx.send(1, ("add", draw(cx)))

    unlucky = lab(Lottery, invariants=[lambda world: world.peers[1].state.node.total != 13])
    found = unlucky.hunt(runs=2000, kinds=[])
    assert found.broken and not found.gaps and unlucky.recheck(found).path == found.path


NOW = [0.0]


def test_the_time_may_reach_a_library_through_a_global() -> None:
    class Timed(Wrapper):
        def on_timer(self, call: Any, cx: pg.Context) -> None:
            NOW[0] = cx.now
            call()

    assert not lab(Timed, invariants=[at_most_once]).hunt(runs=20, kinds=[])


def test_a_peer_that_cannot_repeat_itself_is_a_gap() -> None:
    class Unique(Wrapper):
        def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
            super().on_message(sender, message, cx)
            cx.emit("id", value=uuid.uuid4().hex)

    with pytest.warns(pg.IncompleteSearchWarning, match=r"of p1 emits id.* from `cx`"):
        found = lab(Unique, invariants=[lambda world: True]).hunt(runs=200, kinds=["copied"])
    assert found and found.broken is None


def test_the_model_checker_names_hunt() -> None:
    with pytest.raises(pg.PeerglassError) as refused:
        lab().check()
    assert "`hunt` needs no copy" in refused.value.__notes__[-1]
