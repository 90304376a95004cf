"""Compares the outputs that a page shows with a run in the current folder.

`python guide.py PAGE` acts on these blocks:

| block | action |
|---|---|
| any, after a paragraph with "this `FILE`" or "this as `FILE`" | writes the file |
| `console` | runs each line after `$ `, and compares its output and errors with the lines below |
| `pycon` | runs it as a doctest, with the variables of the earlier `pycon` blocks |
| `sh` or `python`, followed by `text` | runs it, and compares its output with the text |
| `sh`, after "leave it running:" | starts it, and waits for the text that follows |

Other blocks are not run. In an output, `…` stands for any text. A command may fail only if the page
shows some of its output, and `echo $?` prints its exit code. A reference whose examples "continue
the guide's" is run after its guide.
"""

import doctest
import itertools
import re
import shlex
import sys
from collections.abc import Iterator
from pathlib import Path

from tutorial import Reader, matches

BLOCK = re.compile(r"(.*?)^```(\w+)\n(.*?)^```(?:\n\n```text\n(.*?)^```)?", re.DOTALL | re.M)
FILE = re.compile(r"[Tt]his\s+(?:as\s+)?`([\w-]+\.\w+)`")
COMMAND = re.compile(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", re.MULTILINE)


def read(page: Path) -> str:
    text = page.read_text("utf-8")
    continues = re.search(r"continue\s+the\s+guide's", text)
    return read(page.parents[1] / page.name) + text if continues else text


class GuideReader(Reader):
    """A reader with a Python prompt beside the terminals."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.variables: dict[str, object] = {"__name__": "__main__"}
        self.exit_code = 0
        self.numbers = itertools.count(1)

    def differences(self, page: str) -> Iterator[str]:
        """Describes every wrong output, so that one run suffices to update a page."""
        for before, language, block, shown in BLOCK.findall(page):
            words = before.strip().rpartition("\n\n")[2]
            if language == "console":
                for command, below in COMMAND.findall(block):
                    yield from self.compare(f"{{ {command}\n}} 2>&1", below)
            elif language == "pycon":
                yield from self.evaluate(block)
            elif file := FILE.search(words):
                (self.folder / file[1]).write_text(block, "utf-8")
            elif words.endswith("leave it running:"):
                self.start(f"{block.strip()} 2>&1", shown)
            elif shown:
                program = {"python": [sys.executable], "sh": ["sh", "-e"]}[language]
                yield from self.compare(shlex.join([*program, "-c", block]), shown)

    def compare(self, command: str, shown: str) -> Iterator[str]:
        printed = self.run(f"set +e; (exit {self.exit_code})\n{command}\nprintf '\\n%s' $?\n")
        output, _, code = printed.rpartition("\n")
        self.exit_code = int(code)
        if self.exit_code and not shown.strip("…\n"):
            yield f"{command}\nfails after printing\n{output}"
        elif not is_shown(shown, output):
            yield f"{command}\nprints\n{output}\ninstead of\n{shown}"

    def evaluate(self, block: str) -> list[str]:
        # A traceback looks up its lines by this name, so blocks must not share it.
        name = f"block {next(self.numbers)}"
        examples = doctest.DocTestParser().get_doctest(block, self.variables, name, None, 0)
        # The parser makes a copy, in which functions would miss the variables of later blocks.
        examples.globs = self.variables
        reports: list[str] = []
        runner = doctest.DocTestRunner(Checker(), verbose=False)
        runner.run(examples, out=reports.append, clear_globs=False)
        return reports


class Checker(doctest.OutputChecker):
    def check_output(self, want: str, got: str, optionflags: int) -> bool:
        return super().check_output(want, got, optionflags) or is_shown(want, got)


def is_shown(shown: str, output: str) -> bool:
    return matches(shown, output) if shown else not output


if __name__ == "__main__":
    # As at a Python prompt, the page's files can be imported.
    sys.path.insert(0, "")
    with GuideReader(Path.cwd()) as reader:
        sys.exit("\n".join(reader.differences(read(Path(sys.argv[1])))) or None)
