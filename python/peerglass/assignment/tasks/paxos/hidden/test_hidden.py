"""Hidden tests: they require only what README.md states."""

import itertools

import peerglass as pg
from consensus import hops, only_during, simulate
from peerglass.assignment import points
from solution import Paxos


@points(2, "Of the reported values, take the one with the highest ballot: not the first or last.")
def test_the_highest_ballot_counts() -> None:
    for (first, second), last, count in itertools.product([(0, 1), (1, 0)], range(2), (2, 4)):
        # One peer accepts its own value. The others choose another, and one may not learn that.
        windows = hops(1, 2, {first, 2}), hops(2, 1, {second, 2}), hops(3, count, {second, 2})
        network = only_during(*windows, (4, 9, {first, 2}))
        proposer = (first, 2)[last]
        proposals = [(peer, "ab"[peer], at) for at, peer in enumerate([first, second, second], 1)]
        proposals += [(proposer, "c", 4), (proposer, "c", 5)]
        simulate(Paxos, 3, proposals, [first, 2], intercept=network)


@points(2, "Promises, accepted values and the decision bind a peer after a crash as well.")
def test_a_peer_restarts() -> None:
    for early, late in itertools.product((2, 4), repeat=2):
        # p1 serves p0, then p2, then gets the rest of both ballots, and restarts in between.
        windows = hops(1, early, {0, 1}), hops(2, late, {1, 2}), hops(3, 2, {0, 1}), (4, 9, {1, 2})
        network = only_during(*windows, (5, 9, {0, 1, 2}), hold=True)
        faults = [pg.crash(1, at=second + 0.7, back=second + 0.8) for second in (1, 2, 3, 6)]
        proposals = [(0, "a", 1), (2, "b", 2), (1, "c", 7), (1, "c", 8)]
        simulate(Paxos, 3, proposals, range(3), intercept=network, faults=faults)


@points(1, "A reply counts once, and only for the ballot that it answers. Never reuse a ballot.")
def test_replies_arrive_late() -> None:
    for count, has_restarted in itertools.product((1, 3), (False, True)):
        # The reply of p1 to the first ballot of p0 arrives during a later one.
        windows = hops(1, count, {0, 1}), hops(2, 4, {1, 2}), hops(3, 4, {1, 2})
        network = only_during(*windows, (4.01, 9, {0, 1}), hold=True)
        faults = [pg.crash(0, at=3.7, back=3.8)] if has_restarted else []
        proposals = [(0, "a", 1), (2, "b", 2), (0, "c", 3.9), (0, "d", 4), (0, "e", 5), (0, "e", 6)]
        simulate(Paxos, 3, proposals, [0, 1], intercept=network, faults=faults)

    # Copies of two promises, which know nothing of the chosen value, are no majority of five.
    network = only_during((0, 2, {0, 1, 2}), (2, 3, {3, 4}), (3, 9, {2, 3, 4}), hold=True)
    proposals = [(0, "a", 1), (4, "b", 2), (4, "b", 4), (4, "b", 5)]
    simulate(Paxos, 5, proposals, range(5), intercept=network, faults=[pg.copies(1)])

    # p1 accepts `a`, and then p4 accepts `b`. p1's reply arrives when p0 and p2 accept `a` in a
    # later ballot, but `a` is not chosen: p1, p3 and p4 go on to choose `b`.
    windows = [(0, 9, {0}), (0, 9, {4}), hops(1, 2, {0, 1, 2}), hops(1, 3, {0, 1})]
    windows += [hops(2, 2, {2, 3, 4}), hops(3, 2, {2, 3, 4}), hops(4, 2, {0, 2, 3})]
    others = only_during(*windows, hops(5, 2, {0, 2, 3}), hops(5, 4, {0, 2}), (6, 9, {1, 3, 4}))

    def late_reply(packet: pg.Intercepted) -> pg.Action | None:
        is_late = (packet.sender, packet.receiver) == (1, 0) and 1.12 < packet.time < 2
        return packet.delay(5.17 - packet.time) if is_late else others(packet)

    proposals = [
        (peer, "b" if peer else "a", at) for at, peer in enumerate([0, 4, 4, 0, 0, 4, 4], 1)
    ]
    simulate(Paxos, 5, proposals, [1, 3, 4], intercept=late_reply)
