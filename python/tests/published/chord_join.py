"""Chord (Stoica et al. 2001; found by Zave 2012): a node that has just joined can be lost.

It knows one successor, so a single failure cuts it off although lists have two entries. The fix
copies the successor's list when joining. Stabilization is a periodic timer, as in the paper.
"""

import peerglass as pg

FAULTS = {"max_faults": 1, "kinds": ["crash"]}
RING = (0, 2, 4)


def between(a, x, b):
    return a < x < b if a < b else x > a or x < b


class Chord(pg.Protocol):
    fixed = False

    def start(self, cx):
        self.successors, self.predecessor = (), None
        if cx.me in RING:
            at = RING.index(cx.me)
            self.successors, self.predecessor = (RING[at - 2], RING[at - 1]), RING[at - 1]
            cx.wake_in(1, "stabilize")

    def on_command(self, contact, cx):
        cx.send(contact, ("find", int(cx.me)))

    def on_timer(self, timer, cx):
        cx.send(self.successors[0], ("stabilize",))
        cx.wake_in(1, timer)

    def on_unreachable(self, peer, cx):
        self.successors = tuple(it for it in self.successors if it != peer) or self.successors

    def on_message(self, sender, message, cx):
        me, sender = int(cx.me), int(sender)
        match message:
            case ("find", new) if between(me, new, self.successors[0]):
                cx.send(new, ("found", self.successors if self.fixed else self.successors[:1]))
            case ("find", _):
                cx.send(self.successors[0], message)
            case ("found", successors):
                self.successors = successors
                cx.wake_in(1, "stabilize")
            case ("stabilize",):
                if self.predecessor is None or between(self.predecessor, sender, me):
                    self.predecessor = sender
                cx.send(sender, ("state", self.predecessor, self.successors[0]))
            case ("state", closer, following) if sender == self.successors[0]:
                is_closer = between(me, closer, sender)
                self.successors = (closer, sender) if is_closer else (sender, following)


def connected(world):
    for peer in world.peers:
        if peer.up and peer.state.successors:
            assert any(world.peers[it].up for it in peer.state.successors), f"{peer} is cut off"


def scenario(fixed):
    return pg.Scenario(
        Chord,
        peers=5,
        asks=[pg.ask(1, 0, at=1), pg.ask(3, 0, at=1)],
        invariants=[connected],
        duration="8 s",
        model={"permanent_crashes": True},
        parameters={"fixed": fixed},
    )
