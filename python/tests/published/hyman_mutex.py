"""Hyman's mutual exclusion (1966; refuted by Knuth 1966), with Peterson's algorithm as the fix.

p2 is the shared memory, and each access is a request and its reply.
"""

import peerglass as pg

FAULTS = {"max_faults": 0}


class Process(pg.Protocol):
    fixed = False

    def start(self, cx):
        self.line, self.memory = "idle", {"turn": 0, 0: False, 1: False}

    def go(self, line, cx, *access):
        self.line = line
        if access:
            cx.send(2, access)

    def on_command(self, command, cx):
        if self.line == "idle":
            self.go("wants", cx, int(cx.me), True)
        elif self.line == "inside":
            self.go("leaves", cx, int(cx.me), False)

    def on_message(self, sender, value, cx):
        me, other = int(cx.me), 1 - int(cx.me)
        if me == 2:
            self.memory.update([value] if len(value) == 2 else [])
            return cx.send(sender, self.memory[value[0]])
        match self.fixed, self.line:
            case _, "leaves":
                self.go("idle", cx)
            case _, "turn" if value == me:
                self.go("inside", cx)
            case True, "flag" if not value:
                self.go("inside", cx)
            case True, "wants":
                self.go("yields", cx, "turn", other)
            case False, "flag" if not value:
                self.go("takes", cx, "turn", me)
            case (False, "wants" | "takes") | (True, "flag"):
                self.go("turn", cx, "turn")
            case _:
                self.go("flag", cx, other)


def exclusion(world):
    assert sum(peer.state.line == "inside" for peer in world.peers) < 2, "both are inside"


def scenario(fixed):
    asks = [pg.ask(peer, "next", at=at) for peer in range(2) for at in range(1, 5)]
    return pg.Scenario(
        Process, peers=3, asks=asks, invariants=[exclusion], parameters={"fixed": fixed}
    )
