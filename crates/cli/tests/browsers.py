"""browsers.py PROGRAM CASE: `share --web` and `collect`, with many devices and as tmux shows them.

Runs as root of a network namespace without a way out. Each loopback address is a device. Exits 77
without tmux, curl or ip.
"""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import zipfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

PROGRAM = sys.argv[1]
ALONE = ["--network=private", "--listen=/ip4/127.0.0.1/tcp/0"]
LINK = r"http://127\.0\.0\.1:\d+/[a-z2-7]{26}"
TMUX = ["tmux", "-u", "-S", "tmux", "-f", "/dev/null"]


def until(is_so: Callable[[], object], describe: Callable[[], str] = str) -> None:
    end = time.monotonic() + 60
    while not is_so():
        assert time.monotonic() < end, describe()
        time.sleep(0.05)


@contextmanager
def terminal(*arguments: str) -> Iterator[None]:
    """Runs the program at 80 by 24, in a window that stays when it ends."""
    command = ["sh", "-c", 'trap : INT; "$@"; echo "exit $?"; read _', "-", PROGRAM, *arguments]
    subprocess.run([*TMUX, "new", "-d", "-x", "80", "-y", "24", *command], check=True)
    try:
        yield
    finally:
        subprocess.run([*TMUX, "kill-server"])


def screen() -> str:
    return subprocess.check_output([*TMUX, "capture-pane", "-p"], encoding="utf-8")


def expect(*patterns: str) -> str:
    """Returns the screen, once it has all patterns."""
    shown = [""]

    def has_all() -> bool:
        shown[0] = screen()
        return all(re.search(pattern, shown[0]) for pattern in patterns)

    until(has_all, lambda: f"not all of {patterns} in:\n{shown[0]}")
    return shown[0]


def found(pattern: str) -> str:
    return re.findall(pattern, expect(pattern))[0]


def picture(shown: str) -> str:
    """Returns a pattern for the whole QR code on a screen."""
    rows = [row for row in shown.splitlines() if re.match(" +[█▀▄]", row)]
    assert len(rows) >= 15, shown
    return re.escape("\n".join(rows))


def curl(device: int, *arguments: str) -> int:
    """Returns the status of the response."""
    flags = ["-s", "--noproxy", "*", "-w", "%{http_code}", "-o", "answer"]
    command = ["curl", *flags, "--interface", f"127.0.0.{device}", *arguments]
    return int(subprocess.run(command, capture_output=True).stdout)


def stalled(device: int, link: str, request: str) -> socket.socket:
    """Sends `request`, with the path of `link` in place of `{}`, and reads nothing."""
    parts = urlsplit(link)
    phone = socket.create_connection((parts.hostname, parts.port), 60, (f"127.0.0.{device}", 0))
    phone.sendall(request.format(parts.path).encode())
    return phone


def half_upload(link: str, size: int) -> socket.socket:
    head = f"Content-Type: multipart/form-data; boundary=b\r\nContent-Length: {size}\r\n\r\n"
    part = '--b\r\nContent-Disposition: form-data; name="file"; filename="half"\r\n\r\nbegun'
    return stalled(200, link, "POST {} HTTP/1.1\r\n" + head + part)


