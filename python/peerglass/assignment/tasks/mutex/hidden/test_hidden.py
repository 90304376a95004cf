"""Hidden tests: they require only what README.md states."""

import random

from peerglass.assignment import points, seeds
from solution import Mutex
from turns import scenario, simulate


@points(2, "A new request must be stamped later than every request that its peer has seen.")
def test_requests_are_served_in_order() -> None:
    script = [(3, 0.2, 1), (3, 0.2, 2), (1, 9, 3), (3, 1, 4), (2, 1, 5), (0, 1, 6)]
    order = [turn.peer for turn in simulate(Mutex, 4, script)]
    assert order == [peer for peer, _, _ in script], f"the peers entered in the order {order}"


@points(3, "Queue the commands of a busy peer. A request keeps its stamp, and needs fresh replies.")
def test_repeated_requests() -> None:
    lab = scenario(Mutex, 2, [(0, 1, 1), (0, 1, 1), (1, 1, 1)])
    found = lab.check(surprises=0, fifo=True)
    assert not found, found

    network = {"latency": {"kind": "uniform", "min": "10 ms", "max": "2 s"}, "spread": "per-packet"}
    for seed in seeds(3):
        rng = random.Random(seed)
        script = [(rng.randrange(4), rng.choice([0.1, 1, 3]), 1 + step / 2) for step in range(12)]
        simulate(Mutex, 4, script, network=network, seed=seed)
