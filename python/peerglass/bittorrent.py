"""BitTorrent's choking (BEP 3; Cohen, 2003) in plain Python, for reading and subclassing.

Once a round, `unchoke` decides whom a peer uploads to, and at what rate. The default is tit for
tat: it rewards the neighbours that give most, and tries one other, the *optimistic unchoke*, to
find better ones and to give newcomers a start.

BitTorrent's *pieces* are this package's blocks. `_swarm/peer_wire.py` has their transfer and the
endgame.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from numbers import Integral, Real

from peerglass._native import Context, Peer, PeerglassError
from peerglass._swarm.peer_wire import PeerWire
from peerglass._swarm.torrent import Wire
from peerglass._warn import warn
from peerglass.kademlia import decided
from peerglass.swarm import File

__all__ = ["BitTorrent", "Neighbour"]


@dataclass(frozen=True, kw_only=True)
class Neighbour:
    """An interested neighbour, as `BitTorrent.unchoke` sees it."""

    peer: Peer
    download_rate: float
    """The bytes a second that it has sent us, over the last two rounds."""
    upload_rate: float
    """The bytes a second that we have sent it, over the last two rounds."""
    unchokes_us: bool
    """Whether it lets us download from it."""
    is_optimistic: bool
    """Whether it is the one whose turn it is for the optimistic unchoke."""


class BitTorrent(PeerWire):
    """A peer that shares files by tit for tat (docs/bittorrent.md)."""

    block_size = 256 << 10
    max_neighbours = 80
    slots = 4
    """The number of neighbours that the default `unchoke` serves, with the optimistic one."""
    period = 10.0
    """The seconds of a round."""
    optimistic_rounds = 3
    """The number of rounds for which one neighbour is the optimistic one."""

    # The decisions.

    def unchoke(self, interested: list[Neighbour], file: File, cx: Context) -> Mapping[Peer, float]:
        """Returns whom to upload to in this round, each with a limit in bytes a second.

        `math.inf` is no limit. All others are choked. `interested` are in random order. The default
        takes the optimistic neighbour and those that give us most, or as a seeder, that take most.
        """

        def rank(it: Neighbour) -> tuple[bool, float]:
            return it.is_optimistic, it.upload_rate if file.is_complete else it.download_rate

        best = sorted(interested, key=rank, reverse=True)[: self.slots]
        return {it.peer: math.inf for it in best}

    def next_block(self, offered: list[int], file: File, cx: Context) -> int:
        """Returns which block to begin: a random one until we have one, and then a rarest one."""
        if not file.have:
            return cx.choose(offered)
        copies = self._torrents[file.key].copies(file.neighbours)
        fewest = min(map(copies.__getitem__, offered))
        return cx.choose([block for block in offered if copies[block] == fewest])

    def whom_to_serve(self, waiting: list[Peer], file: File, cx: Context) -> Peer | None:
        """Returns the next optimistic neighbour, or `None`. A new one is three times as likely."""
        recently = cx.now - self.optimistic_rounds * self.period
        new = [peer for peer in waiting if self._wire(file, peer, cx).met > recently]
        return cx.choose(waiting + 2 * new)

    # The handlers.

    def start(self, cx: Context) -> None:
        _check_parameters(self)
        super().start(cx)

    # A round.

    def _on_period(self, file: File, cx: Context) -> None:
        wires = [self._wire(file, peer, cx) for peer in file.neighbours]
        wires = [wire for wire in wires if self._is_interested(file, wire)]
        wires.sort(key=lambda _: cx.random())
        optimistic, seconds = self._optimistic(file, wires, cx), 2 * self.period
        interested = [
            Neighbour(
                peer=wire.peer,
                download_rate=(wire.received + wire.received_before) / seconds,
                upload_rate=(wire.sent + wire.sent_before) / seconds,
                unchokes_us=wire.unchokes_us,
                is_optimistic=wire.peer == optimistic,
            )
            for wire in wires
        ]
        if rates := _validated(self.unchoke([*interested], file, cx), interested):
            names = (f"{it} (optimistic)" if it == optimistic else str(it) for it in rates)
            cx.step("unchoke", peers=list(rates), says=f"unchokes {', '.join(names)}")
        self._begin_round(file, rates, cx)

    def _optimistic(self, file: File, interested: list[Wire], cx: Context) -> Peer | None:
        torrent = self._torrents[file.key]
        torrent.optimistic_age += 1
        is_interested = any(wire.peer == torrent.optimistic for wire in interested)
        if torrent.optimistic_age >= self.optimistic_rounds or not is_interested:
            choked = [wire.peer for wire in interested if not wire.rate]
            choice = self.whom_to_serve([*choked], file, cx) if choked else None
            torrent.optimistic = decided("whom_to_serve", choice, [*choked, None])
            torrent.optimistic_age = 0
        return torrent.optimistic


def _check_parameters(peer: BitTorrent) -> None:
    for name, least in {
        "block_size": 1,
        "part_size": 1,
        "slots": 0,
        "optimistic_rounds": 1,
    }.items():
        if not isinstance(value := getattr(peer, name), Integral) or int(value) < least:
            raise PeerglassError(
                f"the parameter `{name}` is {value!r}: give a whole number of at least {least}"
            )
    for name in ("period", "patience"):
        if not isinstance(value := getattr(peer, name), Real) or not float(value) > 0:
            raise PeerglassError(
                f"the parameter `{name}` is {value!r}: give a positive number of seconds"
            )
    if peer.patience < 2 * peer.period:
        raise PeerglassError(
            f"the parameter `patience` is {peer.patience!r}, so downloads would fail while they "
            f"wait for a round: raise it to at least two periods, {2 * peer.period!r}"
        )


def _validated(rates: object, interested: list[Neighbour]) -> dict[Peer, float]:
    """Returns the positive rates of a result of `unchoke`."""
    peers = sorted(it.peer for it in interested)
    if not isinstance(rates, Mapping):
        raise PeerglassError(
            f"`unchoke` returned {rates!r}: return a dict of peers and their rates, as in "
            "{neighbour.peer: math.inf}, or {} to choke all"
        )
    for peer, rate in rates.items():
        if isinstance(peer, bool) or peer not in peers:
            raise PeerglassError(
                f"`unchoke` returned the key {peer!r}: use the `peer` of an interested neighbour, "
                f"one of {peers}"
            )
        if isinstance(rate, bool) or not isinstance(rate, Real) or not float(rate) >= 0:
            raise PeerglassError(
                f"`unchoke` returned the rate {rate!r} for {peer}: give it in bytes a second, or "
                "math.inf for no limit"
            )
    positive = {peer: float(rates[peer]) for peer in peers if rates.get(peer)}
    if positive and max(positive.values()) <= 1:
        warn(
            "`unchoke` returned no rate above 1 byte a second: if these are shares, multiply them "
            "by the rate of the uplink"
        )
    return positive
