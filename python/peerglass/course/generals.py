"""Byzantine agreement in synchronous rounds, among n > 3m generals of whom m may be traitors.

Lamport, Shostak and Pease, "The Byzantine Generals Problem", 1982, section 3; Berman, Garay and
Perry, "Towards Optimal Distributed Consensus", 1989. All generals get their command at one time.
"""

from itertools import permutations

import peerglass as pg

RETREAT, ATTACK, UNDECIDED = 0, 1, 2


@pg.message
class Order:
    path: tuple[int, ...]  # the generals who have passed it on, from the commander to the sender
    value: int


@pg.message
class Value:
    round: int
    value: int


class General(pg.Protocol):
    """A message arrives within `round_time` seconds, so its absence can be detected."""

    m = 1
    round_time = 0.1

    def start(self, cx: pg.Context) -> None:
        self.role, self._ask = "undecided", 0

    def say(self, value: int, cx: pg.Context) -> int:
        """What it tells one other general. A traitor may say anything."""
        return value

    def decide(self, value: int, why: str, cx: pg.Context) -> None:
        self.role = "attack" if value == ATTACK else "retreat"
        cx.step(self.role, why=why)
        cx.done(self._ask, self.role)


class OralMessages(General):
    """OM(m), with p0 as the commander. With a `round_time` of 0, it waits for every message."""

    def start(self, cx: pg.Context) -> None:
        super().start(cx)
        self.heard: dict[tuple[int, ...], int] = {}
        self._others = [i for i in range(1, len(cx.peers)) if i != cx.me]

    def on_command(self, command: int, cx: pg.Context) -> None:
        self._ask = cx.ask
        if cx.me == 0:
            cx.emit("input", value=command)
            self.command((), command, cx)
            self.decide(command, "I am the commander", cx)
            return
        for depth in range(self.m + 1 if self.round_time else 0):
            cx.wake_in((depth + 1) * self.round_time, depth)
        self.decide_if_complete(cx)

    def command(self, path: tuple[int, ...], value: int, cx: pg.Context) -> None:
        """Step 1: it sends the value to every lieutenant who has not passed it on."""
        for lieutenant in self._others:
            if lieutenant not in path:
                cx.send(lieutenant, Order((*path, int(cx.me)), self.say(value, cx)))

    def on_message(self, sender: pg.Peer, message: Order, cx: pg.Context) -> None:
        if message.path in self.paths(len(message.path) - 1) and sender == message.path[-1]:
            self.hear(message.path, message.value, cx)

    def on_timer(self, timer: int, cx: pg.Context) -> None:
        for path in self.paths(timer):
            self.hear(path, RETREAT, cx)  # the default for an order that has not come

    def hear(self, path: tuple[int, ...], value: int, cx: pg.Context) -> None:
        """Step 2: the lieutenant acts as the commander of OM(m-1) for what it has heard."""
        if path not in self.heard:
            self.heard = dict(sorted({**self.heard, path: value}.items()))
            if len(path) <= self.m:
                self.command(path, value, cx)
            self.decide_if_complete(cx)

    def decide_if_complete(self, cx: pg.Context) -> None:
        if self._ask and len(self.heard) == sum(len(self.paths(k)) for k in range(self.m + 1)):
            votes = self.votes((0,))
            self.decide(majority(votes), f"I count {votes}, where 1 is attack", cx)

    def votes(self, path: tuple[int, ...]) -> list[int]:
        """Step 3: what it heard itself, and the result of each other lieutenant's OM(m-1)."""
        others = [j for j in self._others if j not in path and len(path) <= self.m]
        return [self.heard[path], *(majority(self.votes((*path, j))) for j in others)]

    def paths(self, depth: int) -> list[tuple[int, ...]]:
        return (
            [(0, *it) for it in permutations(self._others, depth)] if 0 <= depth <= self.m else []
        )


def majority(values: list[int]) -> int:
    return ATTACK if 2 * values.count(ATTACK) > len(values) else RETREAT


class PhaseKing(General):
    """Each general has an input. A phase has three exchanges, and the last is its king's alone."""

    def start(self, cx: pg.Context) -> None:
        super().start(cx)
        self.V, self.phase, self.is_firm = UNDECIDED, 0, False
        self._inbox: dict[int, dict[pg.Peer, int]] = {}

    def on_command(self, command: int, cx: pg.Context) -> None:
        self._ask, self.V = cx.ask, command
        cx.emit("input", value=command)
        self.exchange(0, cx)

    def exchange(self, number: int, cx: pg.Context) -> None:
        self.phase = number // 3 + 1
        if number % 3 < 2 or cx.me == self.phase - 1:
            for peer in cx.peers:
                cx.send(peer, Value(number, self.say(self.V, cx)))
        cx.wake_in(self.round_time, number)

    def on_message(self, sender: pg.Peer, message: Value, cx: pg.Context) -> None:
        self._inbox.setdefault(message.round, {})[sender] = message.value

    def on_timer(self, timer: int, cx: pg.Context) -> None:
        received, n = self._inbox.pop(timer, {}), len(cx.peers)
        count = list(received.values()).count
        if timer % 3 == 0:
            self.V = next((k for k in (RETREAT, ATTACK) if count(k) >= n - self.m), UNDECIDED)
        elif timer % 3 == 1:
            self.V = next((k for k in (RETREAT, ATTACK, UNDECIDED) if count(k) > self.m), self.V)
            self.is_firm = self.V != UNDECIDED and count(self.V) >= n - self.m
        elif not self.is_firm:
            king = cx.peers[self.phase - 1]
            self.V = RETREAT if received.get(king) == RETREAT else ATTACK
            cx.step("follow", why=f"no value has n-m votes, so I take {self.V} from king {king}")
        if timer + 1 < 3 * self.phases():
            self.exchange(timer + 1, cx)
        else:
            self.decide(self.V, f"phase {self.phase} is the last", cx)

    def phases(self) -> int:
        return self.m + 1  # so that one of the kings is loyal
