"""Paxos Made Simple (Lamport 2001), read literally: accepting does not raise the promise.

An acceptor that missed the prepare lets an older proposal replace a chosen one.
"""

import peerglass as pg

FAULTS = {"max_faults": 0}


class Paxos(pg.Protocol):
    fixed = False

    def start(self, cx):
        self.promised, self.accepted = 0, (0, None)
        self.ballot, self.promises, self.value, self.votes = 0, None, None, 0

    def on_command(self, command, cx):
        self.ballot = (max(self.ballot, self.promised) // 10 + 1) * 10 + int(cx.me)
        self.promises, self.votes = (), 0
        self.broadcast(("prepare", self.ballot), cx)

    def broadcast(self, message, cx):
        for peer in cx.peers:
            self.send(peer, message, cx)

    def send(self, peer, message, cx):
        if peer == cx.me:
            self.on_message(peer, message, cx)
        else:
            cx.send(peer, message)

    def report(self):
        return self.accepted

    def accept(self, ballot, value):
        self.accepted = (ballot, value)
        if self.fixed:
            self.promised = ballot

    def on_message(self, sender, message, cx):
        match message:
            case ("prepare", ballot) if ballot > self.promised:
                report, self.promised = self.report(), ballot
                self.send(sender, ("promise", ballot, report), cx)
            case ("promise", self.ballot, report) if self.promises is not None:
                self.promises += (report,)
                if 2 * len(self.promises) > len(cx.peers):
                    self.value = max(self.promises, key=lambda it: it[0])[1] or str(cx.me)
                    self.promises = None
                    self.broadcast(("accept", self.ballot, self.value), cx)
            case ("accept", ballot, value) if ballot >= self.promised:
                self.accept(ballot, value)
                self.send(sender, ("accepted", ballot), cx)
            case ("accepted", self.ballot):
                self.votes += 1
                if self.votes == len(cx.peers) // 2 + 1:
                    cx.emit("chosen", value=self.value)


def agreement(world):
    values = {event.value for peer in world.peers for event in peer.events}
    assert len(values) <= 1, f"{sorted(values)} were chosen"


def scenario(fixed):
    asks = [pg.ask(peer, "propose", at=1) for peer in range(3)]
    return pg.Scenario(
        Paxos, peers=3, asks=asks, invariants=[agreement], parameters={"fixed": fixed}
    )
