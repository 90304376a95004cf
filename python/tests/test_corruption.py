"""`pg.Kademlia` and `pg.Swarm` under packet corruption (docs/network.md)."""

import dataclasses
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from peerglass.kademlia import Find, Found, Store
from peerglass.swarm import Block, Have, Offer, Request, _Lost, _Sent
from sizes import long_after

_WHEN: Any = {"from": 4, "until": 8}
_VALUES: Any = {**_WHEN, "popularity": {"exponent": 0.0, "items": 2, "size": "16 B"}}
WORKLOAD: Any = [
    {"kind": "put", "count": 8, **_VALUES},
    {"kind": "get", "count": 8, **_VALUES},
    {"kind": "lookup", "count": 8, **_WHEN},
]
FILM: Any = {
    "name": "film",
    "size": "4 MiB",
    "publishers": 1,
    "publish_at": 4,
    "fetchers": 4,
    "fetch_at": 9,
}
LAB = pg.Scenario(pg.Swarm, peers=8, duration=40, join={"within": 2}, workload=WORKLOAD)
# A value of each type that the decoder can return.
DAMAGED = (None, True, -1, 1 << 70, 0.5, "a", b"a", [[]], (), ((), ()), (1, 1), {1: 1}, {None})


@pytest.mark.parametrize("seed", long_after(1, seeds(range(4))))
@pytest.mark.parametrize("protocol", [pg.Kademlia, pg.Swarm])
def test_a_run_goes_on(protocol: Any, seed: int) -> None:
    content = [FILM] if protocol is pg.Swarm else []
    run = LAB.but(protocol=protocol, content=content, faults=[pg.corrupt(0.1, at=0)]).simulate(seed)
    assert list(run.rows("kind == fault && type == garbled"))
    assert run.summary["lookups"]["exact"] > 0


@pytest.mark.parametrize("seed", long_after(1, range(3)))
def test_a_corrupted_block_of_the_only_source_is_requested_again(seed: int) -> None:
    content = [FILM | {"size": "16 MiB", "fetchers": 1}]
    lab = LAB.but(content=content, workload=[], duration=200, network={"up": "8 Mbit/s"})
    run = lab.simulate(seed, faults=[pg.corrupt(0.2, at=9.5)])
    assert list(run.rows("kind == fault && type == garbled && why ~ Block"))
    assert run.summary["contents"][0]["whole"] == 1


class Damaging(pg.Swarm):
    """Follows each type of message, once, by copies with every kind of damage to each field."""

    def start(self, cx: pg.Context) -> None:
        super().start(cx)
        self.damaged: set[str] = set()

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        super().on_message(sender, message, cx)
        if cx.now > 4 and (name := type(message).__name__) not in self.damaged:
            self.damaged.add(name)
            for field in dataclasses.fields(message):
                for value in (*DAMAGED, (pg.Peer(1 << 31),), frozenset({None})):
                    damaged = dataclasses.replace(message, **{field.name: value})
                    if isinstance(message, Find):  # A liar reads it on its way in.
                        cx.send(sender, damaged)
                    else:
                        super().on_message(sender, damaged, cx)


def test_no_damaged_field_ends_a_run_or_counts_as_a_block() -> None:
    liars = pg.byzantine(range(4), at=3, behaviour="lie", lie="values")
    run = LAB.but(protocol=Damaging, content=[FILM], faults=[liars]).simulate(1)
    peers = run.states.values()
    messages = (Find, Found, Store, Have, Offer, Request, Block, _Sent, _Lost)
    assert {name for it in peers for name in it.damaged} == {it.__name__ for it in messages}
    assert {block for it in peers for file in it.files.values() for block in file.have} == {
        *range(4)
    }
