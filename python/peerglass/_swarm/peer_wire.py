"""How `BitTorrent` moves blocks between peers, once `unchoke` has decided who gets any.

    receiver                        uploader
        ◀───── Got(blocks) ────────            at once to the unchoked, to others before a round
        ◀───── Unchoke ────────────
        ── Want(parts) ───────────▶            again after each part, to fill the pipeline
        ◀───── Block(block, part) ─            paced at the upload's rate
        ◀───── Choke ──────────────

A receiver finishes the blocks that it has begun before `next_block` chooses another. In the
*endgame*, all missing parts are requested. It then asks every source for each, and cancels the
other requests when one arrives.

`Got` and `Want` are packets, because on a stream they would wait behind the sender's own uploads.
"""

import json
import math
from collections import defaultdict, deque
from typing import Any

from peerglass._native import Context, Peer
from peerglass._swarm.torrent import Part, Torrent, Wire
from peerglass.kademlia import are_numbers, decided
from peerglass.protocol import message
from peerglass.swarm import Block, File, Have, Swarm, _Disconnect


@message(delivery="stream")
class Choke:
    """Follows the last part on its stream, so all requests that are still open are void."""

    file: int


@message(delivery="stream")
class Unchoke:
    file: int
    served: int
    """The number of the latest request that was served, which a restarted receiver must exceed."""


@message
class Want:
    """All open requests, as (number, block, position). One that is missing is cancelled."""

    file: int
    requests: tuple[tuple[int, int, int], ...]


@message
class Got:
    """The blocks that the sender has completed since it last told the receiver, if any."""

    file: int
    blocks: tuple[int, ...]


MESSAGES = (Block, Want, Got, Choke, Unchoke)

ANNOUNCE_AT = 0.9
"""The fraction of a round after which all neighbours get a `Got`. The rest is for a round trip."""


