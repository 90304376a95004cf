"""One peer knows a rumour. In every round, peers call others at random: informed peers push the
rumour, or uninformed ones pull it, or both. There is no tree to maintain and no peer that must not
fail, yet a thousand peers are informed in a few rounds.

Watch the number of informed peers, which follows an S-shaped curve; a round takes a second. With
push it nearly doubles in each round at first. Then the last few peers take long, because most
calls reach peers that already know. Pull ends fast: a straggler that asks is almost sure to find
the rumour. The protocol is in crates/catalog/src/epidemic.rs.

With `push`, after which round does half of the network know the rumour, and how many more rounds
does the other half take?
"""

import math
import statistics
from collections.abc import Iterator
from typing import Any

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module
from peerglass.course.lessons._story import Caption, moments, tell

RUNS = 10
"""The number of runs behind a figure. The rounds of one run deviate by up to 1.5."""


def _rumour(mode: Any, peers: int, rounds: int) -> pg.Scenario:
    return pg.Scenario(
        f"A rumour spreads by {mode}",
        protocol="epidemic",
        peers=peers,
        duration=f"{rounds} s",
        join={"within": "0 s"},
        network={"latency": {"kind": "uniform", "min": "200 ms", "max": "450 ms"}},
        epidemic={"mode": mode},
    )


def push(peers: int = 1000, rounds: int = 24) -> pg.Scenario:
    """Informed peers call."""
    return _rumour("push", peers, rounds)


def pull(peers: int = 200, rounds: int = 18) -> pg.Scenario:
    """Uninformed peers call."""
    return _rumour("pull", peers, rounds)


def push_pull(peers: int = 200, rounds: int = 12) -> pg.Scenario:
    """All peers call."""
    return _rumour("push-pull", peers, rounds)


def figures(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    n = max(scenario["peers"], 3)
    fit = {
        "push": (math.log2(n) + math.log(n) + 1.165, "log2 n + ln n + 1.165"),
        "pull": (math.log2(n) + math.log2(math.log(n)) + 1.13, "log2 n + log2 ln n + 1.13"),
        "push-pull": (math.log(n, 3) + math.log2(math.log(n)) + 0.1, "log3 n + log2 ln n + 0.1"),
    }.get(scenario["epidemic.mode"])
    if fit is not None:
        unchecked = scenario.but(builtin_laws=False)
        runs = (unchecked.simulate(seed, capture="off") for seed in range(RUNS))
        rounds = statistics.mean(it.summary["measures"]["rounds"] for it in runs)
        name, source = f"rounds, mean of {RUNS} runs", "the constant is fitted to 1,000 peers"
        yield Figure(name, rounds, *fit, tolerance=1.4, kind="fitted", source=source)


def captions(run: pg.Run, peers: int) -> Iterator[Caption]:
    yield Caption(0, f"Of {peers:,} peers, only p0 knows the rumour. Calls go to random peers.")
    informed = moments(run, "kind == event", "informed")
    for fraction, remark in [
        (0.05, "Few calls reach a peer twice, so the number grows exponentially."),
        (0.5, "Most random calls now reach a peer that already knows it."),
        (0.95, "A push seldom finds one of the rest, but a pull almost always succeeds."),
    ]:
        for reaching in informed[max(math.ceil(fraction * peers) - 2, 0) :][:1]:
            number = reaching.fields["round"]
            so_far = [it for it in informed if it.fields["round"] <= number]
            text = f"{len(so_far) + 1:,} peers know the rumour after round {number}. {remark}"
            yield Caption(so_far[-1].time, text, opens=fraction == 0.5)
    last, known = informed[-1], len({0, *(it.peer for it in informed)})
    text = f"The spread ends in round {last.fields['round']}: {known:,} of {peers:,} peers know."
    yield Caption(last.time, text)


def view(run: pg.Run) -> pg.Replay:
    replay = run.replay(filter="!(kind in {timer, event})")
    return tell(replay, captions(run, len(replay.peers)), "plot")


MODULE = Module(
    11,
    "epidemics",
    title="Epidemics: push, pull and push-pull",
    paper="Demers et al. 1987; Karp, Schindelhauer, Shenker, Vöcking 2000",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(it, figures=figures, view=view, check=Hunt(it, seeds=3))
        for it in (push, pull, push_pull)
    ],
    bugs=[
        Bug(
            "forward-once",
            "a peer forwards the rumour once, to two others, so only about 80 % learn it",
            change={"epidemic.mode": "infect-and-die", "title": "A rumour is forwarded once"},
            search=Hunt(push, seeds=1, view=view),
        )
    ],
)
