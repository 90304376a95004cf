"""CRAQ (Terrace and Freedman 2009; found by Whittaker 2020) collects old versions too early.

The tail names a version that the reading node has deleted by the time that the answer arrives.
"""

import peerglass as pg

FAULTS = {"max_faults": 0}


class Node(pg.Protocol):
    fixed = False

    def start(self, cx):
        self.versions = {0: "initial"}

    def on_command(self, command, cx):
        if command != "read":
            self.on_message(cx.me, ("write", max(self.versions) + 1, command), cx)
        elif len(self.versions) == 1:
            cx.emit("read", value=self.versions[min(self.versions)])
        else:
            cx.send(cx.peers[-1], ("query",))

    def on_message(self, sender, message, cx):
        match message:
            case ("write", version, value):
                self.versions[version] = value
                if cx.me == cx.peers[-1]:
                    self.on_message(cx.me, ("ack", version), cx)
                else:
                    cx.send(int(cx.me) + 1, message)
            case ("ack", version):
                self.versions = {n: value for n, value in self.versions.items() if n >= version}
                if cx.me != 0:
                    cx.send(int(cx.me) - 1, message)
            case ("query",):
                cx.send(sender, ("version", max(self.versions)))
            case ("version", version):
                if self.fixed:
                    version = max(version, min(self.versions))
                cx.emit("read", value=self.versions.get(version))


def reads_succeed(world):
    assert all(event.value for peer in world.peers for event in peer.events), "a read failed"


def scenario(fixed):
    asks = [pg.ask(0, "x", at=1), pg.ask(0, "y", at=1.1)]
    asks += [pg.ask(peer, "read", at=1.15) for peer in range(3)]
    return pg.Scenario(
        Node,
        peers=3,
        asks=asks,
        invariants=[reads_succeed],
        model={"fifo": True},
        parameters={"fixed": fixed},
    )
