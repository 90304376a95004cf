"""Experiments: several scenarios under the same seeds, wherever their runs are made."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import ModuleType
from typing import Any

import peerglass as pg
import pytest
from peerglass.protocol import MESSAGES
from sizes import LONG, sized

LABS = Path(__file__).parents[2] / "labs"


def of_lookups(runs: int) -> pg.Experiment:
    calm = pg.Scenario(
        "thirty peers", peers=30, duration="30 s", lookup=[{"count": 20, "at": "15 s"}]
    )
    lossy = calm.but({"network.loss": 0.4})
    measures = {"seconds": "lookups.seconds.mean", "messages": "messages.FIND_NODE.sent"}
    return pg.Experiment({"calm": calm, "lossy": lossy}, measures=measures, runs=runs)


@pytest.fixture(autouse=True)
def _without_messages_of_other_tests(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each worker process would import every test file that defines a message."""
    if LONG:
        return
    for name, cls in list(MESSAGES.items()):
        if cls.__module__.partition(".")[0] not in ("peerglass", __name__):
            monkeypatch.delitem(MESSAGES, name)


@pytest.fixture(scope="module")
def lookups() -> pg.Experiment:
    return of_lookups(6)


@pytest.fixture(scope="module")
def brief() -> pg.Experiment:
    return of_lookups(sized(2, 6))


@pytest.fixture(scope="module")
def expected(brief: pg.Experiment) -> str:
    """The report of runs in this process."""
    return str(brief.run())


def seconds(run: pg.Run) -> float:
    """The same as the formula says, counted from the records."""
    return float(run.summary["lookups"]["seconds"]["mean"])


def test_a_difference_is_told_in_words_and_in_tables(lookups: pg.Experiment) -> None:
    found = lookups.run()
    assert "lossy against calm" in str(found) and "times as much" in str(found)
    chart = found.chart("seconds")._repr_mimebundle_()["application/vnd.vegalite.v5+json"]
    assert chart["title"] == "thirty peers"
    assert chart["layer"][0]["encoding"]["x"]["title"] == "seconds (mean and confidence interval)"
    differences = found.differences.to_pandas().set_index("measure")
    assert differences.loc["seconds", "differs"] and differences.loc["seconds", "low"] > 1
    means = found.means.to_pandas()
    assert ((means["low"] <= means["mean"]) & (means["mean"] <= means["high"])).all()
    lossy = means[means["variant"] == "lossy"]
    assert ((lossy["low"] < lossy["mean"]) & (lossy["mean"] < lossy["high"])).all()
    runs = found.runs.to_pandas()
    assert list(runs["variant"]) == ["calm", "lossy"] * 6
    by_hand = runs.groupby("variant")["lookups.seconds.mean"].mean()
    told = means[means["measure"] == "seconds"].set_index("variant")["mean"]
    assert by_hand.to_dict() == pytest.approx(told.to_dict())


def test_measures_of_ones_own_stand_beside_formulas(lookups: pg.Experiment) -> None:
    calm = pg.Scenario(peers=20, duration="20 s", lookup=[{"count": 9, "at": "15 s"}])
    both = {"formula": "lookups.seconds.mean", "function, by hand": seconds}
    found = pg.Experiment(calm, measures=both, sweep={"peers": [10, 20]}, runs=2).run()
    means = found.means.to_pandas()
    assert list(means["peers"]) == [10, 10, 20, 20]
    by_measure = means.pivot(index="peers", columns="measure", values="mean")
    assert (by_measure["formula"] == by_measure["function, by hand"]).all()


def test_who_makes_the_runs_does_not_matter(brief: pg.Experiment, expected: str) -> None:
    assert str(brief.run(workers=2)) == expected
    with ThreadPoolExecutor(2) as threads:
        assert str(brief.run(workers=threads)) == expected


