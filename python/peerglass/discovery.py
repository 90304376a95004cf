"""Discovery protocols in Python, under the workloads and measures of the built-in ones."""

from __future__ import annotations

import warnings
from collections.abc import Collection, Mapping, Sequence
from typing import Any, ClassVar

from peerglass._native import Context, Peer, PeerglassError
from peerglass.protocol import Protocol, message

WORKLOADS = ("announce", "copy", "find")


@message
class Holders:
    """The result of a search: the peers that have the item, and how many peers the query passed.

    Without peers, the search has failed. It does not count as found either if it names a peer that
    never announced the item.
    """

    peers: Collection[Peer] = ()
    hops: int = 0


class Discovery(Protocol):
    """A protocol that finds the peers that have an item (docs/experiments.md).

    A subclass defines `announce` and `find`, and lists in `finding` the messages that searches
    consist of. All others count as upkeep. An item is a hash of 32 bytes.
    """

    finding: ClassVar[Sequence[type | str] | None] = None

    def join(self, contacts: list[Peer], cx: Context) -> None:
        """Called after the first `start` with a few peers that have joined earlier.

        The first peer gets none. If it loses its disk, it gets those that joined through it.
        """

    def announce(self, item: bytes, cx: Context) -> None:
        """Makes this peer findable as a holder of `item`, and ends with `cx.done(ask)`."""

    def find(self, item: bytes, cx: Context) -> None:
        """Searches for holders of `item`, and ends with `cx.done(ask, Holders(…))`."""

    def on_command(self, command: Any, cx: Context) -> None:
        """Calls `join`, `announce` or `find`: a command is the method's name and its argument."""
        method, argument = command
        getattr(self, method)(argument, cx)


def is_discovery(protocol: type[Protocol] | None) -> bool:
    """Returns whether `protocol` is a subclass of `Discovery`."""
    return protocol is not None and issubclass(protocol, Discovery)


def finding(protocol: type[Protocol] | None) -> list[str] | None:
    """Returns the names of a discovery protocol's search messages, or `None` for any other."""
    if protocol is None or not issubclass(protocol, Discovery):
        return None
    listed: Any = protocol.finding
    if not isinstance(listed, tuple | list) or not all(isinstance(x, type | str) for x in listed):
        raise PeerglassError(
            f"`finding` of {protocol.__name__} is {listed!r}: list the messages of a search, "
            "as in finding = (Query, Hit)"
        )
    return [kind if isinstance(kind, str) else kind.__name__ for kind in listed]


def warn_of_unsent(protocol: type[Discovery], sent: list[str]) -> None:
    """Called by the engine after a run. A misspelt name would count searches as upkeep."""
    for name in protocol.finding or ():
        if isinstance(name, str) and name not in sent:
            warnings.warn(
                f"`finding` of {protocol.__name__} lists {name!r}, but no such message was sent: "
                f"the run has {', '.join(sent) or 'no messages'}",
                stacklevel=2,
            )


def workload(protocol: type[Protocol], keys: Mapping[str, Any], asks: Sequence[Any]) -> list[Any]:
    """Validates a scenario about a discovery protocol, and returns its workloads."""
    finding(protocol)
    for method in ("announce", "find"):
        if getattr(protocol, method) is getattr(Discovery, method):
            raise PeerglassError(
                f"{protocol.__name__} has no `{method}`: write `def {method}(self, item, cx)`"
            )
    given: Any = keys.get("workload") or []
    tables: list[Any] = [given] if isinstance(given, Mapping) else list(given)
    if asks or any(not isinstance(it, Mapping) or it.get("kind") not in WORKLOADS for it in tables):
        raise PeerglassError(
            f"{protocol.__name__} is a Discovery, whose commands come from workloads of the kinds "
            f"{', '.join(WORKLOADS)}: remove `asks` and other workloads"
        )
    return tables
