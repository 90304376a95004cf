"""`python -m peerglass.course … --live`: whom it answers, and its controls in Chromium."""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import json
import socket
from collections.abc import Callable, Iterator
from typing import Any
from urllib.parse import urlsplit

import peerglass as pg
import pytest
from browser import CHROMIUM, FRAME, Browser
from live_page import IDLE, ROOT, LivePage, served
from peerglass import live
from prerequisites import require
from test_viewer_drawings import AXE


@pytest.fixture(scope="module")
def browser(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    require(CHROMIUM, "Chromium: apt-get install chromium")
    with contextlib.closing(Browser(tmp_path_factory.mktemp("profile"), loopback=True)) as browser:
        yield browser


def test_the_server_answers_only_its_own_page() -> None:
    with socket.socket() as idle, served("raft") as url:
        address = urlsplit(url)
        assert address.hostname == "127.0.0.1"
        idle.connect((address.hostname, address.port))

        def fetch(body: str | None, path: str = address.path, **headers: str) -> tuple[int, bytes]:
            with contextlib.closing(http.client.HTTPConnection(address.netloc)) as connection:
                connection.request("GET" if body is None else "POST", path, body, headers)
                response = connection.getresponse()
                return response.status, response.read()

        own, crash = f"http://{address.netloc}", '{"do": "crash", "peer": 0}'
        refused = [
            fetch(None, "/"),
            fetch(None, Host="other.invalid"),
            fetch(crash),
            fetch(crash, Origin="null"),
            fetch(crash, Origin="http://other.invalid"),
            fetch(crash, Origin=own, Host="other.invalid"),
            fetch(crash, address.path[:-1], Origin=own),
        ]
        assert {status for status, _ in refused} == {403}
        for length in ["-1", "x", "99999999"]:
            assert fetch("", Origin=own, **{"Content-Length": length})[0] == 400
        assert b"Peerglass.mount" in fetch(None)[1]
        # The peer is still up, so no refused request has had an effect.
        assert json.loads(fetch(crash, Origin=own)[1])["controls"]["restart"]


def test_serving_in_a_notebook_points_to_the_widget() -> None:
    async def cell() -> None:
        live.serve(live.Session.of_module("clocks"), open_browser=False)

    with pytest.raises(pg.PeerglassError, match="LivePlayer"):
        asyncio.run(cell())


def leaders(page: LivePage) -> list[int]:
    return sorted(row["peer"] for row in page.frame()["states"] if row["value"] == "leader")


def step_until(page: LivePage, holds: Callable[[], object]) -> None:
    for _ in range(60):
        if holds():
            return
        page.click("Next event")
    pytest.fail(f"not reached by {page.frame()['time']} s")


def assert_the_copied_python_repeats(page: LivePage) -> None:
    """Frames hold the numbers of their records, so equal frames need the same records."""
    page.click("Copy as Python")
    names: dict[str, Any] = {}
    with contextlib.suppress(pg.InvariantViolated):
        exec(page.browser.run(f"{ROOT}.querySelector('.live textarea').value"), names)
    page.click("Close")
    replay = names["sim"].replay()
    assert names["sim"].now == page.frame()["time"]
    for time in [*(action.time_ns / 1e9 for action in names["sim"].actions), replay.end]:
        page.browser.run(f"player.seek({time})")
        assert page.frame() == json.loads(replay._native.at(time))
    page.browser.run(IDLE)
    assert page.browser.errors == []


def test_clicks_make_two_leaders_of_different_terms(browser: Browser) -> None:
    with served("raft", "--demo", "built-in") as url:
        page = LivePage(browser, url)
        assert not any(map(page.is_enabled, ["Crash", "Fire", "Send", "Drop", "Heal"]))
        page.click_top_peer()
        page.click("Fire")
        step_until(page, lambda: leaders(page) == [0])
        page.click("Partition…")
        page.click_top_peer()
        page.click("Cut off", "Send")
        step_until(page, lambda: len(leaders(page)) == 2)
        assert "no violation" in page.status()
        page.click("Heal")
        assert_the_copied_python_repeats(page)


def test_clicks_make_two_leaders_of_one_term_if_votes_are_not_saved(browser: Browser) -> None:
    with served("raft", "--bug", "vote-not-saved") as url:
        page = LivePage(browser, url)
        page.click("Next event")
        page.choose("Message", "p1 → p2")
        page.click("Delay")
        step_until(page, lambda: any(row["from"] == 2 for row in page.frame()["messages"]))
        page.click("Partition…", "p0", "Cut off")
        page.choose("Peer", "p2")
        page.click("Crash", "Restart")
        step_until(page, lambda: leaders(page) == [0, 1])
        assert "An invariant is violated" in page.status() and not page.is_enabled("Crash")
        assert_the_copied_python_repeats(page)


def test_a_double_click_acts_once(browser: Browser) -> None:
    with served("isolation") as url:
        page = LivePage(browser, url)
        page.click("Next event")
        page.choose("Peer", "p1")
        page.click("Crash")
        second = "new MouseEvent('click', { detail: 2 })"
        browser.run(f"{page.button('Restart')}.dispatchEvent({second}); {IDLE}")
        assert page.is_enabled("Restart")


def test_a_typed_request_extends_the_picture_of_a_sandbox(browser: Browser) -> None:
    def transactions() -> set[str]:
        return {row["part"] for row in page.frame()["drawings"] if row["kind"] == "graph_node"}

    with served("isolation", "--sandbox") as url:
        page = LivePage(browser, url)
        step_until(page, lambda: "until you act" in page.status())
        assert browser.run(f"{ROOT}.querySelector('.stage').dataset.picture") == "graph"
        assert len(transactions()) == 3
        page.choose("Peer", "p2")
        page.choose("Examples", "txn")
        assert browser.run(f"{ROOT}.querySelector('.live input').value").startswith("txn(")
        menu = f"{ROOT}.querySelector('.live-examples')"
        assert browser.run(f"{menu}.selectedOptions[0].text") == "Examples"
        page.type("commit")
        assert "write it like" in page.status()
        page.type("txn([(append, bob, stay)])")
        step_until(page, lambda: len(transactions()) == 4)
        page.click("Crash")
        assert "Outside the system model: a crash" in page.status()
        assert browser.errors == []


def test_an_added_sybil_cannot_be_cut_off(browser: Browser) -> None:
    with served("sybil") as url:
        LivePage(browser, url)
        advance = json.dumps({"do": "advance", "by": 10})
        browser.run(f"fetch(location.pathname, {{ method: 'POST', body: {advance!r} }})")
        page = LivePage(browser, url)
        for peer, is_offered in [("p23", True), ("p24", False)]:
            page.choose("Peer", peer)
            page.click("Partition…")
            toggle = f"{ROOT}.querySelector('.live [aria-pressed]')"
            assert browser.run(f"{toggle} !== null") == is_offered
            page.click("Cancel")


def test_axe_finds_no_barrier_in_the_controls(browser: Browser) -> None:
    require(AXE.exists(), "axe-core, which `cargo xtask test` installs")
    with served("raft") as url:
        page = LivePage(browser, url)
        browser.run(AXE.read_text(encoding="utf-8") + ";0")
        page.choose("Peer", "p0")
        for clicks in [["Fire"], ["Partition…", "p1"], ["Copy as Python"]]:
            page.click(*clicks)
            assert browser.run("axe.run({ preload: false }).then((it) => it.violations)") == []


def test_playing_advances_and_a_key_at_an_earlier_moment_forks(browser: Browser) -> None:
    with served("raft") as url:
        page = LivePage(browser, url)
        page.choose("Peer", "p4")
        page.click("Crash")
        browser.run(f"""(async () => {{
            {page.button("Play")}.click();
            for (let i = 0; i < 1000 && player.frame().time < 0.11; i++) await {FRAME};
        }})()""")
        assert page.frame()["time"] >= 0.11
        browser.press("Home")
        page.choose("Peer", "p3")
        assert "forks" in page.status()
        browser.run(f"{page.button('Crash')}.focus()")
        browser.call("Input.dispatchKeyEvent", type="keyDown", key="Enter", text="\r")
        browser.run(IDLE)
        frame = page.frame()
        assert (frame["time"], [row["peers"] for row in frame["faults"]]) == (1e-6, [[3]])
    page.click("Restart")
    assert "does not answer" in page.status() and not page.is_enabled("Crash")
