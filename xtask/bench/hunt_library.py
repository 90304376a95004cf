"""hunt_library.py [--seconds N] [--seeds N]: `Scenario.hunt` on PySyncObj, a Raft library.

Install the library for this benchmark only, and name its folder in PYTHONPATH:

    pip install --target /tmp/old pysyncobj==0.3.11    # has its issues 166 and 169
    pip install --target /tmp/new pysyncobj==0.3.14    # has neither

A cell has the CPU seconds of one seed, with shrinking, and the events of its counterexample.
"""

import argparse
import time

import peerglass as pg
from pysyncobj import SyncObj, SyncObjConf, replicated, syncobj, version
from pysyncobj.node import Node
from pysyncobj.transport import Transport


class Log(SyncObj):
    @replicated
    def append(self, value: int) -> None:
        pass


class Server(pg.Protocol, Transport):
    """The wrapper. It replaces the library's clock; `random` follows the seed by itself."""

    def __init__(self) -> None:
        Transport.__init__(self, None, None, [])

    def start(self, cx: pg.Context) -> None:
        self.enter(cx)
        others = [Node(str(int(peer))) for peer in cx.peers if peer != cx.me]
        self.terms, conf = {}, SyncObjConf(autoTick=False, appendEntriesPeriod=0.09)
        self.log = Log(Node(str(int(cx.me))), others, conf, transport=self)
        for node in others:
            self._onNodeConnected(node)
        cx.wake_in(0.1)

    def enter(self, cx: pg.Context) -> None:
        self.cx = cx
        syncobj.monotonicTime = lambda: cx.now

    def send(self, node: Node, message: dict) -> bool:
        self.terms |= {index: term for _, index, term in message.get("entries", ())}
        self.cx.send(int(node.id), message)
        return True

    def on_message(self, sender: pg.Peer, message: dict, cx: pg.Context) -> None:
        self.enter(cx)
        self._onMessageReceived(Node(str(int(sender))), message)

    def on_command(self, value: int, cx: pg.Context) -> None:
        self.enter(cx)
        self.log.append(value)

    def on_timer(self, timer: None, cx: pg.Context) -> None:
        self.enter(cx)
        before = self.log.raftCommitIndex
        self.log.doTick()
        if (index := self.log.raftCommitIndex) > before:
            cx.emit("commit", of_term=self.terms.get(index), in_term=self.log.raftCurrentTerm)
        cx.wake_in(0.1)


highest = {}


def commit_index_never_falls(world: pg.World) -> None:
    """Issue 166."""
    for peer in world.peers:
        index = peer.state.log.raftCommitIndex
        assert index >= highest.get(peer.number, 0), f"that of {peer} falls to {index}"
        highest[peer.number] = index


def commits_only_its_own_term(world: pg.World) -> None:
    """Issue 169."""
    for peer in world.peers:
        assert all(it.of_term == it.in_term for it in peer.events), f"{peer} commits an old entry"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--seeds", type=int, default=10)
    asked = parser.parse_args()
    asks = [pg.ask(peer, peer, at=2) for peer in range(3)]
    for invariant in (commit_index_never_falls, commits_only_its_own_term):
        # The library talks over TCP.
        lab = pg.Scenario(Server, peers=3, asks=asks, invariants=invariant, model={"fifo": True})
        cells = []
        for seed in range(1, asked.seeds + 1):
            start = time.process_time()
            found = lab.hunt(asked.seconds, seed, kinds=["early", "partition"], progress=False)
            took = time.process_time() - start
            nothing = f"{'gap' if found else 'none'} in {found.runs:,} runs"
            cells.append(f"{took:.1f} ({len(found.path)})" if found.broken else nothing)
        print(f"| {version.VERSION} | {invariant.__name__} | {', '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
