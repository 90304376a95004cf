"""The types of the tables that configure the built-in protocols (docs/reference/protocols.md)."""

from collections.abc import Sequence
from typing import Literal, SupportsFloat, SupportsIndex, TypedDict

from peerglass.units import Duration

Integer = int | SupportsIndex
Number = float | SupportsFloat

ProtocolName = Literal[
    "files",
    "swim",
    "raft",
    "mail",
    "mesh",
    "mix",
    "epidemic",
    "can",
    "pow",
    "choking",
    "tracker",
    "flood",
    "ring",
    "walk",
    "lan",
    "chord",
    "kademlia",
    "recursive",
    "cyclon",
    "plumtree",
]


class Kademlia(TypedDict, total=False):
    """`disjoint_paths` is for file sharing, and `wanted` for the discovery protocol."""

    k: Integer
    alpha: Integer
    disjoint_paths: Integer
    wanted: Integer


class Swim(TypedDict, total=False):
    period: Duration
    timeout: Duration
    helpers: Integer
    suspicion: Integer


class Raft(TypedDict, total=False):
    election: Duration
    heartbeat: Duration
    snapshot: Integer
    pre_vote: bool
    check_quorum: bool


class Mail(TypedDict, total=False):
    life: Duration
    announce: Duration
    patience: Duration


class Radio(TypedDict, total=False):
    range: str
    side: str
    speed: str
    pause: Duration
    fixed: Sequence[Sequence[Number]]
    mtu: str
    rate: str
    buffer: str
    links: Integer
    scan: Duration


class Mesh(TypedDict, total=False):
    radio: Radio
    ttl: Integer
    announce: Duration
    sync: Duration
    couriers: Integer
    cancel_duplicates: bool
    text: str
    signature_cache: bool


class Mix(TypedDict, total=False):
    mixes: Integer
    providers: Integer
    corrupt: Integer
    delay: Duration
    send_interval: Duration
    loop_interval: Duration
    cover: bool
    epoch: Duration


class Epidemic(TypedDict, total=False):
    mode: Literal["push", "pull", "push-pull", "infect-and-die"]
    fanout: Integer
    period: Duration


class Can(TypedDict, total=False):
    dimensions: Integer
    even: bool
    refresh: Duration
    timeout: Duration
    announce_splits: bool


class Pow(TypedDict, total=False):
    interval: Duration
    alpha: Number
    attack: Literal["selfish", "double-spend"] | None
    gamma: Number
    confirmations: Integer


class Choking(TypedDict, total=False):
    pieces: Integer
    upload: str
    seed_upload: str
    free_riders: Number
    optimistic_unchoke: bool


class _Retried(TypedDict, total=False):
    timeout: Duration
    tries: Integer
    refresh: Duration


class Tracker(_Retried, total=False):
    holders: Integer


class _Neighbours(TypedDict, total=False):
    neighbours: Integer
    most_neighbours: Integer
    ping: Duration


class Flood(_Neighbours, total=False):
    ttl: Integer
    step: Duration


class Ring(Flood, total=False):
    first: Integer
    wider: Integer


class Walk(_Neighbours, total=False):
    walkers: Integer
    check: Integer
    silence: Duration
    timeout: Duration


class Lan(TypedDict, total=False):
    hosts: Integer
    period: Duration
    timeout: Duration
    tries: Integer


class Chord(TypedDict, total=False):
    successors: Integer
    copies: Integer
    stabilise: Duration
    fix: Duration
    timeout: Duration
    refresh: Duration


class Recursive(_Retried, total=False):
    k: Integer
    copies: Integer
    ping: Duration
    explore: Duration
    patience: Duration


class Cyclon(_Retried, total=False):
    view: Integer
    swapped: Integer
    period: Duration
    quorum: Integer


class Plumtree(_Retried, total=False):
    graft: Duration
    active: Integer
    passive: Integer
    ping: Duration
    shuffle: Duration


class ProtocolTables(TypedDict, total=False):
    """Each protocol's table has the protocol's name. That of `files` is `kademlia`."""

    kademlia: Kademlia | None
    swim: Swim | None
    raft: Raft | None
    mail: Mail | None
    mesh: Mesh | None
    mix: Mix | None
    epidemic: Epidemic | None
    can: Can | None
    pow: Pow | None
    choking: Choking | None
    tracker: Tracker | None
    flood: Flood | None
    ring: Ring | None
    walk: Walk | None
    lan: Lan | None
    chord: Chord | None
    recursive: Recursive | None
    cyclon: Cyclon | None
    plumtree: Plumtree | None
