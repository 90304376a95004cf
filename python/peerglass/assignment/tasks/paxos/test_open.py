"""Open tests: `python -m peerglass assignment grade`, or pytest."""

import peerglass as pg
from consensus import only_during, scenario, simulate
from peerglass.assignment import points
from solution import Paxos


@points(2, "A majority is enough and is needed. Count peers, not messages, and decide only once.")
def test_a_majority_decides() -> None:
    simulate(Paxos, 5, [(1, "a", 1)], [0, 1, 2], faults=[pg.crash(3, 4, at=0.5)])

    # Neither half may decide by itself.
    network = only_during((0, 3, {0, 1}), (0, 3, {2, 3}), (3, 9, {0, 1, 2, 3}))
    proposals = [(0, "a", 1), (3, "b", 2), (1, "c", 4), (1, "c", 5)]
    simulate(Paxos, 4, proposals, range(4), intercept=network, faults=[pg.copies(1)])


@points(2, "A value that a peer reports as accepted may be chosen already: propose that one.")
def test_two_proposers_compete() -> None:
    found = scenario(Paxos, 2, [(0, "a", 1), (1, "b", 1)]).check(surprises=0, fifo=True)
    assert not found, found
    simulate(Paxos, 3, [(0, "a", 1), (2, "b", 1), (1, "c", 2), (1, "c", 3)], range(3))


@points(1, "A refused proposer must outbid the ballot that refused it, however high that is.")
def test_a_proposer_catches_up() -> None:
    # p2 starts many ballots, of which p1 hears only the first message and p0 nothing.
    def network(packet: pg.Intercepted) -> pg.Action | None:
        cut = packet.receiver == 2 or (packet.sender, packet.receiver) == (2, 0)
        return packet.drop() if cut else None

    proposals = [*((2, "a", second) for second in range(1, 6)), (0, "b", 6), (0, "b", 7)]
    simulate(Paxos, 3, proposals, [0, 1], intercept=network)
