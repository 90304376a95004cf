"""Hosts in network namespaces whose only link is link.c. Needs Linux, root, `ip` and `cc`."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

LIMIT_SECONDS = 180


class Shape(NamedTuple):
    """The arguments of link.c."""

    rtt_ms: float
    loss: float
    # The uplink and the downlink of each host.
    mbit: Sequence[tuple[float, float]]
    min_queue_ms: float = 0


class Host(NamedTuple):
    """A network namespace, and the directory that is its home."""

    name: str
    home: Path

    def command(self, *words: str) -> list[str]:
        variables = [f"HOME={self.home}", f"XDG_DATA_HOME={self.home}", "CROC_SECRET=bench-code"]
        variables.append(f"XDG_CONFIG_HOME={self.home}")
        return ["ip", "netns", "exec", self.name, "env", "-C", str(self.home), *variables, *words]

    def run(self, *words: str) -> str:
        command = self.command(*words)
        ended = subprocess.run(command, input=b"", capture_output=True, timeout=LIMIT_SECONDS)
        if ended.returncode:
            sys.exit(f"`{' '.join(words)}` failed: {ended.stderr.decode(errors='replace')}")
        return ended.stdout.decode(errors="replace")

    @contextmanager
    def running(self, *words: str) -> Iterator["subprocess.Popen[str]"]:
        pipe, command = subprocess.PIPE, self.command(*words)
        with subprocess.Popen(
            command, text=True, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT
        ) as process:
            try:
                yield process
            finally:
                process.kill()


class Star(NamedTuple):
    """Hosts, and the running emulator between them."""

    hosts: list[Host]
    emulator: "subprocess.Popen[str]"

    def cut(self, host: int) -> None:
        print("cut", host, file=self.emulator.stdin, flush=True)

    def heal(self, host: int) -> None:
        print("heal", host, file=self.emulator.stdin, flush=True)

    def bytes_sent(self) -> int:
        """The size of all IP packets that the hosts have sent so far."""
        print("bytes", file=self.emulator.stdin, flush=True)
        return int(line_with("\n", self.emulator))


@contextmanager
def compiled_emulator() -> Iterator[Path]:
    if sys.platform != "linux" or os.geteuid() != 0:
        sys.exit("this benchmark makes network namespaces: run it on Linux, as root")
    with tempfile.TemporaryDirectory() as folder:
        emulator, source = Path(folder, "link"), Path(__file__).with_name("link.c")
        subprocess.run(["cc", "-O2", "-o", emulator, source], check=True)
        yield emulator


@contextmanager
def star(shape: Shape, emulator: Path) -> Iterator[Star]:
    """Creates the hosts of `shape`, with empty homes. Several stars can exist at once."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        hosts = [Host(f"{folder.name}-{i}", folder / str(i)) for i in range(len(shape.mbit))]
        for host in hosts:
            host.home.mkdir()
            subprocess.run(["ip", "netns", "add", host.name], check=True)
            stack.callback(subprocess.run, ["ip", "netns", "delete", host.name])
        links = [word for i, rates in enumerate(shape.mbit) for word in (f"tun{i}", *rates)]
        words = [emulator, shape.rtt_ms / 2, shape.loss, shape.min_queue_ms, *links]
        process = stack.enter_context(hosts[0].running(*map(str, words)))
        line_with("ready", process)
        for i, host in enumerate(hosts):
            hosts[0].run("ip", "link", "set", "dev", f"tun{i}", "netns", host.name)
            host.run("ip", "address", "add", f"{address(i)}/24", "dev", f"tun{i}")
            host.run("ip", "link", "set", "dev", f"tun{i}", "up", "txqueuelen", "10000")
            host.run("ip", "link", "set", "dev", "lo", "up")
        yield Star(hosts, process)


def address(host: int) -> str:
    return f"10.77.0.{host + 1}"


def line_with(text: str, process: "subprocess.Popen[str]") -> str:
    said = ""
    for line in process.stdout or []:
        if text in line:
            return line
        said += line
    sys.exit(f"{process.args} ended before it printed {text!r}: {said}")
