"""The types of a scenario's keys. docs/reference/scenarios.md says what each key means.

A type checker reports a misspelt key or a wrong type in the arguments of `Scenario`. A table that
is kept in a variable needs its type for that:

>>> slow: Network = {"latency": 0.2, "up": "1 Mbit/s"}

The types also say which values are converted for the engine: every `Duration` becomes text. Only
the engine expands short forms and validates a scenario.
"""

# No postponed annotations: they are read at run time.

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, NotRequired, Required, TypedDict

from peerglass._scenario.protocol_keys import Integer, Number, ProtocolName, ProtocolTables
from peerglass.protocol import Ask, Invariant, Protocol
from peerglass.units import Duration

# Peers.


class Selector(TypedDict, total=False):
    """Peers by number, in a range such as `"0..50"`, or drawn at random from the group `of`."""

    peers: Sequence[Integer]
    range: str
    fraction: Number
    count: Integer
    of: str


Scope = str | Sequence[Integer] | Selector
"""The name of a group, a list of peers, or a selector."""


class Join(TypedDict, total=False):
    within: Duration
    contacts: Integer
    random: Number
    bootstrap: Scope | None


class Distribution(TypedDict, total=False):
    kind: Required[Literal["constant", "exponential", "weibull", "pareto", "trace"]]
    value: Duration
    mean: Duration
    shape: Number
    scale: Duration
    preset: Literal["debian", "redhat", "flatout"]
    path: str | Path


Arrivals = TypedDict("Arrivals", {"rate": str, "from": NotRequired[Duration]})


class Group(Selector, total=False):
    name: Required[str]
    up: str | None
    down: str | None
    arrivals: Arrivals | None
    seed_for: Duration | Distribution | None


class Diurnal(TypedDict):
    period: Duration
    amplitude: Number
    peak: NotRequired[Duration]


Churn = TypedDict(
    "Churn",
    {
        "who": Scope,
        "session": Required[Distribution],
        "downtime": Distribution,
        "interarrival": Distribution,
        "from": Duration,
        "until": Duration,
        "start": Literal["equilibrium", "fresh"],
        "keep_state": bool,
        "diurnal": Diurnal,
    },
    total=False,
)

# The network.


class Latency(TypedDict, total=False):
    kind: Required[
        Literal["constant", "uniform", "normal", "log-normal", "plane", "cities", "matrix"]
    ]
    mean: Duration
    min: Duration
    max: Duration
    deviation: Duration
    median: Duration
    sigma: Number
    across: Duration
    last_mile: Duration
    detour: Number
    path: str | Path


class Loss(TypedDict, total=False):
    kind: Required[Literal["bernoulli", "gilbert-elliott"]]
    share: Number
    to_bad: Number
    to_good: Number
    loss_good: Number
    loss_bad: Number


class Reorder(TypedDict):
    share: Number
    within: Duration


class Network(TypedDict, total=False):
    latency: Duration | Latency
    spread: Literal["per-pair", "per-packet"]
    jitter: Duration | None
    loss: Number | Loss
    duplicate: Number
    reorder: Reorder | None
    corrupt: Number
    up: str | None
    down: str | None
    buffer: str
    bandwidth: Literal["queue", "max-min"]
    transport: Literal["ideal", "quic"]


class Nat(TypedDict):
    kind: Literal["full-cone", "restricted", "port-restricted", "symmetric"]
    who: Scope
    timeout: NotRequired[Duration]


class Model(TypedDict, total=False):
    fifo: bool
    permanent_crashes: bool


# Workloads.


class Popularity(TypedDict):
    exponent: Number
    items: Integer
    size: str


_FileOperation = Literal["lookup", "lookup-peer", "publish", "fetch", "put", "get"]
_OtherOperation = Literal["propose", "send", "broadcast", "announce", "copy", "find"]

Workload = TypedDict(
    "Workload",
    {
        "kind": Required[_FileOperation | _OtherOperation],
        "rate": str,
        "every": Duration,
        "count": Integer,
        "from": Duration,
        "until": Duration,
        "who": Scope,
        "content": str,
        "popularity": Popularity,
        "diurnal": Diurnal,
    },
    total=False,
)


class Content(TypedDict, total=False):
    name: Required[str]
    path: str | Path
    size: str
    publishers: Required[Integer]
    publishers_from: Scope
    publish_at: Required[Duration]
    fetchers: Integer
    fetchers_from: Scope
    fetch_at: Duration
    fetch_within: Duration
    reshare: bool
    swarm: bool
    order: Literal["sequential", "rarest-first"]
    resume: bool


