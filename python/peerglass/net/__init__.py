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
`peerglass.world` runs the same code on a simulated network.
"""

from peerglass.net import _connect, _credits, _gateways, _open, _peer, _services
from peerglass.net._connect import *  # noqa: F403
from peerglass.net._credits import *  # noqa: F403
from peerglass.net._gateways import *  # noqa: F403
from peerglass.net._open import *  # noqa: F403
from peerglass.net._peer import *  # noqa: F403
from peerglass.net._services import *  # noqa: F403

__all__ = []
__all__ += _connect.__all__
__all__ += _credits.__all__
__all__ += _gateways.__all__
__all__ += _open.__all__
__all__ += _peer.__all__
__all__ += _services.__all__
