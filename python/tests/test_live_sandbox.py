"""Live in every module of the course: its picture, typed requests, and random use."""

from __future__ import annotations

import contextlib
import json
import random
from collections.abc import Iterable
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from peerglass import course
from peerglass._live.picture import Picture
from peerglass.course._sandbox import ENDLESS
from peerglass.course._search import SCENARIOS
from peerglass.live import Session
from sizes import LONG, long_unless, sampled, sized
from test_live_session import Client, assert_same_records, repeated, rows_of

pytestmark = pytest.mark.filterwarnings("ignore:the `at_rest` laws")

DEMOS = [(module.name, demo.name) for module in course.modules() for demo in module.demos]
SMALLER: dict[str, dict[str, Any]] = {
    "epidemics": {"peers": 20},
    "incentives": {"peers": 6},
    "swarm": {"pieces": 20},
    "small-world": {"peers": 30},
    "chord": {"peers": 12},
    "kademlia": {"peers": 16},
    "cyclon": {"peers": 12},
    "sybil": {"peers": 12, "attackers": 4, "k": 4},
}


class User(Client):
    """Uses the controls that the module's system model allows, and sends requests, at random."""

    def __init__(self, module: str, demo: str, seed: int, *, has_end: bool) -> None:
        self.module, self.rng, self.values = module, random.Random(seed), count(100)
        changes = {"seed": seed, **SMALLER.get(module, {}), **SMALLER.get(demo, {})}
        scripted = course.load(module).scenario(demo, **changes)
        # The actions fall into the time in which the demonstration is busy.
        self.busy = 3.0 if scripted.protocol else scripted.start().duration
        if has_end:
            changes["duration"] = f"{2 * self.busy + 24} s"
        super().__init__(Session.of_module(module, demo, sandbox=True, **changes))
        # Pictures have a test of their own, and would take most of the time.
        self.session._picture = Picture()

    def use(self, do: str, **keys: Any) -> dict[str, Any]:
        reply = self.send(do, **keys)
        violations = [it["text"] for it in self.rows.values() if it.get("kind") == "violation"]
        problem = reply.get("error") or violations or reply.get("beyond_model")
        assert not problem, f"{problem} in\n{self.session.python()}"
        return reply

    def act(self, actions: int) -> None:
        for _ in range(actions):
            # With nothing in flight, the next event may be the end.
            if self.session.simulation.in_flight and self.rng.random() < 0.6:
                self.use("step")
            else:
                self.wait(self.rng.uniform(0, 3 * self.busy / actions))
            if self.session.simulation.now > 1.5 * self.busy:
                return
            peer = self.rng.randrange(len(self.session.simulation.peers))
            if options := self.options(peer):
                self.use(**self.rng.choice(options), peer=peer)

    def wait(self, seconds: float) -> None:
        """Unlike `advance`, it does not hurry through idle time."""
        sim = self.session.simulation
        try:
            sim.run_until(sim.now + seconds)
        except pg.InvariantViolated:
            self.use("look")

    def options(self, peer: int) -> list[dict[str, Any]]:
        rng, offer = self.rng, self.use("look", peer=peer)["controls"]
        options: list[dict[str, Any]] = [{"do": do} for do in ("crash", "restart", "heal")]
        options = [it for it in options if offer.get(it["do"])]
        if peer < offer["peers"]:
            options.append({"do": "partition", "side": [peer]})
        if timers := offer.get("timers"):
            options.append({"do": "fire", "timer": rng.choice(timers)[0]})
        for do in ("drop", "delay", "duplicate") if offer["messages"] else ():
            by = rng.choice(offer["delays"][:3])
            options.append({"do": do, "message": rng.choice(offer["messages"])[0], "by": by})
        if texts := self.requests(offer):
            options += [{"do": "ask", "text": rng.choice(texts)}] * 2
        up = [it.up for it in self.session.simulation.peers]
        return [it for it in options if not self.session._model.excess(it["do"], peer, up)]

    def requests(self, offer: dict[str, Any]) -> list[str]:
        if not offer.get("forms"):
            return []
        peers = self.session.simulation.peers
        texts = [label for _, label in offer["requests"]]
        value, peer = next(self.values), self.rng.randrange(len(peers))
        typed = [it.format(value=value, peer=peer) for it in TYPED.get(self.module, ())]
        texts += [it for it in typed if _name(it) in map(_name, offer["forms"])]
        if any(it.startswith("failed") for it in texts):
            # These protocols assume a perfect failure detector.
            texts = [it for it in texts if not it.startswith("failed")]
            texts += [f"failed({it})" for it in peers if not it.up]
        return texts

    def finish(self) -> None:
        """Ends the faults that can end, and runs to the end or for a while."""
        sim = self.session.simulation
        for peer in range(len(sim.peers)):
            for option in self.options(peer):
                if option["do"] in ("restart", "heal"):
                    self.use(**option, peer=peer)
        self.wait(3)
        # Replicas converge only if they exchange their states again.
        for peer, text in LAST.get(self.module, ()):
            self.use("ask", peer=peer, text=text)
        if sim.duration < 10_000:
            assert self.use("advance", by=sim.duration)["state"] == "ended"


