"""An export to PDF takes no HTML and no widget, so each picture must also be offered as SVG."""

from collections.abc import Callable
from typing import Any

import peerglass as pg
import pytest
from displayed import words
from IPython.core.formatters import DisplayFormatter
from peerglass import course
from peerglass.widget import LivePlayer

MUTEX = course.load("mutex")


def request() -> Any:
    simulation = pg.Scenario(peers=6, duration=60).start()
    simulation.run_for(20)
    put = simulation.peers[1].put("key", b"value")
    put.wait()
    return put


def live_player() -> Any:
    simulation = MUTEX.scenario().start()
    simulation.run_until(0.3)
    return LivePlayer(simulation)


SHOWN: dict[str, Callable[[], object]] = {
    "report": MUTEX.run,
    "replay": lambda: MUTEX.run().replay(),
    "frame": lambda: MUTEX.run().replay().at(0.3),
    "diagram": lambda: MUTEX.run().replay().sequence(),
    "counterexample": lambda: MUTEX.run_bug().found,
    "request": request,
    "topology": lambda: pg.Scenario(peers=6, duration=20).simulate().topology(),
    "run": lambda: pg.Scenario(peers=6, duration=20).simulate(),
    "operation": lambda: pg.Scenario(peers=6, duration=20).simulate().operation("p1:kad#1"),
    "live player": live_player,
}


@pytest.mark.parametrize("name", SHOWN)
def test_a_notebook_stores_the_picture_as_svg(name: str) -> None:
    stored, _ = DisplayFormatter().format(SHOWN[name]())
    assert any("p1" in text for text in words(stored["image/svg+xml"]))


def test_a_run_reads_its_topology_once_for_both_formats(monkeypatch: pytest.MonkeyPatch) -> None:
    run, graphs = pg.Scenario(peers=6, duration=20).simulate(), []
    monkeypatch.setattr("peerglass.run.Topology", lambda it: graphs.append(it) or pg.Topology(it))
    stored, _ = DisplayFormatter().format(run)
    assert {"text/html", "image/svg+xml"} <= stored.keys() and len(graphs) == 1


def test_background_steps_store_no_picture() -> None:
    assert pg.Scenario(peers=6, duration=20).simulate().operation("p1:kad#0")._repr_svg_() is None


def test_a_search_without_a_counterexample_stores_no_picture() -> None:
    report = MUTEX.run_bug(fixed=True)
    assert report._repr_svg_() is None
    assert report.found is not None and report.found._repr_svg_() is None