class Lookup(TypedDict):
    count: Integer
    at: Duration
    within: NotRequired[Duration]


# Faults.

Behaviour = Literal[
    "silent", "drop", "delay", "replay", "lie", "corrupt", "equivocate", "free-ride"
]
Lie = Literal["contacts", "values", "providers"]
DiskState = Literal["full", "broken", "corrupt"]
_OfPeers = Literal["crash", "restart", "freeze", "slow", "clock", "throttle", "disk", "byzantine"]
_OfLinks = Literal["partition", "delay", "loss", "duplicate", "corrupt"]

FaultTable = TypedDict(
    "FaultTable",
    {
        "kind": Required[_OfPeers | _OfLinks | Literal["sybil", "eclipse"]],
        "at": Duration,
        "within": Duration,
        "for": Duration,
        "until": Duration,
        "every": Duration,
        "times": Integer,
        "who": Scope,
        "from": Scope,
        "to": Scope,
        "sides": Sequence[Scope],
        "one_way": bool,
        "bridge": Scope,
        "keep_state": bool,
        "each": Duration,
        "skew": Duration,
        "drift_ppm": Number,
        "up": str,
        "down": str,
        "state": DiskState,
        "extra": Duration,
        "share": Number,
        "behaviour": Behaviour,
        "lie": Lie,
        "count": Integer,
        "target": str,
        "content": str,
        "bits": Integer,
    },
    total=False,
)
"""A fault that is written as a dict. `until` can take the place of `for`."""

if TYPE_CHECKING:

    class FaultDict(dict[str, Any]):
        """What `pg.crash` and the other functions return: a plain dict, to which `|` adds keys.

        It has a type of its own, so that a dict literal must be a `FaultTable`.
        """

        def __or__(self, keys: Any, /) -> "FaultDict": ...

else:
    FaultDict = dict[str, Any]

Fault = FaultTable | FaultDict


class Crash(TypedDict):
    fraction: Number
    at: Duration
    within: NotRequired[Duration]


# Measurement.


class Phases(TypedDict):
    initialisation: Duration


class Expectation(TypedDict):
    that: str
    hint: NotRequired[str]


class Watch(TypedDict, total=False):
    load: bool
    contacts: bool
    enough: Integer


Turn = TypedDict(
    "Turn",
    {
        "peer": Required[Integer],
        "what": Required[Literal["up", "crash", "ask", "timer", "message", "copy", "loss"]],
        "from": Integer,
        "nth": Integer,
        "dice": Integer,
        "says": str,
    },
    total=False,
)
"""An event of a counterexample, as `peerglass check` writes it."""


class ExperimentTable(TypedDict, total=False):
    runs: Integer
    confidence: Number
    intervals: Literal["student", "bootstrap"]
    against: str
    measures: Mapping[str, str]


# The whole.


class Keys(ProtocolTables, total=False):
    """The keyword arguments of `Scenario`. `None` leaves a key out."""

    title: str
    lesson: str | None
    seed: Integer | None
    peers: Integer
    duration: Duration
    open_ended: bool | None
    seeded_ties: bool | None
    protocol: ProtocolName | type[Protocol] | None
    phases: Phases | None
    model: Model | None
    join: Join | None
    group: Sequence[Group] | None
    churn: Churn | Sequence[Churn] | None
    network: Network | None
    nat: Sequence[Nat] | None
    workload: Sequence[Workload] | None
    content: Sequence[Content] | None
    lookup: Sequence[Lookup] | None
    fault: Sequence[Fault] | None
    crash: Sequence[Crash] | None
    order: Sequence[Turn] | None
    expect: Sequence[Expectation] | None
    watch: bool | Watch | None
    experiment: ExperimentTable | None
    compare: Mapping[str, Mapping[str, Any]] | None
    sweep: Mapping[str, Sequence[Any]] | None
    # No scenario file has these.
    builtin_laws: bool
    parameters: Mapping[str, Any] | None
    classes: Mapping[Any, type[Protocol]] | None
    graph: Mapping[Any, Iterable[Any]] | Iterable[Any] | None
    every_event: bool
    simulate_at_rest: bool
    progress_within: Duration | None


class Changes(Keys, total=False):
    """The keyword arguments of `Scenario.but`."""

    asks: Ask | Iterable[Ask]
    invariants: Invariant | Iterable[Invariant]
    laws: Invariant | Iterable[Invariant]
    at_rest: Invariant | Iterable[Invariant]
    faults: Fault | Iterable[Fault]
