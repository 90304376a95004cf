"""A handler that cannot run as it was meant gets a warning, and its class still runs."""

from __future__ import annotations

import textwrap
from typing import Any

import peerglass as pg
import pytest
from peerglass import course, slips
from peerglass.course.raft_store import Store

pytestmark = pytest.mark.filterwarnings("error::UserWarning")

SENDS = "def on_command(self, command, cx): cx.send(1, 'add'); cx.wake_in(1, 'again')\n"
WRITE = "write `def on_message(self, sender, message, cx)`"


def protocol(body: str, bases: str = "pg.Protocol") -> Any:
    names: dict[str, Any] = {"pg": pg, "Mixin": Mixin, "Store": Store}
    exec(f"class Mine({bases}):\n{textwrap.indent(body, '    ')}", names)
    return names["Mine"]


class Mixin:
    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        pass


@pytest.mark.parametrize(
    ("body", "says"),
    [
        ("def on_message(self, message, sender, cx): pass", f"receives `sender`: {WRITE}"),
        ("def on_message(self, msg, who, cx): pass", WRITE),
        ("def on_message(self, ctx, src, m): pass", WRITE),
        ("def on_timer(self, context, timer): pass", "`context` of `on_timer` receives `timer`"),
        ("def on_receive(self, a, b, c): pass", WRITE),
        ("def handleMessage(self, a, b, c): pass", WRITE),
        ("def receive(self, a, b, cx): pass", WRITE),
        ("def got(self, sender, message, cx): pass", WRITE),
        ("def on_ping(self, a, ping, cx): pass", WRITE),
        ("def on_timeout(self, timer, cx): pass", "there is no `on_timer`"),
        ("def setup(self, cx): pass", "there is no `start`"),
        ("def on_recover(self, cx): pass", "there is no `restart`"),
        ("async def on_message(self, a, b, cx): yield", "never runs"),
        ("def start(self, cx):\n  def on_message(self, a, b, cx): pass", "unindent it"),
    ],
)
def test_a_handler_that_is_never_called_as_meant_is_named(body: str, says: str) -> None:
    with pytest.warns(UserWarning) as warned:
        lab = pg.Scenario(protocol(SENDS + body), peers=2)
    (warning,) = warned
    assert says in str(warning.message) and warning.filename == __file__
    assert lab.simulate().summary["peers"] == 2


@pytest.mark.parametrize(
    ("body", "bases", "says"),
    [
        ("pass", "pg.Protocol, Mixin", "pg.Protocol as the last base"),
        ("async def find(self, item, cx): pass", "pg.Discovery", "`find` never runs"),
        ("def on_receive(self, a, b, cx): pass", "pg.Discovery", "no `on_message`"),
    ],
)
def test_base_classes_are_considered(body: str, bases: str, says: str) -> None:
    with pytest.warns(UserWarning, match=says):
        pg.Scenario(protocol(body, bases), peers=2)


@pytest.mark.parametrize(
    "body",
    [
        "def on_message(self, peer, _msg, ctx): pass",
        "def on_message(self, a, b, c): pass\ndef on_receive(self, a, b, cx): pass",
        "def start(self, cx): [self.deliver(1, cx) for _ in 'a']\ndef deliver(self, m, cx): pass",
        "def start(self, cx): getattr(self, 'on_' + 'tick')(cx)\ndef on_tick(self, cx): pass",
        "def on_tick(self, cx): pass\nTABLE = {'tick': on_tick}",
        "def received(self): return 1",
        "def contacts(self, count): yield count",
    ],
)
def test_other_methods_are_left_alone(body: str) -> None:
    pg.Scenario(protocol(SENDS + body), peers=2)


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("is_uptodate", "is_up_to_date"),
        ("is_upto_date", "is_up_to_date"),
        ("may_comit", "may_commit"),
    ],
)
def test_a_misspelt_override_is_named(name: str, meant: str) -> None:
    mine = protocol(f"def {name}(self, it): return True", "Store")
    with pytest.warns(UserWarning, match=f"`{name}` is never called: did you mean `{meant}`"):
        course.load("raft").run(peers=3, protocol=mine)


@pytest.mark.parametrize(
    "body",
    [
        "def is_up_to_date(self, last): pass",
        "def is_up_to_date(self, last): pass\ndef is_up_to_date_2(self, last): pass",
        "def is_uptodate(self, last): pass\ndef may_commit(self, n): self.is_uptodate(n)",
        "def commits(self): pass",
    ],
)
def test_an_override_or_a_helper_is_no_misspelling(body: str) -> None:
    pg.Scenario(protocol(body, "Store"), peers=3)


def test_no_protocol_of_the_course_gets_a_warning() -> None:
    assert course.modules()
    classes = [pg.Protocol]
    for each in classes:
        classes += each.__subclasses__()
    own = [it for it in classes if it.__module__.startswith("peerglass.course.")]
    assert len(own) > 50
    for each in own:
        slips.refuse(each)


def test_a_method_that_is_looked_up_by_name_is_no_misspelt_override() -> None:
    class Voter(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.on_vote()

        def on_command(self, command: Any, cx: pg.Context) -> None:
            getattr(self, f"on_{command}")()

        def on_vote(self) -> None:
            self.last = "vote"

    class PreVoter(Voter):
        def on_prevote(self) -> None:
            self.last = "prevote"

    lab = pg.Scenario(PreVoter, peers=1, duration=5, asks=[pg.ask(0, "prevote")])
    assert lab.simulate().states[0].last == "prevote"
