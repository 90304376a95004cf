"""The player's search. `Run.rows` is the oracle."""

from __future__ import annotations

import json
import random
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from player_page import Page

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

CONDITIONS = """
    seq < 40; seq in 30..=90; cause > 50; has cause; why; why == fault; why != loss; why ~ DOWN;
    time > 0.2s; time <= 150 ms; time in 100ms..0.3s; time == 50000us; peer == p1; peer != 2;
    other in {0, 2..4}; from in p1..=p2; to >= 2; kind == sent; kind in {received, dropped};
    kind ^= re; kind contains ropp; type == Offer; name != "Thanks"; type ~ 'ANK'; type ^= off;
    size > 20; bytes < 1KiB; size in 0..0.03kB; fields.hops; has fields.none; fields.hops >= 3;
    fields.hops in {1, 4..6}; fields.hops != text; fields.hops == "2"; fields.hops == p2;
    fields.share < -0.5; fields.share in -1..0.5; fields.origin == p1; fields.origin == 2;
    fields.origin == 2.0; fields.even == true; fields.even != false; fields.path contains p3;
    fields.path contains 0; fields.path ~ P2; fields.path == 1; fields.note == "hop No 2";
    fields.note ^= hop; fields.note contains "o 3"; fields.note contains 3; fields.note ~ "no 1";
    fields.value == 4; any ~ p3; any ~ SHARE; any ~ "no 4"; any ~ fault
"""
MALFORMED = """
    peer ==; peer = 1; tpye == Offer; time > 3; peer == x; kind == snt; type < a; peer ~ 1; (why;
    why); peer in 3; peer in 3..3; peer in {1,}; fields.a in 1..2s; fields.a > true; any == 1;
    any ~ ""; type == "open; why why; why &&; 7 == peer; fields. == 1; has; constructor
"""


@pg.message
class Offer:
    hops: int
    share: float
    origin: pg.Peer
    even: bool
    path: tuple[pg.Peer, ...]
    note: str


@pg.message
class Thanks:
    value: int


class Relay(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.forward((cx.me,), cx)

    def on_message(self, sender: pg.Peer, message: Offer | Thanks, cx: pg.Context) -> None:
        if isinstance(message, Offer) and message.hops < 6:
            cx.send(sender, Thanks(message.hops))
            self.forward((*message.path, cx.me), cx)

    def forward(self, path: tuple[pg.Peer, ...], cx: pg.Context) -> None:
        hops = len(path)
        offer = Offer(hops, 1 - hops / 2, path[0], hops % 2 == 0, path, f"hop No {hops}")
        cx.send(pg.Peer((int(cx.me) + 1) % 4), offer)


@pytest.fixture(scope="module")
def run() -> pg.Run:
    faults = [pg.loss(0.1), pg.copies(0.2), pg.crash(2, at=0.22)]
    return pg.Scenario(Relay, peers=4, duration="1 s").simulate(faults=faults)


def listed(text: str) -> list[str]:
    return [part.strip() for part in text.split(";")]


def found(page: Page, queries: list[str]) -> list[Any]:
    """Returns the numbers of the matching records for each query, or why it is refused."""
    return page.run(f"""{json.dumps(queries)}.map((query) => {{
        try {{ return player.search(query).map((match) => match.record); }}
        catch (error) {{ if (error.name !== "Error") throw error; return error.message; }}
    }})""")


def recorded(run: pg.Run, query: str) -> list[int]:
    return [row["seq"] for row in run.rows(f"kind in {{sent, received, dropped}} && ({query})")]


def test_filters_find_the_records_that_the_library_finds(page: Page, run: pg.Run) -> None:
    [seed] = seeds(range(1, 2))
    rng, queries = random.Random(seed), listed(CONDITIONS)
    forms = ["{} && {} || {}", "{} or not {} and {}", "!({} || {}) && {}", "{}&&({}||!{})"]
    for _ in range(150):
        queries.append(rng.choice(forms).format(*rng.sample(queries[:100], 3)))
    page.open(run.replay())
    answers = found(page, queries)
    for query, answer in zip(queries, answers, strict=True):
        assert answer == recorded(run, query), query
    assert len(set(map(tuple, answers))) > 80


def test_a_window_has_only_its_own_records(page: Page, run: pg.Run) -> None:
    page.open(run.replay(0.07, 0.17))
    assert found(page, ["seq"]) == [recorded(run, "time in 70ms..=170ms")]


def test_what_the_library_refuses_is_refused(page: Page, run: pg.Run) -> None:
    queries = [*listed(MALFORMED), "!" * 70 + "why"]
    page.open(run.replay())
    for query, answer in zip(queries, found(page, queries), strict=True):
        assert isinstance(answer, str), query
        with pytest.raises(pg.PeerglassError):
            run.rows(query)


def test_what_a_replay_cannot_answer_is_refused_with_the_remedy(page: Page) -> None:
    keys = {"join": {"within": "1 s"}, "lookup": [{"count": 1, "at": "2 s", "within": "1 s"}]}
    page.open(pg.Scenario(peers=3, duration="4 s", **keys).simulate().replay())
    queries = ["proto == kad", "operation == kad#1", "kind == step", "fields.target ^= 3f"]
    assert all("filter the recorded run" in answer for answer in found(page, queries))


def test_keys_search_and_go_from_match_to_match(page: Page, run: pg.Run) -> None:
    def search(query: str) -> None:
        for key in ["Escape", "/", *query, "Enter"]:
            page.press(key)

    lost = recorded(run, "why")
    page.open(run.replay(), "#t=1")
    search("why")
    assert f"1 of {len(lost)}" in page.text(".found") and "lost at" in page.text(".details")
    for key, index in [("f", 1), ("F", 0), ("F", -1)]:
        page.press(key)
        assert page.frame()["record"] == lost[index]
    search("pear")
    assert "no column `pear`" in page.text(".found")
    search('"crash"')
    assert page.frame()["time"] == 0.22
