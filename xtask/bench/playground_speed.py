"""Prints the seconds that simulation and model checking take: the best of five runs.

`playground.py` runs this natively, and in the editor of a page.
"""

import json
import timeit

import peerglass as pg


@pg.message
class Rumour:
    origin: int


class Flood(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.seen: set[int] = set()

    def on_command(self, origin: int, cx: pg.Context) -> None:
        self.on_message(cx.me, Rumour(origin), cx)

    def on_message(self, sender: pg.Peer, message: Rumour, cx: pg.Context) -> None:
        if message.origin not in self.seen:
            self.seen.add(message.origin)
            for peer in cx.peers:
                if peer not in (cx.me, sender):
                    cx.send(peer, message)


def flood(peers: int) -> pg.Scenario:
    return pg.Scenario(Flood, peers=peers, asks=[pg.ask(peer, peer) for peer in range(peers)])


kademlia = pg.Scenario(peers=500, duration="120 s", lookup=[{"count": 500, "at": "90 s"}])
WORK = {
    "Kademlia, 500 peers": lambda: kademlia.simulate(capture="off"),
    # Natively, the default would leave the records to the first view.
    "Kademlia, recorded": lambda: kademlia.simulate(_eager=True),
    "Python, 30 peers, recorded": flood(30).simulate,
    "model checking, 3 peers": lambda: flood(3).check(2),
}
print(json.dumps({name: min(timeit.repeat(work, number=1)) for name, work in WORK.items()}))
