"""Byzantine peers in file sharing, built in and in Python (docs/reference/scenarios.md).

Each behaviour's harm is measured against an honest run with the same seed.
"""

import functools
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from peerglass.kademlia import Find, Found
from peerglass.keys import Fault
from sizes import long_after, long_unless


class Subclass(pg.Swarm):
    slots = 3


both = pytest.mark.parametrize("protocol", ["files", Subclass], ids=["built-in", "python"])


def behaviours(*names: str) -> pytest.MarkDecorator:
    """Both implementations with each behaviour. The default tier runs only the first in Python."""
    cases = [(name, protocol) for name in names for protocol in ("files", Subclass)]
    return pytest.mark.parametrize(
        ("name", "protocol"),
        long_unless(lambda name, protocol: protocol == "files" or name == names[0], cases),
        ids=[f"{name}-{kind}" for name in names for kind in ("built-in", "python")],
    )


BEHAVIOURS: dict[str, dict[str, Any]] = {
    "silent": {"behaviour": "silent"},
    "drop": {"behaviour": "drop", "share": 0.7},
    "delay": {"behaviour": "delay", "extra": 3},
    "replay": {"behaviour": "replay"},
    "corrupt": {"behaviour": "corrupt"},
    "equivocate": {"behaviour": "equivocate"},
    "free-ride": {"behaviour": "free-ride"},
    **{it: {"behaviour": "lie", "lie": it} for it in ("contacts", "values", "providers")},
}
CONTACTS = BEHAVIOURS["contacts"]
# Buckets keep their oldest contacts, so peers that all joined last would hardly be asked.
EVEN = range(0, 40, 2)
_ODD: Any = {"from": 12, "until": 19, "who": {"peers": list(range(1, 40, 2))}}
_VALUES: Any = {"popularity": {"exponent": 0.0, "items": 10, "size": "20 B"}}
WORKLOAD: Any = [
    {"kind": "put", "count": 10, **_ODD, **_VALUES, "from": 6, "until": 8},
    {"kind": "get", "count": 40, **_ODD, **_VALUES},
    {"kind": "lookup", "count": 60, **_ODD},
]
DHT = pg.Scenario(
    peers=40,
    duration=30,
    join={"within": 3},
    network={"latency": "20 ms"},
    kademlia={"k": 2, "alpha": 1},
    workload=WORKLOAD,
)
FILM: Any = {
    "name": "film",
    "size": "8 MiB",
    "publishers": 1,
    "publishers_from": {"peers": [0]},
    "publish_at": 8,
    "fetchers": 6,
    "fetch_at": 12,
    "swarm": True,
    "order": "rarest-first",
}
SWARM = pg.Scenario(
    peers=7,
    duration=30,
    join={"within": 2},
    network={"latency": "20 ms", "up": "40 Mbit/s"},
    content=[FILM],
)


@functools.cache
def honest(lab: pg.Scenario, protocol: Any) -> dict[str, Any]:
    return lab.but(protocol=protocol).simulate(1, capture="off").summary


def attacked(lab: pg.Scenario, protocol: Any, *faults: Fault) -> pg.Run:
    return lab.but(protocol=protocol, faults=list(faults)).simulate(1)


def altered(run: pg.Run) -> list[dict[str, Any]]:
    return list(run.rows("kind == fault && type == altered"))


@behaviours("drop", "silent", "delay", "contacts")
def test_lookups_miss_the_closest_peer(protocol: Any, name: str) -> None:
    run = attacked(DHT, protocol, pg.byzantine(EVEN, at=10, **BEHAVIOURS[name]))
    assert run.summary["lookups"]["exact"] < honest(DHT, protocol)["lookups"]["exact"] - 0.1


@behaviours("values", "corrupt", "equivocate")
def test_gets_lose_values(protocol: Any, name: str) -> None:
    values = attacked(DHT, protocol, pg.byzantine(EVEN, at=10, **BEHAVIOURS[name])).summary[
        "values"
    ]
    assert values["right"] < 0.9 * honest(DHT, protocol)["values"]["right"]


@behaviours("equivocate", "replay", "corrupt", "free-ride")
def test_downloads_take_longer(protocol: Any, name: str) -> None:
    # A replayed block only wastes links, so that takes more attackers.
    who = range(1 if name == "replay" else 3, 7)
    run = attacked(SWARM, protocol, pg.byzantine(who, at=10, **BEHAVIOURS[name]))
    (film,), (usual,) = run.summary["contents"], honest(SWARM, protocol)["contents"]
    assert film["at_least"] > 1.2 * usual["at_least"]
    assert film["whole"] == 6 or name == "replay"


@both
@pytest.mark.parametrize("name", ["corrupt", "free-ride"])
def test_a_download_stops_while_its_only_source_misbehaves(protocol: Any, name: str) -> None:
    sim = SWARM.but(protocol=protocol, content=[], duration=60).start(1)
    sim.run_for(10)
    download = sim.peers[1].fetch(sim.peers[0].share("film", size="16 MiB").wait())
    sim.run_for(1)
    sim.inject(pg.byzantine(0, **BEHAVIOURS[name]))
    sim.run_for(20)
    with pytest.raises(pg.PeerglassError):
        download.wait()