def _name(text: str) -> str | None:
    return text.partition("(")[0] if "(" in text else None


TYPED = {
    "two-generals": ["battle {value}"],
    "rpc": ["{value}"],
    "clocks": ["p{peer}"],
    "broadcast": ["text {value}"],
    "snapshots": ["(p{peer}, {value})"],
    "dht": ["lookup(k{value})", "put(x, {value})", "get(x)"],
    "consistency": ["put(x, {value})", "put(w, v{value})", "get(w)"],
    "quorums": ["write({value})"],
    "primary-backup": ["write(v{value})", "v{value}"],
    "chain": ["write({value})"],
    "crdts": ["add({value})", "read"],
    "anti-entropy": ["put({value}, a)", "delete({peer})", "sync(p{peer})"],
    "isolation": [
        "txn([(r, ann, None), (append, bob, {value})])",
        "txn([(append, ann, {value}), (r, bob, None)])",
    ],
    "paxos": ["V{value}"],
    "raft": ["put(x, {value})", "put(y, {value})", "get(y)"],
    "pbft": ["R{value}"],
    "sybil": ["lookup(k{value})", "put(x, {value})", "get(x)"],
    "anonymity": ["(p5, 'letter {value}')", "/page/{value}"],
}
"""Requests that no menu has. A peer gets those that look like its own."""

LAST = {"crdts": [(peer, "sync") for peer in range(3)], "anti-entropy": [(0, "sync(p1)")]}


def tiered(demos: Iterable[tuple[str, str]]) -> list[Any]:
    """Marks the demonstrations as `long`, except those of a few modules."""
    default = {"clocks", "crdts", "flooding", "hashing", "isolation", "mutex", "raft"}
    return long_unless(lambda module, _: module in default, demos)


@pytest.mark.parametrize(("module", "demo"), tiered(sampled(DEMOS, 1, per=lambda it: it[0])))
def test_random_use_within_the_system_model_violates_nothing(module: str, demo: str) -> None:
    for seed in seeds(range(1, 1 + sized(1, 6))):
        # With an end, the invariants of progress are checked too.
        user = User(module, demo, seed, has_end=seed % 3 > 0)
        user.act(sized(12, 30))
        user.finish()


def drawings(document: dict[str, Any]) -> set[str]:
    """Returns what is drawn, without the times: a lesson may show only a window of the run."""
    rows = [row for (table, _), row in rows_of(document).items() if table == "drawings"]
    keys = ("peer", "kind", "name", "part", "value")
    return {json.dumps([row[key] for key in keys]) for row in rows}


def places(document: dict[str, Any]) -> dict[int, Any]:
    """Returns where each peer stands in the end."""
    table = document["staging"]["places"]
    rows = (dict(zip(table["columns"], row, strict=True)) for row in table["rows"])
    return {row["peer"]: (round(row["x"], 2), round(row["y"], 2)) for row in rows}