def test_an_unrelated_message_that_a_worker_cannot_import_does_not_stop_it(
    brief: pg.Experiment, expected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    module = ModuleType("only_here")
    module.Note = type("Note", (), {"__module__": "only_here"})
    monkeypatch.setitem(sys.modules, "only_here", module)
    monkeypatch.setitem(MESSAGES, "Note", module.Note)
    assert str(brief.run(workers=1)) == expected


def test_dask_makes_the_same_runs(brief: pg.Experiment, expected: str) -> None:
    import distributed

    with distributed.Client(processes=False, dashboard_address=None, n_workers=1) as client:
        assert str(brief.run(workers=client)) == expected


class Gossip(pg.Protocol):
    """Tells whoever the dice choose, so many times."""

    def on_command(self, command: int, cx: pg.Context) -> None:
        for _ in range(command):
            cx.send(cx.choose([pg.Peer(1), pg.Peer(2)]), Rumour("psst"))


@pg.message
class Rumour:
    text: str


class Sulky(pg.Protocol):
    def on_command(self, command: object, cx: pg.Context) -> None:
        raise ValueError("leave me alone")


def test_protocols_of_ones_own_are_compared_and_cross_to_other_processes() -> None:
    def asked(count: int) -> pg.Scenario:
        return pg.Scenario(Gossip, peers=3, asks=[pg.ask(0, count)])

    measures: dict[str, Any] = {"rumours": lambda run: run.count("kind == sent && type == Rumour")}
    experiment = pg.Experiment({"few": asked(2), "many": asked(6)}, measures=measures, runs=2)
    found = experiment.run()
    assert found.means.to_pandas()["mean"].to_list() == [2, 6]
    assert str(experiment.run(workers=2)) == str(found)


def test_what_a_handler_raises_elsewhere_comes_back_with_its_place() -> None:
    scenario = pg.Scenario(Sulky, peers=1, asks=[pg.ask(0, None)])
    experiment = pg.Experiment(scenario, measures={"peers": "peers"}, runs=2)
    with pytest.raises(ValueError, match="leave me alone") as raised:
        experiment.run(workers=1)
    notes = "\n".join(raised.value.__notes__)
    assert "on_command of p0" in notes and "test_experiment.py" in notes


def test_an_experiment_goes_on_where_it_was_and_the_command_line_reads_it(
    lookups: pg.Experiment, tmp_path: Path
) -> None:
    first = str(lookups.run(folder=tmp_path))
    lines = (tmp_path / "runs.jsonl").read_text().splitlines()
    assert len(lines) == 12 and json.loads(lines[0])["variant"] in ("calm", "lossy")
    (tmp_path / "runs.jsonl").write_text("\n".join([*lines[:9], lines[9][:30]]))
    shares: list[float] = []
    assert str(lookups.run(folder=tmp_path, progress=shares.append)) == first
    assert len(shares) == 3 and shares[-1] == 1
    assert (tmp_path / "runs.csv").read_text().count("\n") == 13


@pytest.mark.long
def test_files_of_the_command_line_are_experiments() -> None:
    experiment = pg.Experiment.from_file(LABS / "how-many-at-once.toml", runs=2)
    assert "12 runs" in repr(experiment)
    found = experiment.run()
    assert found.variants == ["alpha 3", "alpha 1", "alpha 8"]
    assert found.chart()._repr_mimebundle_()["application/vnd.vegalite.v5+json"]["data"]["values"]


def test_what_cannot_be_compared_is_refused_with_what_to_do(lookups: pg.Experiment) -> None:
    scenario = pg.Scenario(peers=5, duration="12 s")
    for mistake, says in [
        ({"measures": {}}, "measures nothing"),
        ({"measures": {"peers": "peers"}, "runs": 1}, "one run has no spread"),
        ({"measures": {"peers": "peers +"}}, "ends too early"),
    ]:
        with pytest.raises(pg.PeerglassError, match=says):
            pg.Experiment(scenario, **mistake).run()
    with pytest.raises(pg.PeerglassError, match="invalid workers"):
        lookups.run(workers="all")
    with pytest.raises(pg.PeerglassError, match="choose from messages, seconds"):
        lookups.run().chart("second")


def test_a_slip_in_a_measure_is_answered_with_the_nearest_name() -> None:
    native = pg.Scenario(peers=5, duration="12 s")
    own = pg.Scenario(Gossip, peers=3, asks=[pg.ask(0, 2)])

    def none(run: pg.Run) -> float:
        raise AssertionError("a run was made")

    for scenario, slip, meant in [
        (native, "pers", "peers"),
        (native, "messages.FIND_NODES.sent / peers", "messages.FIND_NODE.sent"),
        (own, "messages.Rumor.sent", "messages.Rumour.sent"),
        (own, "2 * nonne", "none"),
    ]:
        measures: dict[str, Any] = {"slip": slip, "none": none}
        with pytest.raises(pg.PeerglassError, match=rf"did you mean `{meant}`"):
            pg.Experiment(scenario, measures=measures, runs=2).run()


def test_formulas_are_made_of_functions_too() -> None:
    scenario = pg.Scenario(Gossip, peers=3, asks=[pg.ask(0, 6)])
    measures: dict[str, Any] = {
        "heard": lambda run: run.count("kind == received"),
        "share": "heard / messages.Rumour.sent",
    }
    means = pg.Experiment(scenario, measures=measures, runs=2).run().means.to_pandas()
    assert means["mean"].to_list() == [6, 1]


def test_ctrl_c_ends_an_experiment_at_once_and_keeps_its_runs(tmp_path: Path) -> None:
    script = """
import peerglass as pg, signal, threading, sys
lookup = [{"count": 100000, "at": "10 s", "within": "9 h"}]
threading.Timer(1.0, lambda: signal.raise_signal(signal.SIGINT)).start()
short = pg.Scenario(peers=5, duration="12 s")
long = pg.Scenario(peers=2000, duration="10 h", lookup=lookup)
try:
    both = pg.Experiment({"short": short, "long": long}, measures={"peers": "peers"})
    both.run(folder=sys.argv[1])
except KeyboardInterrupt:
    print("stopped")
"""
    done = subprocess.run(
        [sys.executable, "-c", script, tmp_path],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.stdout == "stopped\n", done.stderr
    assert '"short"' in (tmp_path / "runs.jsonl").read_text()


class Deadly(pg.Protocol):
    def on_command(self, command: int, cx: pg.Context) -> None:
        os._exit(3)


def test_a_worker_that_dies_is_told() -> None:
    scenario = pg.Scenario(Deadly, peers=1, asks=[pg.ask(0, 1)])
    experiment = pg.Experiment(scenario, measures={"peers": "peers"}, runs=2)
    with pytest.raises(pg.PeerglassError, match="a worker process exited with code 3"):
        experiment.run(workers=1)


@pytest.mark.parametrize("nothing", [None, float("nan")])
@pytest.mark.parametrize("name", ["own", "seconds", "messages.own"])
def test_a_run_may_have_no_value_for_a_measure(nothing: float | None, name: str) -> None:
    measures = {name: lambda run: 3 if run.summary["seed"] % 2 else nothing}
    found = pg.Experiment(pg.Scenario(peers=3, duration="20 s"), measures=measures, runs=4).run()
    means = found.means.to_pandas()
    assert (means["mean"][0], means["runs"][0]) == (3, 2)
    assert "(2 of 4 runs)" in str(found)


@pytest.mark.parametrize(
    ("sweep", "why"),
    [
        ({"peers": []}, "has no values"),
        ({"peers": 5}, "needs a list"),
        ({"duration": "5 s"}, "needs a list"),
        ({"seed": [1, 2]}, "each run has its own"),
    ],
)
def test_a_sweep_without_effect_is_refused(sweep: dict[str, Any], why: str) -> None:
    with pytest.raises(pg.PeerglassError, match=why):
        pg.Experiment(pg.Scenario(peers=3, duration="20 s"), measures={"n": "peers"}, sweep=sweep)


def test_an_unrelated_message_class_that_cannot_be_pickled_stops_no_worker() -> None:
    @pg.message
    class Guarded:
        lock = threading.Lock()

    scenario = pg.Scenario(peers=3, duration="20 s")
    experiment = pg.Experiment(scenario, measures={"n": "peers"}, runs=2)
    with ThreadPoolExecutor(1) as workers:
        assert len(experiment.run(workers=workers).runs) == 2


def test_saving_under_the_name_of_a_picture_warns(tmp_path: Path) -> None:
    lab = pg.Scenario(peers=2, duration=20)
    found = pg.Experiment({"a": lab, "b": lab.but(peers=3)}, measures={"n": "peers"}, runs=2).run()
    with pytest.warns(UserWarning, match=r"x.png will be a folder.*chart\(\).save") as caught:
        for name in ("x.png", "loss-0.1"):
            assert (found.save(tmp_path / name) / "runs.csv").is_file()
    assert len(caught) == 1


def sent(run: pg.Run) -> int:
    return run.count("kind == sent")


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(
    ("measure", "is_recorded"),
    [
        ("mean_contacts", False),
        (lambda run: run.summary["mean_contacts"], False),
        (lambda run: sum(len(it.keys) for it in run.states.values()), False),
        (sent, True),
        (lambda run: run.summary["peers"] + sent(run), True),
        (lambda run: sum(sent(run) for _ in run.states), True),
        (lambda run: sent(**locals()), True),
        (lambda *runs: sent(*runs), True),
        (len, True),
    ],
)
def test_a_run_is_recorded_only_if_a_measure_may_read_its_records(
    measure: Any, is_recorded: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab, runs, simulate = pg.Scenario(pg.Kademlia, peers=3, duration=12), [], pg.Scenario.simulate

    def noted(*arguments: Any, **options: Any) -> pg.Run:
        runs.append(simulate(*arguments, **options))
        return runs[-1]

    monkeypatch.setattr(pg.Scenario, "simulate", noted)
    [row] = pg.Experiment(lab, measures={"it": measure}, runs=2).run().means
    assert [len(run) > 0 for run in runs] == [is_recorded] * 2
    assert row["mean"] > 0
