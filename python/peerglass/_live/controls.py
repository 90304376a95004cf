"""The live controls: which are possible now, and the call of the stepping API that each makes.

A request selects among what `offered` lists, or has a text that `live_requests` parses. Nothing in
it is evaluated or copied into code.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from peerglass import faults
from peerglass._live import requests as live_requests
from peerglass._live.requests import Control, line
from peerglass._native import PeerglassError
from peerglass.interception import InFlight, Timer
from peerglass.simulation import Simulation

Json = dict[str, Any]

DELAYS = ("100 ms", "500 ms", "2 s", "10 s")
_LISTED = 100
"""The maximum number of timers or requests that are offered."""


def next_instant(sim: Simulation) -> float:
    """Returns when a control acts: at the next whole microsecond.

    A peer cannot crash and restart in one instant, and a control needs a moment before it to which
    the user can go back.
    """
    return min((sim._native.now // 1000 + 1) / 1e6, sim.duration)


def offered(sim: Simulation, peer: int | None) -> Json:
    """Returns what can be done now, to the network and to `peer`."""
    soon = next_instant(sim)
    flying = [it for it in reversed(sim.in_flight) if it.due is not None and it.due > soon]
    packets = {it.record: it for it in flying if it.record is not None}
    # Faults and workloads cannot name the Sybils that a fault adds.
    peers = sim._resolved.keys.get("peers", len(sim.peers))
    offer = {
        "heal": sim.is_partitioned,
        "messages": [[record, _message_label(packets[record])] for record in sorted(packets)],
        "delays": DELAYS,
        "peer": peer,
        "peers": peers,
    }
    if peer is None or peer >= peers:
        return offer
    # A protocol ignores a timer that a later one has replaced, so the latest comes first.
    timers = [it for it in sim.timers if it.peer == peer and it.due > soon]
    timers.sort(key=_timer_id, reverse=True)
    is_final = sim._resolved.keys.get("model", {}).get("permanent_crashes")
    is_up = sim.peers[peer].up
    return offer | {
        "crash": is_up,
        "restart": not is_up and not is_final and sim.peers[peer].state is not None,
        "timers": [[_timer_id(it), _timer_label(it)] for it in timers[:_LISTED]],
        "requests": [*enumerate(live_requests.listed(sim, peer))][:_LISTED],
        "forms": live_requests.forms(sim, peer)[:_LISTED],
    }


def chosen(sim: Simulation, request: Json) -> Control:
    """Returns the control that `request` selects."""
    match request:
        case {"do": "crash" | "restart" as kind, "peer": int(peer)}:
            if not offered(sim, peer).get(kind):
                raise PeerglassError(f"cannot {kind} p{peer} now: choose another peer or moment")
            return _on_peer(sim, kind, peer)
        case {"do": "partition", "side": list(side)}:
            side = sorted({known_peer(sim, peer) for peer in side})
            if not 0 < len(side) < len(sim.peers):
                raise PeerglassError("cannot partition: choose some peers, but not all")
            cut = faults.partition(side)
            return Control(lambda: sim.inject(cut), f"sim.inject(pg.partition({side}))")
        case {"do": "heal"}:
            if not sim.is_partitioned:
                raise PeerglassError("cannot heal: there is no partition now")
            return Control(sim.heal, "sim.heal()")
        case {"do": "fire", "peer": int(peer), "timer": int(number)}:
            timers = sim.timers
            index = _find("timer", (peer, number), [(it.peer, _timer_id(it)) for it in timers])
            python = f"sim.fire(sim.timers[{index}])  # p{peer}: {_timer_label(timers[index])}"
            return Control(lambda: sim.fire(timers[index]), python)
        case {"do": "ask", "peer": int(peer), "text": str(text)}:
            return live_requests.typed(sim, peer, text)
        case {"do": "ask", "peer": int(peer), "request": int(number)}:
            requests = list(live_requests.listed(sim, peer).values())
            return requests[_find("request", number, range(len(requests)))]
        case {"do": "drop" | "delay" | "duplicate" as kind, "message": int(record)}:
            return _on_message(sim, kind, record, request.get("by"))
        case _:
            raise PeerglassError("unknown or incomplete request: see `help(Session.answer)`")


def known_peer(sim: Simulation, peer: object) -> int:
    """Returns `peer` if it is the number of one."""
    if type(peer) is not int or not 0 <= peer < len(sim.peers):
        raise PeerglassError(f"there is no peer {peer!r}: choose 0 to {len(sim.peers) - 1}")
    return peer


def _on_peer(sim: Simulation, kind: str, peer: int) -> Control:
    fault, python = getattr(faults, kind)(peer), f"pg.{kind}({peer})"
    if any(it["kind"] == "crash" for it in sim._resolved.keys.get("fault") or ()):
        # A crash at an exact time is refused if the scenario crashes the same peer later. Crashes
        # within an interval may overlap.
        fault, python = fault | {"within": "1 ns"}, python + ' | {"within": "1 ns"}'
    return Control(lambda: sim.inject(fault), f"sim.inject({python})")


def _on_message(sim: Simulation, kind: str, record: int, delay: object) -> Control:
    packets = sim.in_flight
    index = _find("message", record, [it.record for it in packets])
    more = [DELAYS[_find("delay", delay, DELAYS)]] if kind == "delay" else []
    arguments = ", ".join([f"sim.in_flight[{index}]", *(f'"{it}"' for it in more)])
    python = f"sim.{kind}({arguments})  # {_message_label(packets[index])}"
    return Control(lambda: getattr(sim, kind)(packets[index], *more), python)


def _find(what: str, wanted: object, among: Sequence[object]) -> int:
    if wanted not in among:
        raise PeerglassError(f"that {what} is not available now: pause, and choose another")
    return among.index(wanted)


def _timer_id(timer: Timer) -> int:
    """Returns a number that grows with each timer that a peer sets."""
    return timer._key[3]


def _timer_label(timer: Timer) -> str:
    # A bare number is a deadline or a generation, which tells a viewer nothing.
    name = "timer" if re.fullmatch(r"[\d.]+", timer.name) else timer.name
    return f"{line(name)} at {timer.due:.3f} s"


def _message_label(packet: InFlight) -> str:
    return f"{packet.sender} → {packet.receiver} {line(packet.type)}"
