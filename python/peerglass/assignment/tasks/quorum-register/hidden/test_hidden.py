"""Hidden tests: they require only what README.md states."""

import itertools
import random

import peerglass as pg
from operations import LATENCY, only_during, read, simulate, write
from peerglass.assignment import points, seeds
from solution import Register


@points(2, "A read may see a write that has reached few replicas. What will the next read see?")
def test_reads_do_not_go_back() -> None:
    # The writer is cut off after each number of message delays in turn.
    for hops in range(5):
        cut = 1 + (hops - 0.5) * LATENCY
        writing = (0, cut, {0, 1, 2}), (0, 4, {0, 1})
        network = only_during(*writing, (2, 4, {1, 3, 4}), (4, 6, {2, 3, 4}))
        simulate(Register, 5, [write(0, "a", 1), read(1, 3), read(2, 5)], intercept=network)


@points(1, "No two writes may have the same tag, not even two of one peer.")
def test_overlapping_writes() -> None:
    # The messages of the first write are overtaken after each number of message delays in turn.
    for second, hops in itertools.product((0, 2), range(4)):

        def network(packet: pg.Intercepted, late: float = 1 + hops * LATENCY) -> pg.Action | None:
            return packet.delay(0.5) if abs(packet.time - late) < 0.005 else None

        asks = [write(0, "a", 1), write(second, "b", 1.01), *(read(n % 3, n) for n in range(3, 7))]
        simulate(Register, 3, asks, intercept=network)


@points(2, "A late message must not undo newer work, or count for another operation or phase.")
def test_late_messages() -> None:
    network = only_during((0, 2, {0, 1}), (2, 4, {1, 2}), (4, 6, {0, 2}))
    simulate(Register, 3, [write(0, "a", 1), write(1, "b", 3), read(2, 5)], intercept=network)

    for seed in seeds(3):
        rng = random.Random(seed)

        def erratic(packet: pg.Intercepted, rng: random.Random = rng) -> pg.Action:
            return packet.delay(rng.choice([0, 0, 0.1, 2]))

        peers = enumerate(rng.choices(range(3), k=18), 1)
        asks = [read(peer, n / 2) if n % 3 else write(peer, f"v{n}", n / 2) for n, peer in peers]
        simulate(Register, 3, asks, intercept=erratic, faults=[pg.copies(0.2)])
