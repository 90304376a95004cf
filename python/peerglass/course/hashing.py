"""Consistent hashing and rendezvous hashing.

Karger et al., "Consistent Hashing and Random Trees", 1997; Thaler and Ravishankar, "Using
Name-Based Mappings to Increase Hit Rates", 1998. Copies are placed as in Dynamo (DeCandia et al.
2007, section 4.3).

Every machine computes the owners of a key from the list of members alone. Both schemes are
*monotone*: when a machine joins, keys move to it, and never between the others. Machines join one
at a time, by the command "join".
"""

import hashlib
from bisect import bisect_left
from functools import lru_cache

import peerglass as pg

Members = tuple[int, ...]


@pg.message
class Join:
    pass


@pg.message
class Keys:
    keys: tuple[int, ...]


def point(*name: object) -> float:
    """Hashes a name to the unit circle."""
    return int.from_bytes(hashlib.sha256(repr(name).encode()).digest()[:6]) / 2**48


@lru_cache(maxsize=16)
def circle(members: Members, virtual: int) -> list[tuple[float, int]]:
    """Returns the points of all virtual nodes in clockwise order, each with its machine."""
    return sorted((point(machine, node), machine) for machine in members for node in range(virtual))


class ConsistentHashing(pg.Protocol):
    """A key belongs to the next virtual node clockwise, and its copies to the machines after it."""

    founders = 3  # the first members, which hold the keys from the start
    keys = 12
    virtual = 10  # points on the circle for each machine
    copies = 1

    def start(self, cx: pg.Context) -> None:
        self.me, self.members = int(cx.me), tuple(range(self.founders))
        self.held = {key for key in range(self.keys) if self.me in self.owners(key, self.members)}

    def owners(self, key: int, members: Members) -> list[int]:
        """Skips further virtual nodes of a machine, which would fail together with the first."""
        return list(dict.fromkeys(self.ranking(key, members)))[: self.copies]

    def ranking(self, key: int, members: Members) -> list[int]:
        nodes = circle(members, self.virtual)
        first = bisect_left(nodes, (point("key", key), 0))
        return [machine for _, machine in nodes[first:] + nodes[:first]]

    def on_command(self, command: str, cx: pg.Context) -> None:
        if self.me not in self.members:
            self.members += (self.me,)
            cx.step("announce", says="joins, and tells all other machines")
            for peer in cx.peers:
                if peer != cx.me:
                    cx.send(peer, Join())
        cx.done(cx.ask)

    def on_message(self, sender: pg.Peer, message: Join | Keys, cx: pg.Context) -> None:
        if isinstance(message, Keys):
            self.held.update(message.keys)
        elif sender not in self.members:
            self.hand_over(int(sender), cx)

    def hand_over(self, newcomer: int, cx: pg.Context) -> None:
        before, self.members = self.members, (*self.members, newcomer)
        moves: dict[int, list[int]] = {}
        for key in sorted(self.held):
            old, new = self.owners(key, before), self.owners(key, self.members)
            if self.me == old[0]:
                for machine in sorted(set(new) - set(old)):
                    moves.setdefault(machine, []).append(key)
            if self.me not in new:
                self.held.remove(key)
        for machine, keys in sorted(moves.items()):
            cx.step("hand over", says=f"hands over the keys {keys}", why=f"p{machine} owns them")
            cx.emit("moved", keys=keys, to=machine, newcomer=newcomer)
            cx.send(machine, Keys(tuple(keys)))

    @pg.shows
    def show(self, show: pg.Show) -> None:
        show.role("role", "member" if self.me in self.members else "outside")
        show.value("load", len(self.held))
        # Cells are coloured by label, and on the circle a colour means a machine.
        show.cells("keys", ["✓" if key in self.held else None for key in range(min(self.keys, 64))])
        show.message_label(Join, "join")
        show.message_label(Keys, "keys {keys}")
        # Another ranking has no circle, and too many virtual nodes cannot be told apart.
        if type(self).ranking is ConsistentHashing.ranking and self.virtual <= 100:
            self._draw_circle(show)

    def _draw_circle(self, show: pg.Show) -> None:
        for key in range(min(self.keys, 64)):
            show.ring_mark(f"k{key}", point("key", key))
        nodes = circle(self.members, self.virtual)
        own = [index for index, (_, machine) in enumerate(nodes) if machine == self.me]
        for number, index in enumerate(own):
            name, start, end = f"p{self.me}.{number}", nodes[index - 1][0], nodes[index][0]
            show.ring_mark(name, end, owned=True)
            show.ring_arc(name, start, end)


class RendezvousHashing(ConsistentHashing):
    """Highest random weight: each key ranks all machines by the hash of the pair."""

    def ranking(self, key: int, members: Members) -> list[int]:
        return sorted(members, key=lambda machine: point("weight", key, machine), reverse=True)
