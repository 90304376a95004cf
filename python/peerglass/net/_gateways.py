"""Gateways: live, end-to-end encrypted forwarding between peers that share no transport."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from peerglass import _native
from peerglass.net._base import _Base, _result


@dataclass(frozen=True, kw_only=True)
class Allow:
    """What may cross a federation in one direction, with its acknowledgements and answers.

    A pattern is a name, or a prefix followed by `*`.
    """

    topics: Sequence[str] = ()
    """Patterns for the topics of messages, requests and broadcasts."""
    services: Sequence[str] = ()
    """Patterns for the services on the other side that may be found and called."""
    senders: Sequence[str] | None = None
    """The keys of the peers that may send. `None`: any."""
    receivers: Sequence[str] | None = None
    """The keys of the peers that may be sent to. `None`: any."""

    def __post_init__(self) -> None:
        for name, value in vars(self).items():
            _check_list(name, value)


@dataclass(frozen=True)
class Route:
    """A route to a peer, as a gateway advertises it."""

    to: str
    """The key of the destination. It need not be a contact."""
    via: tuple[str, ...]
    """The keys of the gateways, the nearest first."""
    rtt: float
    """The sum of the round-trip times that were measured on each link, in seconds."""
    is_slow: bool
    """Whether a link of the route is on a slow transport."""
    is_filtered: bool
    """Whether an allow list applies."""


class _Gateways(_Base):
    def become_gateway(self) -> None:
        """Forwards anything between the contacts that use this peer as their gateway.

        This removes the policy of an earlier `federate`. Call it at every start.
        """
        _native.NetGateways(self._peer).start()

    async def federate(
        self,
        *,
        inside_carriers: Sequence[str] = (),
        inside_peers: Sequence[str] = (),
        outbound: Allow | None = None,
        inbound: Allow | None = None,
    ) -> None:
        """Makes this peer a gateway between two networks, or replaces its policy.

        A client is inside if it is attached by one of `inside_carriers` or its key is in
        `inside_peers`; all others are outside. Only what `outbound` and `inbound` list crosses.
        An invalid policy raises `PeerglassError` and changes nothing.
        """
        _check_list("inside_carriers", inside_carriers)
        _check_list("inside_peers", inside_peers)
        await _result(
            _native.NetGateways(self._peer).federate,
            inside_carriers,
            inside_peers,
            outbound or Allow(),
            inbound or Allow(),
        )

    def stop_gateway(self) -> None:
        """Stops forwarding, and tells the clients."""
        _native.NetGateways(self._peer).stop()

    def use_gateway(self, gateway: str) -> None:
        """Uses the contact with this key as a gateway, which advertises this peer to its clients.

        The gateway must have this peer as a contact too, or welcome strangers. Two gateways that
        use each other also forward for each other's clients. Call it at every start.
        """
        _native.NetGateways(self._peer).join(gateway)

    def leave_gateway(self, gateway: str) -> None:
        """Stops using a gateway, which then no longer advertises this peer."""
        _native.NetGateways(self._peer).leave(gateway)

    async def routes(self) -> list[Route]:
        """Returns the routes that this peer's gateways advertise, by destination and cost."""
        routes = await _result(_native.NetGateways(self._peer).routes)
        return [Route(to, tuple(via), *rest) for to, via, *rest in routes]


def _check_list(name: str, value: object) -> None:
    if isinstance(value, str):
        raise TypeError(_native.redact(f"`{name}` is a list of strings: write [{value!r}]"))
