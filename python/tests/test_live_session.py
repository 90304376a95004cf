"""The live controls without a browser: requests in, rows and Python out."""

from __future__ import annotations

import contextlib
import json
import random
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from peerglass import course
from peerglass.live import Session

pytestmark = pytest.mark.filterwarnings("ignore:the `at_rest` laws")


def rows_of(document: dict[str, Any]) -> dict[tuple[str, int], dict[str, Any]]:
    return {
        (name, row[0]): dict(zip(table["columns"], row, strict=True))
        for name, table in document["tables"].items()
        for row in table["rows"]
    }


class Client:
    """Keeps the rows of the replies, as a player does."""

    def __init__(self, session: Session) -> None:
        self.session, self.revision = session, None
        self.send("open")

    def send(self, do: str, **keys: Any) -> dict[str, Any]:
        request = json.dumps({"do": do, "revision": self.revision, **keys})
        reply = json.loads(self.session.answer(request))
        self.revision = reply["revision"]
        if "document" in reply:
            self.rows = rows_of(reply["document"])
        self.rows |= {(it["table"], it["row"]["id"]): it["row"] for it in reply.get("rows", [])}
        return reply

    def act_at_random(self, rng: random.Random) -> dict[str, Any]:
        """Uses one of the controls that are offered, now and then at an earlier moment."""
        sim = self.session.simulation
        place: dict[str, Any] = {"peer": rng.randrange(len(sim.peers))}
        if rng.random() < 0.1 or self.send("look")["state"] != "running":
            place["at"] = sim.now * rng.uniform(0.5, 0.99)
        offer = self.send("look", **place)["controls"]
        options: list[dict[str, Any]] = [{"do": "partition", "side": [place["peer"]]}]
        options += [{"do": do} for do in ("crash", "restart", "heal") if offer.get(do)]
        menus = {"timer": ["fire"], "request": ["ask"], "message": ["drop", "delay", "duplicate"]}
        for key, verbs in menus.items():
            if entries := offer.get(f"{key}s"):
                options += [{"do": do, key: rng.choice(entries)[0], "by": "100 ms"} for do in verbs]
        return self.send(**rng.choice(options), **place)


def repeated(program: str, **names: Any) -> pg.Simulation:
    with contextlib.suppress(pg.InvariantViolated):
        exec(program, names)
    return names["sim"]


def assert_same_records(sim: pg.Simulation, other: pg.Simulation) -> None:
    assert (sim.now, sim.actions) == (other.now, other.actions)
    assert sim._native.fingerprint == other._native.fingerprint


@pytest.mark.parametrize(
    ("module", "demo"),
    [
        ("raft", None),
        ("raft", "built-in"),
        pytest.param("paxos", None, marks=pytest.mark.long),
        pytest.param("clocks", None, marks=pytest.mark.long),
        pytest.param("snapshots", None, marks=pytest.mark.long),
    ],
)
def test_random_controls_add_up_to_the_replay_and_repeat_as_python(
    module: str, demo: str | None
) -> None:
    [seed] = seeds(range(1, 2))
    client, rng = Client(Session.of_module(module, demo, seed=seed + 1)), random.Random(seed)
    for _ in range(30):
        client.send("step", to=rng.choice(["events", "decisions"]))
        client.send("advance", by=0.002)
        assert "error" not in client.act_at_random(rng)
        assert client.rows == rows_of(client.session.document())
    sim = client.session.simulation
    assert len(sim.actions) > 3
    assert_same_records(sim, repeated(client.send("python")["python"]))


def test_the_corrections_of_a_slow_link_come_as_rows() -> None:
    client = Client(Session.of_module("raft", network={"up": "2 kbit/s"}))
    client.send("advance", by=0.2)
    tables = [row["table"] for row in client.send("advance", by=0.4)["rows"]]
    assert "corrections" in tables and client.rows == rows_of(client.session.document())


def test_an_update_builds_no_replay(monkeypatch: pytest.MonkeyPatch) -> None:
    client = Client(Session.of_module("raft"))
    client.send("advance", by=0.11)
    monkeypatch.delattr(pg.Simulation, "replay")
    assert client.send("advance", by=0.2)["rows"] and client.send("crash", peer=0)["rows"]
    assert client.send("look")["rows"] == []


def test_only_what_is_possible_is_offered() -> None:
    client = Client(Session.of_module("raft"))
    up, down, back = (client.send(do, peer=1)["controls"] for do in ("look", "crash", "restart"))
    assert up["crash"] and up["timers"] and not (up["restart"] or up["heal"] or up["messages"])
    assert up["requests"][:2] == [[0, "campaign"], [1, "put(x, 1)"]]
    assert down["restart"] and not (down["crash"] or down["timers"] or down["requests"])
    assert back["crash"]
    end = client.send("advance", by=100)
    assert (end["state"], end["controls"]) == ("ended", None)
    assert "error" not in client.send("step")
    assert "go back" in client.send("crash", peer=1)["error"]
    final = Client(Session.of_module("raft", model={"permanent_crashes": True}))
    assert not final.send("crash", peer=1)["controls"]["restart"]


