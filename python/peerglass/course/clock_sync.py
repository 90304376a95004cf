"""Reading a remote clock, with a bound on the error.

Cristian, "Probabilistic Clock Synchronization", 1989. The master read its clock at some moment
between the request and the reply. Assuming the middle is wrong by at most half the round trip.
The clocks here have offsets, but do not drift.
"""

import peerglass as pg


@pg.message
class Request:
    attempt: int


@pg.message
class Reply:
    attempt: int
    time: float


class Clock(pg.Protocol):
    """p0 is the master. Any command makes another peer synchronize with it."""

    timeout = 0.4  # the paper's 2U: a slower attempt is given up, which bounds the error by U

    def start(self, cx: pg.Context) -> None:
        self.role = "master" if cx.me == 0 else "unset"
        self.correction = 0.0  # to add to the hardware clock, `cx.now`
        self.bound: float | None = None
        self.attempt = 0
        self.sent_at = 0.0
        self.asks: list[int] = []

    def on_command(self, command: str, cx: pg.Context) -> None:
        self.asks.append(cx.ask)
        self.request(cx)

    def request(self, cx: pg.Context) -> None:
        self.attempt += 1
        self.sent_at = cx.now
        cx.send(0, Request(self.attempt))
        cx.wake_in(self.timeout, self.attempt)

    def on_timer(self, timer: int, cx: pg.Context) -> None:
        if self.asks and timer == self.attempt:
            cx.step("try again", says=f"gives up attempt {timer}", why="it is too slow")
            self.request(cx)

    def on_message(self, sender: pg.Peer, message: Request | Reply, cx: pg.Context) -> None:
        if isinstance(message, Request):
            cx.step("read", says=f"reads {cx.now:.3f} s on the master clock for {sender}")
            cx.send(sender, Reply(message.attempt, cx.now))
        elif self.asks and self.is_current(message):
            self.adjust(message, cx)
        else:
            cx.step("ignore", says="ignores a reply", why=f"attempt {message.attempt} was given up")

    def is_current(self, reply: Reply) -> bool:
        return reply.attempt == self.attempt

    def adjust(self, reply: Reply, cx: pg.Context) -> None:
        self.bound = (cx.now - self.sent_at) / 2
        estimate = reply.time + self.bound
        self.role, self.correction = "in sync", estimate - cx.now
        why = f"the master read {reply.time:.3f} s, and half the round trip is {self.bound:.3f} s"
        cx.step("adjust", says=f"sets its clock to {estimate:.3f} s", why=why)
        cx.emit("rapport", attempt=reply.attempt, estimate=estimate, bound=self.bound)
        while self.asks:
            cx.done(self.asks.pop(), round(estimate, 3))

    @pg.shows
    def show(self, show: pg.Show) -> None:
        show.role("role", self.role)
        show.value("correction", f"{self.correction:+.3f} s")
        if self.bound is not None:
            show.value("error bound", f"{self.bound:.3f} s")
        show.message_label(Request, "time? #{attempt}")
        show.message_label(Reply, "{time} #{attempt}")
        if self.asks:
            show.label("clock", f"reads {self.sent_at:.3f}")
        elif self.bound is not None:
            read = self.sent_at + 2 * self.bound
            show.label("clock", f"{read:.3f} → {read + self.correction:.3f} ± {self.bound:.3f}")


def bounded_error(world: pg.World) -> None:
    """An estimate differs from the master's clock by at most half the measured round trip.

    The master's clock is the simulation's time.
    """
    for time, peer, event in world.timeline:
        if event.name == "rapport":
            error = abs(event.estimate - time)
            assert error <= event.bound + 1e-9, (
                f"{peer} is wrong by {error:.3f} s, and claims at most {event.bound:.3f} s"
            )
