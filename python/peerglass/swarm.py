"""A file-sharing swarm in plain Python, for reading and subclassing.

Peers find a file's providers in the DHT, meet its other receivers through them, and exchange
blocks. Override `next_block` and `whom_to_serve` to change their decisions.

    receiver                        uploader
        ── Have(my blocks) ───────▶            to all neighbours, after each block
        ◀───── Offer(blocks) ──────            `whom_to_serve`, when a slot is free
        ── Request(block) ────────▶            `next_block`, or None to decline
        ◀───── Block(block) ───────

The command `("fetch", key, size)` ends with `True`, or with the reason for its failure.
"""

from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from peerglass._native import Context, Peer
from peerglass.kademlia import Found, Kademlia, Lookup, are_numbers, decided
from peerglass.protocol import message
from peerglass.show import Show


@message
class Have:
    """All blocks of the sender. A `greeting` is answered in kind, with `others` in the swarm."""

    file: int
    blocks: frozenset[int]
    greeting: bool = False
    others: tuple[Peer, ...] = ()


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
    coming: dict[Peer, tuple[int, float]] = field(default_factory=dict)  # which block, since when
    serving: dict[Peer, int | None] = field(default_factory=dict)  # None until it has chosen
    declined: set[Peer] = field(default_factory=set)
    asks: list[int] = field(default_factory=list)
    operation: int = 0
    progress: float = 0
    corrupt: set[Peer] = field(default_factory=set)
    """The neighbours whose last block was corrupt, and that have offered none since."""

    def copies(self, block: int) -> int:
        """Returns how many neighbours have a block."""
        return sum(block in blocks for blocks in self.neighbours.values())


def _is_well_formed(message: Have | Offer | Request | Block) -> bool:
    """Returns whether the fields still have their types, which packet corruption can change."""
    match message:
        case Have(int(), frozenset() | set() as blocks, _, others):
            return are_numbers(blocks) and are_numbers(others)
        case Offer(int(), blocks):
            return are_numbers(blocks)
        case Request(int(), int() | None) | Block(int(), _):
            return True
        case _:
            return False


