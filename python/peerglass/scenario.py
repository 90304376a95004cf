"""Scenarios: the input of the simulator and the model checker."""

from __future__ import annotations

import copy
import sys
import tomllib
import warnings
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self, Unpack

from peerglass import _guesses, _native, _platform, _search, discovery, slips
from peerglass._global_rngs import for_run
from peerglass._native import Peer, PeerglassError
from peerglass._outcome import Outcome
from peerglass._records.on_demand import OnDemandRun
from peerglass._records.own_classes import OwnClassRun, may_repeat
from peerglass._scenario import arguments
from peerglass._scenario import graph as _graph
from peerglass._scenario.file_form import keys_in
from peerglass._scenario.iterables import listed_within, several
from peerglass._scenario.resolved import Resolved, resolve
from peerglass._search import engines, simulated
from peerglass._search.invariants import Traces, named
from peerglass.faults import _warn_of_void_partitions, as_table
from peerglass.found import Found
from peerglass.interception import Action, Interceptor
from peerglass.keys import Changes, Fault, Keys
from peerglass.progress import Progress, shown
from peerglass.protocol import Ask, Invariant, InvariantViolated, Protocol, World, survivors
from peerglass.run import Run
from peerglass.simulation import Simulation
from peerglass.swarm import Swarm
from peerglass.units import Duration, as_text, nanoseconds

KINDS = _search.CHECKED_FAULTS
"""The faults that the model checker injects by default."""

PYTHON_KEYS = (
    "parameters",
    "classes",
    "graph",
    "every_event",
    "simulate_at_rest",
    "progress_within",
)
"""The keys that only a scenario about a `Protocol` class has, and no scenario file."""

_UNTITLED = "a scenario"
_NEEDS_A_CLASS = (
    "`asks` and `at_rest` need a user-defined Protocol: pass its class. A built-in protocol takes "
    "`workload`, or sim.ask(…) after start()"
)


