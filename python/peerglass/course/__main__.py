"""`python -m peerglass.course`: lists the modules of the course, or runs one."""

from __future__ import annotations

import argparse
import io
import sys
from collections.abc import Sequence
from pathlib import Path

from peerglass import _platform, live
from peerglass._native import PeerglassError
from peerglass.course import Module, Report, load, modules
from peerglass.course._report import fill

PROGRAM = "python -m peerglass.course"
EXIT_CODES = {"held": 0, "undecided": 1, "violated": 4}


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the command line, and returns the exit code."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        # Redirected output on Windows has a narrow encoding.
        sys.stdout.reconfigure(errors="backslashreplace")
        _platform.spell_out(sys.stdout)
    parser = _parser()
    args, extra = parser.parse_known_args(arguments)
    if extra:
        problem = f"unrecognized arguments: {' '.join(extra)}"
        if any("=" in it and not it.startswith("-") for it in extra):
            problem += (
                "; the command line cannot change a scenario: in Python, call "
                f"`peerglass.course.load({args.name!r}).run(KEY=VALUE)`"
            )
        parser.error(problem)
    if args.sandbox and args.out:
        parser.error("argument --out: not allowed with argument --sandbox")
    if args.name is None:
        if any(value is not None for value in vars(args).values()):
            parser.error(f"name the module first, as in `{PROGRAM} clocks --bug`")
        _list()
        return 0
    try:
        return _run(load(args.name), args)
    except PeerglassError as why:
        print(f"error: {why}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        PROGRAM,
        description="Lists the modules of the course, or runs one and writes its replay.",
        epilog="Exit codes: 0 the invariants held, 4 one is violated, 1 undecided, 2 an error.",
    )
    parser.add_argument("name", nargs="?", metavar="NAME", help="a module's name or number")
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--demo", metavar="WHICH", help="run another demonstration than the first")
    which.add_argument(
        "--bug", nargs="?", const="", metavar="WHICH", help="plant a bug, and search for it"
    )
    output = parser.add_mutually_exclusive_group()
    output.add_argument(
        "--live", action="store_true", default=None, help="control the run in a browser"
    )
    parser.add_argument(
        "--sandbox",
        action="store_true",
        default=None,
        help="as --live, but without scripted faults or an end",
    )
    output.add_argument(
        "--out", type=Path, metavar="DIR", help="the folder for the replay (default: this one)"
    )
    return parser


def _list() -> None:
    course = modules()
    width = max(len(module.name) for module in course)
    for module in course:
        print(f"{module.number:2}  {module.name:{width}}  {module.title}")
    print(f"\nRun one with `{PROGRAM} NAME`, and break it with --bug.")


def _run(module: Module, args: argparse.Namespace) -> int:
    lesson = module._for_demo(module._demo(args.demo or None).name if args.bug is None else None)
    if args.live or args.sandbox:
        session = live.Session.of_module(module, args.demo, args.bug, sandbox=bool(args.sandbox))
        print(f"{lesson}\n")
        live.serve(session)
        return 0
    if args.bug is None:
        variant = args.demo and module._demo(args.demo).name
        report = module.run(variant or None)
    else:
        variant = module._choose("bug", module.bugs, args.bug or None).name
        report = module.run_bug(variant)
    print(f"{lesson}\n\n{report}\n")
    if report.run is not None:
        name = f"{module.name}-{variant}" if variant else module.name
        print(f"Replay   {_save(report, (args.out or Path()) / f'{name}.html')}")
    if len(module.demos) > 1:
        print(fill(f"--demo   {', '.join(demo.name for demo in module.demos)}"))
    print(fill(f"--bug    {', '.join(bug.name for bug in module.bugs)}"))
    return EXIT_CODES[report.verdict]


def _save(report: Report, file: Path) -> Path:
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        return report.replay().save(file)
    except OSError as why:
        raise PeerglassError(
            f"cannot write the replay {file}: {why.strerror}; choose another folder with --out"
        ) from why


if __name__ == "__main__":
    sys.exit(main())