@contextmanager
def started(*arguments: str) -> Iterator[tuple["subprocess.Popen[bytes]", Any]]:
    """Runs the program with --json, and gives its first result."""
    with subprocess.Popen([PROGRAM, "--json", *arguments], stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout
            yield process, json.loads(process.stdout.readline())
        finally:
            process.kill()


def projector() -> None:
    Path("slides.pdf").write_bytes(os.urandom(1000))
    with terminal("share", "--web", "--people=100", *ALONE, "slides.pdf"), ExitStack() as phones:
        code, link = found(r"get \d+-\w+-\w+"), found(LINK)
        invitation = [code, link, picture(expect("serving", "0 of 100 done"))]
        for device in range(2, 14):
            phones.enter_context(stalled(device, link, "GET {}/slides.pdf HTTP/1.0\r\n\r\n"))
        expect(*invitation, "0 of 100 done, 12 fetching", r"127.0.0.\d+ \[")
        for device in range(14, 102):
            assert curl(device, f"{link}/slides.pdf") == 200
        expect(*invitation, "88 of 100 done, 12 fetching")
        phones.close()
        expect(*invitation, "88 of 100 done, 12 incomplete")
        for device in range(2, 14):
            assert curl(device, f"{link}/slides.pdf") == 200
        expect(*invitation, "100 of 100 done\n")
        subprocess.run([*TMUX, "send-keys", "C-c"], check=True)
        assert "█" not in expect("100 of 100 done\n", "exit 0")


def collect_screen() -> None:
    Path("image.jpg").write_bytes(os.urandom(1024))
    with terminal("collect", "--address=127.0.0.1", "in"):
        link = found(LINK)
        invitation = [link, picture(expect("Ctrl-C", "4.00 GiB", "0 files"))]
        with half_upload(link, 1000):
            for device in range(2, 32):
                assert curl(device, "-F", "file=@image.jpg", link) == 200
            count = "30 files from 30 devices, 30.00 KiB"
            expect(*invitation, r"127.0.0.31: image \(30\).jpg", f"{count}; 1 upload running")
            subprocess.run([*TMUX, "send-keys", "C-c"], check=True)
            assert "█" not in expect(f"{count}\n", "exit 0")
    assert len(os.listdir("in")) == 30


def collect_disk() -> None:
    Path("in").mkdir()
    if subprocess.run("mount -t tmpfs -o size=4m none in".split()).returncode:
        print("needs the right to mount a small disk")
        sys.exit(77)
    for mib in [1, 3, 5]:
        Path(str(mib)).write_bytes(os.urandom(mib << 20))
    without_length = ["-H", "Transfer-Encoding: chunked"]
    try:
        with started("collect", "--min-free=2M", "in") as (process, inbox):
            assert (inbox["max_size"], inbox["max_files"]) == (4 << 30, 10_000)
            link = inbox["link"]
            assert curl(2, "-F", "file=@3", link) == 507
            assert curl(2, *without_length, "-F", "file=@3", link) == 507
            assert curl(2, "-F", "file=@1", link) == 200
            assert process.stdout
            assert json.loads(process.stdout.readline())["upload"]["name"] == "1"
            with half_upload(link, 1000):
                until(lambda: len(os.listdir("in")) == 2)
                process.kill()
                process.wait()
        assert not Path("in/half").exists()
        with started("collect", "--min-free=0", "in") as (process, inbox):
            assert os.listdir("in") == ["1"]
            assert curl(2, *without_length, "-F", "file=@5", inbox["link"]) == 507
            shutil.move("in/1", "moved")
            assert curl(2, "-F", "file=@3", inbox["link"]) == 200
        assert os.listdir("in") == ["3"] and Path("in/3").read_bytes() == Path("3").read_bytes()
    finally:
        subprocess.run(["umount", "-l", "in"])


def zip_times() -> None:
    os.environ["TZ"] = "PST8PDT,M3.2.0,M11.1.0"
    time.tzset()
    times = {"winter": 1_767_246_780, "summer": 1_782_900_000, "epoch": 0}
    Path("week").mkdir()
    for name, seconds in times.items():
        Path("week", name).write_text(name)
        os.utime(f"week/{name}", (seconds, seconds))
    with started("share", "--web", "--once", "--times", *ALONE, "week") as (process, share):
        assert curl(2, share["link"] + "?zip") == 200
        assert process.stdout and any(b'"downloaded"' in line for line in process.stdout)
        process.send_signal(signal.SIGINT)
        assert process.wait() == 0
    archive = zipfile.ZipFile("answer")
    for name in ["winter", "summer"]:
        member = archive.getinfo(f"week/{name}")
        assert member.date_time == time.localtime(times[name])[:6], member
        assert member.extra == b"UT\5\0\1" + times[name].to_bytes(4, "little")
    assert archive.getinfo("week/epoch").date_time[0] == 1980


if __name__ == "__main__":
    if not all(map(shutil.which, ["tmux", "curl", "ip"])):
        print("needs tmux, curl and ip")
        sys.exit(77)
    if "OWN_MOUNTS" not in os.environ:
        again = ["unshare", "--mount", sys.executable, *sys.argv]
        os.execvpe(again[0], again, os.environ | {"OWN_MOUNTS": "1"})
    subprocess.run("ip link set lo up".split(), check=True)
    with tempfile.TemporaryDirectory() as home:
        os.chdir(home)
        os.environ.pop("PEERGLASS_DATA_DIR", None)
        os.environ.update(HOME=home, XDG_DATA_HOME=home)
        globals()[sys.argv[2]]()
