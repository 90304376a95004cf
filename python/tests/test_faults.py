"""Each kind of fault has a function, which takes peers, groups and links."""

from __future__ import annotations

from typing import Any, get_args

import numpy
import peerglass as pg
import pytest
from peerglass import keys
from peerglass.faults import as_table

LAB = pg.Scenario(
    peers=8,
    duration=30,
    join={"within": 2},
    group=[{"name": "servers", "range": "0..4"}],
    content=[{"name": "film", "size": "64 KiB", "publishers": 1, "publish_at": 4}],
    workload=[{"kind": "lookup", "every": 0.5, "from": 5}],
)
FAULTS = [
    [pg.crash("servers", at=10, back=12, keep_state=False, within=1, every=5, times=2)],
    [pg.crash(1, at=10), pg.restart(1, at=12, keep_state=False)],
    [pg.freeze({"count": 2, "of": "servers"}, at=10, until=15)],
    [pg.slow(range(3), each=0.1, at=10)],
    [pg.clock(2, skew=-1.5, drift_ppm=100, at=10)],
    [pg.throttle({"fraction": 0.5}, up="10 kbit/s", at=10, until=20)],
    [pg.disk(1, 2, state="full", at=10)],
    [pg.byzantine(3, behaviour="lie", lie="contacts", at=10)],
    [pg.byzantine(3, behaviour="delay", extra=0.5, at=10)],
    [pg.partition("servers", [5, 6], at=10, one_way=True, bridge=7)],
    [pg.delay(0.2, senders="servers", receivers=5)],
    [pg.loss(0.5, at=10, until=11, every=2)],
    [pg.copies(0.5, senders=[1, 2])],
    [pg.corrupt(0.5, receivers={"range": "2..4"})],
    [pg.sybil(3, at=10, bits=12, behaviour="silent")],
    [pg.eclipse(3, content="film", at=10)],
]


def test_every_kind_has_a_function() -> None:
    (choices,) = get_args(keys.FaultTable.__annotations__["kind"])
    kinds = {kind for choice in get_args(choices) for kind in get_args(choice)}
    assert {faults[-1]["kind"] for faults in FAULTS} == kinds


@pytest.fixture(scope="module")
def faultless() -> list[Any]:
    return list(LAB.simulate().records)


@pytest.mark.filterwarnings("ignore:.*`state` has no effect")
@pytest.mark.parametrize("faults", FAULTS, ids=lambda faults: faults[-1]["kind"])
def test_a_fault_changes_the_run(faults: list[keys.Fault], faultless: list[Any]) -> None:
    assert list(LAB.simulate(faults=faults).records) != faultless


def test_a_link_fault_affects_only_its_links() -> None:
    run = LAB.simulate(faults=pg.loss(1, at=5, senders="servers", receivers=[5, 6]))
    lost = {(row["peer"], row["other"]) for row in run.rows("kind == dropped")}
    assert lost and lost <= {(server, other) for server in range(4) for other in (5, 6)}


def test_peers_have_many_forms() -> None:
    expected = {"kind": "crash", "at": 0, "who": {"peers": [1, 2]}}
    for peers in ([1, "2"], [[1, 2]], [numpy.array([1, 2])], [pg.Peer(1), numpy.int8(2)]):
        assert pg.crash(*peers) == expected
    sides = [{"peers": [0]}, {"peers": [1, 2]}]
    assert pg.partition([0], (1, 2))["sides"] == pg.partition([[0], iter([1, 2])])["sides"] == sides
    assert pg.partition(["a", "b"])["sides"] == ["a", "b"]
    assert pg.partition({"fraction": 0.5})["sides"] == [{"fraction": 0.5}]
    assert as_table({"kind": "crash", "who": {"peers": numpy.array([1])}})["who"] == {"peers": [1]}


def test_a_nested_list_of_faults_is_explained() -> None:
    nested: Any = [[pg.crash(1)]]
    with pytest.raises(TypeError, match=r"is not a fault .* put \* before it"):
        pg.Scenario(pg.Protocol, peers=2, faults=nested)
