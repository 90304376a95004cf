"""Drives headless Chromium through the DevTools protocol on a pipe, so no port is opened."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

CHROMIUM = shutil.which("chromium")

FLAGS = [
    "--headless",
    "--remote-debugging-pipe",
    # The sandbox cannot start as root or in most containers, and the pages are our own.
    "--no-sandbox",
    "--no-first-run",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    # Keeps sandboxed frames in the page's process, where its session sees their errors.
    "--disable-features=IsolateSandboxedIframes",
]

FRAME = "new Promise((done) => requestAnimationFrame(() => setTimeout(done)))"


class Browser:
    """One tab. `requests` and `errors` collect what happened since the page was opened."""

    def __init__(self, profile: Path, *, loopback: bool = False) -> None:
        """No host is reachable, except with `loopback` a test's own server on 127.0.0.1."""
        hosts = f"--host-resolver-rules=MAP * ~NOTFOUND{', EXCLUDE 127.0.0.1' if loopback else ''}"
        # Chromium reads commands from descriptor 3 and answers on 4.
        self._process = subprocess.Popen(
            [
                *["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null', "sh"],
                *[str(CHROMIUM), *FLAGS, hosts, f"--user-data-dir={profile}"],
            ],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        self._unread = b""
        self._calls = 0
        self._session: dict[str, str] = {}
        self._is_loaded = False
        self._download = ""
        self.requests: list[str] = []
        self.errors: list[Any] = []
        target = self.call("Target.createTarget", url="about:blank")
        self._session = self.call("Target.attachToTarget", **target, flatten=True)
        for domain in ["Page", "Runtime", "Network", "Log"]:
            self.call(f"{domain}.enable")

    def close(self) -> None:
        """Closes the pipe, which ends the browser."""
        self._process.communicate()

    def open(
        self, page: Path | str, fragment: str = "", size: tuple[int, int] = (1200, 900)
    ) -> None:
        """Loads a file or an address, and waits until it has been drawn."""
        self.load(page, fragment, size)
        # The panels decide on the room for the pictures, and those on the legend.
        self.run(f"{FRAME}.then(() => {FRAME})")

    def load(
        self, page: Path | str, fragment: str = "", size: tuple[int, int] = (1200, 900)
    ) -> None:
        """Loads a file or an address, without waiting for its scripts."""
        metrics = {"width": size[0], "height": size[1], "deviceScaleFactor": 1, "mobile": False}
        self.call("Emulation.setDeviceMetricsOverride", **metrics)
        # A change of the fragment alone would not load the page again.
        self._navigate("about:blank")
        self.requests, self.errors = [], []
        self._navigate((page if isinstance(page, str) else page.as_uri()) + fragment)

    def run(self, script: str) -> Any:
        """Evaluates `script`, waits for the next frame, and returns the script's value."""
        value = self.evaluate(script)
        self.evaluate(FRAME)
        return value

    def press(self, key: str) -> None:
        # With `text`, the key also has its default effect, such as pressing the focused button.
        text = {"Enter": "\r"}.get(key, key if len(key) == 1 else "")
        self.call("Input.dispatchKeyEvent", type="keyDown", key=key, text=text)
        self.call("Input.dispatchKeyEvent", type="keyUp", key=key)
        self.evaluate(FRAME)

    def click(self, x: float, y: float) -> None:
        for kind in ["mousePressed", "mouseReleased"]:
            self.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)
        self.evaluate(FRAME)

    def download(self, folder: Path, start: Callable[[], object]) -> Path:
        """Calls `start`, and returns the file that the page then saves into an empty `folder`."""
        self.call("Page.setDownloadBehavior", behavior="allow", downloadPath=str(folder))
        self._download = "inProgress"
        start()
        while self._download == "inProgress":
            self._receive()
        (file,) = folder.iterdir()
        return file

    def call(self, method: str, **params: Any) -> Any:
        """Sends one command of the protocol and returns its result."""
        assert self._process.stdin
        self._calls += 1
        command = {"id": self._calls, "method": method, "params": params, **self._session}
        self._process.stdin.write(json.dumps(command).encode() + b"\0")
        self._process.stdin.flush()
        while (message := self._receive()).get("id") != self._calls:
            pass
        assert "error" not in message, f"{method}: {message['error']}"
        return message["result"]

    def evaluate(self, script: str) -> Any:
        """Returns the value of `script` at once. It also works where the page may run none."""
        reply = self.call(
            "Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True
        )
        assert "exceptionDetails" not in reply, reply["exceptionDetails"]
        return reply["result"].get("value")

    def _navigate(self, url: str) -> None:
        self._is_loaded = False
        self.call("Page.navigate", url=url)
        while not self._is_loaded:
            self._receive()

    def _receive(self) -> Any:
        assert self._process.stdout
        while b"\0" not in self._unread:
            chunk = os.read(self._process.stdout.fileno(), 1 << 20)
            assert chunk, "Chromium has ended"
            self._unread += chunk
        text, self._unread = self._unread.split(b"\0", 1)
        message = json.loads(text)
        match message.get("method"):
            case "Page.loadEventFired":
                self._is_loaded = True
            case "Page.downloadProgress":
                self._download = message["params"]["state"]
            case "Network.requestWillBeSent":
                self.requests.append(message["params"]["request"]["url"])
            case "Runtime.exceptionThrown" | "Runtime.consoleAPICalled" | "Log.entryAdded":
                self.errors.append(message["params"])
        return message
