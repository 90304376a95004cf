"""Follows a page as `guide.py` does, with a sender and a receiver: `python two_computers.py PAGE`.

Each computer has its own folder and data directory. A command runs where `ROLES` says, or else
where the previous command ran. `two_computers.toml` has the steps that a page only describes.
A command that serves is left running, and its output is compared at the end of the page.
"""

import os
import re
import shlex
import subprocess
import sys
import time
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from guide import GuideReader

ROLES = {
    "sender": r"peerglass (share|collect)",
    "receiver": r"peerglass (get|follow|list --near)|curl",
    "relay": r"# on the relay",
}
SERVES = re.compile(r"peerglass (share(?!.*--keep)|collect|node|mix p$)", re.MULTILINE)
# A reader replaces each of these with what the sender has printed last.
TOKENS = {
    "417-ocean-violin": r"\b\d{3}(?:-[a-z]+){2}\b",
    "41701-ocean-violin-tiger-maple-river": r"\b\d{5}(?:-[a-z]+){5}\b",
    "pg1…": r"pg1\w+",
    "LINK": r"http://[\w./:]+",
}
# Tokens, addresses, peer ids and measurements differ between runs.
VARYING = "|".join(
    [
        *TOKENS.values(),
        r"192\.168\.1\.\d|203\.0\.113\.7:\d+",
        r"(?<=the code )\d+",
        r"(?<=peer …)\w+",
        r"[\d.]+(?= s \(| MiB/s| MiB of it| servers)",
    ]
)
REACHABLE = "can now be reached from anywhere"
RELAY = "21.3.0.1"
ESCAPE = re.compile(r"\x1b\[[\d;?]*[A-Za-z]|\r")


class Server(NamedTuple):
    command: str
    shown: str
    process: subprocess.Popen[str]
    log: Path

    def output(self) -> str:
        return ESCAPE.sub("", self.log.read_text("utf-8", "replace"))

    def prints(self, text: str) -> bool:
        """Waits until the output contains the text, the command ends, or a minute has passed."""
        deadline = time.monotonic() + 60
        while True:
            is_over = self.process.poll() is not None or time.monotonic() > deadline
            if (found := contains(self.output(), text)) or is_over:
                return found
            time.sleep(0.1)


class TwoComputers(GuideReader):
    def __init__(self, folder: Path, steps: dict[str, list[str]]) -> None:
        super().__init__(folder / "sender")
        self.steps, self.tokens = dict(steps), {"relay.example.org": RELAY}
        self.serving: list[Server] = []
        for name in ROLES:
            (folder / name).mkdir(exist_ok=True)

    def differences(self, page: str) -> Iterator[str]:
        yield from self.prepare("start")
        yield from super().differences(page)
        yield from self.prepare("end")
        yield from (f"the page lacks `{command}`" for command in self.steps)
        for server in self.serving:
            if not server.prints(server.shown):
                yield f"{server.command}\nprints\n{server.output()}\ninstead of\n{server.shown}"

    def compare(self, command: str, shown: str) -> Iterator[str]:
        for key in [it for it in self.steps if it != "end" and it in command]:
            yield from self.prepare(key)
        yield from self.type(command, re.sub(VARYING, "…", shown))

    def prepare(self, key: str) -> Iterator[str]:
        for step in self.steps.pop(key, []):
            yield from self.type(step, "…")

    def type(self, command: str, shown: str) -> Iterator[str]:
        for name, pattern in ROLES.items():
            if re.search(pattern, command):
                self.folder = self.folder.with_name(name)
        for placeholder, token in self.tokens.items():
            command = command.replace(placeholder, token)
        if SERVES.search(command):
            self.serve(command, shown)
        elif "[Y/n]" in shown:
            yield from super().compare(f"echo | {in_terminal(command)}", f"…{shown}")
        else:
            yield from super().compare(command, shown)

    def serve(self, command: str, shown: str) -> None:
        log = self.folder.with_name(f"{len(self.serving)}.log")
        log.touch()
        script = f"exec {in_terminal(command)} </dev/null >../{log.name}"
        server = Server(command, shown, self.enter_context(self.shell(script)), log)
        self.callback(server.process.kill)
        self.serving.append(server)
        ready = "the share ends when" if "--once" in command else "Ctrl-C"
        if REACHABLE in shown:
            # A code that is used up sooner is never announced.
            server.prints(REACHABLE)
        # As in guide.py, a command may fail only if the page shows some of its output.
        assert server.prints(ready) or shown.strip("…\n"), server.output()
        self.note_tokens(server.output())

    def run(self, commands: str) -> str:
        output = ESCAPE.sub("", super().run(commands))
        self.note_tokens(output)
        return output

    def note_tokens(self, output: str) -> None:
        for placeholder, pattern in TOKENS.items():
            if self.folder.name == "sender" and (token := re.search(pattern, output)):
                self.tokens[placeholder] = token[0]

    def shell(self, *arguments: str) -> subprocess.Popen[str]:
        script, *rest = arguments
        # A test bed gives a computer its own network, by the id of a process in that namespace.
        if process := os.environ.get(self.folder.name):
            script = f'exec nsenter -n -t {process} sh -ec {shlex.quote(script)} "$0"'
        return super().shell(f'export XDG_DATA_HOME="$PWD.data"\n{script}', *rest)


def contains(output: str, shown: str) -> bool:
    """A regular expression would backtrack for minutes over a server's progress bars."""
    for part in filter(None, map(str.strip, shown.split("…"))):
        _, found, output = output.partition(part)
        if not found:
            return False
    return True


def in_terminal(command: str) -> str:
    """The pages show what a terminal gets, which is shorter than what a pipe gets."""
    return shlex.join(["script", "-qec", f"stty cols 200 rows 50; {command}", "/dev/null"])


if __name__ == "__main__":
    page = Path(sys.argv[1])
    unprinted = tomllib.loads(Path(__file__).with_suffix(".toml").read_text("utf-8"))
    steps = unprinted.get(page.relative_to(Path(__file__).parents[2] / "docs").as_posix(), {})
    with TwoComputers(Path.cwd(), steps) as reader:
        os.chdir(reader.folder)
        reader.run(unprinted["files"])
        sys.exit("\n".join(reader.differences(page.read_text("utf-8"))) or None)
