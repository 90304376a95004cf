"""Viewstamped Replication Revisited (Liskov and Cowling 2012; found by Michael et al. 2017).

A replica that recovers without a disk forgets that it has joined a view change. The fix here
stores the view number. Only the nonce of the recovery is stored otherwise, as the paper allows.
"""

import peerglass as pg

FAULTS = {"max_faults": 2, "kinds": ["crash"]}


class Replica(pg.Protocol):
    fixed = False
    survives = ("nonce", "floor")

    def start(self, cx):
        self.nonce = self.floor = self.view = self.last_normal = 0
        self.status, self.log, self.heard, self.has_voted = "normal", (), (), False

    def restart(self, cx):
        self.status, self.nonce = "recovering", self.nonce + 1
        self.tell(("recovery", self.nonce), cx)

    def tell(self, message, cx):
        for peer in cx.peers:
            if peer != cx.me:
                cx.send(peer, message)

    def enter(self, view, status):
        self.view, self.status, self.heard, self.has_voted = view, status, (), False
        if status == "normal":
            self.last_normal = view
        if self.fixed:
            self.floor = view

    def change_view(self, view, cx):
        self.enter(view, "changing")
        self.tell(("start-change", view), cx)

    def on_command(self, command, cx):
        if command == "timeout":
            if self.status != "recovering" and cx.me != self.view % 3:
                self.change_view(self.view + 1, cx)
        elif self.status == "normal" and cx.me == self.view % 3:
            self.log += (command,)
            self.tell(("prepare", self.view, self.log), cx)

    def recover(self, sender, view, log):
        self.heard += ((view, int(sender), log),)
        newest = max(self.heard)[0]
        if len(self.heard) == 2 and newest >= self.floor:
            for view, peer, log in self.heard:
                if view == newest and peer == view % 3:
                    self.log = log
                    self.enter(view, "normal")

    def on_message(self, sender, message, cx):
        if self.status == "recovering":
            if message[:2] == ("state", self.nonce):
                self.recover(sender, *message[2:])
            return
        if message[0] in ("start-change", "do-change") and message[1] > self.view:
            self.change_view(message[1], cx)
        match self.status, message:
            case "normal", ("recovery", nonce):
                cx.send(sender, ("state", nonce, self.view, self.log))
            case "normal", ("prepare", self.view, log):
                self.log = max(self.log, log, key=len)
                cx.send(sender, ("ok", self.view, len(log)))
            case "normal", ("ok", self.view, length):
                cx.emit("committed", log=self.log[:length])
            case "changing", ("start-change", self.view) if not self.has_voted:
                self.has_voted = True
                vote = ("do-change", self.view, self.last_normal, self.log)
                if cx.me == self.view % 3:
                    self.on_message(cx.me, vote, cx)
                else:
                    cx.send(self.view % 3, vote)
            case "changing", ("do-change", self.view, last_normal, log):
                if all(it[3] != sender for it in self.heard):
                    self.heard += ((last_normal, len(log), log, int(sender)),)
                if len(self.heard) >= 2 and self.has_voted:
                    self.log = max(self.heard)[2]
                    self.enter(self.view, "normal")
                    self.tell(("start-view", self.view, self.log), cx)
            case _, ("start-view", view, log) if view >= self.view and view > self.last_normal:
                self.log = log
                self.enter(view, "normal")


def one_log(world):
    logs = sorted((event.log for peer in world.peers for event in peer.events), key=len)
    assert all(logs[-1][: len(log)] == log for log in logs), f"{logs} were committed"


def scenario(fixed):
    """Each replica times out once, and gets one request."""
    asks = [pg.ask(peer, "timeout", at=1) for peer in range(3)]
    asks += [pg.ask(peer, "abc"[peer], at=1.2) for peer in range(3)]
    return pg.Scenario(
        Replica, peers=3, asks=asks, invariants=[one_log], parameters={"fixed": fixed}
    )
