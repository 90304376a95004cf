"""An argument that takes a list means the same as any other iterable, in every run."""

from collections import deque
from collections.abc import Callable
from typing import Any

import numpy as np
import peerglass as pg
import pytest


def as_array(items: list[Any]) -> Any:
    return np.fromiter(items, dtype=object)


class Ping(pg.Protocol):
    def on_command(self, command: Any, cx: pg.Context) -> None:
        for peer in cx.peers:
            cx.send(peer, command)


class Pong(Ping):
    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        cx.emit("heard")


@pytest.mark.parametrize(
    "form",
    [iter, deque, as_array, lambda it: (x for x in it), lambda it: dict(enumerate(it)).values()],
)
def test_any_iterable_means_its_list(form: Callable[[list[Any]], Any]) -> None:
    def lab(form: Callable[[list[Any]], Any]) -> pg.Scenario:
        scenario = pg.Scenario(
            Ping,
            peers=5,
            asks=form([pg.ask(0, "a"), pg.ask(1, "b", at=3)]),
            group=form([{"name": "few", "peers": form([1, 2])}]),
            classes={iter([3, 4]): Pong},
            fault=form([pg.crash({"peers": form([4])}, at=2), pg.loss(1, senders=form([2]))]),
            faults=form([pg.partition(form([form([0]), form([1, 2])]), until=2)]),
        )
        return scenario.but(nat=form([{"kind": "symmetric", "who": {"peers": form([2])}}]))

    expected, other = [*lab(list).simulate().rows()], lab(form)
    assert [*other.simulate().rows()] == [*other.simulate().rows()] == expected


def test_a_class_with_dimensions_is_no_array() -> None:
    spatial = type("Spatial", (Pong,), {"ndim": 2})
    assert pg.Scenario(Ping, peers=2, classes={1: spatial})["classes"] == {1: spatial}


def test_a_set_is_sorted() -> None:
    asks = [pg.ask(0, letter) for letter in "abcdefgh"]
    group: Any = [{"name": "few", "peers": {8, 1}}]
    lab = pg.Scenario(Ping, peers=9, asks=set(asks), group=group)
    assert [*lab.asks] == asks and lab["group.0.peers"] == [1, 8]


def test_each_variant_of_a_sweep_gets_the_whole_iterator() -> None:
    lab = pg.Scenario(Ping, peers=2, asks=[pg.ask(0, "a")])
    sweep = {"faults": [iter([pg.loss(1)])]}
    measures = {"lost": lambda run: run.count("kind == dropped")}
    found = pg.Experiment({"a": lab, "b": lab}, measures=measures, sweep=sweep, runs=2).run()
    assert [row["mean"] for row in found.means] == [1, 1]


def test_survives_cannot_be_an_iterator() -> None:
    with pytest.raises(pg.PeerglassError, match="write a tuple"):
        pg.Scenario(type("Once", (Ping,), {"survives": iter(["x"])}), peers=1).simulate()
