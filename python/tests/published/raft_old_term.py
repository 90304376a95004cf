"""Raft without its rule for committing (Ongaro and Ousterhout 2014, figure 8).

A leader that commits an entry of an earlier term by counting its replicas can see it overwritten.
Timeouts are commands, and a leader sends its whole log.
"""

import peerglass as pg
from raft_membership import one_log

FAULTS = {"max_faults": 0}


class Raft(pg.Protocol):
    fixed = False

    def start(self, cx):
        self.term, self.voted, self.log = 1, True, ()  # an entry is its term
        self.role = "leader" if cx.me == 0 else "follower"

    def tell(self, kind, body, cx):
        for peer in cx.peers:
            if peer != cx.me:
                cx.send(peer, (kind, self.term, body))

    def rank(self):
        return self.log[-1:], len(self.log)

    def on_command(self, command, cx):
        if command == "timeout":
            self.term, self.voted, self.role = self.term + 1, True, "candidate"
            self.tell("campaign", self.rank(), cx)
        elif self.role == "leader":
            self.log += (self.term,)
            self.tell("append", self.log, cx)

    def on_message(self, sender, message, cx):
        kind, term, body = message
        if term > self.term:
            self.term, self.voted, self.role = term, False, "follower"
        if term < self.term:
            return
        # Of three servers, any two are a majority.
        if kind == "campaign" and not self.voted and body >= self.rank():
            self.voted = True
            cx.send(sender, ("vote", term, None))
        elif kind == "vote" and self.role == "candidate":
            self.role = "leader"
            self.tell("append", self.log, cx)
        elif kind == "append":
            self.role = "follower"
            if self.log[: len(body)] != body:
                self.log = body
            cx.send(sender, ("ack", term, len(body)))
        elif kind == "ack" and body and (self.log[body - 1] == term or not self.fixed):
            cx.emit("committed", log=self.log[:body])


def scenario(fixed):
    asks = [
        pg.ask(peer, command, at=1 + turn)
        for peer in range(3)
        for turn, command in enumerate(["write", "timeout", "write", "timeout", "timeout"])
    ]
    return pg.Scenario(Raft, peers=3, asks=asks, invariants=[one_log], parameters={"fixed": fixed})
