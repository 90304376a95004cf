"""Kademlia (Maymounkov and Mazières, 2002) in plain Python, for reading and subclassing.

The distance between two keys is their XOR. A peer keeps up to `k` contacts for each power of two
of distance, and finds the peers closest to a key by asking ever closer ones. Override `evict` and
`next_to_ask` to change its decisions. It refreshes buckets only as it joins, and never republishes.

| command | ends with `cx.done` of |
|---|---|
| `("lookup", key)` | the closest peers, the hops to the first, and the number of queries |
| `("put", key, (version, value))`, `("share", key, size)` | the number of peers that stored it |
| `("get", key)` | the newest `(version, value)`, or `None` if the peers that answered have none |
| any | the reason for its failure, as text |
"""

from collections.abc import Iterable, Sized
from contextlib import suppress
from dataclasses import dataclass, field
from numbers import Integral
from random import Random
from typing import Any, NamedTuple, TypeVar

from peerglass._native import Context, Peer, PeerglassError
from peerglass._swarm.kept_fields import show_table
from peerglass._warn import warn
from peerglass.protocol import Protocol, contacts, message
from peerglass.show import Show, shows

T = TypeVar("T")
Versioned = tuple[int, bytes]
BITS = 256
LARGEST_VALUE = 64 << 10
# What a lookup knows of a peer. Replays show these letters.
HEARD, WAITING, ANSWERED, FAILED = "hwaf"
REJOIN = "rejoin"
UNANSWERED = "no peer has answered, so the value may exist: try again later"


class Forged(NamedTuple):
    """A value that a Byzantine peer has altered. The type stands for an invalid signature."""

    version: int
    value: bytes


@message
class Find:
    lookup: int
    key: int


@message
class Found:
    """Answers `Find` with the closest contacts and what is stored, and acknowledges `Store`."""

    lookup: int
    closer: tuple[Peer, ...] = ()
    value: Versioned | None = None
    providers: tuple[Peer, ...] = ()


@message
class Store:
    """Stores a value or, without one, that the sender provides the file with this key."""

    lookup: int
    key: int
    value: Versioned | None


@dataclass
class Lookup:
    """A search for the peers that are closest to `key`."""

    number: int
    job: str
    key: int
    ask: int | None
    value: Versioned | None = None
    states: dict[Peer, str] = field(default_factory=dict)
    distances: dict[Peer, int] = field(default_factory=dict)
    hops: dict[Peer, int] = field(default_factory=dict)
    holders: list[Peer] = field(default_factory=list)
    queries: int = 0
    is_storing: bool = False


def are_numbers(values: Any) -> bool:
    """Returns whether `values` is a collection of integers or peers."""
    is_collection = isinstance(values, tuple | list | frozenset | set)
    return is_collection and {int, Peer}.issuperset(map(type, values))


def is_malformed(message: object) -> bool:
    """Returns whether packet corruption has changed the type of a field of a DHT message."""
    match message:
        case Find(int(), int()) | Store(int(), int(), None | (_, _)):
            return False
        case Found(int(), closer, None | (_, _), providers):
            return not (are_numbers(closer) and are_numbers(providers))
        case _:
            return isinstance(message, Find | Found | Store)


def newest(value: Versioned, known: Versioned | None) -> Versioned:
    """Returns the later value, or the known one if corruption has made them incomparable."""
    try:
        return max(value, known or value)
    except TypeError:
        return known or value


def decided(method: str, choice: object, options: list[T]) -> T:
    """Returns the option that a subclass has chosen. Anything else would stall the protocol."""
    if isinstance(choice, bool) or choice not in options:
        shown = f"the list {choice}" if isinstance(choice, list) else repr(choice)
        listed = ", ".join(map(repr, options))
        raise PeerglassError(f"`{method}` returned {shown}: return one of {listed}")
    return next(option for option in options if option == choice)


def _shuffled(peers: Iterable[Peer], cx: Context) -> tuple[Peer, ...]:
    """Returns `peers` in an order that the seed decides, so that low numbers gain nothing."""
    ordered = sorted(peers, key=int)
    if len(ordered) > 1:
        Random(cx.random()).shuffle(ordered)
    return tuple(ordered)


