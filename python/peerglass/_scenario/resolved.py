"""A scenario as the rest of the package reads it: its arguments, and what follows from them.

This is the only module besides `scenario.py` that uses the private members of `Scenario`.
"""

from __future__ import annotations

import contextlib
import copy
import sys
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from peerglass import _native, discovery, show
from peerglass._native import PeerglassError
from peerglass._outcome import Outcome, Setup
from peerglass._scenario import arguments, classes, key_errors
from peerglass._scenario.graph import Graph
from peerglass._scenario.iterables import several
from peerglass.faults import as_table
from peerglass.kademlia import Kademlia
from peerglass.protocol import Ask, Invariant, Protocol, survivors
from peerglass.swarm import Swarm

if TYPE_CHECKING:
    from peerglass.scenario import Scenario

WITHOUT_ASSERTS = (
    "-O or PYTHONOPTIMIZE removes `assert`, so invariants may be unable to fail: run Python "
    "without it"
)
_DEFAULT_SEED = 1


def resolve(scenario: Scenario) -> Resolved:
    """Returns the read-only form of a scenario. That copies nothing, so it is cheap."""
    return Resolved(
        source=scenario,
        protocol=scenario._protocol,
        keys=MappingProxyType(scenario._keys),
        asks=scenario._asks,
        invariants=scenario._laws,
        at_rest=scenario._at_rest,
        graph=scenario._graph,
        has_own_peers=scenario._has_own_peers,
        text=scenario._text,
        file=scenario._file,
    )