class Swarm(Kademlia):
    """A peer that shares and fetches files (docs/network.md)."""

    block_size = 1 << 20
    slots = 2
    """The number of uploads of a file that run at once."""
    introductions = 12
    """The number of other members that a peer names to a new neighbour."""
    period = 5.0
    """The seconds after which it repeats what may have been lost."""
    patience = 120.0
    """The seconds without a block after which a download fails."""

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
        super().start(cx)
        self.files: dict[int, File] = {}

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

    def on_message(self, sender: Peer, message: Any, cx: Context) -> None:
        if not isinstance(message, Have | Offer | Request | Block):
            return super().on_message(sender, message, cx)
        if not _is_well_formed(message):
            return None
        if (file := self.files.get(message.file)) is None:
            return self.refuse(sender, message, cx)
        match message:
            case Have():
                self.on_have(file, sender, message, cx)
            case Offer(_, blocks):
                self.on_offer(file, sender, blocks, cx)
            case Request(_, block):
                self.on_request(file, sender, block, cx)
            case Block(_, int(block)) if 0 <= block < file.count:
                self.on_block(file, sender, block, cx)
            case Block():  # It is corrupt: discard it, and decline for now.
                self.on_offer(file, sender, (), cx)
                file.corrupt.add(sender)
        self.serve(file, cx)

    def on_timer(self, timer: Any, cx: Context) -> None:
        if timer not in self.files:
            return super().on_timer(timer, cx)
        file = self.files[timer]
        if file.asks and cx.now - file.progress > self.patience:
            self.finish(file, f"no block has arrived for {self.patience:g} s", cx)
        elif file.asks and not file.coming:
            for peer in sorted(file.corrupt):  # Its slot stays taken if our answer was lost.
                cx.send(peer, Request(file.key, None))
            self.search(file, cx)
            self.tell(file, list(file.neighbours), cx, greeting=True)
        # An offer, its answer or an acknowledgement may be lost, or its receiver stalled.
        self.tell(file, list(file.serving), cx, greeting=True)
        file.serving = {peer: it for peer, it in file.serving.items() if it is not None}
        file.declined.clear()
        self.serve(file, cx)
        cx.wake_in(self.period, timer)

    def on_unreachable(self, peer: Peer, cx: Context) -> None:
        for file in self.files.values():
            for table in (file.neighbours, file.coming, file.serving):
                table.pop(peer, None)
            file.corrupt.discard(peer)
            self.serve(file, cx)

    # Meeting.

    def open(self, key: int, size: int, cx: Context) -> File:
        if key not in self.files:
            self.files[key] = File(key, size, -(-size // self.block_size))
            cx.wake_in(self.period, key)
        return self.files[key]

    def search(self, file: File, cx: Context) -> None:
        # We may be the only peer that stores the provider record.
        self.meet(file, tuple(sorted(self.providers.get(file.key, ()))), cx)
        self.look_up("find providers", file.key, None, cx)

    def meet(self, file: File, peers: tuple[Peer, ...], cx: Context) -> None:
        new = [peer for peer in peers if peer not in file.neighbours and peer != cx.me]
        # Until it answers, a peer counts as one that needs nothing.
        file.neighbours |= dict.fromkeys(new, frozenset(range(file.count)))
        self.tell(file, new, cx, greeting=True)

    def tell(self, file: File, peers: list[Peer], cx: Context, greeting: bool = False) -> None:
        for peer in peers:
            cx.send(peer, Have(file.key, frozenset(file.have), greeting))

    def on_have(self, file: File, sender: Peer, have: Have, cx: Context) -> None:
        if have.greeting:
            others = () if sender in file.neighbours else tuple(file.neighbours)
            others = others[-self.introductions :]
            cx.send(sender, Have(file.key, frozenset(file.have), others=others))
        file.neighbours[sender] = have.blocks
        file.declined.discard(sender)
        if file.serving.get(sender) in have.blocks:
            del file.serving[sender]
        if file.asks:
            self.meet(file, have.others, cx)

    def refuse(self, sender: Peer, message: Have | Offer | Request | Block, cx: Context) -> None:
        """Frees the slot of a peer that knew us before we lost our disk."""
        if isinstance(message, Offer) or (isinstance(message, Have) and message.greeting):
            cx.send(sender, Request(message.file, None))

    # Uploading.

    def serve(self, file: File, cx: Context) -> None:
        # One offer at a time, or two receivers would choose the same new block.
        while len(file.serving) < self.slots and None not in file.serving.values():
            busy = file.serving.keys() | file.declined
            waiting = [it for it, has in file.neighbours.items() if file.have - has]
            waiting = [peer for peer in waiting if peer not in busy]
            choice = self.whom_to_serve([*waiting], file, cx) if waiting else None
            if (peer := decided("whom_to_serve", choice, [*waiting, None])) is None:
                return
            blocks = sorted(file.have - file.neighbours[peer], key=lambda it: (file.sent[it], it))
            file.serving[peer] = None
            file.neighbours[peer] = file.neighbours.pop(peer)  # to the end of the queue
            cx.send(peer, Offer(file.key, tuple(blocks)))

    def on_request(self, file: File, sender: Peer, block: int | None, cx: Context) -> None:
        if block is None or block not in file.have:
            file.serving.pop(sender, None)
            file.declined.add(sender)
            return
        if block == file.serving.get(sender) or block in file.neighbours.get(sender, ()):
            return  # A repeated request: the block is on its way, or has arrived.
        file.serving[sender] = block
        file.sent[block] += 1
        size = min(self.block_size, file.size - block * self.block_size)
        cx.send(sender, Block(file.key, block), size=size)

    # Downloading.

    def on_offer(self, file: File, sender: Peer, blocks: tuple[int, ...], cx: Context) -> None:
        file.corrupt.discard(sender)
        recent = cx.now - self.patience / 4
        block, since = file.coming.get(sender, (None, 0))
        if block in blocks and block not in file.have and since > recent:
            # A repeated offer has crossed our request, or the request is lost.
            return cx.send(sender, Request(file.key, block))
        file.coming.pop(sender, None)
        taken = file.have | {block for block, since in file.coming.values() if since > recent}
        offered = [block for block in blocks if file.asks and block not in taken]
        block = None
        if offered:
            block = decided("next_block", self.next_block([*offered], file, cx), offered)
            file.coming[sender] = block, cx.now
            cx.trace(file.operation, "ask", peer=sender, block=block)
        cx.send(sender, Request(file.key, block))

    def on_block(self, file: File, sender: Peer, block: int, cx: Context) -> None:
        file.coming.pop(sender, None)
        file.have.add(block)
        file.received[sender] += 1
        file.declined.clear()
        cx.trace(file.operation, "block", peer=sender, block=block)
        self.tell(file, list(file.neighbours), cx)
        if self.on_progress(file, cx):
            self.look_up("share", file.key, None, cx)

    def on_progress(self, file: File, cx: Context) -> bool:
        """Ends the download if the file is complete, and returns whether it did."""
        file.progress = cx.now
        if is_done := bool(file.asks) and len(file.have) == file.count:
            self.finish(file, True, cx)
        return is_done

    def finish(self, file: File, result: bool | str, cx: Context) -> None:
        if result is True:
            cx.trace(file.operation, "done", blocks=file.count)
        else:
            cx.trace(file.operation, "failed", why=result)
        while file.asks:
            cx.done(file.asks.pop(), result)

    def show(self, show: Show) -> None:
        if self.files:
            is_seeder = all(len(file.have) == file.count for file in self.files.values())
            show.role("role", "seeder" if is_seeder else "leecher")
        for number, file in enumerate(self.files.values()):
            cells = ["#" if block in file.have else None for block in range(file.count)]
            show.cells(f"blocks {number + 1}" if number else "blocks", cells)
        super().show(show)