class PeerWire(Swarm):
    """A `Swarm` that makes no offers, and sends blocks in parts at the rates of each round."""

    part_size = 16 << 10
    """The bytes that one request asks for."""

    survives = ("values", "_saved")

    # The handlers. They ignore a message whose fields packet corruption has given other types.

    def start(self, cx: Context) -> None:
        super().start(cx)
        self._torrents: defaultdict[int, Torrent] = defaultdict(Torrent)
        self._last_saved: tuple[object, str] = (None, "")

    def on_message(self, sender: Peer, message: Any, cx: Context) -> None:
        if not isinstance(message, MESSAGES):
            return super().on_message(sender, message, cx)
        if type(message.file) is not int or (file := self.files.get(message.file)) is None:
            return None
        if self._is_shut_out(file, sender, message):
            return cx.send(sender, _Disconnect(file.key))
        wire = self._wire(file, sender, cx)
        if wire.peer not in file.neighbours:  # We have restarted, or taken it for unreachable.
            self.meet(file, (sender,), cx)
        match message:
            case Block() if type(message.block) is int and type(message.part) is int:
                self._on_part(file, wire, (message.block, message.part), cx)
            case Want() if not wire.rate:
                cx.send(sender, Choke(file.key))
            case Want() if type(message.requests) is tuple:
                wire.queue = deque(message.requests)
                self._upload(file, wire, cx)
            case Got() if are_numbers(message.blocks):
                self._torrents[file.key].add(file.neighbours, wire.peer, message.blocks)
                self._request(file, wire, cx)
            case Unchoke(_, int(served)):
                wire.unchokes_us, wire.requested = True, max(wire.requested, served)
                self._request(file, wire, cx)
            case Choke():
                self._on_choke(file, wire, cx)
            case Block():
                self._on_failure(file, wire, cx)
            case _:
                pass

    def on_timer(self, timer: Any, cx: Context) -> None:
        match timer:
            case ("next part", key, peer):
                self._upload(self.files[key], self._wire(self.files[key], peer, cx), cx)
            case ("announce", key):
                self._announce(self.files[key], cx)
            case _:
                super().on_timer(timer, cx)

    def on_have(self, file: File, sender: Peer, have: Have, cx: Context) -> None:
        super().on_have(file, sender, have, cx)
        self._wire(file, sender, cx).is_known = True

    def on_offer(self, file: File, sender: Peer, blocks: tuple[int, ...], cx: Context) -> None:
        """A Byzantine free rider sends an empty offer in the place of a part."""
        self._on_failure(file, self._wire(file, sender, cx), cx)

    def serve(self, file: File, cx: Context) -> None:
        """Makes no offer, but requests from a neighbour whose `Have` has just arrived."""
        self._request_from_all(file, cx)

    def _wire(self, file: File, peer: Peer, cx: Context) -> Wire:
        wires = self._torrents[file.key].wires
        return wires.get(peer) or wires.setdefault(peer, Wire(peer, met=cx.now))

    def _is_busy(self, file: File, peer: Peer) -> bool:
        wire = self._torrents[file.key].wires.get(peer)
        return wire is not None and (wire.rate > 0 or wire.unchokes_us)

    def _drop_neighbour(self, file: File, peer: Peer) -> None:
        torrent = self._torrents[file.key]
        if wire := torrent.wires.pop(peer, None):
            torrent.release(wire)
        super()._drop_neighbour(file, peer)

    def _size_of_part(self, file: File, block: int, position: int) -> int:
        """Returns the bytes of a part, or 0 if it is beyond the end of its block."""
        rest = self._size_of_block(file, block) - position * self.part_size
        return max(0, min(self.part_size, rest))

    # What a crash keeps. It is encoded after every handler, which is cheap only for a cached text.

    @property
    def _saved(self) -> str:
        files, (version, text) = self.files.values(), self._last_saved
        counts = [(it.key, len(it.have)) for it in files]
        if version != (counts, self.bootstrap, self.providers):
            providers = {key: set(peers) for key, peers in self.providers.items()}
            rows = [(it.key, it.size, it.count, sorted(it.have)) for it in files]
            records = [(key, sorted(peers)) for key, peers in providers.items()]
            text = json.dumps((rows, self.bootstrap, records), default=int)
            self._last_saved = (counts, self.bootstrap[:], providers), text
        return text

    @_saved.setter
    def _saved(self, text: str) -> None:
        rows, bootstrap, records = json.loads(text)
        self.files = {key: File(key, size, count, set(have)) for key, size, count, have in rows}
        self.bootstrap = list(map(Peer, bootstrap))
        self.providers = {key: set(map(Peer, peers)) for key, peers in records}

    # Rounds.

    def open(self, key: int, size: int, cx: Context) -> File:
        if key not in self.files:
            cx.wake_in(ANNOUNCE_AT * self.period, ("announce", key))
        return super().open(key, size, cx)

    def _announce(self, file: File, cx: Context) -> None:
        """Only sending reveals that a neighbour has gone, so an interested one always gets a `Got`.

        A finished one gets none, and takes us for interested until we finish too.
        """
        for peer, has in file.neighbours.items():
            if len(has) < file.count:
                wire = self._wire(file, peer, cx)
                if not self._tell_news(file, wire, cx) and self._is_interested(file, wire):
                    cx.send(peer, Got(file.key, ()))

    def _is_interested(self, file: File, wire: Wire) -> bool:
        # An unchoked neighbour often lacks nothing for a moment, and would lose its slot for that.
        has = file.neighbours[wire.peer]
        return len(has) < file.count and (wire.sent > 0 or not file.have <= has)

    def _begin_round(self, file: File, rates: dict[Peer, float], cx: Context) -> None:
        """Applies the round's `rates`, and repeats what may have been lost."""
        cx.wake_in(ANNOUNCE_AT * self.period, ("announce", file.key))
        for peer in file.neighbours:
            wire = self._wire(file, peer, cx)
            if peer in rates:
                self._tell_news(file, wire, cx)
            is_idle = wire.rate and not wire.sent and peer in rates
            if is_idle or not wire.is_known:
                self.tell(file, [peer], cx, greeting=True)
            self._set_rate(file, wire, rates.get(peer, 0), cx)
            if wire.requests:
                self._repeat_want(file, wire, cx)
            wire.end_round()
        if file.asks and (not file.neighbours or cx.now - file.progress > self.patience / 4):
            self._look_for_sources(file, cx)

    def _announce_block(self, file: File, block: int, cx: Context) -> None:
        # Telling all neighbours of each block would double the number of messages.
        torrent = self._torrents[file.key]
        torrent.completed.append(block)
        is_complete = file.is_complete
        for wire in torrent.wires.values():
            if is_complete or (wire.rate and block not in file.neighbours.get(wire.peer, ())):
                self._tell_news(file, wire, cx)

    def _tell_news(self, file: File, wire: Wire, cx: Context) -> bool:
        """Returns whether there were any."""
        if news := self._torrents[file.key].completed[wire.announced :]:
            wire.announced += len(news)
            cx.send(wire.peer, Got(file.key, tuple(news)))
        return bool(news)

    # Uploading.

    def _in_flight_to(self, file: File, peer: Peer) -> tuple[int, ...] | None:
        wires = self._torrents[file.key].wires.values()
        return () if any(wire.sent or wire.sent_before for wire in wires) else None

    def _set_rate(self, file: File, wire: Wire, rate: float, cx: Context) -> None:
        was_unchoked, wire.rate = wire.rate > 0, rate
        if rate:
            cx.send(wire.peer, Unchoke(file.key, wire.served))
            self._upload(file, wire, cx)
        elif was_unchoked:
            wire.queue.clear()
            cx.send(wire.peer, Choke(file.key))

    def _upload(self, file: File, wire: Wire, cx: Context) -> None:
        while wire.queue and not (wire.rate < math.inf and self._must_wait(file, wire, cx)):
            match wire.queue.popleft():
                case (number, block, position) if type(number) is int and number > wire.served:
                    is_held = type(block) is type(position) is int and block in file.have
                    if is_held and (size := self._size_of_part(file, block, position)):
                        wire.served, wire.last_sent = number, cx.now
                        wire.sent += size
                        if position == 0:
                            file.sent[block] += 1
                        cx.send(wire.peer, Block(file.key, block, part=position), size=size)
                case _:
                    pass

    def _must_wait(self, file: File, wire: Wire, cx: Context) -> bool:
        """Returns whether the rate allows no part yet, and sets a timer for when it does."""
        due = wire.last_sent + self.part_size / wire.rate
        if due - cx.now < 1e-6:
            return False
        # The next round sets another rate.
        if wire.alarm != due and due - cx.now < self.period:
            wire.alarm = due
            cx.wake_in(due - cx.now, ("next part", file.key, wire.peer))
        return True

    # Downloading.

    def _request_from_all(self, file: File, cx: Context) -> None:
        for wire in self._torrents[file.key].wires.values():
            if wire.unchokes_us:
                self._request(file, wire, cx)

    def _request(self, file: File, wire: Wire, cx: Context) -> None:
        """Fills the pipeline of a neighbour."""
        if not (wire.unchokes_us and wire.is_known and file.asks):
            return
        before = wire.requested
        while len(wire.requests) < wire.depth and (part := self._next_part(file, wire, cx)):
            wire.requested += 1
            wire.requests.setdefault(part, (wire.requested, cx.now))
        if wire.requested > before:
            self._send_want(file, wire, cx)

    def _next_part(self, file: File, wire: Wire, cx: Context) -> Part | None:
        torrent, has = self._torrents[file.key], file.neighbours[wire.peer]
        # A seeder's uplink is for rare blocks. Others can finish what they have begun.
        is_seeder = len(has) == file.count
        if part := torrent.take(torrent.from_seeders if is_seeder else has):
            return part
        new = sorted((has - file.have).difference(torrent.missing))
        if offered := [block for block in new if 0 <= block < file.count]:
            block = decided("next_block", self.next_block([*offered], file, cx), offered)
            torrent.begin(block, -(-self._size_of_block(file, block) // self.part_size))
            cx.trace(file.operation, "ask", peer=wire.peer, block=block)
            if is_seeder:
                torrent.from_seeders.add(block)
            return torrent.take({block})
        if is_seeder and (part := torrent.take(has)):
            return part
        if not torrent.unrequested and len(file.have) + len(torrent.missing) == file.count:
            torrent.is_endgame = True
        return torrent.duplicate(wire, has) if torrent.is_endgame else None

    def _send_want(self, file: File, wire: Wire, cx: Context) -> None:
        requests = [(number, *part) for part, (number, _) in wire.requests.items()]
        cx.send(wire.peer, Want(file.key, tuple(requests)))

    def _repeat_want(self, file: File, wire: Wire, cx: Context) -> None:
        """A `Want` or a part may be lost, and a neighbour may have stopped."""
        _, oldest = next(iter(wire.requests.values()))
        if cx.now - oldest > self.patience / 2:
            self._on_choke(file, wire, cx)
        elif not wire.received:
            self._send_want(file, wire, cx)

    def _on_part(self, file: File, wire: Wire, part: Part, cx: Context) -> None:
        torrent, (block, position) = self._torrents[file.key], part
        wire.answered(part, self._size_of_part(file, block, position), cx.now)
        if (missing := torrent.missing.get(block)) and position in missing:
            file.progress = cx.now
            missing.remove(position)
            torrent.unrequested.pop(part, None)
            for other in torrent.wires.values() if torrent.is_endgame else ():
                if other.requests.pop(part, None):
                    self._send_want(file, other, cx)
            if not missing:
                del torrent.missing[block]
                del self._requests_of[file.key].failures[wire.peer]
                self.on_block(file, wire.peer, block, cx)
        self._request(file, wire, cx)
        if torrent.is_endgame:
            self._request_from_all(file, cx)

    def _on_failure(self, file: File, wire: Wire, cx: Context) -> None:
        """After a corrupt or withheld part, a source gets no request until its next round."""
        self._requests_of[file.key].failures[wire.peer] += 1
        self._on_choke(file, wire, cx)

    def _on_choke(self, file: File, wire: Wire, cx: Context) -> None:
        wire.unchokes_us = False
        if wire.requests:
            self._torrents[file.key].release(wire)
            self._request_from_all(file, cx)
