"""Serverless, end-to-end encrypted messaging between programs, for asyncio.

    async with peerglass.net.open("alice.db") as alice:
        bob = alice.add(bobs_card)
        sent = await alice.send(bob, "hello")          # stored locally: survives a crash
        await sent.delivered()                         # stored on Bob's disk
        answer = await alice.request(bob, "weather/1", "Oslo")
        async for item in alice:
            if isinstance(item, Message):
                print(item.text)
                item.accept()                          # removes it from the inbox

A *card* (`alice.card`) is a signed contact record, encoded as one token; anyone who has it can send
to that peer. A *carrier* is a transport, and a *stranger* is a peer that is not a contact.
`peerglass.world` runs the same code on a simulated network, and `blocking` needs no asyncio.
A duration is a number of seconds or a `timedelta`.
"""

# ruff: noqa: E402
from peerglass import _features

_features.require("net", __name__)

from peerglass._native import OutboxFull, PeerglassError
from peerglass.net import blocking
from peerglass.net._connect import ConnectError
from peerglass.net._covert import Covert, Grant
from peerglass.net._credits import AccessTicket, Exhausted, TicketRefused
from peerglass.net._discovery import Discovery
from peerglass.net._gateways import Allow, Route
from peerglass.net._items import (
    Broadcast,
    Drained,
    Message,
    Person,
    Priority,
    Question,
    Sent,
    State,
    Stranger,
    Unanswered,
)
from peerglass.net._offline import BundleRefused, DataRefused, Decrypted, Exported, Imported
from peerglass.net._open import open
from peerglass.net._payload import Answer, Format, Payload, PayloadError
from peerglass.net._peer import Net
from peerglass.net._plugin import Status
from peerglass.net._redelivery import Redelivery
from peerglass.net._retry import retry
from peerglass.net._services import (
    CallError,
    Change,
    CircuitBreaker,
    Provider,
    Providers,
    Retry,
    Server,
)
from peerglass.net._subscriptions import Subscriber, TopicError
from peerglass.net._transport import Capabilities, Transport

__all__ = [
    "AccessTicket",
    "Allow",
    "Answer",
    "Broadcast",
    "BundleRefused",
    "CallError",
    "Capabilities",
    "Change",
    "CircuitBreaker",
    "ConnectError",
    "Covert",
    "DataRefused",
    "Decrypted",
    "Discovery",
    "Drained",
    "Exhausted",
    "Exported",
    "Format",
    "Grant",
    "Imported",
    "Message",
    "Net",
    "OutboxFull",
    "Payload",
    "PayloadError",
    "PeerglassError",
    "Person",
    "Priority",
    "Provider",
    "Providers",
    "Question",
    "Redelivery",
    "Retry",
    "Route",
    "Sent",
    "Server",
    "State",
    "Status",
    "Stranger",
    "Subscriber",
    "TicketRefused",
    "TopicError",
    "Transport",
    "Unanswered",
    "blocking",
    "open",
    "retry",
]
