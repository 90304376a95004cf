"""Hidden tests: they require only what README.md states."""

import random

import peerglass as pg
from ordering import delivered, scenario
from peerglass.assignment import points, seeds
from solution import CausalBroadcast


@points(2, "One delivery can release many waiting messages, in whatever order they arrived.")
def test_many_messages_wait() -> None:
    network = {"latency": {"kind": "uniform", "min": "10 ms", "max": "9 s"}, "spread": "per-packet"}
    for seed in seeds(4):
        rng = random.Random(seed)
        script = [(rng.randrange(4), f"m{number}") for number in range(15)]
        lab = scenario(CausalBroadcast, 4, script).but(network=network)
        assert lab.simulate(seed, faults=[pg.copies(0.2)]).rested


@points(2, "Concurrent messages do not wait for each other. Arrived is not the same as delivered.")
def test_nothing_waits_without_a_cause() -> None:
    def slow(packet: pg.Intercepted) -> pg.Action | None:
        return packet.delay("10 s") if packet.sender == 0 and packet.receiver != 1 else None

    # The reply waits at p2 and p3, so what they broadcast does not depend on it.
    script = [(0, "question"), (1, "reply"), (2, "news"), (3, "comment")]
    sim = scenario(CausalBroadcast, 4, script).start(intercept=slow)
    sim.run_until("4.5 s")
    for peer in sim.peers:
        texts = {text for _, text, _ in delivered(peer)}
        assert texts >= {"news", "comment"}, f"{peer} has delivered only {texts}"
    assert sim.finish().rested
