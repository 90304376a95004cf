"""maelstrom.py PROGRAM: the figures of `peerglass maelstrom test`, each beside its target.

    cargo build --release && python xtask/bench/maelstrom.py target/release/peerglass

The published figures are from Maelstrom's guide. Linux only.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

NODES = Path(__file__).resolve().parents[2] / "crates/maelstrom/tests/nodes/nodes.py"

# Flags; median, 0.95 and maximum stable latency in ms; messages per value.
PUBLISHED = [
    ("--topology grid --latency 100", [452, 656, 791], 56),
    ("--topology grid --latency 100 --latency-dist exponential", [229, 431, 630], 56),
    ("--topology grid --latency 10", [11, 42, 72], 56),
    ("--topology line --latency 10", [86, 170, 224], 24),
    ("--topology tree4 --latency 100", [386, 489, 505], 24),
]

# Answers `init` and echoes, and returns every other message. It starts 500 of those.
RELAY = r"""
import re, sys
init = sys.stdin.buffer.readline()
me, client = (re.search(b'"%b":"(.*?)"' % key, init)[1] for key in (b"dest", b"src"))
other = b"n1" if me == b"n0" else b"n0"
line = b'{"src":"%b","dest":"%b","body":{%b}}\n'
ping, out = line % (me, other, b'"type":"ping","value":12345'), sys.stdout.buffer
out.write(line % (me, client, b'"type":"init_ok","in_reply_to":1') + ping * 500)
while not out.flush() and (data := sys.stdin.buffer.read1()):
    out.write(ping * data.count(b"\n"))
"""


def run(program: str, flags: str, *command: object) -> dict[str, Any]:
    words = [program, "maelstrom", "test", "--json", "--seed", "1", *flags.split(), "--bin"]
    words += [str(command[0]), "--", *map(str, command[1:])]
    return json.loads(subprocess.run(words, stdout=subprocess.PIPE).stdout)


def published(program: str) -> bool:
    is_met = True
    for flags, expected, per_value in PUBLISHED:
        common = "-w broadcast --virtual-time --node-count 25 --rate 100 --time-limit 20"
        # On a busy machine, 25 interpreters can take long to start.
        common += " --node-timeout 120"
        results = run(program, f"{common} {flags}", sys.executable, NODES, "Flood")
        found = [results["workload"]["stable_latencies"][q] for q in ("0.5", "0.95", "1")]
        messages = results["net"]["servers"]["msg_count"] / results["workload"]["attempt_count"]
        print(f"{flags}: {found} ms ({expected} ± 50), {messages:g} messages ({per_value})")
        is_near = all(abs(a - b) <= 50 for a, b in zip(found, expected, strict=True))
        is_met &= is_near and messages == per_value
    return is_met


def first_request(program: str) -> bool:
    """From before the command starts until a client's first request has reached a Python node."""
    flags = "-w echo --node-count 1 --time-limit 0.1 --log-net-recv"
    words = [program, "maelstrom", "test", *flags.split(), "--bin", sys.executable, NODES, "Echo"]
    start = time.perf_counter()
    with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as test:
        times = [time.perf_counter() - start for line in test.stderr or () if b'"msg_id"' in line]
    print(
        f"init after {times[0] * 1e3:.0f} ms, first operation after {times[1] * 1e3:.0f} ms (200)"
    )
    return times[1] < 0.2


def virtual_time(program: str) -> bool:
    start = time.perf_counter()
    results = run(program, "--challenge 3c --virtual-time", sys.executable, NODES, "Gossip")
    seconds = time.perf_counter() - start
    print(f"20 s of five Python nodes in virtual time: {seconds:.2f} s (2)")
    return results["valid"] is True and seconds < 2


def routing(program: str) -> bool:
    """The command, its records and both nodes share one core."""
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
    flags = "-w echo --node-count 2 --rate 0 --time-limit 2"
    start = time.perf_counter()
    results = run(program, flags, sys.executable, "-c", RELAY)
    rate = results["net"]["servers"]["recv_count"] / (time.perf_counter() - start)
    print(f"{rate:,.0f} messages a second on one core (60,000)")
    return rate >= 60_000


if __name__ == "__main__":
    program = str(Path(sys.argv[1]).resolve())
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        met = [measure(program) for measure in (published, first_request, virtual_time, routing)]
    sys.exit(0 if all(met) else "a target was missed")
