"""Allowances and access tickets: how much of its resources a peer lets others use."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal, Self

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass.net._base import _result
from peerglass.net._offline import (
    _Offline,
)
from peerglass.net._time import Duration, _seconds, _timeout

_TicketReason = Literal[
    "malformed", "foreign", "expired", "used", "already credited", "no contact", "unanswered"
]


class Exhausted(PeerglassError):
    """A peer's balance does not cover a charge. Nothing was taken."""

    retry_after: float | None
    """The seconds after which the same charge can succeed. `None`: waiting does not help."""

    def __init__(self, why: str, retry_after: float | None = None) -> None:
        super().__init__(why)
        self.retry_after = retry_after


class TicketRefused(PeerglassError):
    """An access ticket was not issued, read or accepted."""

    reason: _TicketReason

    def __init__(self, why: str, reason: _TicketReason = "malformed") -> None:
        super().__init__(why)
        self.reason = reason


@dataclass(frozen=True)
class AccessTicket:
    """What the token of an access ticket grants."""

    issuer: str
    """The key of the peer that has signed the ticket, and accepts it."""
    resource: str
    amount: int
    expires: float
    """The issuer's time of expiry, in seconds since the Unix epoch or the start of a world."""
    id: str

    @classmethod
    def parse(cls, ticket: str) -> Self:
        """Reads a token and checks its signature. Only the issuer knows whether it is unused."""
        return cls(*_native.NetCredits.read_ticket(ticket))


def _units(name: str, number: object) -> int:
    if not isinstance(number, int) or not 0 <= number < 2**64:
        raise PeerglassError(f"invalid `{name}` {number!r}: pass an integer from 0 to 2**64 - 1")
    return number


class _Credits(_Offline):
    @property
    def _credits(self) -> _native.NetCredits:
        return _native.NetCredits(self._peer)

    def set_allowance(
        self,
        resource: str,
        burst: int,
        *,
        refill: int = 0,
        per: Duration = 1,
        stranger_burst: int | None = None,
        stranger_refill: int | None = None,
    ) -> None:
        """Limits `"forwarded"` or `"held"` bytes, `"calls"`, or a resource of the application.

        Each contact may use `burst` units at once, and regains `refill` units every `per` seconds
        while this peer runs. All strangers share one pool, by default of the same size. The
        allowance is stored.
        """
        per = _seconds(per)
        if not per > 0:
            raise PeerglassError(f"invalid `per` {per!r}: pass a positive number of seconds")
        contacts = _units("burst", burst), _units("refill", refill)
        strangers = (
            burst if stranger_burst is None else _units("stranger_burst", stranger_burst),
            refill if stranger_refill is None else _units("stranger_refill", stranger_refill),
        )
        self._credits.set_allowance(resource, contacts, strangers, per)

    def remove_allowance(self, resource: str) -> None:
        """Makes a resource free again."""
        self._credits.remove_allowance(resource)

    async def balance(self, who: str, resource: str) -> int | None:
        """Returns the units that a peer can be charged now, or `None` if the resource is free."""
        units: int | None = await _result(self._credits.balance, who, resource)
        return units

    async def charge(
        self, who: str, resource: str, amount: int = 1, *, key: str | None = None
    ) -> None:
        """Charges a peer durably, or raises `Exhausted`. A resource without an allowance is free.

        Charges with the same `key`, such as a message's id, count once within four weeks.
        """
        await _result(self._credits.charge, who, resource, _units("amount", amount), key)

    async def grant(self, who: str, resource: str, amount: int) -> None:
        """Gives a peer extra credit, which is used when its allowance is exhausted."""
        await _result(self._credits.grant, who, resource, _units("amount", amount))

    async def issue_ticket(
        self, resource: str, amount: int = 1, *, expires: Duration = 86_400
    ) -> str:
        """Returns a token that this peer accepts once, within `expires` seconds, from anyone."""
        amount, expires = _units("amount", amount), _seconds(expires)
        ticket: str = await _result(self._credits.issue_ticket, resource, amount, expires)
        return ticket

    async def check_ticket(self, ticket: str) -> AccessTicket:
        """Raises `TicketRefused` unless this peer would accept a ticket now. Spends nothing."""
        await _result(self._credits.check_ticket, ticket)
        return AccessTicket.parse(ticket)

    async def accept_ticket(self, ticket: str, holder: str | None = None) -> AccessTicket:
        """Spends a ticket of this peer and credits `holder`, or raises `TicketRefused`.

        Without a holder, the application provides what the ticket grants.
        """
        await _result(self._credits.accept_ticket, ticket, holder)
        return AccessTicket.parse(ticket)

    async def redeem_ticket(self, ticket: str, *, timeout: Duration | None = 10) -> AccessTicket:
        """Sends a ticket to its issuer, who credits this peer, or raises `TicketRefused`.

        Trying again is safe: if the first attempt has counted, the reason is `"already credited"`.
        """
        await _result(self._credits.redeem_ticket, ticket, _timeout(timeout))
        return AccessTicket.parse(ticket)
