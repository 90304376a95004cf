"""Types a page's conversations into real chats, in terminals: `python chat_guide.py PAGE`.

The reader is alice, on a LAN with bob and carol. A line after `$ ` is a command, and a line after a
prompt is typed at that prompt. Every other line must then appear, in the order of the page.
"""

import re
import subprocess
import sys
import time
from contextlib import ExitStack
from itertools import combinations
from pathlib import Path
from tempfile import NamedTemporaryFile

from two_computers import ESCAPE, in_terminal

NAMES = ("alice", "bob", "carol")
TOO_LONG = "x" * 2001
CONVERSATION = re.compile(r"^```(?:console|text)\n((?:\$|\w*>) .*?)^```", re.DOTALL | re.MULTILINE)
TYPED = re.compile(r"(\w*>) (.*)")
# Times, addresses, keys, the numbers of offers and the order of members differ between runs.
VARYING = re.compile(
    r"…|\d\d:\d\d|10\.0\.0\.\d|[0-9a-f]{32}|(?<=offer )\d+|(?<=DECLINE )\d+|bob, carol"
)
# crates/cli/tests/chat/transports.py checks this line, which needs Tor.
UNTESTED = "Tor is up"


class Terminal(ExitStack):
    def __init__(self, command: str) -> None:
        super().__init__()
        self.log = self.enter_context(NamedTemporaryFile())
        self.process = subprocess.Popen(
            f"exec {in_terminal(command)}", shell=True, stdin=subprocess.PIPE, stdout=self.log
        )
        self.enter_context(self.process)
        self.callback(self.process.terminate)
        self.position = 0

    def type(self, line: str) -> None:
        self.process.stdin.write(f"{line}\r".encode())
        self.process.stdin.flush()

    def quit(self) -> None:
        self.type("QUIT")
        self.process.wait()

    def expect(self, shown: str) -> str:
        """Waits for the text to appear after the last expected text, and returns the match."""
        pattern = re.compile(".*".join(map(re.escape, VARYING.split(shown))))
        deadline = time.monotonic() + 60
        while True:
            is_over = self.process.poll() is not None or time.monotonic() > deadline
            output = ESCAPE.sub("", Path(self.log.name).read_text("utf-8", "replace"))
            if found := pattern.search(output, self.position):
                self.position = found.end()
                return found[0]
            assert not is_over, f"the chat prints\n{output[self.position :]}\ninstead of\n{shown}"
            time.sleep(0.1)


class Chats(ExitStack):
    def __init__(self) -> None:
        super().__init__()
        self.chats: dict[str, Terminal] = {}

    def follow(self, page: str) -> None:
        conversations = [it for it in CONVERSATION.findall(page) if UNTESTED not in it]
        assert conversations, "the page has no conversation"
        Path("cat.jpg").write_bytes(bytes(1000))
        self.start("alice")
        for name in NAMES[1:]:
            self.start(name)
            self.chats["alice"].expect(f"* {name} is here")
        for conversation in conversations:
            self.converse(conversation.splitlines())

    def start(self, name: str, flags: str = "") -> None:
        self.chats[name] = self.enter_context(Terminal(f"peerglass chat --name {name} {flags}"))
        self.chats[name].expect("HELP")

    def converse(self, lines: list[str]) -> None:
        with ExitStack() as stack:
            other = None
            for line in lines:
                self.prepare(line)
                terminal = other or self.chats["alice"]
                if line == "$ peerglass chat --name alice":
                    terminal.position = 0  # It runs already.
                elif line.startswith("$ "):
                    other = stack.enter_context(Terminal(line[2:]))
                elif typed := TYPED.match(line):
                    terminal.expect(typed[1])
                    terminal.type(typed[2].replace("…", TOO_LONG))
                elif line != "…":
                    terminal.expect(f"{line}\n")

    def prepare(self, line: str) -> None:
        """Does what a page only describes before this line."""
        alice = self.chats["alice"]
        if line.endswith("bob: at noon"):
            self.chats["bob"].type("DM alice at noon")
        elif line == "> SEARCH pizza":
            alice.type("GROUP tea")
            alice.expect("tea>")
            alice.type("pizza?")
            alice.expect("delivered to 2 of 2")
        elif line == "> DM bob lunch tomorrow?":
            self.leave_the_lan()
            self.chats["bob"].quit()

    def leave_the_lan(self) -> None:
        """Makes all three remote contacts of each other."""
        for name in NAMES:
            self.chats[name].quit()
            self.start(name, "--no-lan")
        for host, guest in combinations(NAMES, 2):
            self.chats[host].type("INVITE")
            self.chats[guest].type(self.chats[host].expect("MEET pgi1…\n").strip())
            self.chats[host].expect(f"* {guest} is here")
            self.chats[guest].expect(f"* {host} is here")


if __name__ == "__main__":
    with Chats() as chats:
        chats.follow(Path(sys.argv[1]).read_text("utf-8"))
