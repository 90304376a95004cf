"""The time and memory of `sim` on labs/lookup.toml, unrecorded, and the time of `demo`.

Further programs, such as an earlier release, run in turns with the first. Needs Linux.
"""

import argparse
import json
import os
import statistics
import tempfile
from contextlib import chdir
from pathlib import Path

from sharing import in_turns, run, summary

LAB = Path(__file__).resolve().parents[2] / "labs/lookup.toml"


def write_lab() -> None:
    """Writes `lab.toml` without the lab's expectations, which large networks miss."""
    lab, _ = LAB.read_text().split("[experiment]")
    Path("lab.toml").write_text(lab)


def sim(program: str, peers: int, *words: str) -> list[str]:
    return [program, "sim", "../lab.toml", "--peers", str(peers), *words]


def messages(program: str, peers: int) -> int:
    """Versions may send different numbers of messages, so each reports its own."""
    run(sim(program, peers, "--json"))
    report = json.loads(Path("log").read_text().splitlines()[-1])
    return sum(it["sent"] for it in report["messages"].values())


def unrecorded(programs: list[str], peers: int, rounds: int) -> None:
    sent = {program: messages(program, peers) for program in programs}
    cases = [(program, threads) for threads in ("1", "2") for program in programs]
    results = in_turns([sim(it, peers, "--threads", threads) for it, threads in cases], rounds)
    print(f"sim, {peers:,} peers")
    for (program, threads), runs in zip(cases, results, strict=True):
        rate = sent[program] / statistics.median(it.seconds for it in runs)
        print(f"  {program} --threads {threads}: {summary(runs, results[0])}")
        print(f"    {rate:,.0f} messages a second, {max(it.peak_mib for it in runs):.0f} MiB")


def demo(programs: list[str], rounds: int) -> None:
    results = in_turns([[program, "demo"] for program in programs], rounds)
    print("demo")
    for program, runs in zip(programs, results, strict=True):
        print(f"  {program}: {summary(runs, results[0])}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="+", type=os.path.abspath)
    parser.add_argument("--peers", nargs="+", type=int, default=[1000, 10_000])
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        os.environ["XDG_CONFIG_HOME"] = os.getcwd()  # the user's settings must not apply
        write_lab()
        for peers in options.peers:
            unrecorded(options.programs, peers, options.rounds)
        demo(options.programs, options.rounds)


if __name__ == "__main__":
    main()
