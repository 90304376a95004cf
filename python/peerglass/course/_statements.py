"""What a report says about the invariants of a built-in protocol."""

from peerglass._scenario.resolved import resolve
from peerglass.scenario import Scenario

_FOR_STUDENTS = {
    "tables": "A routing table lists only peers that have joined, each once and in its bucket.",
    "blocks": "A peer accepts a block of a file only if the block matches its hash.",
    "values": "Once the network has healed, a lookup finds each stored record that half of the k "
    "running peers closest to its key still hold.",
    "election-safety": "At most one leader is elected in each term.",
    "leader-append-only": "A leader never overwrites or deletes an entry of its own log.",
    "log-matching": "If two logs have an entry with the same index and term, they are identical up "
    "to that entry.",
    "leader-completeness": "A leader's log has every entry that was committed in an earlier term.",
    "no-starvation": "A newcomer is unchoked within one rotation of the optimistic slot through "
    "all neighbours.",
}
"""Replaces those of the engine's statements that assume a reader who knows the protocol. The
engine cannot reword them, because violations store them."""


def built_in(scenario: Scenario) -> dict[str, str]:
    """Returns a sentence for each built-in invariant that the scenario exercises, by its name."""
    keys = resolve(scenario).keys
    # These are checked too, but "held" would claim a result where nothing could have failed.
    idle: set[str] = set()
    if not keys.get("content") and not keys.get("workload"):
        idle |= {"blocks", "values"}
    if (keys.get("pow") or {}).get("attack") != "double-spend":
        idle.add("no-double-spend")
    return {
        name: _FOR_STUDENTS.get(name, f"{says[:1].upper()}{says[1:]}.")
        for name, says in resolve(scenario).builtin_invariants().items()
        if name not in idle
    }