class Scenario:
    """A simulation setup: peers, network, workload and faults.

    Keyword arguments are the keys of a scenario file (docs/scenarios.md), with dicts for tables.
    A time is text such as `"250 ms"`, a number of seconds or a `timedelta`. `about` is a title, or
    a `Protocol` subclass for the peers to run. `invariants` lists functions that must always hold
    (`laws` is its older name).
    `builtin_laws=True` makes simulations check those of the engine too, as `sim --check` does.
    With a class, `asks` schedules commands, and `at_rest` lists conditions that `check` evaluates
    once a run is quiescent. These keys also need a class:

    - `parameters` overrides its class attributes: `{"rounds": 2}`.
    - `classes` makes a peer, several peers or a group run another class: `{3: Traitor}`.
    - `graph` limits who can send to whom: a networkx graph or view, any iterable of edges, or a
      dict of lists. An edge may have a `latency`. `peer` and `labels` translate nodes.
    - `every_event=True` makes simulations check `invariants` after every event, not 21 times.
    - `simulate_at_rest=True` makes simulations evaluate `at_rest` too, at their end.
    - `progress_within="10 s"` does so also if the protocol never stops. It is how long `at_rest`
      may stay violated, in `hunt` too.

    >>> base = Scenario(peers=20, duration=20, network={"latency": "40 ms", "loss": 0.0})
    >>> lossy = base.but({"network.loss": 0.2})
    >>> lossy["network.loss"], base["network.loss"]
    (0.2, 0.0)
    """

    def __init__(
        self,
        about: str | type[Protocol] = _UNTITLED,
        *,
        asks: Ask | Iterable[Ask] = (),
        invariants: Invariant | Iterable[Invariant] = (),
        at_rest: Invariant | Iterable[Invariant] = (),
        faults: Fault | Iterable[Fault] = (),
        laws: Invariant | Iterable[Invariant] = (),
        **keys: Unpack[Keys],
    ) -> None:
        self._protocol = None if isinstance(about, str) else about
        if isinstance(about, str) and isinstance(given := keys.get("protocol"), type):
            self._protocol = given
            del keys["protocol"]
        if self._protocol is not None:
            slips.refuse(self._protocol)
        elif "protocol" not in keys and (meant := _protocol_called(str(about))):
            text = f"{about!r} is only the title: pass protocol={meant} to run that protocol"
            warnings.warn(text, stacklevel=2)
        title = about if isinstance(about, str) else about.__name__
        captured = {key: _captured(key, value) for key, value in keys.items()}
        self._keys: dict[str, Any] = {"title": title, **copy.deepcopy(captured)}
        self._has_own_peers = "peers" in keys
        self._use_graph(captured.get("graph"))
        self._asks = several(asks, Ask)
        # Pickles and saved copies of the lessons use these names, `_laws` too.
        self._laws = _invariants(invariants) + _invariants(laws)
        self._at_rest = _invariants(at_rest)
        self._text: str | None = None
        self._file = Path("scenario.toml")
        self._is_from_file = False
        if faults := several(faults, dict):
            self._keys["fault"] = resolve(self).faults_with(faults)
        if self._protocol is not None:
            if not resolve(self).has_workloads:
                self._keys.setdefault("join", {"within": "0 s"})
        elif self._asks or self._at_rest:
            raise PeerglassError(_NEEDS_A_CLASS)

    def _use_graph(self, graph: Any) -> None:
        self._graph = None if graph is None else _graph.Graph(graph)
        if self._graph is not None and not self._has_own_peers:
            self._keys["peers"] = self._graph.peers(self._keys.get("peers", 0))

    @classmethod
    def from_file(cls, file: str | Path) -> Self:
        """Loads a scenario file. Paths in it are relative to its folder."""
        file = Path(file)
        if file.suffix.lower() == ".py":
            raise PeerglassError(f"{file} is Python, and no scenario file: import it instead")
        try:
            data = file.read_bytes()
        except OSError as why:
            raise PeerglassError(f"cannot read the scenario {file}: {why.strerror}") from why
        if (text := _native.decode(data)) is None:
            raise PeerglassError(f"cannot read the scenario {file}: save it as UTF-8")
        return cls.from_text(text, file)

    @classmethod
    def from_text(cls, text: str, file: str | Path = "scenario.toml") -> Self:
        """Parses a scenario. `file` is named in errors, and is the base of relative paths."""
        new = cls()
        new._text, new._file, new._is_from_file = text, Path(file), True
        try:
            new._keys = keys_in(text)
        except tomllib.TOMLDecodeError as why:
            raise PeerglassError(f"cannot use the scenario {file}: {why}") from why
        new._has_own_peers = "peers" in new._keys
        return new

    @property
    def title(self) -> str:
        """The one-line title."""
        return _UNTITLED if (title := self._keys.get("title")) is None else str(title)

    @property
    def lesson(self) -> str:
        """The scenario's explanation of what to observe and why it happens."""
        return str(self._keys.get("lesson", "")).strip()

    @property
    def asks(self) -> tuple[Ask, ...]:
        """The commands that are scheduled for a `Protocol` class."""
        return self._asks

    @property
    def labels(self) -> tuple[Any, ...]:
        """The node of `graph` that each peer stands for, by the peer's number."""
        return self._numbered_graph("labels").labels

    def peer(self, label: Any) -> Peer:
        """Returns the peer that stands for a node of `graph`.

        >>> lab = Scenario(Protocol, graph=[("oslo", "bern"), ("bern", "rome")])
        >>> lab.peer("oslo"), lab.labels
        (p1, ('bern', 'oslo', 'rome'))
        """
        numbers = self._numbered_graph("peer").numbers
        if label not in numbers:
            raise PeerglassError(f"`graph` has no node {label!r}: pass one of scenario.labels")
        return Peer(numbers[label])

    def _numbered_graph(self, name: str) -> _graph.Numbered:
        if self._graph is None:
            raise PeerglassError(f"`{name}` needs a graph: pass graph=… to the Scenario")
        return self._graph.numbered(self._keys.get("peers"))

    def __getitem__(self, key: str) -> Any:
        """Returns the value of a key. A dotted key reaches into a table: `network.loss`."""
        value: Any = self._keys
        for part in key.split("."):
            value = value[int(part) if isinstance(value, list) else part]
        return copy.deepcopy(value)

    def but(self, changes: Mapping[str, Any] | None = None, **keys: Unpack[Changes]) -> Self:
        """Returns a copy with some values changed.

        A dotted key reaches into a table or list:
        `but({"network.loss": 0.1, "churn.0.session.mean": "1 min"}, peers=500)`. `protocol` is
        the name of a built-in protocol, or a class such as a `Discovery`. A new `duration`
        resets `open_ended`.
        """
        new = copy.copy(self)
        new._keys = copy.deepcopy(self._keys)
        new._text = None
        changes = {**(changes or {}), **keys}
        new._has_own_peers |= "peers" in changes
        if "duration" in changes:
            new._keys.pop("open_ended", None)
        if changes.keys() & {"invariants", "laws"}:
            new._laws = _invariants(changes.pop("invariants", ()))
            new._laws += _invariants(changes.pop("laws", ()))
        for key, value in changes.items():
            if key in ("asks", "at_rest") and new._protocol is not None:
                setattr(
                    new, f"_{key}", several(value, Ask) if key == "asks" else _invariants(value)
                )
            elif key == "protocol" and isinstance(value, type):
                slips.refuse(value)
                new._protocol = value
                new._keys.pop(key, None)
            elif key == "protocol" and value != "python" and resolve(new).has_workloads:
                new._protocol = new._graph = None
                new._keys = {name: it for name, it in new._keys.items() if name not in PYTHON_KEYS}
                new._keys[key] = value
            elif key == "faults":
                new._keys["fault"] = [*map(as_table, several(value, dict))]
            else:
                value = _captured(key, value)
                new._set(key.split("."), copy.deepcopy(value))
                if key.partition(".")[0] == "graph":
                    new._use_graph(value if key == "graph" else new._keys["graph"])
        return new

    def _set(self, path: list[str], value: Any) -> None:
        place: Any = self._keys
        for part in path[:-1]:
            place = place[int(part)] if isinstance(place, list) else place.setdefault(part, {})
            if not isinstance(place, dict | list):
                raise PeerglassError(
                    f"cannot change `{'.'.join(path)}`: `{part}` is {place!r}, so replace all of it"
                )
        if isinstance(place, list):
            place[int(path[-1])] = value
        else:
            place[path[-1]] = value

    def to_toml(self) -> str:
        """Returns the text of an equivalent scenario file."""
        if self._text is not None:
            return self._text
        keys = {key: value for key, value in self._keys.items() if key != "builtin_laws"}
        arguments.refuse_instance(keys.get("protocol"))
        if self._protocol is not None:
            scenario = resolve(self)
            unused = keys | {"workload": None} if scenario.has_workloads else keys
            arguments.refuse_for_own_protocol(unused, scenario.all_invariants)
            arguments.refuse_other_asks(self._asks)
            asked = [
                {"kind": "ask", "count": 1, "from": as_text(ask.at), "who": {"peers": [ask.peer]}}
                for ask in self._asks
            ]
            last = max((nanoseconds(ask.at) for ask in self._asks), default=0)
            keys = {key: value for key, value in keys.items() if key not in PYTHON_KEYS}
            keys |= {"protocol": "python", "workload": asked}
            if scenario.shares_files:
                unheard = bool(asked) and not scenario.handles_own_commands
                arguments.refuse_for_file_sharing(self._protocol, self._keys, unheard=unheard)
                arguments.refuse_ask_workloads(scenario.workloads)
                # Asks come last, because the place of a workload seeds its RNG.
                keys["workload"] = [*scenario.workloads, *asked] or None
            elif discovery.is_discovery(self._protocol):
                keys["workload"] = discovery.workload(self._protocol, self._keys, self._asks)
            else:
                keys.setdefault("duration", f"{last // 10**9 + 30} s")
        elif key := next((key for key in PYTHON_KEYS if key in keys), None):
            raise PeerglassError(f"`{key}` needs a user-defined Protocol: pass its class")
        elif self._asks or any(keys.get(key) is not None for key in ("asks", "at_rest")):
            raise PeerglassError(_NEEDS_A_CLASS)
        return _native.scenario_to_toml(arguments.to_json(keys, Keys))

    def simulate(
        self,
        seed: int | None = None,
        *,
        folder: str | Path | None = None,
        capture: str = "full",
        faults: Fault | Iterable[Fault] = (),
        progress: Progress | bool | None = None,
        force: bool = False,
        intercept: Interceptor | None = None,
        # The playground reads every run, and a browser has little memory for a cache.
        _eager: bool = sys.platform == "emscripten",
        _again: str | None = None,
    ) -> Run:
        """Runs the simulation. The same version, scenario and seed give byte-identical records.

        `folder` stores the records; without it they are deleted with the `Run`. `capture` is the
        recording level: `off` (the fastest, with only `Run.summary`), `operations`, `summary`,
        `full`, or `wire`, which adds the bytes of messages. `faults` are added to those of the
        scenario. `force` runs a scenario that needs more memory than the machine has. `intercept`
        sees every message, and can drop, delay, duplicate or replace it (docs/stepping.md).

        Without `folder`, a built-in protocol or an unchanged `Kademlia`, `Swarm` or `BitTorrent`
        runs unrecorded, and views compute the records by repeating the simulation
        (docs/reference/python.md). Your own code never runs twice.

        `progress` is a callback that receives the completed fraction, or a bool that turns the
        progress line on or off; by default it is drawn on a terminal. Ctrl-C stops the run at once.

        An exception in a handler ends the run and propagates with its traceback. An invariant
        violation raises `InvariantViolated`. An unmet expectation (`expect`) issues a warning, and
        is in `Run.unmet`. With `simulate_at_rest`, a run that does not end at rest also warns.
        """
        scenario = self._for_one_run(faults := several(faults, dict))
        if intercept is not None or scenario.native_invariants:
            with scenario.naming_arguments():
                return Simulation(
                    scenario.source,
                    seed,
                    laws=scenario.native_invariants,
                    intercept=intercept,
                    folder=folder,
                    capture=capture,
                    observe="operations" if scenario.native_invariants else "off",
                    force=force,
                )._simulate(progress)
        holder = None if folder else _platform.HeldFolder()
        where = Path(folder) if folder else Path(holder.name if holder else ".")
        unrecorded: list[tuple[_native.OnDemand, _native.FirstRunLog | None]] = []

        def result(outcome: Outcome) -> Run:
            if holder and unrecorded:
                holder.cleanup()
                if protocol:
                    return OwnClassRun(unrecorded[0][0], capture, protocol)
                return OnDemandRun(*unrecorded[0], capture)
            return Run(where, _holder=holder, _outcome=outcome)

        with shown("simulating", progress) as tell, scenario.naming_arguments():
            text, file, protocol = scenario.for_engine(seed)
            outcome = protocol.outcome if protocol else Outcome()
            traces = Traces(scenario.all_invariants)
            try:
                with traces.noted(), for_run(protocol, scenario.seed(seed)) as rngs:
                    # A callback could patch a class in the middle of the run.
                    runs_once = protocol and (callable(progress) or not may_repeat(protocol, text))
                    broken = _native.simulate(
                        text,
                        file,
                        where,
                        again=_again or simulated.as_call(scenario.seed(seed), faults),
                        is_as_written=scenario.text is not None,
                        protocol=protocol,
                        seed=seed,
                        capture=capture,
                        force=force,
                        progress=partial(rngs.outside, tell),
                        has_builtin_invariants=scenario.has_builtin_invariants,
                        on_demand=None if folder or _eager or runs_once else unrecorded.append,
                    )
            except KeyboardInterrupt as stopped:
                vars(stopped)["run"] = result(outcome)
                stopped.add_note("sys.last_value.run holds the partial run")
                raise
            if tell is not None and broken is None:
                tell(1.0)
        run = result(outcome)
        outcome.warn_of_unrest()
        outcome.warn_of_spared()
        if broken is not None:
            raise InvariantViolated._of(broken, run)
        if scenario.shares_files:
            outcome.warn_of_missed_asks()
        return run

    def start(
        self,
        seed: int | None = None,
        *,
        folder: str | Path | None = None,
        faults: Fault | Iterable[Fault] = (),
        force: bool = False,
        intercept: Interceptor | None = None,
        actions: Iterable[Action] = (),
    ) -> Simulation:
        """Returns a simulation at time 0, which the caller advances (docs/stepping.md).

        `actions` are those of an earlier simulation, which this one repeats. The other arguments
        are as in `simulate`.
        """
        scenario = self._for_one_run(faults)
        with scenario.naming_arguments():
            return Simulation(
                scenario.source,
                seed,
                laws=scenario.native_invariants,
                intercept=intercept,
                actions=actions,
                folder=folder,
                force=force,
            )

    def _for_one_run(self, faults: Fault | Iterable[Fault]) -> Resolved:
        """Returns the scenario with more faults, and checks the keys that a run cannot check."""
        scenario = resolve(self).with_faults(several(faults, dict))
        # A file is also simulated as it is, without its variants.
        if not self._is_from_file:
            why = "one run has no variants; use pg.Experiment"
            arguments.warn_of_unused(self._keys, arguments.NOT_SIMULATED, why, stacklevel=4)
            _warn_of_void_partitions(scenario.keys.get("fault") or (), self._keys.get("peers"))
        if self._keys.get("expect"):
            with scenario.naming_arguments():
                text, file, setup = scenario.for_engine()
                with for_run(setup, scenario.seed(None)):
                    _native.check_expected(text, file, setup)
        return scenario

    def check(
        self,
        surprises: int = 2,
        *,
        max_faults: int | None = None,
        kinds: Iterable[str] = KINDS,
        states: int = 2_000_000,
        seconds: Duration | None = None,
        events: int | None = None,
        reach: str | Callable[[World], object] | None = None,
        fifo: bool | None = None,
        permanent_crashes: bool | None = None,
        progress: Progress | bool | None = None,
    ) -> Found:
        """Model-checks the scenario: searches the interleavings for an invariant violation.

        `max_faults` is the fault budget of a run, by default 2. It can also be passed first, or by
        its older name `surprises`. `kinds` selects the faults: a `lost` or `copied`
        (duplicated) message, a `crash`, or a timer that fires `early`, while messages are in
        flight. On request there is also a `healing-partition`, or a `partition`, which may last for
        ever. The counterexample has the fewest faults, and then the fewest events, unless the
        search had to stop: after `states` states, or after `seconds`. If it skips runs,
        `Found.gaps` lists the reasons, and `assert not found` fails. It suits few peers; use `hunt`
        for larger systems.

        `events` bounds the length of a run. `reach` is a goal: an event's name, or a function of
        the world. The search then also ends with the shortest run that reaches it.
        `fifo` (no message overtakes another on its link) and `permanent_crashes` (no peer restarts)
        override the scenario's `model`. `progress` is as for `simulate`. Ctrl-C adds what was
        covered to its `KeyboardInterrupt`, except for a built-in protocol: limit that by `seconds`.
        """
        max_faults = arguments.renamed("max_faults", max_faults, "surprises", surprises, 2)
        request = _search.Request(
            "check",
            _search.count("max_faults", max_faults, 0),
            _search.kinds(several(kinds, str), _search.FAULTS),
            states=_search.count("states", states, 0, bits=64),
            events=None if events is None else _search.count("events", events, 1),
            goal=_search.goal(reach),
            reach=reach if isinstance(reach, str) else None,
            seconds=arguments.time_limit(seconds),
        )
        model = arguments.assumptions(fifo=fifo, permanent_crashes=permanent_crashes)
        return Found(engines.run(resolve(self), request, model, progress))

    def hunt(
        self,
        seconds: Duration | None = None,
        seed: int = 1,
        *,
        runs: int | None = None,
        kinds: Iterable[str] = _search.HUNTED_FAULTS,
        max_faults: int = 8,
        progress: Progress | bool | None = None,
    ) -> Found:
        """Searches random runs for an invariant violation, and shrinks the first that it finds.

        It stops after `seconds` or `runs`, whichever comes first, and without either after 60 s.
        With `runs` alone, the result is the same on every machine. A run has up to `max_faults`
        faults of these `kinds`, which are those of `check`. Further runs last for the scenario's
        `duration`. A state that cannot be copied is reached by running its handlers again. A search
        that finds nothing proves nothing (docs/hunting.md).

        A built-in protocol, a `Kademlia` or a `Discovery` is simulated, with one seed for each run
        from `seed` on. It also takes the kinds `freeze`, `slow`, `clock`, `throttle`, `disk` and
        `byzantine`.
        """
        scenario = resolve(self)
        more = _search.SIMULATED_FAULTS if scenario.is_hunted_by_simulation else ()
        request = _search.Request(
            "hunt",
            _search.count("max_faults", max_faults, 0),
            _search.kinds(several(kinds, str), _search.FAULTS + more),
            seed=_search.count("seed", seed, 0, bits=64),
            runs=None if runs is None else _search.count("runs", runs, 1),
            seconds=arguments.time_limit(60 if seconds is None and runs is None else seconds),
        )
        return Found(engines.run(scenario, request, {}, progress))

    def recheck(self, counterexample: Found | str | Path) -> Found:
        """Repeats a counterexample of any search, or a file from `Found.save`, in this scenario.

        `assert not corrected.recheck("bug.json")` is a regression test. If the protocol acts
        differently now, it also tries runs like the saved one. A counterexample that no longer fits
        is a gap, so the test fails.
        """
        return Found(engines.recheck(resolve(self), counterexample, PYTHON_KEYS))

    @property
    def protocol(self) -> type[Protocol] | None:
        """The user-defined protocol class, or `None` for a built-in protocol."""
        return self._protocol

    def told(self) -> tuple[str, Path, _native.NativeProtocol | None]:
        """Returns the text, the file and the class with its commands, `survives` and invariants."""
        if self._protocol is None:
            return self.to_toml(), self._file, None
        commands = [copy.deepcopy(ask.command) for ask in self._asks]
        own = self._protocol, commands, survivors(self._protocol), list(self._laws)
        return self.to_toml(), self._file, own

    def __repr__(self) -> str:
        return f"<Scenario: {self.title}>"

    if not TYPE_CHECKING:
        __getattr__ = _guesses.explains_attributes("Scenario")


def _protocol_called(name: str) -> str | None:
    """Returns the value of `protocol`, as code, if `name` is a protocol of this package."""
    if name in _native.protocol_names():
        return repr(name)
    exported = vars(sys.modules["peerglass"]).get(name)
    # The default protocol would run the scenario of a variant of `Swarm` without an error.
    is_variant = isinstance(exported, type) and Swarm in exported.__mro__[1:]
    return f"pg.{name}" if is_variant else None


def _captured(key: str, value: Any) -> Any:
    """Returns the value of a key, which may be dotted, in a form that every run reads alike."""
    if key == "graph":
        return _graph.captured(value)
    # Parameters reach the protocol as they are.
    return value if key.partition(".")[0] == "parameters" else listed_within(value)


def _invariants(given: Any) -> tuple[Any, ...]:
    return tuple(map(named, several(given, Callable)))
