"""Kafka's replication before leader epochs (KIP-101, 2016) loses committed messages.

A follower that restarts truncates its log to its high watermark, which lags behind the leader's.
The fix truncates only to the log of a leader. Both brokers stay in sync; elections are commands.
"""

import peerglass as pg

FAULTS = {"max_faults": 2, "kinds": ["crash"]}


class Broker(pg.Protocol):
    fixed = False
    survives = ("epoch", "log", "watermark")

    def start(self, cx):
        self.epoch, self.log, self.watermark = 0, (), 0

    def restart(self, cx):
        if not self.fixed and not self.leads(cx):
            self.log = self.log[: self.watermark]

    def leads(self, cx):
        return self.epoch % 2 == cx.me

    def on_command(self, command, cx):
        if command == "elect" and not self.leads(cx):
            self.epoch += 1
            cx.emit("leads", epoch=self.epoch, log=self.log)
        elif command != "elect" and self.leads(cx):
            self.log += (command,)
        else:
            return
        cx.send(1 - int(cx.me), ("fetched", self.epoch, self.log, self.watermark))

    def on_message(self, sender, message, cx):
        match message:
            case ("fetched", epoch, log, watermark) if (epoch, len(log)) >= (
                self.epoch,
                len(self.log),
            ):
                self.epoch, self.log, self.watermark = epoch, log, watermark
                cx.send(sender, ("fetch", epoch, len(log)))
            case ("fetch", self.epoch, length) if length > self.watermark:
                self.watermark = length
                cx.emit("committed", epoch=self.epoch, log=self.log[:length])


def nothing_is_lost(world):
    events = [event for peer in world.peers for event in peer.events]
    for old in (it for it in events if it.name == "committed"):
        for new in (it for it in events if it.epoch > old.epoch):
            assert new.log[: len(old.log)] == old.log, f"epoch {new.epoch} lacks {old.log}"


def scenario(fixed):
    asks = [
        pg.ask(peer, command, at=1 + turn)
        for peer in range(2)
        for turn, command in enumerate([f"a{peer}", "elect", f"b{peer}", "elect"])
    ]
    return pg.Scenario(
        Broker, peers=2, asks=asks, invariants=[nothing_is_lost], parameters={"fixed": fixed}
    )
