"""Atomic commit in two phases and in three. p0 is the coordinator, and a command starts it.

Gray, "Notes on Data Base Operating Systems", 1978; Skeen, "Nonblocking Commit Protocols", 1981.
Skeen's states q, w, p, a and c are the roles initial, waiting, prepared, aborted and committed.
"""

import peerglass as pg

FINAL = ("committed", "aborted")


@pg.message
class VoteRequest: ...


@pg.message
class Vote:
    yes: bool


@pg.message
class Move:
    state: str  # "prepared" is the pre-commit


@pg.message
class Decision:
    state: str


@pg.message
class Ack:
    state: str


@pg.message
class Inquiry: ...


class TwoPhaseCommit(pg.Protocol):
    """A site that has voted yes cannot decide alone: it asks the others until one of them knows."""

    timeout = 0.3
    votes: tuple[bool, ...] = (True,)  # each participant chooses one
    survives = ("role",)

    def start(self, cx: pg.Context) -> None:
        self.role, self._ask = "initial", 0
        self.pending: set[pg.Peer] = set()  # the sites whose vote or ack is missing

    def restart(self, cx: pg.Context) -> None:
        self.on_timer("votes" if cx.me == 0 else "doubt", cx)

    def on_command(self, command: str, cx: pg.Context) -> None:
        if cx.me == 0 and self.role == "initial":
            self.role, self._ask = "waiting", cx.ask
            self.announce(VoteRequest(), cx)
            cx.wake_in(self.timeout, "votes")

    def on_message(self, sender: pg.Peer, message: object, cx: pg.Context) -> None:
        match message:
            case VoteRequest():
                if self.role == "initial":
                    self.role = "waiting" if cx.choose(self.votes) else "aborted"
                    cx.emit("vote", yes=self.role == "waiting")
                    self.await_decision(cx)
                cx.send(sender, Vote(self.role != "aborted"))
            case Vote(False) if self.role == "waiting":
                self.decide("aborted", f"{sender} votes no", cx)
            case Vote(True) if self.role == "waiting" and sender in self.pending:
                self.pending.remove(sender)
                if not self.pending:
                    self.on_all_yes(cx)
            case Decision(state):
                if self.role not in FINAL:
                    self.role = state
                cx.send(sender, Ack(self.role))
            case Ack(state) if state == self.role:
                self.pending.discard(sender)  # after the last, it could forget the transaction
            case Inquiry() | Move() if self.role in ("initial", *FINAL):
                if self.role == "initial":
                    self.role = "aborted"  # it has not voted, so it is still free to
                cx.send(sender, Decision(self.role))

    def await_decision(self, cx: pg.Context) -> None:
        cx.wake_in(2 * self.timeout, "doubt")

    def on_all_yes(self, cx: pg.Context) -> None:
        self.decide("committed", "all have voted yes", cx)

    def on_timer(self, timer: str, cx: pg.Context) -> None:
        if timer == "votes" and self.role == "waiting":
            self.decide("aborted", "a vote is missing", cx)
        elif timer == "doubt" and self.role in ("waiting", "prepared"):
            self.in_doubt(cx)

    def in_doubt(self, cx: pg.Context) -> None:
        cx.step("blocked", why="I have voted yes, and know no decision")
        self.announce(Inquiry(), cx)
        cx.wake_in(2 * self.timeout, "doubt")

    def decide(self, state: str, why: str, cx: pg.Context) -> None:
        self.role = state
        cx.step(state, why=why)
        self.announce(Decision(state), cx)
        if self._ask:
            cx.done(self._ask, state)

    def announce(self, message: object, cx: pg.Context) -> None:
        self.pending = {peer for peer in cx.peers if peer != cx.me}
        for peer in sorted(self.pending):
            cx.send(peer, message)


class ThreePhaseCommit(TwoPhaseCommit):
    """No site commits while another that is up still waits. A timeout is taken for a crash."""

    def restart(self, cx: pg.Context) -> None:
        self.on_timer("doubt", cx)  # its state may be stale, so it must not lead

    def await_decision(self, cx: pg.Context) -> None:
        cx.wake_in(3 * self.timeout * int(cx.me), "backup")  # the sites take turns by rank

    def on_all_yes(self, cx: pg.Context) -> None:
        self.role = "prepared"
        self.lead(cx)

    def lead(self, cx: pg.Context) -> None:
        """Moves all sites to its own state, so that a successor would decide as it does."""
        self.announce(Move(self.role), cx)
        cx.wake_in(self.timeout, "acks")

    def on_message(self, sender: pg.Peer, message: object, cx: pg.Context) -> None:
        super().on_message(sender, message, cx)
        if isinstance(message, Move) and self.role not in FINAL:
            self.role = message.state
            cx.send(sender, Ack(self.role))
        elif isinstance(message, Ack) and not self.pending:
            self.on_timer("acks", cx)

    def on_timer(self, timer: str, cx: pg.Context) -> None:
        super().on_timer(timer, cx)
        if timer == "backup" and self.role not in FINAL:
            cx.step("take over", why="all sites before me seem to have crashed")
            self.lead(cx)
        elif timer == "acks" and self.role not in FINAL:
            state = "committed" if self.role == "prepared" else "aborted"
            self.decide(state, f"all sites that answer are {self.role}", cx)
