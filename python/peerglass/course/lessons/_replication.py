"""What the lessons on replication share."""

from collections.abc import Callable, Iterable, Iterator, Sequence

import peerglass as pg
from peerglass.course.lessons._story import Caption, Moment
from peerglass.keys import FaultDict, Network
from peerglass.protocol import Invariant


def events(world: pg.World, name: str) -> list[pg.Event]:
    """Returns the events of one name, peer by peer."""
    return [event for peer in world.peers for event in peer.events if event.name == name]


def all_return(world: pg.World) -> None:
    """In the end, every operation at a peer that is up has returned."""
    for call in world.history:
        is_excused = not world.peers[int(call.peer)].up
        assert call.end is not None or is_excused, f"{call.call!r} at {call.peer} never returns"


def with_majority(invariant: Invariant) -> Invariant:
    """Returns an invariant of progress that applies only while more than half of the peers run."""

    def conditional(world: pg.World) -> None:
        if 2 * sum(peer.up for peer in world.peers) > len(world.peers):
            invariant(world)

    conditional.__name__ = f"{invariant.__name__}_with_majority"
    conditional.__doc__ = f"{invariant.__doc__} This needs a majority that is up."
    return conditional


def emits(*names: str) -> Callable[[pg.Run | pg.World], None]:
    """Returns the invariant that a run has these events, without which others hold trivially."""

    def observable(end: pg.Run | pg.World) -> None:
        """The protocol emits the events that the other invariants read."""
        if isinstance(end, pg.Run):
            missing = set(names) - {row["name"] for row in end.rows("kind == event")}
        else:
            missing = {name for name in names if not events(end, name)}
        assert not missing, f"no peer emits {sorted(missing)}: keep the original's `cx.emit`"

    return observable


def size(seed: int, least: int, most: int) -> int:
    """Returns a number of peers that cycles from `least` to `most`, and never exceeds `most`."""
    least = min(least, most)
    return least + (seed - 1) % (most - least + 1)


def on_links(senders: Iterable[int], receivers: Iterable[int], fault: FaultDict) -> FaultDict:
    """Restricts a fault to the messages from `senders` to `receivers`."""
    return fault | {"from": {"peers": [*senders]}, "to": {"peers": [*receivers]}}


def seed_of(run: pg.Run) -> int:
    return int(run.header["seed"])


def final(scenario: pg.Scenario, run: pg.Run) -> pg.World:
    """Simulates a scenario with the seed of `run` and no invariants, and returns its last state."""
    worlds: list[pg.World] = []

    def keep(world: pg.World) -> None:
        worlds.append(world)

    quiet = scenario.but(invariants=[], at_rest=[keep], simulate_at_rest=True, every_event=False)
    quiet.simulate(seed_of(run), capture="off")
    return worlds[-1]


def latency(low: str, high: str) -> Network:
    """Returns a network on which each message has a delay of its own."""
    return {"latency": {"kind": "uniform", "min": low, "max": high}, "spread": "per-packet"}


def requests(run: pg.Run) -> list[pg.Call]:
    """Returns the history, which is empty if no peer got a request."""
    return run.history if run.count("kind == command") else []


def retold(found: Sequence[Moment], template: str, opens: bool = False) -> Iterator[Caption]:
    """Yields a caption for the first narrated step, if any, with its sentence in place of `{}`."""
    for step in [it for it in found if "says" in it.fields][:1]:
        yield Caption(step.time, template.format(f"p{step.peer} {step.fields['says']}"), opens)
