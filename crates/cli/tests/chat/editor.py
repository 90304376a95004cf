"""editor.py PROGRAM: the line editor of `peerglass chat`, as tmux shows it.

Runs as root of a network namespace without a way out. Exits 77 without tmux.
"""

import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from people import LIMIT, PROGRAM, Person, everybody


class Tmux:
    """A tmux server of its own, with one window."""

    def __init__(self, home: Path) -> None:
        self.command = ["tmux", "-S", str(home / "tmux"), "-f", "/dev/null"]

    def __call__(self, *arguments: str) -> str:
        return subprocess.check_output([*self.command, *arguments], text=True)

    def expect(self, text: str) -> str:
        """Returns the scrollback and the screen, once they contain `text`."""
        end = time.monotonic() + LIMIT
        while text not in (screen := self("capture-pane", "-p", "-S", "-")):
            assert time.monotonic() < end, f"no {text!r} in:\n{screen}"
            time.sleep(0.05)
        return screen


def resize(tmux: Tmux, bob: Person) -> None:
    """Messages above an input of several rows stay, and so does the input."""
    tmux.expect("\n>\n")
    notes = [f"note{number}" for number in range(4)]
    for note in notes:
        bob.type(f"DM alice {note}")
    tmux.expect(notes[-1])
    text = "a long answer " * 12
    tmux("send-keys", "-l", f"DM bob {text}typed")
    tmux.expect("typed\n")
    for columns in (120, 40, 200):
        tmux("resize-window", "-x", str(columns), "-y", "30")
        line = f"> DM bob {text}typed"
        rows = (line[at : at + columns].rstrip() for at in range(0, len(line), columns))
        screen = tmux.expect("\n".join(rows))
        assert all(note in screen for note in notes), screen
    tmux("send-keys", "Enter")
    bob.wait("said", text=f"{text}typed")
    tmux.expect("delivered to bob")


def busy(tmux: Tmux, bob: Person) -> None:
    """The chat goes on while the editor shows nothing, as after Ctrl-V or just after Enter."""
    tmux("send-keys", "DM bob still", "C-v")
    tmux.expect("\n> DM bob still\n")
    for number in range(4):
        bob.type(f"DM alice meanwhile{number}")
        entry = bob.wait("said", text=f"meanwhile{number}")["entry"]
        bob.wait("delivery", entry=entry, state="delivered")
    tmux("send-keys", " here", "Enter")
    bob.wait("said", text="still here")
    tmux.expect("meanwhile3\n  delivered to bob")


def suspend(tmux: Tmux, bob: Person) -> None:
    """After Ctrl-Z and `fg`, the input is still there, and Tab and the arrow keys work."""
    tmux("send-keys", "DM b")
    tmux.expect("\n> DM b\n")
    tmux("send-keys", "C-z")
    tmux.expect("Stopped")
    tmux("send-keys", "fg", "Enter")
    tmux.expect("alice\n> DM b")
    tmux("send-keys", "Tab", "foursix", "Left", "Left", "Left", "five", "Enter")
    bob.wait("said", text="fourfivesix")


def bad_key(tmux: Tmux, bob: Person) -> None:
    """A byte that is not UTF-8 does not end the chat."""
    tmux.expect("fourfivesix\n")
    tmux("send-keys", "-H", "ff")
    tmux.expect("warning: the line is discarded")
    tmux("send-keys", "DM bob again", "Enter")
    bob.wait("said", text="again")


def prompt(tmux: Tmux, bob: Person) -> None:
    """The prompt names the recipient of the next line, and Ctrl-C discards only a draft."""
    for line, shown in (
        ("GROUP CREATE bob bob", "you add bob (group bob)"),
        ("GROUP bob", "\ngroup bob>\n"),
        ("DM bob", "\nbob>\n"),
    ):
        tmux("send-keys", line, "Enter")
        tmux.expect(shown)
    tmux("send-keys", "a draft", "C-c")
    tmux.expect("a draft\nbob>\n")
    tmux("send-keys", "DM nobody", "Enter")
    tmux.expect("LIST shows who is\n>\n")
    tmux("send-keys", "C-c")
    bob.wait("gone", who="alice")
    assert not bob.has("a draft")


if __name__ == "__main__":
    if not shutil.which("tmux") or subprocess.run("ip link set lo up".split()).returncode:
        print("needs tmux and ip")
        sys.exit(77)
    with tempfile.TemporaryDirectory() as folder:
        home = Path(folder)
        (home / "peerglass").symlink_to(Path(PROGRAM).resolve())
        tmux, bob = Tmux(home), Person("bob", home)
        tmux("new", "-d", "-x", "50", "-y", "30", "-c", folder, "HISTFILE= bash --norc")
        try:
            chat = "./peerglass chat --name alice --data-dir alice"
            tmux("send-keys", f"NO_COLOR=1 {chat}", "Enter")
            bob.wait("here", who="alice")
            for case in (resize, busy, suspend, bad_key, prompt):
                case(tmux, bob)
        finally:
            tmux("kill-server")
            for person in everybody:
                person.kill()
