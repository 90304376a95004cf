"""A `random.seed` gets a warning only if a run has drawn numbers in its place."""

import random
import sys
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import peerglass as pg
import pytest
from peerglass.assignment import _entropy
from peerglass.world import World
from programs import python

pytestmark = pytest.mark.filterwarnings("error::UserWarning")

Draw = Callable[[], object]


@pytest.fixture(autouse=True)
def leave_no_seed() -> Iterator[None]:
    yield
    random.random()
    np.random.random()


def scenario(draw: Draw) -> pg.Scenario:
    class Drawing(pg.Protocol):
        def on_command(self, command: None, cx: pg.Context) -> None:
            cx.send(1, float(np.pi))  # Only a protocol that names NumPy has it seeded.

        def on_message(self, sender: pg.Peer, message: float, cx: pg.Context) -> None:
            draw()

    return pg.Scenario(Drawing, peers=2, asks=[pg.ask(0, None, at=at) for at in (1, 2)])


def simulated(draw: Draw) -> None:
    scenario(draw).simulate()


def stepped(draw: Draw) -> None:
    sim = scenario(draw).start()
    while sim.now < 2:
        sim.step()
    sim.finish()


def in_world(draw: Draw) -> None:
    async def test() -> None:
        draw()

    with World(1) as world:
        world.run(test())
        world.run(test())


every_run = pytest.mark.parametrize(
    ("run", "rng"),
    [(simulated, random), (simulated, np.random), (stepped, random), (in_world, random)],
)


@every_run
def test_a_replaced_seed_warns_once_at_the_user_s_line(run: Any, rng: Any) -> None:
    for seed in (0, 7):
        rng.seed(seed)
        with pytest.warns(UserWarning, match=f"`{rng.__name__}.seed` before a run") as caught:
            run(rng.random)
        assert [it.filename for it in caught] == [__file__]


def test_the_warning_also_advises_a_user_who_passes_the_seed() -> None:
    for run in (lambda: scenario(random.random).simulate(seed=1), lambda: in_world(random.random)):
        random.seed(1)
        with pytest.warns(UserWarning, match="If you pass one already, remove this call"):
            run()


@every_run
def test_a_seed_for_the_user_s_own_data_does_not_warn(run: Any, rng: Any) -> None:
    rng.seed(7)
    run(lambda: None)
    run((np.random if rng is random else random).random)
    # After 312 floats, the generator's index is where seeding leaves it.
    for count in (1, 311):
        for _ in range(count):
            rng.random()
        run(rng.random)


def test_a_seed_for_an_interceptor_does_not_warn() -> None:
    def intercept(_: object) -> None:
        random.random()

    random.seed(7)
    scenario(random.random).simulate(intercept=intercept)


def test_the_package_s_own_seeds_do_not_warn() -> None:
    with _entropy.seeded("test"):
        simulated(random.random)
        simulated(np.random.random)
    in_world(lambda: simulated(random.random))


def test_a_hunt_does_not_take_the_warning_for_a_bug() -> None:
    def test(_: World) -> None:
        random.random()

    random.seed(7)
    assert not World.hunt(test, runs=1).broken


UNSEEDED = """
import os, random
import peerglass as pg

class Drawing(pg.Protocol):
    def start(self, cx):
        random.random()

    def on_message(self, sender, message, cx):
        pass

child = os.fork()
pg.Scenario(Drawing, peers=2).simulate()
assert not child or os.wait()[1] == 0
"""


@pytest.mark.skipif(sys.platform != "linux", reason="forks")
def test_the_seed_of_a_new_process_does_not_warn() -> None:
    python("-W", "error::UserWarning", "-c", UNSEEDED)
