"""The mesh and the mixnet run from Python like the other protocols."""

from __future__ import annotations

import peerglass as pg


def test_a_mesh_delivers_more_when_it_is_denser() -> None:
    workload = [{"kind": "broadcast", "count": 3, "from": "20 s", "until": "25 s"}]
    base = pg.Scenario(protocol="mesh", peers=8, duration="30 s", workload=workload)
    dense, sparse = (
        base.but(mesh={"radio": {"side": side}}).simulate(capture="off").summary["measures"]
        for side in ("20 m", "400 m")
    )
    assert dense["reach"] == 1 > sparse["reach"]
    assert dense["airtime"] > sparse["airtime"]


def test_a_mixnet_reports_its_anonymity() -> None:
    send = {"kind": "send", "count": 10, "from": "2 s", "until": "4 s", "who": {"range": "4..8"}}
    mix = {"mixes": 3, "providers": 1, "corrupt": 3, "cover": False, "send_interval": "100 ms"}
    keys = {"join": {"within": "0 s"}, "mix": mix, "workload": [send]}
    run = pg.Scenario(protocol="mix", peers=8, duration="30 s", **keys).simulate()
    measures = run.summary["measures"]
    assert run.summary["operations"]["send"]["succeeded"] == 10
    assert (measures["compromised"], measures["entropy"]) == (1, 0)
    assert measures["link_entropy"] > 1
