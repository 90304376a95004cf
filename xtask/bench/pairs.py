"""pairs.py [SEED]: the share of pairs that connect directly, in a model of `share --anywhere`.

The protocol follows "Hole punching" in docs/reference/nat.md, with the constants of crates/node.
It does not run the node's code. Peer 2n is a sender, peer 2n + 1 is its receiver, and the peers
after the homes are relays. The inputs are:

- 18 % random-port NATs. 82 % allow UDP hole punching (Ford, Srisuresh and Kegel, 2005, before
  carrier-grade NAT spread); the rest are assumed to have random ports.
- 5 % without UDP (RFC 9308, section 2), and 42 % with IPv6
  (https://blog.apnic.net/2026/04/28/google-hits-50-ipv6/).
- Port mapping in 25 % of homes with UDP, an assumption: most of 120,000 homes gave no UPnP data
  (DiCioccio et al., 2012).
- Also assumed: these properties are independent; every home has an IPv4 NAT and admits only
  answers; links have a median delay of 50 ms and lose 1 %; relays are up for 20 minutes, down for
  10, and refuse no peer. Lookups are those of meeting.toml.

The sampling error is 1 to 1.5 points (95 % confidence). The model has no router that blocks port
scans, and no carrier that spreads a customer over several addresses. Both defeat the 256 sockets.
DCUtR alone connects 60 % of its pairs. On the public IPFS network, DCUtR succeeds in 70 ± 7 % of
attempts (Trautwein et al., 2025, https://arxiv.org/abs/2510.27500).
"""

import statistics
import sys
import tomllib
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import peerglass as pg

MEETING = Path(__file__).with_name("meeting.toml")
SETTINGS = tomllib.loads(MEETING.read_text())

# From crates/node. Times are in seconds.
RELAYS, RECRUITS, KEEP_ALIVE, IDLE_TIMEOUT, SEARCH = 2, 4, 5, 10, 5
TCP_WAIT, SERVER_WAIT, DCUTR_HEAD_START, ATTEMPT = 0.4, 0.5, 1, 12
FIRST_RETRANSMIT, TRANSMISSIONS = 0.3, 5
SOCKETS, BURST, PROBES_PER_SECOND, PORTS = 256, 8, 250, range(1024, 65536)

# Messages on a circuit are numbered from 0. Its handshakes are assumed to take those before DCUtR.
CONNECT, REPLY, SYNC = 7, 8, 9
LISTENING, EPHEMERAL = 4001, 50000
GET_AT, PATIENCE = 30, 30


class Network(NamedTuple):
    nat: str | None  # "public", "preserving", "stable" or "random"; None without IPv4
    mapping: bool = False
    ipv6: bool = False
    udp: bool = True


class Router:
    """Mapping and filtering as in RFC 4787. A home has one partner, so flows omit its address."""

    def __init__(self, network: Network, rng: Random) -> None:
        self.network, self.rng = network, rng
        versions = "4" * bool(network.nat) + "6" * network.ipv6
        self.paths = [kind + ip for kind in ["tcp"] + ["udp"] * network.udp for ip in versions]
        self.mappings: dict[tuple[str, int, int | None], int] = {}
        self.flows: dict[tuple[str, int, int], int] = {}

    def outbound(self, path: str, local: int, remote: int) -> int:
        """Returns the public source port of a packet, and admits answers to it."""
        public, nat = local, self.network.nat
        if path.endswith("4") and nat in ("stable", "random"):
            key = (path, local, remote if nat == "random" else None)
            public = self.mappings.setdefault(key, self.rng.choice(PORTS))
        self.flows[path, public, remote] = local
        return public

    def inbound(self, path: str, public: int, remote: int) -> int | None:
        """Returns the local port that receives a packet, or None if it is filtered."""
        if public == LISTENING and self.is_open(path):
            return LISTENING
        return self.flows.get((path, public, remote))

    def is_open(self, path: str) -> bool:
        is_mapped = self.network.mapping and path.endswith("4")
        return path in self.paths and (is_mapped or self.network.nat == "public")


class Relay(pg.Protocol):
    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        if message[0] == "reserve":
            cx.send(sender, ("reserved", int(cx.me)))
        else:
            cx.send(int(sender) ^ 1, message)