class Kademlia(Protocol):
    """A peer of a distributed hash table (docs/network.md)."""

    k = 20
    """The size of a bucket, and the number of peers that store a value."""
    alpha = 3
    """The number of queries that a lookup has in flight."""
    id_bits = BITS
    """The length of an id, from 1 to 256: see `id_of`."""
    timeout = 2.0
    """The seconds after which a peer that has not answered counts as down."""
    rejoin_delays = (1.0, 120.0)
    """The first and the longest pause in seconds before a peer that gets no answer joins again."""

    survives = ("bootstrap", "values", "providers")

    # The decisions.

    def evict(self, bucket: list[Peer], newcomer: Peer, cx: Context) -> Peer | None:
        """Returns who leaves a full bucket for `newcomer`, or `None` to keep it as it is.

        `bucket` begins with the contact that was heard least recently. The default keeps old
        contacts, because a peer that has been up for long will probably stay.
        """
        return None

    def next_to_ask(self, candidates: list[Peer], lookup: Lookup, cx: Context) -> Peer:
        """Returns which of the `k` closest peers to query next. `candidates` are closest first."""
        return candidates[0]

    # The handlers.

    def start(self, cx: Context) -> None:
        if not isinstance(self.id_bits, Integral) or not 1 <= self.id_bits <= BITS:
            raise PeerglassError(f"`id_bits` is {self.id_bits!r}: use an integer from 1 to {BITS}")
        self.key = cx.key(cx.me)
        self.bootstrap: list[Peer] = []
        self._entry: list[Peer] = []  # the peers of the command `join`, until one has answered
        self.keys: dict[Peer, int] = {}  # of all contacts
        self.buckets: dict[int, list[Peer]] = {}  # by the bits that they share with our id
        self.values: dict[int, Versioned] = {}
        self.providers: dict[int, set[Peer]] = {}
        self.lookups: dict[int, Lookup] = {}
        self.operations = 0
        self.rejoin_delay = 0.0  # the latest pause, or 0 once a join has succeeded
        self.is_rejoin_due = False

    def restart(self, cx: Context) -> None:
        self.look_up("join", self.key, None, cx)

    def on_command(self, command: Any, cx: Context) -> None:
        match command:
            case ("join", bootstrap):
                self.bootstrap, self._entry = bootstrap, list(bootstrap)
                self.look_up("join", self.key, None, cx)
            case ("lookup" | "get" as job, key) if hasattr(key, "__index__"):
                self.look_up(job, key, cx.ask, cx, self.values.get(key))
            case ("put", _, (_, Sized() as value)) if len(value) > LARGEST_VALUE:
                remedy = f"put at most {LARGEST_VALUE}, or share it as a file"
                cx.done(cx.ask, f"the value has {len(value)} bytes: {remedy}")
            case ("put", key, (version, value)) if hasattr(key, "__index__"):
                self.values[key] = version, value
                self.look_up("put", key, cx.ask, cx, (version, value))
            case ("lookup" | "get" | "put", *_):
                remedy = "give its key as an int, and the value of a put as (version, value)"
                warn(failure := f"invalid command {command!r}: {remedy}")
                cx.done(cx.ask, failure)
            case ("share" | "fetch", _, _):
                cx.done(cx.ask, "a Kademlia has no files: use pg.Swarm, or a subclass of it")
            case _:
                warn(failure := f"unknown command {command!r}: handle it in `on_command`")
                cx.done(cx.ask, failure)

    def on_message(self, sender: Peer, message: Any, cx: Context) -> None:
        self.heard_from(sender, cx)
        match message:
            case _ if is_malformed(message):
                pass
            case Find(number, key):
                closer = sorted(self.keys, key=lambda peer: self.keys[peer] ^ key)[: self.k]
                providers = _shuffled(self.providers.get(key, ()), cx)
                cx.send(sender, Found(number, tuple(closer), self.values.get(key), providers))
            case Store(number, key, None):
                self.providers.setdefault(key, set()).add(sender)
                cx.send(sender, Found(number))
            case Store(number, key, tuple(value)):
                self.values[key] = newest(value, self.values.get(key))
                cx.send(sender, Found(number))
            case Found(number) if lookup := self.lookups.get(number):
                if lookup.states.get(sender) == WAITING:
                    self.on_answer(lookup, sender, message, cx)

    def on_timer(self, timer: Any, cx: Context) -> None:
        if timer == REJOIN:
            self.is_rejoin_due = False
            return self.look_up("join", self.key, None, cx)
        number, peer, is_store = timer
        lookup = self.lookups.get(number)
        if lookup and lookup.is_storing == is_store and lookup.states[peer] == WAITING:
            self._give_up(lookup, peer, "timeout", cx)

    def on_unreachable(self, peer: Peer, cx: Context) -> None:
        for lookup in [*self.lookups.values()]:
            if lookup.states.get(peer) == WAITING:
                self._give_up(lookup, peer, "unreachable", cx)

    # The routing table.

    def id_of(self, key: int) -> int:
        """Returns the id of a peer's or a value's 256-bit key, which is its first `id_bits` bits.

        Short ids can collide, like any short hash. The remaining bits then only break ties.
        """
        return key >> (BITS - int(self.id_bits))

    def _shared_bits(self, key: int) -> int:
        return int(self.id_bits) - self.id_of(key ^ self.key).bit_length()

    def heard_from(self, peer: Peer, cx: Context) -> None:
        """Puts `peer` last in its bucket. `evict` decides whether it enters a full one."""
        key = self.keys.get(peer) or cx.key(peer)
        if (shared := self._shared_bits(key)) == self.id_bits and key != self.key:
            warn(f"some peers have the same id of {shared} bits: raise `id_bits` for unique ids")
        bucket = self.buckets.setdefault(shared, [])
        if peer in self.keys:
            bucket.remove(peer)
        elif len(bucket) >= self.k:
            leaving = decided("evict", self.evict(list(bucket), peer, cx), [*bucket, None])
            if leaving is None:
                return
            self.forget(leaving)
        bucket.append(peer)
        self.keys[peer] = key
        # The first peers had few or none to join through, and need some after a restart.
        if len(self.bootstrap) < self.alpha and peer not in self.bootstrap:
            self.bootstrap = [*self.bootstrap, peer]

    def forget(self, peer: Peer) -> None:
        """Removes `peer` from the routing table."""
        if (key := self.keys.pop(peer, None)) is not None:
            self.buckets[self._shared_bits(key)].remove(peer)

    def rejoin_later(self, cx: Context) -> None:
        """Schedules a join with exponential backoff. Lookups try the bootstrap peers meanwhile."""
        if self.bootstrap and not self.is_rejoin_due:
            first, longest = self.rejoin_delays
            self.rejoin_delay = min(2 * self.rejoin_delay or first, longest)
            self.is_rejoin_due = True
            cx.wake_in(self.rejoin_delay, REJOIN)

    # Lookups.

    def look_up(
        self, job: str, key: int, ask: int | None, cx: Context, value: Versioned | None = None
    ) -> None:
        """Starts a lookup for a `job` such as "get" or "put". Its result answers `ask`, if any."""
        self.operations += 1
        lookup = self.lookups[self.operations] = Lookup(self.operations, job, key, ask, value)
        is_isolated = self.rejoin_delay or not self.keys
        known = [*self.keys, *(self.bootstrap if is_isolated else ())]
        # Peers that have joined through us would answer too, but form an island with us.
        for peer in self._entry if job == "join" and self._entry else known:
            self.consider(lookup, peer, 1, cx)
        self.advance(lookup, "begin", cx, job=job, key=key)

    def consider(self, lookup: Lookup, peer: Peer, hops: int, cx: Context) -> None:
        """Adds `peer` to the candidates of `lookup`, if it is new."""
        if peer not in lookup.states and peer != cx.me:
            with suppress(PeerglassError, OverflowError):  # A corrupted id names no peer.
                lookup.distances[peer] = cx.key(peer) ^ lookup.key
                lookup.states[peer], lookup.hops[peer] = HEARD, hops

    def on_answer(self, lookup: Lookup, sender: Peer, answer: Found, cx: Context) -> None:
        """Considers the peers in `answer`, keeps the newest value of a get, and advances."""
        lookup.states[sender] = ANSWERED
        for peer in answer.closer:
            self.consider(lookup, peer, lookup.hops[sender] + 1, cx)
        if lookup.job == "get" and answer.value and not isinstance(answer.value, Forged):
            lookup.value = newest(answer.value, lookup.value)
            lookup.holders.append(sender)
        self.advance(lookup, "answer", cx, peer=sender)

    def _give_up(self, lookup: Lookup, peer: Peer, why: str, cx: Context) -> None:
        lookup.states[peer] = FAILED
        self.forget(peer)
        if peer not in self.bootstrap:  # the way back in, if we are the one that is cut off
            first, later = self.bootstrap[: self.k], [*self.bootstrap[self.k :], peer]
            self.bootstrap = first + later[-self.k :]
        self.advance(lookup, why, cx, peer=peer)

    def closest(self, lookup: Lookup) -> list[Peer]:
        """Returns the shortlist: the closest candidates that have not failed, closest first."""
        alive = [peer for peer, state in lookup.states.items() if state != FAILED]
        # A few contacts in a distant bucket give most of the benefit, with far fewer queries.
        width = min(self.alpha, self.k) if lookup.job == "refresh" else self.k
        return sorted(alive, key=lookup.distances.__getitem__)[:width]

    def advance(self, lookup: Lookup, step: str, cx: Context, **fields: Any) -> None:
        """Records `step`, and keeps `alpha` queries in flight until the closest have answered."""
        closest, states = self.closest(lookup), lookup.states
        self.trace(lookup, step, closest, cx, **fields)
        while list(states.values()).count(WAITING) < self.alpha:
            if not (candidates := [peer for peer in closest if states[peer] == HEARD]):
                break
            peer = decided("next_to_ask", self.next_to_ask([*candidates], lookup, cx), candidates)
            lookup.queries += 1
            self.query(lookup, peer, Find(lookup.number, lookup.key), cx)
        if any(states[peer] != ANSWERED for peer in closest):
            return
        if lookup.job in ("put", "share") and closest and not lookup.is_storing:
            lookup.is_storing, lookup.states = True, {}
            for peer in closest:
                self.query(lookup, peer, Store(lookup.number, lookup.key, lookup.value), cx)
        else:
            self.end(lookup, closest, cx)

    def query(self, lookup: Lookup, peer: Peer, message: Find | Store, cx: Context) -> None:
        """Sends `message` to `peer`, and starts its timeout."""
        lookup.states[peer] = WAITING
        cx.trace(lookup.number, "store" if lookup.is_storing else "query", peer=peer)
        cx.send(peer, message)
        cx.wake_in(self.timeout, (lookup.number, peer, lookup.is_storing))

    def end(self, lookup: Lookup, closest: list[Peer], cx: Context) -> None:
        """Reports the result of `lookup`. After a join, it refreshes the buckets."""
        del self.lookups[lookup.number]
        hops = lookup.hops[closest[0]] if closest else 0
        result: dict[str, Any] = {"hops": hops, "requests": lookup.queries}
        if lookup.job == "get":
            result["had_by"] = [cx.me] * (lookup.key in self.values) + lookup.holders
        self.trace(lookup, "done", closest, cx, job=lookup.job, **result)
        if not closest and (lookup.job == "join" or not self.keys):
            self.rejoin_later(cx)
            if self.keys:  # Those who have found us may know the network.
                self.look_up("refresh", self.key, None, cx)
        elif lookup.job == "join":
            self.rejoin_delay, self._entry = 0.0, []
        if lookup.job == "join":
            cx.emit("joined", contacts=len(self.keys))
            # Refreshes the buckets beyond the closest contact.
            for bits in range(max(self.buckets, default=0) if closest else 0):
                self.look_up("refresh", self.key ^ (1 << (BITS - 1 - bits)), None, cx)
        elif lookup.ask is not None:
            value = lookup.value or (None if closest else UNANSWERED)
            results = {"lookup": (closest, hops, lookup.queries), "get": value}
            cx.done(lookup.ask, results.get(lookup.job, len(closest)))

    # What records and replays show.

    def trace(
        self, lookup: Lookup, step: str, shortlist: list[Peer], cx: Context, **fields: Any
    ) -> None:
        """Records a step of `lookup` with the state of each listed peer, for replays."""
        if (peer := fields.get("peer")) is not None:
            # A displaced peer stays listed until its query ends, so that a replay shows how it did.
            asked = [it for it, state in lookup.states.items() if state == WAITING or it == peer]
            displaced = [it for it in asked if it not in shortlist]
            shortlist = [*shortlist, *sorted(displaced, key=lookup.distances.__getitem__)]
        states = "".join(map(lookup.states.__getitem__, shortlist))
        cx.trace(lookup.number, step, **fields, shortlist=shortlist, states=states)

    @contacts
    def known(self) -> list[Peer]:
        """Returns the contacts in all buckets."""
        return list(self.keys)

    @shows
    def show(self, show: Show) -> None:
        if self.id_bits < BITS:
            show.value("id", f"{self.id_of(self.key):0{self.id_bits}b}")
        show_table(show, "table", self.buckets, self.k)
