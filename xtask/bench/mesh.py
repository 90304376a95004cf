"""mesh.py PROGRAM: the simulated mesh against real time, and its delivery under 20 % loss."""

import json
import resource
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

SECONDS, SEEDS = 120, 10

# The default square, in which a peer has about ten others in range.
CROWD = f"""
title = "1,000 walking peers"
protocol = "mesh"
peers = 1000
duration = "{SECONDS} s"
workload = [
    {{ kind = "broadcast", rate = "1 /s", from = "20 s" }},
    {{ kind = "send", rate = "1 /s", from = "20 s" }},
]
"""

# A grid of 10 by 5 peers, each in range of up to 20 others, so that every seed is connected.
LOSSY = f"""
title = "50 peers that lose a fifth of all packets"
protocol = "mesh"
peers = 50
duration = "600 s"
network.loss = 0.2
mesh.radio.side = "120 m"
mesh.radio.fixed = {[[13 * x, 13 * y] for x in range(10) for y in range(5)]}
workload = [
    {{ kind = "broadcast", count = 100, from = "20 s", until = "120 s" }},
    {{ kind = "send", count = 100, from = "20 s", until = "120 s" }},
]
"""


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def simulate(program: Path, scenario: str, *flags: str) -> tuple[dict[str, Any], float]:
    """Returns a run's summary, and the CPU time of all its threads."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "mesh.toml"
        file.write_text(scenario)
        before = cpu_seconds()
        command = [program, "sim", file, "--json", *flags]
        done = subprocess.run(command, check=True, stdout=subprocess.PIPE)
        return json.loads(done.stdout), cpu_seconds() - before


def speed(program: Path, signature_cache: bool) -> float:
    """Prints and returns how many times faster than real time 1,000 peers are simulated."""
    summary, took = simulate(
        program, f"{CROWD}mesh.signature_cache = {json.dumps(signature_cache)}"
    )
    frames = sum(total["sent"] for total in summary["messages"].values())
    print(
        f"1,000 peers {'with' if signature_cache else 'without'} a shared signature cache: "
        f"{SECONDS} s and {frames:,} frames in {took:.1f} s of CPU, "
        f"{SECONDS / took:.1f} times real time"
    )
    return SECONDS / took


def arrives_once(program: Path) -> bool:
    """Prints the deliveries under loss, and returns whether every message arrived exactly once."""
    summaries = [simulate(program, LOSSY, "--seed", str(seed))[0] for seed in range(SEEDS)]
    runs = [summary["measures"] for summary in summaries]
    reach, delivered = (sum(run[name] for run in runs) / SEEDS for name in ("reach", "delivered"))
    duplicates = sum(run["duplicates"] for run in runs)
    print(
        f"50 peers, 20 % loss, {SEEDS} runs: {reach:.3%} of {SEEDS * 4900:,} broadcast deliveries, "
        f"{delivered:.3%} of {SEEDS * 100:,} private messages, {duplicates} duplicates"
    )
    return (reach, delivered, duplicates) == (1, 1, 0)


def main(program: Path) -> None:
    is_reliable = arrives_once(program)
    is_fast = speed(program, signature_cache=True) > 1
    speed(program, signature_cache=False)
    if not (is_reliable and is_fast):
        sys.exit("the mesh missed a target: every message once, and faster than real time")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
