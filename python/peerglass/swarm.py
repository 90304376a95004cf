"""A file-sharing swarm in plain Python, for reading and subclassing.

Peers find a file's providers in the DHT, meet its other receivers through them, and exchange
blocks. Override `next_block` and `whom_to_serve` to change their decisions.

    receiver                        uploader
        ── Have(my blocks) ───────▶            to all neighbours, after each block
        ◀───── Offer(blocks) ──────            `whom_to_serve`, when a slot is free
        ── Request(block) ────────▶            `next_block`, or None to decline
        ◀───── Block(block) ───────

These exchanges overlap, so that the uplink does not wait for their round trips
(`_swarm/pipeline.py`).
All but `Block` can be lost, so each `period` the receiver repeats unconfirmed requests, and the
uploader sends a `Have` that confirms them.

A peer seeks neighbours until it has half of `max_neighbours`. When it is full, it drops an idle one
for a newcomer, or else the first members would form a closed clique.

The command `("fetch", key, size)` ends with `True`, or with the reason for its failure.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from numbers import Integral
from typing import Any

from peerglass._native import Context, Peer, PeerglassError
from peerglass._swarm.kept_fields import show_blocks
from peerglass._swarm.pipeline import PROBE_SIZE, Requests, Uploads
from peerglass._swarm.reserve import Reserve
from peerglass.kademlia import Found, Kademlia, Lookup, _shuffled, are_numbers, decided
from peerglass.protocol import message
from peerglass.show import Show


@message
class Have:
    """All blocks of the sender. A `greeting` is answered in kind, with `others` in the swarm."""

    file: int
    blocks: frozenset[int]
    greeting: bool = False
    others: tuple[Peer, ...] = ()
    sending: tuple[int, ...] | None = field(default=None, kw_only=True)
    """The blocks on their way to the receiver, or `None` if the sender uploads to no peer."""


@message
class Offer:
    file: int
    blocks: tuple[int, ...]


@message
class Request:
    file: int
    block: int | None


@message(delivery="stream")
class Block:
    """`block` is `None` if the data, which is not simulated, would fail its hash check."""

    file: int
    block: int | None
    part: int = field(default=0, kw_only=True)
    """Its position in the block, if blocks travel in parts, as in `BitTorrent`."""


@message(delivery="stream")
class _Sent:
    """Follows `blocks` on their stream, so those that have not arrived before it are lost."""

    file: int
    blocks: tuple[int, ...]


@message
class _Lost:
    """Answers `_Sent`, so that the uploader stops waiting for an acknowledgement."""

    file: int
    blocks: tuple[int, ...]


@message
class _Disconnect:
    """The sender has no room for the receiver among its neighbours."""

    file: int


_Message = Have | Offer | Request | Block | _Sent | _Lost | _Disconnect


@dataclass
class File:
    """A file that a peer shares or fetches."""

    key: int
    size: int
    count: int
    """The number of its blocks."""
    have: set[int] = field(default_factory=set)
    neighbours: dict[Peer, frozenset[int]] = field(default_factory=dict)
    """The blocks of each neighbour."""
    received: Counter[Peer] = field(default_factory=Counter)
    """How many blocks each neighbour has sent us."""
    sent: Counter[int] = field(default_factory=Counter)
    """How often we have sent each block."""
    coming: dict[Peer, tuple[int, float]] = field(default_factory=dict)
    """The latest request, and its time, at each neighbour that owes us a block."""
    serving: dict[Peer, int | None] = field(default_factory=dict)
    """The latest block of each neighbour that has a slot; `None` until it has chosen one."""
    declined: set[Peer] = field(default_factory=set)
    asks: list[int] = field(default_factory=list)
    operation: int = 0
    progress: float = 0

    @property
    def is_complete(self) -> bool:
        """Whether we have all of its blocks."""
        return len(self.have) == self.count

    def copies(self, block: int) -> int:
        """Returns how many neighbours have a block."""
        return sum(block in blocks for blocks in self.neighbours.values())


def _is_well_formed(message: _Message) -> bool:
    """Returns whether the fields still have their types, which packet corruption can change."""
    match message:
        case Have(int(), frozenset() | set() as blocks, _, others, sending=sending):
            return are_numbers(blocks) and are_numbers(others) and are_numbers(sending or ())
        case Offer(int(), blocks) | _Sent(int(), blocks) | _Lost(int(), blocks):
            return are_numbers(blocks)
        case Request(int(), int() | None) | Block(int(), _) | _Disconnect(int()):
            return True
        case _:
            return False


class Swarm(Kademlia):
    """A peer that shares and fetches files (docs/network.md)."""

    block_size = 1 << 20
    """The size of a block in bytes."""
    slots = 2
    """The number of uploads of a file that share the uplink. More wait for their round trips."""
    max_neighbours = 32
    """The maximum number of neighbours for each file."""
    introductions = 12
    """The number of other members that a peer names to a new neighbour."""
    period = 5.0
    """The seconds after which it repeats what may have been lost."""
    patience = 120.0
    """The seconds without progress after which a download fails."""

    survives = (*Kademlia.survives, "files")

    # The decisions.

    def next_block(self, offered: list[int], file: File, cx: Context) -> int:
        """Returns which block to request. `offered` begins with those sent least often.

        The default is the rarest among the neighbours, which the most of them will want.
        """
        return min(offered, key=file.copies)

    def whom_to_serve(self, waiting: list[Peer], file: File, cx: Context) -> Peer | None:
        """Returns who gets a free slot, or `None` to leave it empty.

        `waiting` lack a block that we have, and begin with the one that has waited longest.
        """
        return waiting[0]

    # The handlers.

    def start(self, cx: Context) -> None:
        if not isinstance(self.max_neighbours, Integral) or self.max_neighbours < 1:
            raise PeerglassError(
                f"the parameter `max_neighbours` is {self.max_neighbours!r}: give a whole number "
                "of at least 1"
            )
        super().start(cx)
        self._reserve_of: defaultdict[int, Reserve] = defaultdict(Reserve)
        self.files: dict[int, File] = {}
        self._requests_of: defaultdict[int, Requests] = defaultdict(Requests)
        self._uploads_of: defaultdict[int, Uploads] = defaultdict(Uploads)
        self._unannounced: set[int] = set()  # the files whose announcement has reached no peer
        self._located: set[int] = set()  # the files for which we have learnt of another peer

    def restart(self, cx: Context) -> None:
        """Keeps the blocks, and forgets the neighbours and downloads.

        For a content with `resume`, the application then repeats its `fetch`.
        """
        super().restart(cx)
        kept, self.files = self.files, {}
        for file in kept.values():
            self.open(file.key, file.size, cx).have = file.have

    def on_command(self, command: Any, cx: Context) -> None:
        match command:
            case ("share", key, size):
                file = self.open(key, size, cx)
                file.have.update(range(file.count))
                # So it is found even if all peers that store the record lose their disks.
                self.providers.setdefault(key, set()).add(cx.me)
                self.look_up("share", key, cx.ask, cx)
                self.on_progress(file, cx)
            case ("fetch", key, size):
                file = self.open(key, size, cx)
                file.asks.append(cx.ask)
                file.operation = self.operations = self.operations + 1
                cx.trace(file.operation, "fetch", key=key, blocks=file.count)
                self.search(file, cx)
                self.on_progress(file, cx)
            case _:
                super().on_command(command, cx)

    def on_answer(self, lookup: Lookup, sender: Peer, answer: Found, cx: Context) -> None:
        if lookup.job == "find providers":
            self.meet(self.files[lookup.key], answer.providers, cx)
        super().on_answer(lookup, sender, answer, cx)

    def end(self, lookup: Lookup, closest: list[Peer], cx: Context) -> None:
        if lookup.job == "share" and not closest:
            self._unannounced.add(lookup.key)
        super().end(lookup, closest, cx)

    def on_message(self, sender: Peer, message: Any, cx: Context) -> None:
        if not isinstance(message, _Message):
            return super().on_message(sender, message, cx)
        if not _is_well_formed(message):
            return None
        if (file := self.files.get(message.file)) is None:
            return self.refuse(sender, message, cx)
        match message:
            case _Disconnect():
                self._move_to_reserve(file, sender)
            case _ if self._is_shut_out(file, sender, message):
                cx.send(sender, _Disconnect(file.key))
            case Have():
                self._note_have(file, sender, message, cx)
                self.on_have(file, sender, message, cx)
                self._make_room(file, [sender], cx)
            case Offer(_, blocks) if blocks:
                self.on_offer(file, sender, blocks, cx)
            case Request(_, block):
                self._note_request(file, sender, block, cx)
            case Block(_, int(block)) if 0 <= block < file.count:
                self._note_block(file, sender, block, cx)
                self.on_block(file, sender, block, cx)
            case Block() | Offer():  # The oldest block is corrupt, or withheld: decline for now.
                self._drop_requests(file, sender, self._requests_of[file.key].blocks(sender)[:1])
                self.on_offer(file, sender, (), cx)
            case _Sent(_, blocks) if lost := [it for it in blocks if it not in file.have]:
                self._drop_requests(file, sender, lost)
                cx.send(sender, _Lost(file.key, tuple(lost)))
            case _Lost(_, blocks):
                self._end_uploads(file, sender, blocks)
        self.serve(file, cx)

    def on_timer(self, timer: Any, cx: Context) -> None:
        match timer:
            case ("next offer", key):
                self._uploads_of[key].is_paused = False
                self.serve(self.files[key], cx)
            case int() if file := self.files.get(timer):
                if file.asks and cx.now - file.progress > self.patience:
                    self.finish(file, self._why_stalled(file), cx)
                self._repeat_announcement(file, cx)
                self._on_period(file, cx)
                cx.wake_in(self.period, timer)
            case _:
                super().on_timer(timer, cx)

    def on_unreachable(self, peer: Peer, cx: Context) -> None:
        super().on_unreachable(peer, cx)
        for file in self.files.values():
            self._drop_neighbour(file, peer)
            del self._requests_of[file.key].failures[peer]
            reserve = self._reserve_of[file.key]
            reserve.remove([peer])
            if reserve.peers and file.asks and self._vacancies(file):
                self.meet(file, _shuffled(reserve.peers, cx), cx)
            self.serve(file, cx)

    def _on_period(self, file: File, cx: Context) -> None:
        self._repeat_requests(file, cx)
        if file.asks and not file.coming:
            self._look_for_sources(file, cx)
        self._review_uploads(file, cx)
        self.serve(file, cx)

    # Meeting.

    def open(self, key: int, size: int, cx: Context) -> File:
        """Returns the file with this key. A new one has no blocks, and starts its timer."""
        if key not in self.files:
            self.files[key] = File(key, size, -(-size // self.block_size))
            cx.wake_in(self.period, key)
        return self.files[key]

    def _repeat_announcement(self, file: File, cx: Context) -> None:
        """Repeats an announcement that has reached no peer, once we have joined again."""
        if file.key in self._unannounced and self.keys and not self.rejoin_delay:
            self._unannounced.remove(file.key)
            self.look_up("share", file.key, None, cx)

    def search(self, file: File, cx: Context) -> None:
        """Looks up the providers of `file`, to meet them."""
        # We may be the only peer that stores the provider record.
        self.meet(file, _shuffled(self.providers.get(file.key, ()), cx), cx)
        self.look_up("find providers", file.key, None, cx)

    def _look_for_sources(self, file: File, cx: Context) -> None:
        self.search(file, cx)
        self.tell(file, list(file.neighbours), cx, greeting=True)
        reserve = self._reserve_of[file.key]
        # A source that has dropped us may be the only uploader.
        if reserve.source is not None and reserve.source in reserve.peers:
            self.meet(file, (reserve.source,), cx)

    def meet(self, file: File, peers: tuple[Peer, ...], cx: Context) -> None:
        """Greets those of `peers` that are not yet neighbours: one, and more if we have too few."""
        new = [peer for peer in peers if peer not in file.neighbours and peer != cx.me]
        if new:
            self._located.add(file.key)
        greeted = new[: self._vacancies(file) or 1]
        self._reserve_of[file.key].add(new[len(greeted) :])
        self._await_answers(file, greeted)
        self.tell(file, greeted, cx, greeting=True)
        self._make_room(file, greeted, cx)

    def _await_answers(self, file: File, peers: list[Peer]) -> None:
        """Until it answers a greeting, a peer counts as one that needs nothing."""
        if peers:
            file.neighbours |= dict.fromkeys(peers, frozenset(range(file.count)))

    def tell(self, file: File, peers: list[Peer], cx: Context, greeting: bool = False) -> None:
        """Tells `peers` which blocks we have. A `greeting` asks for theirs."""
        have = frozenset(file.have)
        for peer in peers:
            cx.send(peer, Have(file.key, have, greeting, sending=self._in_flight_to(file, peer)))

    def on_have(self, file: File, sender: Peer, have: Have, cx: Context) -> None:
        """Notes the sender's blocks, answers a greeting, and meets the peers that it names."""
        if have.greeting:
            others = () if sender in file.neighbours else self._introduce(file, cx)
            sending = self._in_flight_to(file, sender)
            cx.send(sender, Have(file.key, frozenset(file.have), others=others, sending=sending))
        file.neighbours[sender] = have.blocks
        file.declined.discard(sender)
        if have.others and file.asks and self._vacancies(file):
            self.meet(file, have.others, cx)

    def _introduce(self, file: File, cx: Context) -> tuple[Peer, ...]:
        """Naming only the latest neighbours would make a large swarm a long chain."""
        distant = _shuffled(self._reserve_of[file.key].peers, cx)[: self.introductions // 2]
        return (*distant, *tuple(file.neighbours)[len(distant) - self.introductions :])

    def _note_have(self, file: File, sender: Peer, have: Have, cx: Context) -> None:
        """Takes a `Have` as an acknowledgement of our uploads, and a report on the sender's."""
        self._uploads_of[file.key].acknowledged(sender, have.blocks, cx.now)
        self._end_uploads(file, sender)
        requests = self._requests_of[file.key]
        requests.confirm(sender, have.sending or (), cx.now)
        # On a slow link, one block or the wait for a slot can outlast `patience`.
        is_source = requests.is_reliable(sender) and not have.blocks <= file.have
        if is_source and have.sending is not None:
            file.progress = cx.now
            self._reserve_of[file.key].source = sender

    def refuse(self, sender: Peer, message: _Message, cx: Context) -> None:
        """Frees the slot of a peer that knew us before we lost our disk."""
        if isinstance(message, Offer):
            cx.send(sender, Request(message.file, None))
        elif isinstance(message, _Sent):
            cx.send(sender, _Lost(message.file, message.blocks))

    # Bounding the neighbours.

    def _vacancies(self, file: File) -> int:
        """Returns how many more neighbours we seek. The other half is for peers that seek us."""
        return max(0, self.max_neighbours // 2 - len(file.neighbours))

    def _is_shut_out(self, file: File, sender: Peer, message: object) -> bool:
        """Only a greeting displaces a neighbour, or the last messages of a dropped one would."""
        is_full = len(file.neighbours) >= self.max_neighbours and sender not in file.neighbours
        return is_full and not (isinstance(message, Have) and message.greeting)

    def _make_room(self, file: File, newcomers: list[Peer], cx: Context) -> None:
        """Drops the least useful neighbours beyond the bound. The seed breaks ties."""
        reserve = self._reserve_of[file.key]
        reserve.remove(newcomers)

        def worth(peer: Peer) -> tuple[bool, ...]:
            can_trade = bool(file.neighbours[peer] ^ file.have)
            return self._is_busy(file, peer), peer in newcomers, can_trade, peer == reserve.source

        while len(file.neighbours) > self.max_neighbours:
            peer = min(_shuffled(file.neighbours, cx), key=worth)
            self._move_to_reserve(file, peer)
            cx.send(peer, _Disconnect(file.key))

    def _is_busy(self, file: File, peer: Peer) -> bool:
        return peer in file.serving or peer in file.coming

    def _move_to_reserve(self, file: File, peer: Peer) -> None:
        self._drop_neighbour(file, peer)
        self._reserve_of[file.key].add([peer])

    def _drop_neighbour(self, file: File, peer: Peer) -> None:
        file.neighbours.pop(peer, None)
        requests, uploads = self._requests_of[file.key], self._uploads_of[file.key]
        for block in requests.blocks(peer):
            del requests[peer, block]
        file.coming.pop(peer, None)
        uploads.withdraw([peer])
        self._end_uploads(file, peer, uploads.blocks(peer))

    # Uploading.

    def serve(self, file: File, cx: Context) -> None:
        """Offers blocks to the peers that `whom_to_serve` chooses, while a slot is free."""
        uploads = self._uploads_of[file.key]
        while not uploads.is_paused and (waiting := self._next_receivers(file, cx)):
            if len(file.neighbours) > 1 and (pause := uploads.pause(cx.now)) > 1e-6:
                uploads.is_paused = True
                return cx.wake_in(pause, ("next offer", file.key))
            choice = self.whom_to_serve([*waiting], file, cx)
            if (peer := decided("whom_to_serve", choice, [*waiting, None])) is None:
                return
            # Each offer begins with another block, or its receivers would all choose the same.
            first = Counter(block for _, block, _ in uploads.offers)
            blocks = sorted(self._lacks(file, peer), key=lambda it: (file.sent[it], first[it], it))
            uploads.offer(peer, blocks[0], cx.now)
            file.serving.setdefault(peer, None)
            file.neighbours[peer] = file.neighbours.pop(peer)  # to the end of the queue
            cx.send(peer, Offer(file.key, tuple(blocks)), size=0 if uploads.starts else PROBE_SIZE)

    def _next_receivers(self, file: File, cx: Context) -> list[Peer]:
        """Returns the peers that may get an offer now: those with the fewest blocks in flight."""
        uploads = self._uploads_of[file.key]
        window = self.slots + uploads.spare(self.block_size, is_shared=len(file.neighbours) > 1)
        loads = uploads.loads()
        # A slow receiver hardly uses the uplink, so it keeps its blocks but not its slot.
        slow = {peer for peer, _ in uploads.overdue(cx.now, self.period)}
        busy = [load for peer, load in loads.items() if peer not in slow]
        if len(busy) >= window:
            return []
        offers = Counter(peer for peer, _, _ in uploads.offers)
        waiting = [
            peer
            for peer, has in file.neighbours.items()
            if not file.have <= has and peer not in file.declined and peer not in slow
            if (not loads[peer] or sum(busy) < window)
            and len(self._lacks(file, peer)) > offers[peer]
        ]
        fewest = min((loads[peer] for peer in waiting), default=0)
        return [peer for peer in waiting if loads[peer] == fewest]

    def _lacks(self, file: File, peer: Peer) -> set[int]:
        return file.have.difference(file.neighbours[peer], self._uploads_of[file.key].blocks(peer))

    def _in_flight_to(self, file: File, peer: Peer) -> tuple[int, ...] | None:
        uploads = self._uploads_of[file.key]
        return tuple(uploads.blocks(peer)) if uploads else None

    def _note_request(self, file: File, sender: Peer, block: int | None, cx: Context) -> None:
        uploads = self._uploads_of[file.key]
        if (sender, block) in uploads or block in file.neighbours.get(sender, ()):
            return  # A repeated request: the block is on its way, or has arrived.
        self.on_request(file, sender, block, cx)
        if block is not None and file.serving.get(sender) == block:
            uploads.begin(sender, block, cx.now)
        elif sender not in file.declined:
            return  # A subclass has ignored it. More offers would tie up more of the peer's blocks.
        uploads.answered(sender, cx.now)
        self._end_uploads(file, sender)

    def on_request(self, file: File, sender: Peer, block: int | None, cx: Context) -> None:
        """Sends the requested block. `None` means that the sender declines our offer."""
        if block is None or block not in file.have:
            file.declined.add(sender)
            return
        file.serving[sender] = block
        file.sent[block] += 1
        cx.send(sender, Block(file.key, block), size=self._size_of_block(file, block))

    def _size_of_block(self, file: File, block: int) -> int:
        return min(self.block_size, file.size - block * self.block_size)

    def _end_uploads(self, file: File, peer: Peer, blocks: Iterable[int] = ()) -> None:
        """Abandons the uploads of `blocks` to `peer`, and frees its slot if it has no others."""
        uploads = self._uploads_of[file.key]
        for block in blocks:
            uploads.pop((peer, block), None)
        if peer in file.serving and not uploads.loads()[peer]:
            del file.serving[peer]

    def _review_uploads(self, file: File, cx: Context) -> None:
        """An offer, its answer, a block or its acknowledgement may be lost."""
        uploads = self._uploads_of[file.key]
        self.tell(file, list(file.serving), cx, greeting=True)
        silent = [peer for peer, _, since in uploads.offers if cx.now - since > self.period / 2]
        uploads.withdraw(silent)
        for peer, block in uploads.unconfirmed(cx.now - self.patience / 4):
            del uploads[peer, block]
            silent.append(peer)
        self._await_answers(file, silent)
        for peer in list(file.serving):
            self._end_uploads(file, peer)
            if blocks := uploads.blocks(peer):
                cx.send(peer, _Sent(file.key, tuple(blocks)))
        file.declined.clear()

    # Downloading.

    def on_offer(self, file: File, sender: Peer, blocks: tuple[int, ...], cx: Context) -> None:
        """Requests the block that `next_block` chooses, or declines if we need none."""
        requests = self._requests_of[file.key]
        wanted = [it for it in blocks if file.asks and it not in file.have]
        requested = {block for _, block in requests}
        if not (offered := [block for block in wanted if block not in requested]):
            # A second copy is better than a long wait for a slow source.
            overdue = requests.overdue(cx.now, self.period)
            taken = {it for peer, it in requests if peer == sender or (peer, it) not in overdue}
            offered = [block for block in wanted if block not in taken]
        block = None
        if offered:
            block = decided("next_block", self.next_block([*offered], file, cx), offered)
            requests.begin(sender, block, cx.now)
            file.coming[sender] = block, cx.now
            cx.trace(file.operation, "ask", peer=sender, block=block)
        cx.send(sender, Request(file.key, block))

    def _repeat_requests(self, file: File, cx: Context) -> None:
        requests = self._requests_of[file.key]
        for peer, block in requests.unconfirmed(cx.now - self.patience / 4):
            self._drop_requests(file, peer, [block])
        for peer, block in requests.unconfirmed(cx.now - self.period):
            if block not in file.have:
                cx.send(peer, Request(file.key, block))

    def _drop_requests(self, file: File, source: Peer, blocks: Iterable[int]) -> None:
        requests = self._requests_of[file.key]
        for block in blocks:
            if requests.pop((source, block), None):
                requests.failures[source] += 1
        if not requests.blocks(source):
            file.coming.pop(source, None)

    def _note_block(self, file: File, sender: Peer, block: int, cx: Context) -> None:
        requests = self._requests_of[file.key]
        requests.end(sender, block, cx.now)
        del requests.failures[sender]
        if not requests.blocks(sender):
            file.coming.pop(sender, None)

    def on_block(self, file: File, sender: Peer, block: int, cx: Context) -> None:
        """Stores and announces a block. After the last one, we become a provider."""
        file.have.add(block)
        file.received[sender] += 1
        file.declined.clear()
        says = f"gets block {block} from {sender}"
        cx.trace(file.operation, "block", peer=sender, block=block, says=says)
        self._announce_block(file, block, cx)
        if self.on_progress(file, cx):
            self.look_up("share", file.key, None, cx)

    def _announce_block(self, file: File, block: int, cx: Context) -> None:
        self.tell(file, list(file.neighbours), cx)

    def on_progress(self, file: File, cx: Context) -> bool:
        """Ends the download if the file is complete, and returns whether it did."""
        file.progress = cx.now
        if is_done := bool(file.asks) and file.is_complete:
            self.finish(file, True, cx)
        return is_done

    def _why_stalled(self, file: File) -> str:
        if file.key in self._located or file.neighbours or file.received:
            return f"no block has arrived for {self.patience:g} s"
        return f"no provider has been found in {self.patience:g} s"

    def finish(self, file: File, result: bool | str, cx: Context) -> None:
        """Ends the download with `True`, or with the reason for its failure."""
        if result is True:
            cx.trace(file.operation, "done", blocks=file.count, says="completes its download")
        else:
            cx.trace(file.operation, "failed", why=result, says="fails to download")
        while file.asks:
            cx.done(file.asks.pop(), result)

    def show(self, show: Show) -> None:
        """Shows the role and the blocks in replays, with the state of the DHT."""
        if self.files:
            is_seeder = all(file.is_complete for file in self.files.values())
            show.role("role", "seeder" if is_seeder else "leecher")
        for number, file in enumerate(self.files.values()):
            show_blocks(show, f"blocks {number + 1}" if number else "blocks", file.have, file.count)
        super().show(show)