class Home(pg.Protocol):
    """Each command, message and timer is the name of a method, followed by its arguments."""

    dcutr = many_sockets = True
    found, find_seconds, announce_seconds = 1.0, 0.0, 0.0

    def on_command(self, command: Any, cx: pg.Context) -> None:
        self.rng, self.partner = Random(cx.random()), int(cx.me) ^ 1
        self.router = router = Router(command[0], self.rng)
        self.volunteers = range(*command[1])
        self.relays: dict[int, float] = {}
        self.record: tuple[list[int], list[tuple[str, int]]] = ([], [])
        self.met: float | None = None
        self.connected: float | None = None
        # Two public peers, at the ports 1 and 2, report where they see each QUIC socket.
        quic = [path for path in router.paths if path.startswith("udp")]
        self.seen = sorted({(p, router.outbound(p, LISTENING, by)) for p in quic for by in (1, 2)})
        self.open = [(path, LISTENING) for path in router.paths if router.is_open(path)]
        if int(cx.me) < self.partner:
            self.reserve(cx)
        else:
            cx.wake_in(GET_AT + self.find_seconds - cx.now, ("search",))

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        self.on_timer(message, cx)

    def on_timer(self, timer: Any, cx: pg.Context) -> None:
        if self.connected is None and (self.met is None or cx.now < self.met + ATTEMPT):
            getattr(self, timer[0])(cx, *timer[1:])

    def reserve(self, cx: pg.Context) -> None:
        self.relays = {it: at for it, at in self.relays.items() if cx.now - at < IDLE_TIMEOUT}
        recruits = self.rng.sample(self.volunteers, RECRUITS) if len(self.relays) < RELAYS else []
        for relay in [*self.relays, *recruits]:
            cx.send(relay, ("reserve",))
        cx.wake_in(KEEP_ALIVE, ("reserve",))

    def reserved(self, cx: pg.Context, relay: int) -> None:
        if relay not in self.relays:
            if len(self.relays) == RELAYS:
                return
            cx.wake_in(self.announce_seconds, ("announce",))
        self.relays[relay] = cx.now

    def announce(self, cx: pg.Context) -> None:
        # The receiver holds the record in place of the DHT, and reads it only in `search`.
        cx.send(self.partner, ("store", (list(self.relays), self.open)))

    def store(self, cx: pg.Context, record: Any) -> None:
        self.record = record

    def search(self, cx: pg.Context) -> None:
        if self.met is None and self.rng.random() < self.found:
            relays, addresses = self.record
            self.dial_all(cx, addresses, "udp", 0)
            self.dial_all(cx, addresses, "tcp", TCP_WAIT)
            for relay in relays:
                cx.send(relay, ("circuit", relay, 0, cx.now, [], []))
        cx.wake_in(SEARCH + self.find_seconds, ("search",))

    def circuit(
        self, cx: pg.Context, relay: int, number: int, sent: float, seen: Any, opened: Any
    ) -> None:
        if number < SYNC:
            addresses = (self.seen, self.open) if number + 1 >= CONNECT else ([], [])
            cx.send(relay, ("circuit", relay, number + 1, cx.now, *addresses))
        if number >= CONNECT and self.met is None:
            self.met = cx.now
            ours, theirs = ([at for p, at in side if p == "udp4"] for side in (self.seen, seen))
            if self.many_sockets and {len(ours), len(theirs)} == {1, 2}:
                part = ("guess",) if len(ours) == 1 else ("open_sockets", theirs[0], 0)
                cx.wake_in(DCUTR_HEAD_START, part)
        if number == REPLY and not self.router.network.udp:
            self.dial_all(cx, opened, "tcp", 0)
        elif number == REPLY and self.dcutr:
            half_round_trip = cx.now - sent
            for path, port in seen:
                cx.wake_in(half_round_trip, ("transmit", "noise", path, [(LISTENING, port)]))
            self.dial_all(cx, seen + opened, "udp", half_round_trip + SERVER_WAIT)
        elif number == SYNC and self.dcutr:
            self.dial_all(cx, seen + opened, "udp", 0)

    def guess(self, cx: pg.Context) -> None:
        ports = self.rng.choices(PORTS, k=BURST)
        self.transmit(cx, "probe", "udp4", [(LISTENING, port) for port in ports])
        cx.wake_in(BURST / PROBES_PER_SECOND, ("guess",))

    def open_sockets(self, cx: pg.Context, remote: int, count: int) -> None:
        self.transmit(cx, "probe", "udp4", [(EPHEMERAL + count + n, remote) for n in range(BURST)])
        if count + BURST < SOCKETS:
            cx.wake_in(BURST / PROBES_PER_SECOND, ("open_sockets", remote, count + BURST))

    def dial_all(self, cx: pg.Context, addresses: Any, transport: str, delay: float) -> None:
        local = LISTENING if transport == "udp" else EPHEMERAL
        for path, port in addresses:
            if path.startswith(transport):
                cx.wake_in(delay, ("dial", path, local, port))

    def dial(self, cx: pg.Context, path: str, local: int, remote: int, tries: int = 0) -> None:
        self.transmit(cx, "hello", path, [(local, remote)])
        if tries + 1 < TRANSMISSIONS:
            cx.wake_in(FIRST_RETRANSMIT * 2**tries, ("dial", path, local, remote, tries + 1))

    def transmit(self, cx: pg.Context, kind: str, path: str, ports: list[tuple[int, int]]) -> None:
        """Sends a burst of packets, each given by its source and destination port."""
        if path in self.router.paths:
            ports = [(self.router.outbound(path, local, remote), remote) for local, remote in ports]
            cx.send(self.partner, ("receive", kind, path, ports))

    def receive(self, cx: pg.Context, kind: str, path: str, ports: list[tuple[int, int]]) -> None:
        for remote, public in ports:
            local = self.router.inbound(path, public, remote)
            # Only these packets are lost: all other messages travel on reliable streams.
            if local is None or self.rng.random() < SETTINGS["network"]["loss"]:
                continue
            if kind == "probe" and local != LISTENING:
                self.dial(cx, path, local, remote)
            elif kind == "hello" and local == LISTENING:
                cx.send(self.partner, ("receive", "welcome", path, [(public, remote)]))
            elif kind == "welcome":
                self.finish(cx)
                cx.send(self.partner, ("finish",))

    def finish(self, cx: pg.Context) -> None:
        self.connected = cx.now - GET_AT


