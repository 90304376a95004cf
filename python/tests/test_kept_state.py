"""What is shown and saved of a peer follows every change, although unchanged parts are reused."""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

import peerglass as pg
import pytest
from generated import seeds


class Meddler(pg.Swarm):
    """Changes the state without the methods of its base classes."""

    block_size = 1000

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        super().on_message(sender, message, cx)
        match cx.choose(range(20)):
            case 0:
                self.k = cx.choose([2, 3])
            case 1:
                self.buckets.setdefault(-1, []).append(sender)
            case 2:
                self.buckets.pop(-1, None)


@pytest.mark.parametrize("seed", seeds(range(1)))
def test_kept_fields_equal_those_that_are_listed_afresh(seed: int) -> None:
    def afresh(self: Meddler, show: pg.Show) -> None:
        Meddler.show(self, SimpleNamespace(role=show.role, cells=show.cells, bucket=show.bucket))
        show.lane()  # The engine never skips a listing that has a drawing.

    def states(cls: type[pg.Swarm]) -> list[object]:
        content = {"name": "f", "size": "4 KiB", "publishers": 1, "publish_at": 12, "fetch_at": 14}
        lab = pg.Scenario(cls, peers=6, duration=20, content=[content | {"fetchers": 5}])
        run = lab.simulate(seed, faults=pg.crash(2, at=15, back=16))
        rows = run.rows("proto == state && type != drawing")
        return [(row["t_ns"], row["peer"], row["fields"]) for row in rows]

    assert states(Meddler) == states(type("Meddler", (Meddler,), {"show": afresh})) != []


@dataclass(frozen=True)
class Box:
    item: Any


def changed(value: Any, rng: random.Random) -> Any:
    """Changes one part of `value`, in place if it can. Some of the new values equal each other."""
    news = [0, False, 0.0, pg.Peer(0), None, [], {}, set(), {0}, frozenset({0}), Counter()]
    new = rng.choice([*news, ([],), Box([]), [{0: {1}}]])
    match value if rng.random() < 0.9 else None:
        case list():
            at = rng.randrange(len(value) + 1)
            value[at : at + 1] = [changed([*value, new][at], rng)] * (rng.random() < 0.8)
        case dict():
            old = value.pop(key := rng.randrange(2), new)
            if rng.random() < 0.8:
                value[key] = changed(old, rng)
        case set():
            value ^= {rng.choice([0, False, 1]), rng.randrange(3)}
        case (item,):
            changed(item, rng)
        case Box(item):
            object.__setattr__(value, "item", changed(item, rng))
        case _:
            return new
    return value


def typed(value: Any) -> object:
    match value:
        case set():
            return {*map(repr, value)}
        case list() | tuple():
            return type(value), [*map(typed, value)]
        case dict():
            return type(value), typed([*value.items()])
        case Box(item):
            return Box(typed(item))
        case _:
            return repr(value)


@pytest.mark.parametrize("seed", seeds(range(1)))
def test_a_crash_keeps_the_latest_value(seed: int) -> None:
    rng, latest, restored = random.Random(seed), {}, []

    class Keeper(pg.Protocol):
        survives = ("value",)

        def start(self, cx: pg.Context) -> None:
            self.value = []
            cx.wake_in(0.1)

        def on_timer(self, timer: Any, cx: pg.Context) -> None:
            self.value = changed(self.value, rng)
            latest[cx.me] = typed(self.value)
            cx.wake_in(0.1)

        def restart(self, cx: pg.Context) -> None:
            assert typed(self.value) == latest[cx.me]
            restored.append(cx.me)

    faults = [pg.crash(range(40), at=at, back=at + 0.1) for at in range(1, 11)]
    pg.Scenario(Keeper, peers=40, duration=11, faults=faults).simulate(capture="off")
    assert len(restored) == 400
