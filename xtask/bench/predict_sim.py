"""Runs a case of predict.py in the simulator."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

from predict_cases import Case, Outcome, measure, parse_records
from star import LIMIT_SECONDS

# The timetable of a scenario, in seconds.
JOIN_WITHIN, PUBLISH_AT, FETCH_AT = 10, 15, 30


def run(case: Case, content: Path, program: str, seed: int) -> Outcome:
    with tempfile.TemporaryDirectory() as folder:
        file, out = Path(folder, "scenario.toml"), Path(folder, "run")
        file.write_text(scenario(case, content))
        output(program, "sim", file, f"--seed={seed}", "--out", out, "--capture", "summary")
        wanted = "kind == sent || kind == command || kind == event"
        lines = output(program, "inspect", out, "--json", "--filter", wanted).splitlines()
    records = parse_records(lines)
    hosts = [[it for it in records if it["peer"] == host] for host in range(len(case.links()))]
    return measure(case, hosts)


def scenario(case: Case, content: Path) -> str:
    links = case.links()
    fastest = max(map(max, links))
    # Real seeders are up before a transfer, and a joining host finds the others at rest.
    join_within = JOIN_WITHIN if case.mib else JOIN_WITHIN * len(links)
    tables = [
        f"""
        title = {json.dumps(case.name)}
        peers = {len(links)}
        duration = "{join_within + FETCH_AT + LIMIT_SECONDS} s"

        [join]
        within = "{join_within} s"
        contacts = {len(links) if case.mib else 1}
        random = 0.0

        [network]
        transport = "quic"
        latency = {{ kind = "constant", mean = "{case.rtt_ms / 2} ms" }}
        loss = {float(case.loss)}
        up = "{fastest} Mbit/s"
        down = "{fastest} Mbit/s"
        """
    ]
    for host, (up, down) in enumerate(links):
        if min(up, down) < fastest:
            joined = join_within * host / len(links) + 1e-3
            rates = f'up = "{up} Mbit/s"', f'down = "{down} Mbit/s"'
            tables.append(fault("throttle", joined, f"who = {{ peers = [{host}] }}", *rates))
    if case.mib:
        tables += transfer(case, content)
    return "\n".join(line.strip() for table in tables for line in table.splitlines())


def transfer(case: Case, content: Path) -> list[str]:
    seeders, hosts = len(case.seeders), len(case.links())
    tables = [
        f"""
        [[content]]
        name = "content"
        path = {json.dumps(str(content))}
        publishers = {seeders}
        publishers_from = {{ range = "0..{seeders}" }}
        publish_at = "{PUBLISH_AT} s"
        fetchers = {len(case.receivers)}
        fetch_at = "{FETCH_AT + 1e-6} s"
        swarm = true
        order = "rarest-first"
        """
    ]
    # `get` starts with no connection, contact or provider record. A scenario cannot make peers join
    # late, so receivers restart without their state as they begin to fetch.
    down = f'for = "{FETCH_AT - JOIN_WITHIN} s"'
    tables.append(fault("crash", JOIN_WITHIN, 'who = "fetchers"', down, "keep_state = false"))
    if case.crash_at is not None:
        who = f"who = {{ peers = [{seeders - 1}] }}"
        tables.append(fault("crash", FETCH_AT + case.crash_at, who))
    if case.partition_at is not None:
        keys = f"sides = [{{ peers = [{hosts - 1}] }}]", f'for = "{case.partition_for} s"'
        tables.append(fault("partition", FETCH_AT + case.partition_at, *keys))
    return tables


def fault(kind: str, at: float, *keys: str) -> str:
    return "\n".join(["", "[[fault]]", f'kind = "{kind}"', f'at = "{at:.6f} s"', *keys])


def output(*command: str | Path) -> str:
    ended = subprocess.run(command, capture_output=True, text=True)
    if ended.returncode:
        sys.exit(f"`{' '.join(map(str, command))}` failed: {ended.stderr}")
    return ended.stdout