def simulate(homes: list[Network], peers: int, seed: int, **parameters: Any) -> list[float | None]:
    """Returns the seconds until each receiver has a direct connection, or None if it gets none."""
    relays = {"range": f"{len(homes)}..{peers}"}
    run = pg.Scenario(
        Home,
        peers=peers,
        duration=f"{GET_AT + PATIENCE} s",
        network={"latency": SETTINGS["network"]["latency"]},
        churn=SETTINGS["churn"] | {"who": relays},
        classes={tuple(range(len(homes), peers)): Relay},
        parameters=parameters,
        asks=[pg.ask(n, (home, (len(homes), peers))) for n, home in enumerate(homes)],
    ).simulate(seed=seed, capture="off")
    states = run.states
    return [states[n].connected for n in range(1, len(homes), 2)]


def draw(rng: Random, random: float = 0.18, mapping: float = 0.25, ipv6: float = 0.42) -> Network:
    nat, udp = "random" if rng.random() < random else "preserving", rng.random() >= 0.05
    return Network(nat, rng.random() < mapping and udp, rng.random() < ipv6, udp)


# The arguments of `draw`, and the parameters of `Home`.
VARIANTS: dict[str, tuple[dict[str, float], dict[str, bool]]] = {
    "all techniques": ({}, {}),
    "without port mapping": ({"mapping": 0}, {}),
    "without IPv6": ({"ipv6": 0}, {}),
    "without the 256 sockets": ({}, {"many_sockets": False}),
    "without DCUtR": ({}, {"dcutr": False}),
    "DCUtR and the 256 sockets alone": ({"mapping": 0, "ipv6": 0}, {}),
    "DCUtR alone": ({"mapping": 0, "ipv6": 0}, {"many_sockets": False}),
    "all, if 50 % have random ports and 10 % port mapping": ({"random": 0.5, "mapping": 0.1}, {}),
}


def main(seed: int = 1) -> None:
    summary = pg.Scenario.from_file(MEETING).simulate(seed=seed, capture="off").summary
    dht = {f"{name}_seconds": it["seconds"]["p50"] for name, it in summary["operations"].items()}
    dht["found"] = summary["measures"]["found"]
    print(dht, "| variant | pairs connected | median | 99th percentile |", sep="\n")
    for name, (shares, techniques) in VARIANTS.items():
        rng = Random(seed)
        homes = [draw(rng, **shares) for _ in range(8000)]
        pairs = simulate(homes, 10_000, seed, **dht, **techniques)
        times = [time for time in pairs if time is not None]
        share, cuts = 100 * len(times) / len(pairs), statistics.quantiles(times, n=100)
        print(f"| {name} | {share:.1f} % | {cuts[49]:.1f} s | {cuts[98]:.1f} s |", flush=True)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
