"""The live player: what Python sends, and what the widget's script makes of it in Chromium."""

from __future__ import annotations

import asyncio
import json
import sys
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from browser import Browser
from peerglass import widget

RAFT = pg.Scenario(protocol="raft", peers=3, duration="3 s", join={"within": "0 s"})
JOINING = pg.Scenario(peers=8, duration="3 s", join={"within": "2 s"})

# Plays the part of anywidget's front end, and keeps the player that the view mounts.
HOST = """async (source, document_, messages) => {
  const url = URL.createObjectURL(new Blob([source], { type: "text/javascript" }));
  const view = (await import(url)).default;
  const [mount, sent] = [Peerglass.mount, []];
  let player, receive;
  Peerglass.mount = (...given) => (player = mount(...given));
  const model = {
    get: () => document_,
    on: (_, handler) => (receive = handler),
    off: () => (receive = null),
    send: (message) => sent.push(message),
  };
  const remove = view.render({ model, el: document.body });
  await null;
  messages[0].view = sent[0].view;
  const frames = [];
  for (const message of messages) {
    await receive(message);
    frames.push(player.frame());
  }
  remove();
  return JSON.stringify({ frames, sent, left: [document.body.children.length, receive] });
}"""


def watch(sim: pg.Simulation) -> tuple[widget.LivePlayer, list[dict[str, Any]]]:
    player, sent = widget.LivePlayer(sim), []
    player.widget.send = sent.append
    return player, sent


def test_a_row_is_sent_only_when_it_is_new_or_has_changed() -> None:
    sim = RAFT.start(seed=1)
    sim.run_until("1 s")
    player, sent = watch(sim)
    for time in ["1.5 s", "2 s", "2 s", "3 s"]:
        sim.run_until(time)
        player.update()
    rows = [json.dumps(row) for message in sent for row in message["rows"]]
    assert len(sent) == 3 and len(rows) == len(set(rows)) > 50
    assert all(
        json.loads(row)["row"]["end"] is None or json.loads(row)["row"]["end"] > 1 for row in rows
    )


def test_a_view_that_opens_late_gets_the_whole_document() -> None:
    sim = RAFT.start(seed=1)
    player, sent = watch(sim)
    sim.run_until("2 s")
    player.update()
    player.widget._handle_custom_msg({"do": "open"}, [])
    whole = json.loads(sim.replay()._native.json())
    whole["staging"] = {key: whole["staging"][key] for key in ("arrangement", "places")}
    assert sent[-1]["document"] == whole
    assert "application/vnd.jupyter.widget-view+json" in player._repr_mimebundle_()[0]


def test_a_control_changes_the_simulation_or_a_fork_of_it() -> None:
    sim = RAFT.start(seed=1)
    sim.run_until("2 s")
    player, sent = watch(sim)
    player.widget._handle_custom_msg({"do": "crash", "peer": 0, "view": "a"}, [])
    assert player.simulation is sim and not sim.peers[0].up and sent[-1]["view"] == "a"
    player.widget._handle_custom_msg({"do": "crash", "peer": 1, "at": 1}, [])
    assert [peer.up for peer in player.simulation.peers] == [True, False, True]


def test_a_request_from_another_thread_is_answered_on_that_of_the_simulation() -> None:
    async def kernel() -> None:
        player, sent = watch(RAFT.start(seed=1))
        await asyncio.to_thread(player.widget._handle_custom_msg, {"do": "advance", "by": 3}, [])
        assert sent[-1]["now"] == 3

    asyncio.run(kernel())


@pytest.mark.parametrize("scenario", [RAFT, JOINING], ids=["raft", "joining"])
def test_the_view_shows_the_frames_of_the_simulation(
    scenario: pg.Scenario, tmp_path: Path, browser: Browser
) -> None:
    sim, replays = scenario.start(seed=1), []
    player, sent = watch(sim)
    player.widget._handle_custom_msg({"do": "open"}, [])
    replays.append(sim.replay())
    sim.inject(pg.crash(1, at="1.2 s", back="2 s"))
    for quarter in range(1, 13):
        sim.run_until(quarter / 4)
        player.update()
        if len(sent) > len(replays):
            replays.append(sim.replay())
    assert sum("rows" in message for message in sent) > 3
    page = tmp_path / "empty.html"
    page.write_text("<!doctype html><body></body>")
    browser.open(page)
    arguments = json.dumps([str(player.widget._esm), player.widget.document, sent])
    shown = json.loads(browser.run(f"({HOST})(...{arguments})"))
    assert ([it["do"] for it in shown["sent"]], shown["left"]) == (["open"], [0, None])
    for frame, replay in zip(shown["frames"], replays, strict=True):
        assert frame == json.loads(replay._native.at(replay.end)) | {"time": frame["time"]}


def test_play_advances_in_steps_that_the_speed_gives(monkeypatch: pytest.MonkeyPatch) -> None:
    sim, times = RAFT.start(seed=1), []
    monkeypatch.setattr(widget.time, "sleep", lambda _: times.append(sim.now))
    player, sent = watch(sim)
    player.play("1.2 s", speed=5)
    player.play(speed=10)
    assert times == [0.5, 1, 1.2, 2.2, 3] and len(sent) == 5
    with pytest.raises(pg.PeerglassError, match="cannot play until 1 s"):
        player.play("1 s")
    for speed in [0, -1, float("nan")]:
        with pytest.raises(pg.PeerglassError, match="positive"):
            player.play(speed=speed)


def test_without_anywidget_the_error_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    widget._widget_class.cache_clear()
    monkeypatch.setitem(sys.modules, "anywidget", None)
    with pytest.raises(pg.PeerglassError, match=r'pip install "peerglass\[widget\]"'):
        widget.LivePlayer(RAFT.start())
