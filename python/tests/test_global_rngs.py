"""`random` and `numpy.random` in handlers follow the seed, and leave the caller's state alone."""

import random
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import random as alias
from typing import Any

import numpy as np
import peerglass as pg
import pytest
from generated import seeds


class Gambler(pg.Protocol):
    def draw(self) -> float:
        return random.gauss() + alias()

    def start(self, cx: pg.Context) -> None:
        self.drawn: list[float] = []

    def on_command(self, left: int, cx: pg.Context) -> None:
        self.on_message(cx.me, left, cx)

    def on_message(self, sender: pg.Peer, left: int, cx: pg.Context) -> None:
        self.drawn.append(self.draw())
        if left:
            cx.send(1 - cx.me.number, left - 1)


class WithNumPy(Gambler):
    def draw(self) -> float:
        return float(np.random.normal()) + 0.5


both = pytest.mark.parametrize("protocol", [Gambler, WithNumPy])


def scenario(protocol: type[Gambler], hops: int = 6) -> pg.Scenario:
    return pg.Scenario(protocol, peers=2, asks=[pg.ask(0, hops)], duration=600)


def drawn(run: pg.Run) -> list[float]:
    return [number for state in run.states.values() for number in state.drawn]


def own_draw(*_: object) -> float:
    return random.gauss() + float(np.random.normal())


def seed_own(seed: int) -> None:
    random.seed(seed)
    np.random.seed(seed)


@both
def test_every_way_to_run_a_seed_draws_the_same(protocol: type[Gambler]) -> None:
    lab, own = scenario(protocol), list[float]()

    def meddle(*_: object) -> None:
        own.append(own_draw())

    def stepped() -> pg.Run:
        sim, other = lab.start(), lab.start(2)
        while sim.now < 1.1:
            sim.step()
            meddle()
            other.step()
        return sim.fork().finish()

    ways: list[Callable[[], pg.Run]] = [
        lambda: lab.simulate(1, capture="off", progress=meddle),
        lambda: lab.simulate(intercept=meddle),
        lambda: lab.but(expect=[{"that": "peers == 2"}]).simulate(),
        stepped,
    ]
    expected = drawn(lab.simulate(1))
    assert len({*expected, *drawn(lab.but(seed=0).simulate())}) == 14
    seed_own(5)
    for way in ways:
        meddle()
        assert drawn(way()) == expected
    meddle()
    seed_own(5)
    assert own == [own_draw() for _ in own]


@both
def test_an_experiment_gives_the_same_on_threads(protocol: type[Gambler]) -> None:
    lab, chosen = scenario(protocol, hops=500), seeds(range(1, 5))
    expected = [sum(drawn(lab.simulate(seed, capture="off"))) for seed in chosen]
    experiment = pg.Experiment(
        lab, measures={"sum": lambda run: sum(drawn(run))}, runs=4, seed=chosen[0]
    )
    state = random.getstate()
    with ThreadPoolExecutor(4) as threads:
        assert [row["sum"] for row in experiment.run(workers=threads).runs] == expected
    assert random.getstate() == state


@both
def test_searches_sample_the_draws_reproducibly(protocol: type[Gambler], tmp_path: Path) -> None:
    def is_modest(world: pg.World) -> bool:
        return all(number < 2.5 for peer in world.peers for number in peer.state.drawn)

    def results(own_seed: int) -> Any:
        seed_own(own_seed)
        found = lab.hunt(runs=2000, kinds=[])
        with pytest.warns(pg.IncompleteSearchWarning):
            checked = lab.but(laws=[]).check(0, reach=lambda _: False)
        assert found.broken and not found.gaps
        assert "changed in a handler" in str(checked) and "called again" not in str(checked)
        assert lab.recheck(found.save(tmp_path / "bug.json")).path == found.path
        after = own_draw()
        seed_own(own_seed)
        assert after == own_draw()
        return found.path, checked.states

    lab = scenario(protocol, hops=1).but(laws=[is_modest])
    assert results(1) == results(2)


def test_an_exception_restores_the_caller_s_state() -> None:
    class Failing(Gambler):
        def draw(self) -> float:
            raise ValueError(random.random())

    state, errors = random.getstate(), list[Any]()
    for run in (scenario(Failing).simulate, scenario(Failing).check) * 2:
        with pytest.raises(ValueError, match=r"0\.") as raised:
            run()
        errors.append(raised.value.args)
    assert random.getstate() == state and errors[:2] == errors[2:]
