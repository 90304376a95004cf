"""Hidden tests: they require only what README.md states."""

import peerglass as pg
from peerglass.assignment import points
from solution import Detector
from watching import expect, watch


@points(2, "A peer may be silent from the start. Its clock says nothing about yours.")
def test_a_peer_is_never_heard_and_clocks_differ() -> None:
    ahead = {"kind": "clock", "at": 0, "who": {"peers": [1]}, "skew": "100 s"}
    reports = watch(Detector, 3, 20, [ahead, pg.partition([2])])
    for watcher in (0, 1):
        expect(reports, watcher, 2, (0, 5))
        expect(reports, watcher, 1 - watcher)


@points(3, "After a mistake, wait longer for that peer: not for the others, and not for ever.")
def test_mistakes_stop() -> None:
    outages = [pg.partition([1], at=start, until=start + 6) for start in range(5, 65, 10)]
    reports = watch(Detector, 3, 111, [*outages, pg.crash(1, 2, at=70)])
    mistakes = [time for time in reports[0, 1][::2] if time < 70]
    assert len(mistakes) <= 4, f"p0 wrongly suspected p1 {len(mistakes)} times"
    assert len(reports[0, 1]) == 2 * len(mistakes) + 1, "p0 missed the crash of p1"
    expect(reports, 0, 2, (70, 75))
