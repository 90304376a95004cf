"""Measures how well the simulator predicts real transfers.

Each case of predict_cases.py runs as a scenario, and on real nodes in network namespaces whose only
link is link.c. Both write records, from which the same code takes the time until the last receiver
has finished, and the bytes of all protocol messages sent in that time. Needs Linux, root, `ip` and
`cc`.
"""

import argparse
import os
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import predict_real
import predict_report as report
import predict_sim
from predict_cases import CASES, Case, read_cases
from star import compiled_emulator


def main() -> None:
    asked, cases = arguments()
    rows = []
    with compiled_emulator() as emulator, ThreadPoolExecutor(asked.jobs) as pool:
        report.print_header()
        for row in pool.map(lambda it: compare(it, asked.program, emulator, asked.rounds), cases):
            report.print_row(row)
            rows.append(row)
    report.print_summary(rows)
    if asked.json:
        asked.json.write_text(report.as_json(rows))
    if asked.plot:
        asked.plot.write_text(report.as_svg(rows))


def arguments() -> tuple[argparse.Namespace, list[Case]]:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    names = ", ".join(case.name for case in CASES)
    parser.add_argument("--cases", nargs="+", metavar="NAME", help=f"default: {names}")
    parser.add_argument("--case-file", metavar="FILE.toml", help="[[case]] tables to run instead")
    parser.add_argument("--rounds", type=int, default=3, help="real runs, and seeds, per case")
    parser.add_argument("--jobs", type=int, default=1, help="cases that run at once")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the values of all rounds")
    parser.add_argument("--plot", type=Path, metavar="FILE.svg", help="draw the errors")
    asked = parser.parse_args()
    if min(asked.rounds, asked.jobs) < 1:
        parser.error("--rounds and --jobs must be at least 1")
    cases = {it.name: it for it in (read_cases(asked.case_file) if asked.case_file else CASES)}
    if unknown := [name for name in asked.cases or [] if name not in cases]:
        parser.error(f"there is no case `{unknown[0]}`; there are: {', '.join(cases)}")
    return asked, [cases[name] for name in asked.cases or cases]


def compare(case: Case, program: str, emulator: Path, rounds: int) -> report.Row:
    with tempfile.TemporaryDirectory() as folder:
        content = Path(folder, "content")
        case.write_content(content)
        simulated = [predict_sim.run(case, content, program, 1 + i) for i in range(rounds)]
        real = [predict_real.run(case, content, program, emulator) for _ in range(rounds)]
    return report.Row(case, real, simulated)


if __name__ == "__main__":
    main()
