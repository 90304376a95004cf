"""Follows a tutorial in the current folder, as a reader would: `python tutorial.py PAGE`.

| block | after the words | action |
|---|---|---|
| any | Save this as `FILE`: | writes the file |
| any | Append this to `FILE`: | appends to it |
| `sh` | leave it running: | starts the command, and waits for the output that the page shows |
| `sh` | has exited: | first waits for the started commands, which must succeed |
| `sh` | | runs the commands, which must succeed |
| `text` | | must equal the output of the block before it; `…` stands for any text |
"""

import re
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from tempfile import NamedTemporaryFile

STEP = re.compile(r"([^\n]*)\n\n```(\w+)\n(.*?)```(?:\n\n```text\n(.*?)```)?", re.DOTALL)
FILE = re.compile(r"(Save this as|Append this to) `(.+)`:$")
# Transfer codes are random, so a reader types the one that the sender has printed.
SHOWN_CODE, CODE = "417-ocean-violin", re.compile(r"(?<=peerglass get )\d+-[a-z]+-[a-z]+")


def scripts(name: str) -> list[str]:
    """Returns the Python blocks of a tutorial."""
    page = (Path(__file__).parents[2] / f"docs/tutorials/{name}.md").read_text("utf-8")
    return [block for _, language, block, _ in STEP.findall(page) if language == "python"]


class Reader(ExitStack):
    """A reader's terminals. Leaving the `with` block ends what still runs in them."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder, self.code = folder, SHOWN_CODE
        self.servers: list[subprocess.Popen[str]] = []

    def follow(self, page: str) -> None:
        steps = STEP.findall(page)
        assert steps, "the page has no steps"
        for words, language, block, shown in steps:
            if file := FILE.search(words):
                path = self.folder / file[2]
                before = path.read_text("utf-8") if file[1].startswith("Append") else ""
                path.write_text(before + block, "utf-8")
                continue
            assert language == "sh", f"the page does not say what to do with\n{block}"
            if words.endswith("has exited:"):
                assert all(server.wait() == 0 for server in self.servers)
            if words.endswith("leave it running:"):
                self.start(block, shown)
                continue
            output = self.run(block)
            assert matches(shown, output), f"{block}prints\n{output}\ninstead of\n{shown}"

    def run(self, commands: str) -> str:
        with NamedTemporaryFile("r") as last_folder:
            script = commands.replace(SHOWN_CODE, self.code) + 'pwd > "$0"'
            with self.shell(script, last_folder.name) as shell:
                output, _ = shell.communicate()
            assert shell.returncode == 0, f"{commands}fails after printing\n{output}"
            self.folder = Path(last_folder.read().strip())
        return output

    def start(self, command: str, shown: str) -> None:
        server = self.enter_context(self.shell(f"exec {command}"))
        self.servers.append(server)
        self.callback(server.terminate)
        # Any text may yet complete a `…`, so only a wrong beginning is known to be final.
        output, beginning = "", shown.partition("…")[0].strip()
        print(f"{command.strip()}\nshould print\n{shown}and has printed", flush=True)
        for line in server.stdout:
            # If it never matches, this explains the test's timeout.
            print(line, end="", flush=True)
            if code := CODE.search(line):
                self.code = code[0]
            output += line.replace(self.code, SHOWN_CODE)
            if matches(shown, output) or not beginning.startswith(output.strip()[: len(beginning)]):
                break
        assert matches(shown, output), (
            f"{command.strip()}\nhas so far printed\n{output}\ninstead of\n{shown}"
            "The test now ends it, which may cause further errors."
        )

    def shell(self, *arguments: str) -> subprocess.Popen[str]:
        command = ["sh", "-ec", *arguments]
        return subprocess.Popen(command, cwd=self.folder, stdout=subprocess.PIPE, encoding="utf-8")


def matches(shown: str, output: str) -> bool:
    pattern = ".*".join(re.escape(part.strip()) for part in (shown or "…").split("…"))
    return re.fullmatch(pattern, output.strip(), re.DOTALL) is not None


if __name__ == "__main__":
    with Reader(Path.cwd()) as reader:
        reader.follow(Path(sys.argv[1]).read_text("utf-8"))
