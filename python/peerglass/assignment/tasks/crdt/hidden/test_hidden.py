"""Hidden tests: they require only what README.md states."""

import random

from peerglass.assignment import points, seeds
from scripts import play
from solution import Replica


@points(3, "Adds of different replicas must differ too. Pass on what others did, also removes.")
def test_late_duplicated_and_relayed_messages() -> None:
    script = [(0, "add", "a"), (1, "add", "a"), (1, "sync", 2, 5), (1, "remove", "a")]
    script += [(1, "sync", 0), (0, "remove", "b"), (0, "sync", 2), (2, "remove", "a")]
    play(Replica, 3, script)

    for seed in seeds(4):
        rng, script = random.Random(seed), []
        for _ in range(40):
            peer, other = rng.sample(range(3), 2)
            update = (peer, rng.choice(["add", "remove"]), rng.choice("ab"))
            # A message that is later than the script is as good as lost.
            script.append(rng.choice([update, (peer, "sync", other, rng.choice([0, 0, 4, 50]))]))
        play(Replica, 3, script, copies=0.3)


@points(2, "A restarted replica keeps its adds and removes, and its next add is still a new one.")
def test_a_replica_restarts() -> None:
    script = [(0, "add", "a"), (0, "add", "b"), (0, "sync", 1), (0, "remove", "a"), (0, "restart")]
    play(Replica, 2, [*script, (1, "sync", 0), (0, "add", "a"), (0, "sync", 1), (1, "restart")])