def test_a_transaction_that_writes_is_not_offered_again() -> None:
    client = Client(Session.of_module("isolation"))
    [(number, _)] = client.send("look", peer=1)["controls"]["requests"]
    client.send("advance", by=0.04)
    client.send("ask", peer=1, request=number)
    assert client.send("advance", by=100)["state"] == "ended"


def test_a_view_that_has_missed_a_fork_sees_it_before_it_acts() -> None:
    first = Client(Session.of_module("raft"))
    first.send("advance", by=0.11)
    Client(first.session).send("crash", peer=0, at=0)
    refused = first.send("crash", peer=1)
    assert "forked" in refused["error"] and "document" in refused
    assert first.send("crash", peer=1)["controls"]["restart"]


def test_a_peer_can_crash_before_the_scenario_crashes_it() -> None:
    client = Client(Session.of_module("raft", faults=[pg.crash(1, at=0.2, back=0.3)]))
    assert client.send("crash", peer=1)["controls"]["restart"]
    assert client.send("advance", by=0.4, peer=1)["controls"]["restart"]
    assert client.send("restart", peer=1)["controls"]["crash"]
    assert_same_records(client.session.simulation, repeated(client.session.python()))


def test_the_invariants_at_rest_allow_for_a_crashed_client() -> None:
    client = Client(Session.of_module("primary-backup"))
    client.send("advance", by=1)
    client.send("crash", peer=3)
    assert client.send("advance", by=100)["state"] == "ended"


def test_a_text_that_is_broadcast_again_violates_nothing() -> None:
    offered = Client(Session.of_module("broadcast")).send("look", peer=0)["controls"]["requests"]
    assert offered
    for number, _ in offered:
        client = Client(Session.of_module("broadcast"))
        client.send("ask", peer=0, request=number)
        assert client.send("advance", by=100)["state"] == "ended"


def test_every_bug_of_the_course_has_a_scenario() -> None:
    for module in course.modules():
        assert all(module.bug_scenario(bug.name).to_toml() for bug in module.bugs)


def test_a_violation_stops_the_run_and_an_earlier_control_forks_it() -> None:
    client = Client(Session.of_module("raft", bug="local-reads"))
    assert client.send("advance", by=2)["state"] == "violated"
    assert any(row.get("kind") == "violation" for row in client.rows.values())
    assert "error" not in client.send("step")
    violated = client.session.simulation
    assert_same_records(violated, repeated(client.session.python()))
    assert client.send("look", at=0.45)["controls"]["heal"]
    assert client.session.simulation is violated
    assert client.send("heal", at=0.45)["now"] == 0.450001
    assert client.send("advance", by=5)["state"] == "ended"


@pytest.mark.parametrize(
    "request_",
    [
        "",
        "[]",
        '{"do": "finish"}',
        '{"do": "crash"}',
        '{"do": "crash", "peer": -1}',
        '{"do": "crash", "peer": true}',
        '{"do": "restart", "peer": 0}',
        '{"do": "heal"}',
        '{"do": "ask", "peer": 0, "request": "print(1)"}',
        '{"do": "ask", "peer": 0, "request": -1}',
        '{"do": "fire", "peer": 0, "timer": 999}',
        '{"do": "drop", "message": 0}',
        '{"do": "partition", "side": [0, 1, 2, 3, 4]}',
        '{"do": "partition", "side": ["0"]}',
        '{"do": "advance", "by": NaN}',
        '{"do": "look", "at": -1}',
    ],
)
def test_a_bad_request_gets_an_error_and_changes_nothing(request_: str) -> None:
    session = Session.of_module("raft")
    reply = json.loads(session.answer(request_))
    assert "Error" not in reply["error"]
    assert (reply["state"], reply["now"], session.simulation.actions) == ("running", 0, [])


def test_an_exception_in_a_handler_is_reported_and_labels_stay_comments() -> None:
    class Fails(pg.Protocol):
        def on_command(self, command: str, cx: pg.Context) -> None:
            raise KeyError("x")

    sim = pg.Scenario(Fails, peers=2, asks=[pg.ask(0, "a\nb")]).start()
    sim.run_until(0)
    client = Client(Session(sim))
    reply = client.send("ask", peer=1, request=0)
    assert reply["state"] == "failed" and "KeyError: 'x'; raised in on_command" in reply["error"]
    assert "sim.ask(1, scenario.asks[0].command)  # a b\n" in client.session.python()


def test_the_copied_python_includes_what_code_has_done() -> None:
    client = Client(Session.of_module("raft"))
    client.send("crash", peer=4)
    sim = client.session.simulation
    sim.run_until(lambda sim: sim.in_flight)
    sim.drop(sim.in_flight[0])
    client.send("ask", peer=0, request=1)
    assert_same_records(sim, repeated(client.session.python()))