@pytest.mark.parametrize("name", ["corrupt", "free-ride"])
@pytest.mark.parametrize("at", long_after(1, [12.3, 12.35, 12.4, 12.45]))
def test_a_python_swarm_resumes_when_its_source_is_honest_again(name: str, at: float) -> None:
    run = attacked(SWARM, pg.Swarm, pg.byzantine(0, at=at, until=15, **BEHAVIOURS[name]))
    assert altered(run) and run.summary["contents"][0]["whole"] == 6


@both
def test_an_eclipse_hides_the_provider_only_if_it_lies(protocol: Any) -> None:
    film = FILM | {"size": "1 KiB", "swarm": False, "order": "sequential"}
    lab = DHT.but(workload=[], content=[film])
    whole = [
        attacked(lab, protocol, pg.eclipse(4, content="film", at=4, **how)).summary["contents"]
        for how in ({}, BEHAVIOURS["providers"])
    ]
    assert [it[0]["whole"] for it in whole] == [6, 0]


@both
def test_liars_about_providers_answer_other_lookups_honestly(protocol: Any) -> None:
    film = FILM | {"size": "1 KiB", "swarm": False, "order": "sequential", "fetch_at": 25}
    liars = pg.byzantine(range(1, 40), at=10, **BEHAVIOURS["providers"])
    run = attacked(DHT.but(content=[film]), protocol, liars)
    assert run.count("kind == sent && time > 12s && time < 20s") > 100
    assert min(int(row["t_ns"]) for row in altered(run)) >= 25e9


@both
def test_every_topology_has_the_keys_that_sybils_chose(protocol: Any, tmp_path: Path) -> None:
    sybils = pg.sybil(3, target="c" + "0" * 63, bits=30, at=4)
    lab = DHT.but(protocol=protocol, workload=[], peers=8, duration=8, faults=[sybils])
    (stepped := lab.start(1)).run_until(8)
    runs = [lab.simulate(1), lab.simulate(1, folder=tmp_path), stepped]
    keys = [run.topology().keys for run in runs]
    assert keys[0] == keys[1] == keys[2]
    assert [peer for peer, key in keys[0].items() if 0 <= key - 0.75 < 2**-30] == [8, 9, 10]
    drawn = {peer["id"]: peer["key"] for peer in runs[0].replay().peers}
    assert drawn == pytest.approx(keys[0], abs=1e-3)


def test_disjoint_paths_defeat_liars_about_contacts() -> None:
    """As in S/Kademlia's figure 4: each path asks one peer at a time, and 40 % of the peers lie."""
    others: Any = {"peers": [peer for peer in range(300) if peer % 5 >= 2]}
    lab = pg.Scenario(
        peers=300,
        duration=45,
        workload=[{"kind": "lookup", "count": 400, "from": 30, "until": 35, "who": others}],
        faults=[pg.byzantine([peer for peer in range(300) if peer % 5 < 2], at=25, **CONTACTS)],
    )

    def missed(paths: int) -> float:
        variant = lab.but(kademlia={"k": 8, "alpha": 1, "disjoint_paths": paths})
        return 1 - variant.simulate(1, capture="off").summary["lookups"]["exact"]

    one, two, four = map(missed, (1, 2, 4))
    assert one > 0.1 and two < 0.7 * one and four < 0.25 * one


def responses(run: pg.Run) -> Iterator[tuple[dict[str, Any], int]]:
    """Yields each `sent` record that names contacts, and the key that was looked up."""
    rows = {row["seq"]: row for row in run.rows("time > 9s && (kind == sent || kind == received)")}
    for row in rows.values():
        if row["kind"] == "sent" and "closer" in row["fields"] and row["cause"] in rows:
            request = rows.get(rows[row["cause"]]["cause"], {"fields": {}})["fields"]
            match request.get("key") or request.get("target"):
                case {"key": str(digits)} | str(digits):
                    yield row, int(digits, 16)
                case _:  # A built-in peer that joins looks up a peer.
                    pass


