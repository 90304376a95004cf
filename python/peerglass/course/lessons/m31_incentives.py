"""Why should a peer upload? BitTorrent answers with tit for tat: every ten seconds, a peer unchokes
the four neighbours that give it the most. Since no peer would ever give first, one more slot, the
optimistic unchoke, goes to each of the other neighbours in turn. That makes five uploads here;
BitTorrent's specification, BEP 3, counts the optimistic one among the four. The algorithm is in
crates/catalog/src/choking/choker.rs.

Watch the two download curves, and in `small-swarm` who unchokes whom: dashed is optimistic.
A neighbour that gives something back moves into a regular slot. A free rider gives nothing, so it
lives on optimistic unchokes and on the seeds, and falls behind.

In `swarm`, every fourth peer is a free rider. How many pieces does p4 have when the first leecher
completes the file, and who serves p4 from then on?
"""

from collections.abc import Iterator

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module
from peerglass.course.lessons._figures import derived, expected
from peerglass.course.lessons._story import Caption, listed, moments, rows, tell

UPLOAD = 0.5
"""The pieces that a peer uploads in a second."""


def swarm(peers: int = 24, pieces: int = 120, seed_upload: float = 1) -> pg.Scenario:
    """p0 has the file, and a quarter of the others never upload."""
    return pg.Scenario(
        "A swarm with free riders",
        protocol="choking",
        peers=peers,
        duration=f"{3 * pieces + 20} s",
        join={"within": "10 s", "contacts": 30},
        network={"latency": {"kind": "constant", "mean": "400 ms"}},
        choking={
            "pieces": pieces,
            "upload": f"{UPLOAD} /s",
            "seed_upload": f"{seed_upload} /s",
            "free_riders": 0.25,
        },
    )


def small_swarm(peers: int = 8) -> pg.Scenario:
    """Few enough peers to see all their slots side by side."""
    return swarm(peers).but(title="A small swarm")


def figures(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    measures, pieces = run.summary["measures"], scenario["choking.pieces"]
    seed = float(scenario["choking.seed_upload"].split()[0])
    n = scenario["peers"] - 1
    uploaders = n - int(n * scenario["choking.free_riders"])
    bound = max(pieces / seed, n * pieces / (seed + uploaders * UPLOAD))
    kinds = [measures[kind] for kind in ("contributors", "free_riders") if measures[kind]]
    last = max(kind["max"] for kind in kinds)
    yield derived("seconds of the last download", last, bound, "max(F/u, nF/Σu)", relation=">=")
    if len(kinds) == 2:
        contributors, riders = (kind["mean"] for kind in kinds)
        name = "seconds of a free rider's download"
        yield expected(name, riders, contributors, "a contributor's", relation=">=")


def captions(run: pg.Run, replay: pg.Replay) -> Iterator[Caption]:
    yield Caption(0, "Only p0 has the file. A peer uploads only to those that it has unchoked.")
    for first in moments(run, "kind == step && type == optimistic_unchoke && peer != 0")[:1]:
        yield Caption(first.time, f"p{first.peer} gives first, by an optimistic unchoke (dashed).")
    for reply in moments(run, "kind == step", "unchoke")[:1]:
        yield Caption(reply.time, f"Tit for tat: p{reply.peer} {reply.fields['says']}.")
    complete = moments(run, "kind == event", "complete")
    riders = sorted({row["peer"] for row in rows(replay, "states", value="free rider")})
    winner, frame = complete[0].peer, replay.at(complete[0].time)
    whole, part = (frame.state(peer)["pieces"] for peer in (winner, riders[0]))
    text = f"Peers upload to those that give them most. p{winner} has all {whole} pieces"
    text += f" (blocks) first; p{riders[0]}, which gives nothing, has {part}."
    givers = [peer for peer in range(1, len(replay.peers)) if peer not in riders]
    if behind := [peer for peer in givers if int(frame.state(peer)["pieces"]) < int(part)]:
        text = f"p{riders[0]} gives nothing, yet has more pieces than {listed(behind)}:"
        text += " tit for tat favours givers only on average."
    yield Caption(frame.time, text, opens=True)
    for rider in [it for it in complete if it.peer in riders][:1]:
        yield Caption(rider.time, f"Seeds ask nothing in return, so p{rider.peer} finishes too.")


def view(run: pg.Run) -> pg.Replay:
    """Two in three messages only say who has which piece, and `blocks` shows that."""
    replay = run.replay(filter="!(type in {BITFIELD, HAVE, REQUEST}) && kind != command")
    # Five arrows from each peer are legible only in a small swarm.
    return tell(replay, captions(run, replay), "network" if len(replay.peers) <= 12 else "plot")


MODULE = Module(
    31,
    "incentives",
    title="Incentives: tit for tat and free riders",
    paper="Cohen 2003",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(swarm, figures=figures, view=view, check=Hunt(swarm, seeds=3)),
        Demo(small_swarm, view=view),
    ],
    bugs=[
        Bug(
            "no-optimistic-unchoke",
            "peers upload only to those that upload to them, so newcomers starve",
            change={"choking.optimistic_unchoke": False},
            search=Hunt(small_swarm, seeds=2, view=view),
        )
    ],
)