@dataclass(frozen=True, eq=False)
class Resolved:
    """A read-only scenario. Its methods for changes return another."""

    source: Scenario
    """Runs are made with this, because a subclass may override `simulate`."""
    protocol: type[Protocol] | None
    keys: Mapping[str, Any]
    """The tables in it are those of `source`, and must not be changed."""
    asks: tuple[Ask, ...]
    invariants: tuple[Invariant, ...]
    at_rest: tuple[Invariant, ...]
    graph: Graph | None
    has_own_peers: bool
    """Whether the user has set `peers`, which otherwise follows from `graph`."""
    text: str | None
    """The scenario file as the user wrote it, unless it was changed since."""
    file: Path

    def but(self, changes: Mapping[str, Any] | None = None, **keys: Any) -> Resolved:
        return resolve(self.source.but(changes, **keys))

    def with_keys(self, keys: Mapping[str, Any], file: Path | None = None) -> Resolved:
        """Returns its code and asks with only these keys, whose paths are relative to `file`."""
        new = self.source.but()
        new._keys, new._file = copy.deepcopy(dict(keys)), file or self.file
        return resolve(new)

    def without(self, *names: str) -> Resolved:
        return self.with_keys({key: it for key, it in self.keys.items() if key not in names})

    def with_faults(self, more: Sequence[Any]) -> Resolved:
        return self.but(fault=self.faults_with(more)) if more else self

    def faults_with(self, more: Iterable[Any]) -> list[Any]:
        return [*several(self.keys.get("fault") or (), dict), *map(as_table, more)]

    def to_toml(self) -> str:
        return self.source.to_toml()

    @property
    def all_invariants(self) -> tuple[Invariant, ...]:
        return (*self.invariants, *self.at_rest)

    @property
    def shares_files(self) -> bool:
        return self.protocol is not None and issubclass(self.protocol, Kademlia)

    @property
    def handles_own_commands(self) -> bool:
        """Whether a class has another `on_command` than that of `Kademlia` or `Swarm`."""
        chosen = self.keys.get("classes")
        others = chosen.values() if isinstance(chosen, Mapping) else ()
        handlers = {getattr(it, "on_command", None) for it in (self.protocol, *others)}
        return bool(handlers - {None, Kademlia.on_command, Swarm.on_command})

    @property
    def runs_kademlia(self) -> bool:
        is_built_in = self.protocol is None and self.keys.get("protocol") in (None, "files")
        return is_built_in or self.shares_files

    @property
    def has_workloads(self) -> bool:
        """Whether its class joins and gets commands as a built-in protocol does, for comparison."""
        return self.shares_files or discovery.is_discovery(self.protocol)

    @property
    def is_hunted_by_simulation(self) -> bool:
        return self.protocol is None or self.has_workloads

    @property
    def workloads(self) -> list[Any]:
        workloads = self.keys.get("workload") or []
        return [*workloads] if isinstance(workloads, list | tuple) else [workloads]

    @property
    def has_builtin_invariants(self) -> bool:
        return bool(self.keys.get("builtin_laws"))

    @property
    def native_invariants(self) -> tuple[Invariant, ...]:
        """The invariants on a built-in protocol. Those on a class are checked by the engine."""
        return self.invariants if self.protocol is None else ()

    def builtin_invariants(self) -> dict[str, str]:
        """Returns what each checked invariant of a built-in protocol states, by its name."""
        if self.protocol is not None or not self.has_builtin_invariants:
            return {}
        return dict(_native.builtin_invariants(self.to_toml(), self.file))

    def resumes(self, name: str) -> bool:
        """Returns whether downloads of the content `name` go on after a restart."""
        contents = several(self.keys.get("content") or [], dict)
        return any(it.get("resume") and it.get("name") == name for it in contents)

    def seed(self, given: int | None) -> int:
        return next(it for it in (given, self.keys.get("seed"), _DEFAULT_SEED) if it is not None)

    @contextlib.contextmanager
    def naming_arguments(self) -> Iterator[None]:
        """Makes the engine's errors name arguments, unless the user wrote the text that it read."""
        try:
            yield
        except PeerglassError as error:
            if self.text is None and self.file.name in str(error):
                text, first = self.to_toml(), len(self.workloads)
                error.args = (key_errors.reworded(error, text, self.file, first_ask=first),)
            raise

    def for_engine(self, seed: int | None = None) -> tuple[str, Path, Setup | None]:
        """Returns the engine's input for one run: the scenario's text, its file, and the protocol.

        `seed` decides who is in a random group; the default is the scenario's own.
        """
        text = self.to_toml()
        if sys.flags.optimize and self.all_invariants:
            warnings.warn(WITHOUT_ASSERTS, stacklevel=3)
        return text, self.file, self.protocol and self._setup(self.protocol, text, seed)

    def _setup(self, protocol: type[Protocol], text: str, seed: int | None) -> Setup:
        chosen, parameters = self.keys.get("classes") or {}, self.keys.get("parameters") or {}
        classes.refuse(chosen, parameters)
        if (
            self.keys.get("content")
            and getattr(protocol, "on_command", None) is Kademlia.on_command
        ):
            raise PeerglassError(
                f"`content` needs files, and {protocol.__name__} has none: use pg.Swarm, or a "
                "subclass of it"
            )
        if self.shares_files:
            table = self.keys.get("kademlia") or {}
            parameters = {it: table[it] for it in ("k", "alpha") if table.get(it)} | {**parameters}
        count = self.keys.get("peers")
        if self.graph:
            self.graph.warn_of_misreadings(has_own_peers=self.has_own_peers)
        graph = self.graph and self.graph.numbered(count)
        runs = classes.configured([protocol, *chosen.values()], parameters)
        kinds = {given: (made, survivors(given)) for given, made in runs.items()}
        originals = [ask.command for ask in self.asks]
        within = self.keys.get("progress_within")
        within = None if within is None else arguments.time_limit(within, "progress_within")
        setup = Setup(
            main=kinds[protocol],
            others={},
            # A handler may mutate a command, which must not affect other runs.
            commands=[copy.deepcopy(command) for command in originals],
            invariants=list(self.invariants),
            at_rest=list(self.at_rest) if within or self.keys.get("simulate_at_rest") else [],
            progress_within=within,
            every_event=bool(self.keys.get("every_event")),
            shows_attributes=show._shows_attributes,
            shares_files=self.shares_files,
            graph=None if graph is None else graph.neighbours(count),
            latencies=[] if graph is None else graph.latencies(),
            outcome=Outcome(originals),
        )
        peers = classes.by_peer(
            chosen, lambda group: _native.members_of(text, self.file, setup, group, seed)
        )
        others = {peer: kinds[given] for peer, given in peers.items() if given is not protocol}
        return setup._replace(others=others)
