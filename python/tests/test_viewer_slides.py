"""The player shows picture and caption alone, and saves them as a file."""

from __future__ import annotations

import base64
from functools import cache
from pathlib import Path

import peerglass as pg
import pytest
from peerglass import course
from player_page import HOSTILE, Page

PARTS = [".top", ".story", ".stage", ".preview", ".side", ".legend", ".runbar", ".play", ".speed"]
ALONE = [".story", ".stage", ".legend", ".play"]

# The mean difference, from 0 to 255, between the large picture and its likeliest place in a PNG.
DIFFERENCE = """async (png) => {
    const bytes = Uint8Array.from(atob(png), (it) => it.charCodeAt(0));
    const [file, shown] = [await createImageBitmap(new Blob([bytes])), $(".stage canvas")];
    const margin = (12 * parseFloat(getComputedStyle(shown).fontSize)) / 13;
    const state = $(".state").offsetWidth;
    const zoom = file.width / (shown.width + 2 * margin + (state && margin + state));
    const pixels = (image, x, y, scale) => {
        const pen = new OffscreenCanvas(200, 120).getContext("2d");
        Object.assign(pen, { fillStyle: "white", imageSmoothingQuality: "high" });
        pen.fillRect(0, 0, 200, 120);
        pen.drawImage(image, x, y, scale * shown.width, scale * shown.height, 0, 0, 200, 120);
        return pen.getImageData(0, 0, 200, 120).data;
    };
    const wanted = pixels(shown, 0, 0, 1);
    const from = (y) => pixels(file, zoom * margin, zoom * y, zoom)
        .reduce((sum, value, i) => sum + Math.abs(value - wanted[i]), 0) / wanted.length;
    return Math.min(...Array.from({ length: 40 }, (_, i) => from(margin + 2 * i)));
}"""

# Collects in `texts` what is written on a saved file.
RECORD_TEXTS = """var texts = [], { fillText } = CanvasRenderingContext2D.prototype;
    CanvasRenderingContext2D.prototype.fillText = function (text, x, y) {
        if (!this.canvas.isConnected) texts.push(text);
        fillText.call(this, text, x, y);
    }; 0"""


@cache
def story() -> pg.Replay:
    module = course.load("dht")
    return module.demos[0]._simulate(module.scenario()).replay()


def visible(page: Page) -> list[str]:
    return page.run(f"{PARTS}.filter((part) => $(part).checkVisibility())")


def test_a_button_and_a_key_leave_picture_and_caption_alone_and_bring_all_back(page: Page) -> None:
    page.open(story(), "", 1366, 768)
    before = page.run("look()")
    page.click(".bottom button")
    assert visible(page) == ALONE and page.run("$('.stage').offsetWidth") > 1300
    assert page.run("location.hash").endswith("&view=picture")
    page.press("z")
    assert visible(page) == PARTS and page.run("look()") == before
    assert "view" not in page.run("location.hash")


@pytest.mark.parametrize(("width", "height"), [(1920, 1080), (720, 405), (380, 560)])
def test_the_fragment_shows_the_opening_alone_in_the_whole_window(
    page: Page, width: int, height: int
) -> None:
    page.open(story(), "#view=picture", width, height)
    assert visible(page) == ALONE and page.flaws() == []
    assert page.run("[$('.player').offsetWidth, $('.player').offsetHeight]") == [width, height]
    assert page.text(".caption") == story().still().captions[0]["text"]


def test_the_fragment_chooses_a_picture_without_a_moment(page: Page) -> None:
    page.open(story(), "#view=picture&picture=space-time")
    assert page.run("$('.stage').dataset.picture") == "space-time"
    assert page.frame()["time"] == story().still().time


def test_the_saved_file_has_the_picture_on_the_screen(page: Page, tmp_path: Path) -> None:
    page.open(story(), "#t=4.3", 1366, 768)
    before = page.run("look()")
    file = page.browser.download(tmp_path / "saved", lambda: page.click(".bottom button + button"))
    assert file.name == "Chord-s-ring-forms-and-survives-two-crashes-4.300-s.png"
    assert int.from_bytes(file.read_bytes()[16:20]) == 2560
    assert page.run("look()") == before
    difference = f"({DIFFERENCE})('{base64.b64encode(file.read_bytes()).decode()}')"
    same = page.run(difference)
    page.press("Home")
    assert 3 * same < page.run(difference)


def test_the_saved_file_has_the_caption_and_the_legend_as_text(page: Page, tmp_path: Path) -> None:
    page.open(story().presented(captions={0: HOSTILE}), "#t=4.3&view=picture")
    page.run(RECORD_TEXTS)
    page.browser.download(tmp_path / "saved", lambda: page.press("s"))
    legend = page.run("[...$('.legend').children].map((entry) => entry.lastChild.data)")
    assert page.run("texts") == [HOSTILE, *legend] and "successor" in legend


def test_the_saved_file_has_the_state_tables_beside_the_picture(page: Page, tmp_path: Path) -> None:
    raft = course.load("raft")
    page.open(raft.scenario(raft.cover).simulate().replay(), "", 1366, 768)
    page.press("End")
    page.run("""var text = "", { fillText } = CanvasRenderingContext2D.prototype;
        CanvasRenderingContext2D.prototype.fillText = function (part, x, y) {
            const { width, height, isConnected } = this.canvas;
            const at = this.getTransform().transformPoint({ x, y });
            if (!isConnected && at.x > width / 2 && at.x < width && at.y < height) text += part;
            fillText.call(this, part, x, y);
        }; 0""")
    page.browser.download(tmp_path / "saved", lambda: page.press("s"))
    tables = page.run("[...$('.state').querySelectorAll('table')].map((it) => it.textContent)")
    assert "log" in "".join(tables) and "".join(tables) in page.run("text")


def test_a_slide_keeps_the_logs_and_states_a_violation_once_it_has_happened(
    page: Page, tmp_path: Path
) -> None:
    replay = course.load("raft").run_bug("old-term-commit").replay()
    for time, is_violated in [(2.9, False), (3, True)]:
        page.open(replay, f"#t={time}&view=picture", 1280, 720)
        assert set(visible(page)) == {*ALONE, ".side"} and page.flaws() == []
        assert "t3: x=3" in page.text(".side") and "In flight" not in page.text(".side")
        page.run(RECORD_TEXTS)
        page.browser.download(tmp_path / str(time), lambda: page.press("s"))
        saved = "".join(page.run("texts"))
        assert "t3: x=3" in saved and ("leader_completeness" in saved) == is_violated
