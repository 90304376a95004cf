"""Every argument of a scenario has its effect, is refused, or gives a warning."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from pingpong import PingPong

pytestmark = pytest.mark.filterwarnings("error::UserWarning")

PINGS = pg.Scenario(PingPong, peers=2, asks=[pg.ask(0, pg.Peer(1))])
FILES = pg.Scenario(peers=5, duration="20 s")


def lazy(world: pg.World) -> Iterator[bool]:
    yield False


@pytest.mark.parametrize(
    ("call", "says"),
    [
        (lambda: PINGS.but(workload=[{"kind": "find", "count": 5}]).simulate(), r"asks=\["),
        (lambda: PINGS.but(workload=[{"kind": "find", "count": 5}]).check(), r"asks=\["),
        (lambda: PINGS.but(protocol="raft").simulate(), "both a class and protocol='raft'"),
        (lambda: PINGS.but(laws=lazy).simulate(), "`lazy` would never run"),
        (lambda: PINGS.but(faults=pg.loss(0.5, at=1, until=0)), "before it begins"),
        (lambda: PINGS.but(faults=pg.loss(0.5, until=2) | {"for": "1 s"}), "`until` and `for`"),
        (lambda: pg.ask(1.5, "go"), "1.5 is not a peer"),
        (lambda: pg.crash(0.5, at=1), "0.5 is not a peer"),
        (lambda: FILES.but(expect=[{"that": "pears > 1"}]).simulate(), "pears"),
        (lambda: PINGS.but(expect=[{"that": "messages.Pongg.sent == 0"}]).simulate(), "Pongg"),
    ],
)
def test_what_cannot_have_an_effect_is_refused(call: Callable[[], object], says: str) -> None:
    with pytest.raises(pg.PeerglassError, match=says):
        call()


@pytest.mark.parametrize(
    ("call", "key"),
    [
        (lambda: PINGS.but(faults=pg.loss(0.5)).check(0), "fault"),
        (lambda: PINGS.but(network={"loss": 0.1}).check(0), "network"),
        # `bandwidth` decides which messages travel on streams.
        (lambda: PINGS.but(network={"bandwidth": "max-min", "loss": 0.1}).check(0), "network.loss"),
        (lambda: PINGS.but({"join.contacts": 1}).simulate(), "contacts"),
        (lambda: PINGS.simulate(faults={"kind": "disk", "at": 1, "state": "full"}), "state"),
        (lambda: FILES.but(sweep={"peers": [2, 3]}).simulate(), "sweep"),
        (lambda: FILES.but({"network.buffer": "1 KiB"}).simulate(), "buffer"),
    ],
)
def test_a_key_that_this_call_does_not_use_is_named(call: Callable[[], object], key: str) -> None:
    with pytest.warns(UserWarning, match=f"`{key}` has no effect") as warned:
        call()
    assert warned[0].filename == __file__
    assert ".toml" not in str(warned[0].message)


def test_expectations_are_compared_with_the_run() -> None:
    assert PINGS.but(expect=[{"that": "messages.Pong.sent == 1"}]).simulate().unmet == []
    expect = [{"that": "peers == 5"}, {"that": "peers > 100", "hint": "too few"}]
    with pytest.warns(UserWarning, match="expected peers > 100, found 5"):
        run = FILES.but(expect=expect).simulate()
    assert run.unmet == [{"that": "peers > 100", "found": 5, "hint": "too few"}]
    assert "not met: peers > 100" in repr(run)


def test_a_delay_can_be_a_number_of_seconds() -> None:
    run = PINGS.simulate(faults=pg.delay(0.25))
    assert int(next(run.rows("kind == received"))["t_ns"]) == 1_300_000_000


def test_a_saved_run_can_be_repeated_from_its_folder(tmp_path: Path) -> None:
    (tmp_path / "delays.csv").write_text("0,12.5\n12.5,0\n")
    latency = {"kind": "matrix", "path": tmp_path / "delays.csv"}
    run = FILES.but({"network.latency": latency}).simulate(seed=9)
    saved = run.save(tmp_path / "a" / "deep" / "run")
    again = pg.Scenario.from_file(saved / "scenario.toml").simulate()
    assert again.header["seed"] == run.header["seed"]
    assert list(again.rows()) == list(run.rows())


def test_only_the_scenario_of_an_earlier_run_is_replaced(tmp_path: Path) -> None:
    file = tmp_path / "scenario.toml"
    for peers in (3, 4):
        FILES.but(peers=peers).simulate(folder=tmp_path)
        assert pg.Scenario.from_file(file)["peers"] == peers
    PINGS.simulate(folder=tmp_path)
    assert not file.exists(), "a file cannot describe a run of a class"

    own = '# by hand\ntitle = "mine"\npeers = 2\nduration = "20 s"\n'
    file.write_text(own)
    with pytest.warns(UserWarning, match="a scenario.toml of its own"):
        pg.Scenario.from_file(file).simulate(folder=tmp_path)
    PINGS.simulate(folder=tmp_path)
    assert file.read_text() == own


def test_the_name_of_a_protocol_as_a_title_is_warned_of() -> None:
    with pytest.warns(UserWarning, match="only the title: pass protocol='raft'"):
        pg.Scenario("raft", peers=5)
    with pytest.warns(UserWarning, match=r"only the title: pass protocol=pg\.BitTorrent"):
        pg.Scenario("BitTorrent", peers=5)


def test_a_titled_scenario_takes_a_class() -> None:
    lab = pg.Scenario("a title", protocol=pg.Protocol, peers=1, asks=pg.ask(0, "go"))
    assert (lab.title, lab.protocol, len(lab.simulate().history)) == ("a title", pg.Protocol, 1)


@pytest.mark.parametrize(
    ("keys", "says"),
    [
        ({"asks": [(0, "x")]}, r"write pg\.ask"),
        ({"fifo": True}, "`fifo` is a key of `model`"),
        ({"duration": "5"}, "`duration`: `5` has no unit"),
    ],
)
def test_a_mistake_names_the_argument(keys: dict[str, Any], says: str) -> None:
    with pytest.raises(pg.PeerglassError, match=says):
        pg.Scenario(pg.Protocol, peers=1, **keys).simulate()


def test_the_key_fault_takes_what_the_functions_return() -> None:
    faults = [pg.crash(0, at=1.1, back="3 s"), pg.loss(0.5, at=2)]
    keys = {"peers": 5, "duration": "20 s"}
    assert pg.Scenario(fault=faults, **keys).to_toml() == FILES.but(faults=faults).to_toml()


def test_a_partition_that_cuts_nothing_is_warned_of() -> None:
    with pytest.warns(UserWarning, match="all peers on one side"):
        PINGS.simulate(faults=[pg.partition([0, 1])])
    PINGS.simulate(faults=[pg.partition([0])])


def test_a_scenario_shorter_than_the_default_join_says_what_to_change() -> None:
    with pytest.raises(pg.PeerglassError, match=r"join within 10s.*lower `join\.within`"):
        FILES.but(duration="5 s").simulate()


def test_a_filter_that_nothing_passes_in_a_running_simulation_is_warned_of() -> None:
    sim = FILES.start()
    sim.run_until("15 s")
    assert len(sim.replay(filter="type == FIND_NODE").messages) > 0
    with pytest.warns(UserWarning, match="passes the filter `type == FIND_NOD`"):
        sim.replay(filter="type == FIND_NOD")


@pytest.mark.parametrize("call", ["simulate", "start"])
def test_a_warning_cites_only_a_line_that_the_user_wrote(call: str, tmp_path: Path) -> None:
    file = tmp_path / "idle.toml"
    file.write_text('peers = 2\nduration = "20 s"\nnetwork.buffer = "1 MB"\n')
    scenario = pg.Scenario.from_file(file)
    with pytest.warns(UserWarning, match="has no effect") as warned:
        getattr(scenario, call)()
        getattr(scenario.but(peers=3), call)()
    places = [str(it.message).partition("`buffer`")[0] for it in warned]
    assert places == [f"{file}:3: ", ""]
    assert {it.filename for it in warned} == {__file__}


def test_invariants_under_both_names_are_all_checked() -> None:
    def fails(world: pg.World) -> None:
        raise AssertionError

    def holds(world: pg.World) -> None:
        pass

    for both in (
        {"invariants": iter([fails]), "laws": holds},
        {"laws": fails, "invariants": holds},
    ):
        assert pg.Scenario(pg.Protocol, peers=2).but(**both).check(0)