@pytest.mark.parametrize(("module", "demo"), tiered(DEMOS if LONG else dict(DEMOS[::-1]).items()))
def test_live_ends_with_the_picture_of_the_lesson(module: str, demo: str) -> None:
    lesson, changes = course.load(module), SMALLER.get(module, {}) | SMALLER.get(demo, {})
    # Invariants would take most of the time.
    client = Client(Session.of_module(module, demo, invariants=[], **changes))
    sim, view = client.session.simulation, lesson._demo(demo).view
    client.send("advance", by=sim.duration)
    SCENARIOS[sim.finish()] = sim._scenario
    shown, live = view(sim.finish()), client.session.document()
    assert client.rows == rows_of(live)
    assert live["picture"] == (shown._document["picture"] or "graph")
    assert drawings(shown._document) <= drawings(live)
    assert places(shown._document) == places(live)
    assert lesson.views_draw or not client.session._picture.sketch.strokes, "remove `views_draw`"


def test_an_exception_of_a_view_is_shown_while_it_lasts() -> None:
    def view(run: pg.Run) -> pg.Replay:
        if not run.count("kind == sent"):
            raise KeyError("leader")
        return run.replay()

    session = Session.of_module("raft", sandbox=True)
    session._picture = Picture(view)
    assert "KeyError('leader')" in session.document()["warnings"][-1]
    assert Client(session).send("advance", by=1)["document"]["warnings"] == []


def drawn(client: Client, kind: str) -> list[dict[str, Any]]:
    rows = (row for (table, _), row in client.rows.items() if table == "drawings")
    return [row for row in rows if row["kind"] == kind]


def settle(client: Client) -> dict[str, Any]:
    for _ in range(100):
        if (reply := client.send("advance", by=0.2)).get("idle"):
            return reply
    pytest.fail("the sandbox does not come to rest")


def test_the_picture_follows_what_the_user_does_and_a_fork() -> None:
    client = Client(Session.of_module("isolation", sandbox=True))
    before = settle(client)["now"]
    assert len({row["part"] for row in drawn(client, "graph_node")}) == 3
    client.send("ask", peer=2, text="txn([(r, ann, None), (append, bob, stay)])")
    settle(client)
    assert len({row["part"] for row in drawn(client, "graph_node")}) == 4
    assert client.rows == rows_of(client.session.document())
    client.send("crash", peer=2, at=before / 100)
    assert drawn(client, "graph_node") == []


def test_a_later_flood_replaces_the_tree_of_the_first() -> None:
    client = Client(Session.of_module("flooding", sandbox=True))
    settle(client)
    client.send("ask", peer=5, text="search")
    settle(client)
    tree = [it for it in drawn(client, "edges") if it["name"] == "first copy" and it["end"] is None]
    assert sorted(to for it in tree for to in it["value"]["peers"]) == [*range(5), *range(6, 12)]


def test_a_later_letter_is_drawn_at_the_mix_and_then_with_its_batch() -> None:
    def labels() -> set[str]:
        return {it["value"]["label"] for it in drawn(client, "graph_node") if it["end"] is None}

    client = Client(Session.of_module("anonymity", sandbox=True, rounds=1))
    settle(client)
    client.send("ask", peer=2, text="(p3, hello)")
    settle(client)
    assert labels() == {"p2", "K0(K1(K3(hello)))", "mix p0"}
    for peer in (3, 4, 5):
        client.send("ask", peer=peer, text="(p2, other)")
    settle(client)
    assert {"K1(K3(hello))", "K3(hello)", "K2(other)"} <= labels()


def test_the_picture_of_a_long_run_lags_only_until_the_player_looks() -> None:
    client = Client(Session.of_module("dht", sandbox=True))
    client.send("advance", by=6)
    assert client.send("step")["stale"]
    assert "stale" not in client.send("look")


def test_a_lesson_that_adds_no_drawing_is_rarely_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    client = Client(Session.of_module("raft", sandbox=True))
    client.send("advance", by=2)
    monkeypatch.setattr(pg.Simulation, "__init__", lambda *_, **__: pytest.fail("a repetition"))
    assert "error" not in client.send("advance", by=0.2)


