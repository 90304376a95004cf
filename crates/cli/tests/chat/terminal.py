"""A program in a pseudo-terminal."""

import os
import pty
import select
import subprocess
import sys
import termios
from pathlib import Path
from typing import Self

LIMIT = 30.0


class Terminal:
    """Types into a program whose home and working directory is `home`, and reads its screen."""

    def __init__(self, command: list[str], home: Path) -> None:
        self.master, slave = pty.openpty()
        termios.tcsetwinsize(slave, (24, 200))
        self.process = subprocess.Popen(
            command,
            stdin=slave,
            stdout=slave,
            stderr=slave,
            cwd=home,
            env={**os.environ, "HOME": str(home), "TERM": "xterm"},
            start_new_session=True,
        )
        os.close(slave)
        self.unread = b""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self.master)

    def expect(self, text: str) -> str:
        """Returns the output since the last call, up to the end of `text`."""
        while text.encode() not in self.unread:
            if not select.select([self.master], [], [], LIMIT)[0]:
                sys.exit(f"the terminal does not show {text!r}, but {self.unread!r}")
            self.unread += os.read(self.master, 4096)
        before, found, self.unread = self.unread.partition(text.encode())
        return (before + found).decode()

    def type(self, keys: str, after: str) -> None:
        """Types `keys` once the prompt `after` is shown."""
        self.expect(after)
        os.write(self.master, keys.encode())
