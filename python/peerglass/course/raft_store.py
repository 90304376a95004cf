"""A linearizable key-value store on Raft. Reads go through the log, as writes do.

Ongaro and Ousterhout 2014, section 8, except that a server forwards a command to its leader instead
of redirecting the client. The commands are ("put", key, value) and ("get", key), and "campaign",
which ends the election timeout at once. A command that is lost on the way is never answered.
"""

from typing import Any

import peerglass as pg
from peerglass.course.raft import Raft
from peerglass.history import FAILED


@pg.message
class Request:
    server: int  # which was asked, and answers when it applies the command
    ask: int
    command: Any

    def __str__(self) -> str:
        """Returns "x=1" for a put and "x?" for a get, which fit a cell of the log."""
        match self.command:
            case ("put", key, value):
                return f"{key}={value}"
            case ("get", key):
                return f"{key}?"
        return str(self.command)


class Store(Raft):
    def start(self, cx: pg.Context) -> None:
        super().start(cx)
        self.data: dict[Any, Any] = {}  # rebuilt from the log after a crash

    def on_command(self, command: Any, cx: pg.Context) -> None:
        match command:
            case "campaign":
                self.campaign(cx)
                cx.done(cx.ask)
            case ("put", _, _) | ("get", _):
                self.submit(Request(int(cx.me), cx.ask, command), cx)
            case _:
                known = "('put', key, value), ('get', key) or 'campaign'"
                raise ValueError(f"cannot do {command!r}: ask {known}")

    def submit(self, request: Request, cx: pg.Context) -> None:
        if self.leader is None:
            cx.step("refuse", says=f"refuses {request}", why="it knows no leader")
            cx.done(request.ask, FAILED)
        elif self.leader == cx.me:
            self.propose(request, cx)
        else:
            cx.send(self.leader, request)

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        if not isinstance(message, Request):
            super().on_message(sender, message, cx)
        elif self.role == "leader":
            self.propose(message, cx)

    def propose(self, request: Request, cx: pg.Context) -> None:
        """A request that the network has duplicated must not be applied twice."""
        if all(request != logged for _, logged in self.log):
            self.log.append((self.term, request))
            cx.step("append", says=f"appends {request} as entry {len(self.log) - 1}")
            self.lead(cx)

    def apply(self, command: Request, cx: pg.Context) -> None:
        name, key, *value = command.command
        if name == "put":
            self.data[key] = value[0]
        if command.server == cx.me:
            cx.done(command.ask, self.data.get(key))

    def show(self, show: pg.Show) -> None:
        super().show(show)
        show.value("data", self.data)
        show.message_label(Request, "{command}")