def test_a_sandbox_has_no_scripted_fault_and_no_end() -> None:
    for module in course.modules():
        scenarios = [module.sandbox(demo.name) for demo in module.demos]
        for scenario in scenarios + [module.sandbox(bug=bug.name) for bug in module.bugs]:
            assert {it["kind"] for it in scenario["fault"]} <= {"clock", "sybil", "eclipse"}
            assert not scenario._keys.get("network", {}).get("loss")
            assert scenario["open_ended"]
            assert scenario.start().duration > 10**9
    own = course.load("raft").sandbox(faults=[pg.crash(1, at=1)], duration="9 s")
    assert (len(own["fault"]), own["duration"]) == (1, "9 s")


def test_a_sandbox_checks_the_periodic_invariants_of_a_built_in_protocol() -> None:
    scenario = pg.Scenario.from_file(Path(__file__).parents[2] / "labs/byzantine-leader.toml")
    simulation = scenario.but(duration=f"{ENDLESS} s", builtin_laws=True).start()
    with pytest.raises(pg.InvariantViolated, match=r"log-matching|state-machine-safety"):
        simulation.run_until(scenario["duration"])


@pytest.mark.parametrize(("days", "declared"), [(1, True), (1, None), (36500, False)])
def test_the_key_decides_whether_a_run_is_open_ended(
    days: int, declared: bool | None, tmp_path: Path
) -> None:
    keys: Any = {"duration": f"{days} d"} | ({} if declared is None else {"open_ended": declared})
    scenario = pg.Scenario.from_file(Path(__file__).parents[2] / "labs/byzantine-leader.toml")
    simulation = scenario.but(keys, builtin_laws=True).start(folder=tmp_path)
    with pytest.raises(pg.InvariantViolated) if declared else contextlib.nullcontext():
        simulation.run_until(scenario["duration"])
    assert pg.Scenario.from_file(tmp_path / "scenario.toml")._keys.get("open_ended") is declared
    idle = pg.Scenario(pg.Protocol, peers=1, open_ended=True).but(keys).start()
    idle.run_until(1)
    assert ("idle" in Client(Session(idle)).send("advance", by=1)) == bool(declared)


def test_a_sandbox_keeps_a_given_open_ended() -> None:
    assert course.load("raft").sandbox(open_ended=False)["open_ended"] is False


def test_time_stops_while_a_sandbox_waits_for_the_user() -> None:
    client = Client(Session.of_module("chain", sandbox=True))
    now = settle(client)["now"]
    assert client.session.simulation.peers[4].state.chain == (0, 1, 2, 3)
    for reply in (client.send("step"), client.send("step", to="decisions")):
        assert (reply["now"], reply["state"]) == (now, "running")
    client.send("crash", peer=1)
    assert "idle" not in client.send("ask", peer=4, text="failed(p1)")
    assert now < client.send("step")["now"] < now + 1
    assert_same_records(client.session.simulation, repeated(client.session.python()))


def test_a_sandbox_that_has_not_started_does_not_wait() -> None:
    client = Client(Session(course.load("failure-detectors").sandbox().start()))
    assert client.send("advance", by=0.5)["now"] >= 0.5


def test_a_view_that_needs_the_whole_run_does_not_stop_live() -> None:
    def view(run: pg.Run) -> pg.Replay:
        first = next(iter(run.filter("kind == received")))
        return run.replay().presented(captions={0: str(first)}, picture="space-time")

    module = course.load("mutex")
    client = Client(Session.of_module(replace(module, demos=[replace(module.demos[0], view=view)])))
    assert client.send("advance", by=client.session.simulation.duration)["state"] == "ended"
    assert client.session.document()["picture"] == "space-time"


def test_a_bug_shows_in_its_sandbox() -> None:
    client = Client(Session.of_module("clocks", bug="no-maximum", sandbox=True))
    assert client.send("advance", by=10)["state"] == "violated"
    assert_same_records(client.session.simulation, repeated(client.session.python()))


def test_a_fault_beyond_the_system_model_is_named_until_a_fork_removes_it() -> None:
    client = Client(Session.of_module("mutex", sandbox=True))
    [(message, _), *_] = client.send("step")["controls"]["messages"]
    assert "beyond_model" not in client.send("delay", message=message, by="100 ms")
    assert client.send("drop", message=message)["beyond_model"] == ["a lost message"]
    assert "beyond_model" not in client.send("ask", peer=0, text="enter", at=0.05)


