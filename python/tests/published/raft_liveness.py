"""Raft without CheckQuorum is not live (Howard and Abraham 2020; Jensen et al. 2021).

A leader that can send but not receive holds back all elections, and commits nothing, although the
other two servers are a connected majority. The log is one entry; the fix adds CheckQuorum and
PreVote. Faults may touch the links of one server only.
"""

import peerglass as pg

FAULTS = {"max_faults": 2, "kinds": ["partition"]}


class Raft(pg.Protocol):
    fixed = False

    def start(self, cx):
        self.term, self.voted, self.silent, self.wanted, self.committed = 1, True, 0, False, False
        self.role = "leader" if cx.me == 0 else "follower"
        cx.wake_in(1, "tick")

    def on_command(self, command, cx):
        self.wanted = True

    def tell(self, kind, cx):
        for peer in cx.peers:
            if peer != cx.me:
                cx.send(peer, (kind, self.term, self.wanted))

    def campaign(self, cx):
        self.term, self.voted, self.role, self.silent = self.term + 1, True, "candidate", 0
        self.tell("campaign", cx)

    def on_timer(self, timer, cx):
        cx.wake_in(1, timer)
        if self.fixed or self.role != "leader":
            self.silent += 1
        if self.silent > 2 + int(cx.me):
            if self.fixed:
                self.role, self.silent = "polling", 2
                self.tell("poll", cx)
            else:
                self.campaign(cx)
        elif self.role == "leader":
            self.tell("append", cx)

    def on_message(self, sender, message, cx):
        kind, term, has_entry = message
        if term > self.term:
            self.term, self.voted, self.role = term, False, "follower"
        if term < self.term:
            return
        match kind, self.role:
            case "poll", role if role != "leader" and self.silent >= 2:
                cx.send(sender, ("willing", term, False))
            case "willing", "polling":
                self.campaign(cx)
            case "campaign", _ if not self.voted:
                self.voted, self.silent = True, 0
                cx.send(sender, ("vote", term, False))
            case "vote", "candidate":
                self.role, self.silent = "leader", 0
                self.tell("append", cx)
            case "append", _:
                self.role, self.silent = "follower", 0
                cx.send(sender, ("ack", term, has_entry))
            case "ack", "leader":
                self.silent, self.committed = 0, self.committed or has_entry


def committed(world):
    assert any(peer.state.committed for peer in world.peers), "nothing was committed"


def scenario(fixed):
    asks = [pg.ask(peer, "propose", at=2) for peer in range(3)]
    return pg.Scenario(
        Raft, peers=3, asks=asks, at_rest=[committed], duration="60 s", parameters={"fixed": fixed}
    )
