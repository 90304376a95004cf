"""What the guides to scenarios, transfers and experiments say about their opening examples."""

import re
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest

DOCS = Path(__file__).resolve().parents[2] / "docs"


def tables(page: str) -> list[str]:
    return re.findall(r"```toml\n(.*?)```", (DOCS / page).read_text("utf-8"), re.DOTALL)


def summary(text: str) -> dict[str, Any]:
    return pg.Scenario.from_text(text).simulate(capture="off").summary


def test_the_film_outlives_only_a_publisher_that_has_sent_every_block() -> None:
    film = tables("scenarios.md")[0]
    assert summary(film)["contents"][0]["whole"] == 10
    assert summary(film.replace('"38 s"', '"35 s"'))["contents"][0]["failed"] == 10


def test_the_reference_names_every_key_of_a_file_sharing_summary() -> None:
    found = summary("".join(tables("scenarios.md")) + '[[lookup]]\ncount = 3\nat = "20 s"')
    assert found["values"]["right"] > 0
    keys = {*found, *found["contents"][0], *found["lookups"], *found["values"]}
    page = (DOCS / "reference/summary.md").read_text("utf-8")
    assert {key for key in keys if f"`{key}`" not in page} == set()


def test_a_connection_lengthens_the_download() -> None:
    [quic] = tables("transfers.md")
    texts = quic, quic.replace('"quic"', '"ideal"')
    seconds = [summary(text)["contents"][0]["seconds"]["max"] for text in texts]
    assert seconds == pytest.approx([7.2, 6.8], abs=0.05)


def test_parallel_requests_halve_the_time_of_a_lookup(tmp_path: Path) -> None:
    (tmp_path / "alpha.toml").write_text(tables("experiments.md")[0])
    found = pg.Experiment.from_file(tmp_path / "alpha.toml", runs=3).run()
    serial, parallel = (row["mean"] for row in found.means if row["measure"] == "seconds")
    assert parallel / serial == pytest.approx(0.5, abs=0.1)
