"""Mix cascades and Crowds.

Chaum, "Untraceable Electronic Mail, Return Addresses, and Digital Pseudonyms", 1981; Reiter and
Rubin, "Crowds: Anonymity for Web Transactions", 1998.

Encryption is only modelled, and hides nothing on real sockets. `Sealed` is Chaum's K(R, content,
address): by convention only its receiver looks inside, and R stands for how the ciphertext looks.
"""

from typing import Any

import peerglass as pg


@pg.message
class Sealed:
    r: int
    address: pg.Peer | None  # where the content goes next
    content: Any


class User(pg.Protocol):
    """A command is (recipient, text). The first `mixes` peers form the cascade."""

    mixes = 2

    def on_command(self, command: tuple[pg.Peer, str], cx: pg.Context) -> None:
        address, text = command
        cx.step("encrypt", says=f"encrypts a message for {address}, with a layer for each mix")
        cx.emit("posted", to=address)
        item = Sealed(int(cx.random() * 2**32), None, text)
        for mix in reversed(cx.peers[: self.mixes]):
            item, address = Sealed(int(cx.random() * 2**32), address, item), mix
        cx.send(address, item)
        cx.done(cx.ask)

    def on_message(self, sender: pg.Peer, message: Sealed, cx: pg.Context) -> None:
        cx.step("decrypt", says=f"removes the last layer, and reads {message.content!r}")
        cx.emit("delivered", text=message.content)


class Mix(pg.Protocol):
    """Removes one layer from each item, and sends them on when it has a whole batch."""

    batch = 4

    def start(self, cx: pg.Context) -> None:
        self.items: list[tuple[pg.Peer, Sealed]] = []
        self.seen: set[int] = set()

    def on_message(self, sender: pg.Peer, message: Sealed, cx: pg.Context) -> None:
        if message.r in self.seen or message.address is None:
            return  # a repeated input would show as a repeated output
        self.seen.add(message.r)
        cx.step("collect", says=f"removes a layer from item {len(self.items) + 1} of {self.batch}")
        cx.emit("input", source=sender, to=message.address)
        self.items.append((message.address, message.content))
        if len(self.items) == self.batch:
            outputs = self.output_order()
            order = [self.items.index(output) + 1 for output in outputs]
            says = f"sends its items on in the order {order}"
            cx.step("flush", says=says, why="the batch is full", order=order)
            for address, item in outputs:
                cx.emit("output", to=address)
                cx.send(address, item)
            self.items = []

    def output_order(self) -> list[tuple[pg.Peer, Sealed]]:
        """Lexicographic order of the ciphertexts, which says nothing about their arrival."""
        return sorted(self.items, key=lambda it: it[1].r)

    @pg.shows
    def show(self, show: pg.Show) -> None:
        show.cells("batch", [f"{item.r:08x}"[:2] for _, item in self.items], first=1)
        show.message_label(Sealed, "")  # an eavesdropper can read nothing


@pg.message
class Request:
    path: int  # differs on each hop, so that a jondo can be on a path twice
    url: str


@pg.message
class Response:
    path: int


class Jondo(pg.Protocol):
    """A member of the crowd. A command is a URL at the last peer, and sets up a new path."""

    p_forward = 0.75

    def start(self, cx: pg.Context) -> None:
        self.paths = 0
        # Where each response goes: to a predecessor on its path, or with None to an ask.
        self.back: dict[int, tuple[pg.Peer | None, int]] = {}

    def on_command(self, command: str, cx: pg.Context) -> None:
        self.forward(cx.choose(cx.peers[:-1]), command, (None, cx.ask), cx)

    def on_message(self, sender: pg.Peer, message: Request | Response, cx: pg.Context) -> None:
        if isinstance(message, Response):
            if message.path not in self.back:
                return  # a duplicate, or the jondo has restarted
            predecessor, path = self.back.pop(message.path)
            if predecessor is None:
                cx.done(path)
            else:
                cx.send(predecessor, Response(path))
        elif cx.random() < self.p_forward:
            cx.step("forward", says="forwards the request to a random jondo")
            self.forward(cx.choose(cx.peers[:-1]), message.url, (sender, message.path), cx)
        else:
            cx.step("submit", says="submits the request to the server", why="its coin says so")
            self.forward(cx.peers[-1], message.url, (sender, message.path), cx)

    def forward(
        self, to: pg.Peer, url: str, back: tuple[pg.Peer | None, int], cx: pg.Context
    ) -> None:
        self.paths += 1
        self.back[self.paths] = back
        cx.send(to, Request(self.paths, url))

    @pg.shows
    def show(self, show: pg.Show) -> None:
        if not isinstance(self, Collaborator):  # whose disc has room only for its class
            show.role("role", "on a path" if self.back else "idle")
        show.edges("predecessor", {peer for peer, _ in self.back.values() if peer is not None})
        show.message_label(Request, "{url}")
        show.message_label(Response, "response")


class Collaborator(Jondo):
    """Follows the protocol, and reports from whom it gets each request."""

    def on_message(self, sender: pg.Peer, message: Request | Response, cx: pg.Context) -> None:
        if isinstance(message, Request):
            cx.step("observe", says=f"notes {sender} as a possible initiator of {message.url}")
            cx.emit("observed", url=message.url, predecessor=sender)
        super().on_message(sender, message, cx)


class WebServer(pg.Protocol):
    def on_message(self, sender: pg.Peer, message: Request, cx: pg.Context) -> None:
        cx.send(sender, Response(message.path))