@both
@pytest.mark.filterwarnings("ignore:`behaviour` has no effect")
@pytest.mark.parametrize(
    "is_injected",
    long_unless(lambda is_injected: is_injected, [False, True]),
    ids=["planned", "injected"],
)
def test_liars_name_the_closest_of_those_that_collude_at_the_moment(
    protocol: Any, is_injected: bool
) -> None:
    faults = [
        pg.byzantine(range(0, 16, 2), at=10, **CONTACTS),
        pg.byzantine(range(16, 24, 2), at=10, behaviour="delay", extra=0.001),
        pg.byzantine(range(24, 32, 2), at=13, until=16, **CONTACTS),
        pg.byzantine(range(32, 40, 2), at=13, **BEHAVIOURS["values"]),
        pg.crash(2, at=14, back=15, keep_state=False),
        pg.sybil(4, bits=0, at=15, until=18, **CONTACTS),
    ]
    lying = [(range(0, 16, 2), 10, 30), (range(24, 32, 2), 13, 16), (range(40, 44), 15, 18)]
    sim = DHT.but(protocol=protocol, faults=[] if is_injected else faults).start(1)
    for fault in faults if is_injected else []:
        sim.run_until(fault["at"])
        sim.inject(fault)
    run = sim.finish()
    # With one seed, both implementations give each peer the same key.
    keys = [it.key for it in attacked(DHT.but(workload=[]), pg.Kademlia, *faults).states.values()]
    checked: set[int] = set()
    for row, key in responses(run):
        now, named = int(row["t_ns"]) / 1e9, row["fields"]["closer"]
        liars = {peer for peers, start, end in lying if start < now < end for peer in peers}
        if row["peer"] in liars:
            accomplices = liars | set(range(32, 40, 2) if now > 13 else ())
            accomplices -= {row["peer"], row["other"], 2 if 14 <= now <= 15 else None}
            closest = sorted(accomplices, key=lambda peer: keys[peer] ^ key)
            assert named["peers"] == closest[: len(named["peers"])], row
            checked.add(row["peer"])
    assert all(checked & set(peers) for peers, _, _ in lying)
    assert not [it for it in altered(run) if it["peer"] in range(24, 32) and int(it["t_ns"]) > 16e9]


@both
@pytest.mark.parametrize("value", [b"", b"red"])
def test_a_get_never_returns_an_altered_value(protocol: Any, value: bytes) -> None:
    sim = DHT.but(protocol=protocol, workload=[], peers=6, kademlia={"k": 20}).start(1)
    sim.run_for(5)
    sim.peers[0].put("colour", value).wait()
    sim.inject(pg.byzantine(range(6), until=10, **BEHAVIOURS["values"]))
    reader = sim.add_peer()
    assert reader.get("colour").wait() is None
    sim.run_until(11)
    assert reader.get("colour").wait() == value


@pg.message
class Signed(Found):
    signature: str = "mine"


class Chatty(pg.Kademlia):
    """Answers with a message type of its own, and sends another."""

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        if isinstance(message, Find):
            self.heard_from(sender, cx)
            value: Any = (1, "not bytes")
            cx.send(sender, Signed(message.lookup, tuple(self.keys), value))
            cx.send(sender, "hello")
        else:
            super().on_message(sender, message, cx)


def test_an_inherited_message_is_altered_and_another_gives_one_warning() -> None:
    lab = DHT.but(peers=6, workload=[])
    with pytest.warns(UserWarning, match="send `str` unchanged") as caught:
        run = attacked(lab, Chatty, pg.byzantine(0, 1, behaviour="corrupt"))
    assert len(caught) == 1
    answers = [row["fields"] for row in run.rows("kind == sent && type == Signed && peer == 0")]
    assert {(it["signature"], it["value"][:7]) for it in answers} == {("mine", "Forged(")}


def test_an_exception_while_a_message_is_altered_ends_the_run() -> None:
    with (
        warnings.catch_warnings(action="error", category=UserWarning),
        pytest.raises(UserWarning, match="unchanged"),
    ):
        attacked(DHT.but(peers=6, workload=[]), Chatty, pg.byzantine(0, **CONTACTS))


@pytest.mark.parametrize(
    ("protocol", "name"), [(pg.Kademlia, "free-ride"), (pg.Protocol, "contacts")]
)
def test_a_behaviour_that_cannot_apply_is_refused(protocol: Any, name: str) -> None:
    with pytest.raises(pg.PeerglassError, match="does not define the Byzantine behaviour"):
        attacked(pg.Scenario(peers=3, duration=20), protocol, pg.byzantine(0, **BEHAVIOURS[name]))


@pytest.mark.parametrize(("protocol", "attack"), [("files", pg.sybil), (Subclass, pg.byzantine)])
@pytest.mark.parametrize(
    ("name", "idle", "busy"),
    long_after(1, [("free-ride", DHT, SWARM), ("providers", DHT, SWARM), ("values", SWARM, DHT)]),
    ids=["free-ride", "providers", "values"],
)
def test_a_behaviour_about_what_is_never_requested_gives_a_warning(
    protocol: Any, attack: Any, name: str, idle: pg.Scenario, busy: pg.Scenario
) -> None:
    keys = {"protocol": protocol, "faults": [attack(1, at=4, **BEHAVIOURS[name])]}
    with pytest.warns(UserWarning, match="`behaviour` has no effect: no peer requests"):
        idle.but(**keys).simulate(1, capture="off")
    with warnings.catch_warnings(action="error", category=UserWarning):
        busy.but(**keys).simulate(1, capture="off")
        idle.but(**keys).start(1).finish()  # Its caller may request anything.
