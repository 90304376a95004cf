"""The recovery of EPaxos (Moraru et al. 2013; found by Sutra 2020), reduced to one decision.

An acceptor has one variable for the ballot that it has promised and the one in which it has voted.
A later promise therefore makes an old vote look new. The fix keeps both.
"""

import peerglass as pg
from paxos_simple import Paxos, agreement

FAULTS = {"max_faults": 0}


class OneBallot(Paxos):
    def accept(self, ballot, value):
        self.promised, self.accepted = ballot, (ballot, value)

    def report(self):
        value = self.accepted[1]
        return self.accepted if self.fixed or value is None else (self.promised, value)


def scenario(fixed):
    asks = [pg.ask(peer, "propose", at=at) for peer in range(3) for at in (1, 2)]
    return pg.Scenario(
        OneBallot, peers=3, asks=asks, invariants=[agreement], parameters={"fixed": fixed}
    )
