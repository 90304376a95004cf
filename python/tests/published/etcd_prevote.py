"""etcd's PreVote answers a poll with the voter's own term (etcd-io/etcd#8243).

A server that was cut off for a few terms answers with an old term, and is ignored. If the leader
then fails, two connected servers of three elect no leader, for ever. The fix answers with the term
of the poll. Servers tick, draw their timeouts, and have CheckQuorum. Only a leader's first entry is
in the log.
"""

import peerglass as pg

FAULTS = {"max_faults": 3, "kinds": ["partition"]}
TIMEOUT = 3


class Raft(pg.Protocol):
    fixed = False

    def echoes_term(self):
        return self.fixed

    def rejects_old_polls(self):
        return self.fixed

    def start(self, cx):
        self.term, self.voted, self.last, self.is_heard = 0, False, 0, False
        self.become("follower", cx)
        cx.wake_in(1, "tick")

    def become(self, role, cx):
        self.role, self.has_leader, self.silent = role, role == "leader", 0
        self.patience = TIMEOUT if role == "leader" else cx.choose(range(TIMEOUT, 2 * TIMEOUT))
        self.is_heard = self.is_confirmed = False

    def tell(self, kind, term, cx):
        for peer in cx.peers:
            if peer != cx.me:
                cx.send(peer, (kind, term, self.last))

    def on_timer(self, timer, cx):
        cx.wake_in(1, timer)
        self.silent += 1
        if self.role != "leader":
            if self.silent >= self.patience:
                self.become("polling", cx)
                self.tell("poll", self.term + 1, cx)
        elif self.silent >= self.patience and not self.is_heard:
            self.become("follower", cx)
        else:
            if self.silent >= self.patience:
                self.silent, self.is_heard = 0, False
            self.tell("append", self.term, cx)

    def on_message(self, sender, message, cx):
        kind, term, last = message
        if term > self.term:
            if kind in ("poll", "campaign") and self.has_leader and self.silent < TIMEOUT:
                return
            if kind not in ("poll", "willing"):
                self.term, self.voted = term, False
                self.become("follower", cx)
        elif term < self.term:
            if kind == "append" or (kind == "poll" and self.rejects_old_polls()):
                cx.send(sender, ("no", self.term, 0))
            return
        match kind, self.role:
            case "poll", _ if last >= self.last and (term > self.term or not self.voted):
                cx.send(sender, ("willing", term if self.echoes_term() else self.term, 0))
            case "poll", _:
                cx.send(sender, ("no", self.term, 0))
            case "willing", "polling":
                self.term, self.voted = self.term + 1, True
                self.become("candidate", cx)
                self.tell("campaign", self.term, cx)
            case "campaign", _ if last >= self.last and not self.voted:
                self.voted, self.silent = True, 0
                cx.send(sender, ("vote", term, 0))
            case "vote", "candidate":
                self.last = self.term
                self.become("leader", cx)
                self.tell("append", self.term, cx)
            case "append", _:
                self.role, self.has_leader, self.silent, self.last = "follower", True, 0, last
                cx.send(sender, ("ack", term, 0))
            case "ack", "leader":
                self.is_heard = self.is_confirmed = True


def has_leader(world):
    leaders = [it for it in world.peers if it.state.role == "leader" and it.state.is_confirmed]
    assert leaders, "no leader has a majority"


def scenario(fixed, protocol=Raft):
    return pg.Scenario(
        protocol, peers=3, at_rest=[has_leader], duration="200 s", parameters={"fixed": fixed}
    )