@pytest.mark.parametrize(
    ("module", "peer", "text", "command"),
    [
        ("raft", 0, "put(y, 'two words')", ("put", "y", "two words")),
        ("raft", 0, " put(7, -1.5) ", ("put", "7", -1.5)),
        ("broadcast", 1, "it's 5 (p1)", "it's 5 (p1)"),
        ("broadcast", 1, "__import__('os')", "__import__('os')"),
        ("snapshots", 0, "(2, 40)", (pg.Peer(2), 40)),
        ("clocks", 0, "p2", pg.Peer(2)),
        ("rpc", 1, "25", 25),
        ("crdts", 0, "read", "read"),
        ("isolation", 1, "txn([(append, x, 1)])", ("txn", [("append", "x", 1)])),
    ],
)
def test_a_typed_request_is_sent_and_repeats_as_python(
    module: str, peer: int, text: str, command: object
) -> None:
    client = Client(Session.of_module(module, sandbox=True))
    assert "error" not in client.send("ask", peer=peer, text=text)
    sim = client.session.simulation
    assert repr(sim.actions[-1].value[1]) == repr(command)
    assert_same_records(sim, repeated(client.session.python()))


def test_a_request_of_the_menu_may_be_longer_than_a_typed_one() -> None:
    client = Client(Session.of_module("broadcast", asks=[pg.ask(0, "x" * 300, 1)]))
    assert "error" not in client.send("ask", peer=0, text="x" * 300)
    assert "one line" in client.send("ask", peer=0, text="y" * 300)["error"]


def test_only_the_erasure_code_has_no_second_put_in_its_menu() -> None:
    def menu(session: Session) -> list[str]:
        return [label for _, label in Client(session).send("look", peer=0)["controls"]["requests"]]

    assert menu(Session.of_module("erasure")) == ["repair", "get"]
    own = Session.of_module("broadcast", asks=[pg.ask(0, ("put", b"a"), 1)])
    assert menu(own) == ["put(b'a')"]


def test_a_key_can_be_typed_for_the_built_in_kademlia() -> None:
    client = Client(Session.of_module("dht", "kademlia", sandbox=True, peers=8))
    client.send("advance", by=15)
    for text in ("put(film, 7)", "get(film)", "lookup(film)"):
        assert "error" not in client.send("ask", peer=1, text=text)
    assert "sim.peers[1].put('film', b'7')" in client.session.python()
    assert "write it like" in client.send("ask", peer=1, text="film")["error"]
    assert_same_records(client.session.simulation, repeated(client.session.python()))


@pytest.mark.parametrize(
    ("module", "peer", "text", "why"),
    [
        ("raft", 0, "putt(x, 1)", "write it like `campaign` or `put(x, 1)` or `get(x)`"),
        ("raft", 0, "put(x, 1 + 1)", "write it like"),
        ("raft", 0, "put(x, 1e999)", "write it like"),
        ("raft", 0, "put(x", "write it like"),
        ("raft", 0, "campain", "cannot do 'campain'"),
        ("raft", 0, "a\nb", "one line"),
        ("raft", 0, "(" * 300, "one line"),
        ("rpc", 1, "ten", "write it like `10`"),
        ("rpc", 0, "10", "p0 takes no requests"),
        ("clocks", 0, "p3", "write it like"),
        ("quorums", 1, "raed", "raed"),
        ("isolation", 1, "txn([(append, ann, leave)])", "twice"),
        ("failure-models", 0, "lookup", "write it like `propose`"),
    ],
)
def test_a_mistyped_request_is_refused_and_changes_nothing(
    module: str, peer: int, text: str, why: str
) -> None:
    client = Client(Session.of_module(module, sandbox=True))
    reply = client.send("ask", peer=peer, text=text)
    assert why in reply["error"]
    assert (reply["state"], reply["now"], client.session.simulation.actions) == ("running", 0, [])
