"""Writes the pickles that `test_released_pickles.py` loads. Run it with a release's package.

python -c "import released_pickles; released_pickles.write('FOLDER')"
"""

import pickle
import warnings
from collections.abc import Callable
from pathlib import Path

import peerglass as pg
from peerglass.world import World, WorldWarning


class Ticker(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.ticks = 0
        cx.wake_in(1, "tick")

    def on_timer(self, timer: object, cx: pg.Context) -> None:
        self.ticks += 1
        cx.wake_in(1, "tick")


def never_ticks(world: pg.World) -> None:
    assert not any(peer.state.ticks for peer in world.peers), "it has ticked"


def divides(world: pg.World) -> None:
    assert 1 / world.peers[0].state.ticks


async def idle(world: World) -> None:
    world.open("alice")


def raised(call: Callable[[], object]) -> Exception:
    try:
        call()
    except Exception as error:
        return error
    raise AssertionError("the call has not raised")


def write(folder: str) -> None:
    warnings.simplefilter("ignore")
    lab = pg.Scenario(Ticker, graph=[("oslo", "bern")], duration=3, invariants=never_ticks)
    times = {"publish_at": 2, "fetch_at": 4}
    content = [{"name": "film", "size": "1 MiB", "publishers": 1, "fetchers": 1} | times]
    swarm = pg.Scenario(pg.BitTorrent, peers=2, duration=9, join={"within": 1}, content=content)
    sim = swarm.start()
    sim.run_until(4.5)
    objects = {
        "violation": raised(lambda: lab.simulate(capture="off")),
        "scenario": lab,
        "error": raised(lab.but(invariants=divides).check),
        "restless": lab.but(invariants=(), at_rest=never_ticks).check(0, events=3),
        "hunted": World.hunt(idle, runs=1, kinds=[]),
        "warning": WorldWarning("a thread"),
        "peers": [peer.state for peer in sim.peers],
    }
    for name, value in objects.items():
        Path(folder, f"{name}.pickle").write_bytes(pickle.dumps(value))
