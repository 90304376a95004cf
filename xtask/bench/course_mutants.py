"""How many mutants of the course's protocols `Module.check` does not call `held`.

The mutants are those of `assignment verify`: one small change each, within a protocol's classes.
Each replaces its file in a process of its own. A mutant that is `held` is printed: it is either
equivalent to the original under the module's assumptions, or a hole in the searches.
`--sample 12 --skip 24 --seed 65` chooses a sample on which the searches were not tuned.
"""

import argparse
import importlib
import multiprocessing
import random
import re
import resource
import sys
import types
import warnings
from collections import Counter
from pathlib import Path

from peerglass import course
from peerglass.assignment._mutants import Mutant, generate
from peerglass.course._build import roles

PACKAGE = Path(course.__file__).parent
OUTCOMES = ("held", "violated", "undecided", "raised", "timed out")
CPU_SECONDS = 15
"""The limit for one mutant. The slowest correct protocol takes about half of it."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", nargs="*", metavar="FILE", help="such as raft_store; default: all")
    parser.add_argument("--sample", type=int, help="the most mutants of each file; default: all")
    parser.add_argument("--seed", type=int, default=1, help="chooses the sample")
    parser.add_argument(
        "--skip", type=int, default=0, metavar="N", help="leaves out those of `--sample N`"
    )
    args = parser.parse_args()
    if args.skip < 0:
        parser.error("--skip must not be negative")
    total, population = Counter[str](), 0
    for file in args.files or sorted(it.stem for it in PACKAGE.glob("[a-z]*.py")):
        source = (PACKAGE / f"{file}.py").read_text(encoding="utf-8")
        mutants = [it for it in generate(source) if it.name[0].isupper()]
        population += len(mutants)
        random.Random(args.seed).shuffle(mutants)
        counts = Counter[str]()
        for mutant in mutants[args.skip :][: args.sample]:
            counts[outcome := judge(file, mutant)] += 1
            if outcome == "held":
                print(f"  held: {mutant.name}", flush=True)
        print(f"{file}: {summary(counts, len(mutants))}", flush=True)
        total += counts
    print(f"all: {summary(total, population)}")


def summary(counts: Counter[str], population: int) -> str:
    outcomes = ", ".join(f"{counts[it]} {it}" for it in OUTCOMES)
    return f"{counts.total()} of {population} mutants: {outcomes}"


def judge(file: str, mutant: Mutant) -> str:
    child = multiprocessing.get_context("fork").Process(target=check, args=(file, mutant))
    child.start()
    child.join()
    code = child.exitcode or 0
    if code < 0:
        return "timed out"
    if code < 10:
        sys.exit(f"cannot check the mutant {mutant.name}")
    return OUTCOMES[code - 10]


def check(file: str, mutant: Mutant) -> None:
    """Checks each protocol that contains the change, and exits with 10 + the outcome's index."""
    resource.setrlimit(resource.RLIMIT_CPU, (CPU_SECONDS, CPU_SECONDS))
    warnings.simplefilter("ignore")
    mutated = types.ModuleType(f"{course.__name__}.{file}")
    sys.modules[mutated.__name__] = mutated
    exec(mutant.source, vars(mutated))
    changed = getattr(mutated, re.split(r"\W", mutant.name)[0])
    module, demos = module_of(file), dict[object, str]()
    for demo in module.demos:
        classes = roles(demo.scenario())
        if any(issubclass(role, changed) for role in classes):
            demos.setdefault(classes[0], demo.name)
    assert demos, f"no demonstration runs {changed}"
    try:
        verdicts = (module.check(name).verdict for name in demos.values())
        outcome = next((it for it in verdicts if it != "held"), "held")
    except Exception:
        outcome = "raised"
    sys.exit(10 + OUTCOMES.index(outcome))


def module_of(file: str) -> course.Module:
    """Imports only the lesson that uses the file, and thereby its mutant."""
    lessons = sorted((PACKAGE / "lessons").glob("m*.py"))
    uses = f"from {course.__name__}.{file}"
    lesson = next(it for it in lessons if uses in it.read_text(encoding="utf-8"))
    return importlib.import_module(f"{course.__name__}.lessons.{lesson.stem}").MODULE


if __name__ == "__main__":
    main()
