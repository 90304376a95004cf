"""The CPU time of `simulate()` and of first views, with whichever package is on the path.

`simulator.py` runs it once for each build and round. It prints one line of JSON.
"""

import json
import sys
import time
from collections.abc import Callable
from typing import cast

import peerglass as pg
from peerglass._records.on_demand import OnDemandRun


def seconds(function: Callable[[], object]) -> float:
    """Times a call, without the destruction of its result."""
    began = time.process_time()
    _result = function()
    return time.process_time() - began


def first(scenario: pg.Scenario, view: Callable[[pg.Run], object]) -> float:
    run = scenario.simulate()
    return seconds(lambda: view(run))


def frame(scenario: pg.Scenario, at: float) -> float:
    return first(scenario, lambda it: it.replay(at, at + 0.1).at(at)._repr_html_())


def measure(scenario: pg.Scenario, busy: float, *others: float) -> dict[str, float]:
    # This run also warms the allocator for both of the next.
    run = scenario.simulate()
    events = cast("OnDemandRun", run)._simulation.events
    # A lookup or a download that is under way then.
    step = next(run.rows(f"time >= {busy}s && kind == step && type in {{begin, block}}", 1))
    name = f"p{step['peer']}:{step['operation']}"
    del run
    return {
        "events": events,
        "off": seconds(lambda: scenario.simulate(capture="off")),
        "simulate()": seconds(scenario.simulate),
        f"first topology at {busy:g} s": first(scenario, lambda it: it.topology(busy)),
        "first topology at the end": first(scenario, lambda it: it.topology()),
        **{f"first frame at {at:g} s": frame(scenario, at) for at in sorted((busy, *others))},
        "first operation, a join": first(scenario, lambda it: str(it.operation("p750:kad#1"))),
        f"first operation at {busy:g} s": first(scenario, lambda it: str(it.operation(name))),
        "the same in a notebook": first(scenario, lambda it: it.operation(name)._repr_html_()),
    }


if __name__ == "__main__":
    lab = pg.Scenario.from_file(sys.argv[1]).but(peers=1000)
    print(json.dumps(measure(lab, *map(float, sys.argv[2:]))))
