"""playground.py: the download and the start of pages, and Pyodide's speed beside native speed.

Run `cargo xtask site` first, and this with a Python that has an optimised build of the package.
"""

import argparse
import json
import statistics
import sys
import time
import zlib
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[2] / "beds/platforms"))
sys.path.insert(0, str(Path(__file__).parents[1] / "release"))
from tab import tab_on
from tools import run
from website import SITE


def first_result(page: str) -> tuple[int, float]:
    """Returns the compressed bytes and the seconds of a visit with an empty cache."""
    with tab_on(SITE) as tab:
        began = time.perf_counter()
        if tab.visit(f"{page}.html") == "ready":
            tab.use("Run tests")
        seconds = time.perf_counter() - began
        return sum(len(zlib.compress(file.read_bytes())) for file in tab.served), seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--visits", type=int, default=3, help="of each page")
    options = parser.parse_args()
    for page in ("mutex", "raft", "dht", "assignment-mutex"):
        visits = [first_result(page) for _ in range(options.visits)]
        size, seconds = map(statistics.median, zip(*visits, strict=True))
        print(f"{page:28} {size / 1e6:5.1f} MB compressed, first result after {seconds:.1f} s")
    script = Path(__file__).resolve().with_name("playground_speed.py")
    native = json.loads(run(sys.executable, script))
    with tab_on(SITE) as tab:
        tab.visit("mutex.html")
        tab.paste(tab.original() + script.read_text("utf-8"))
        tab.use("Run")
        printed = tab.text(".report pre").partition("\n")[0]
    for name, seconds in json.loads(printed).items():
        print(f"{name:28} {seconds:5.3f} s, {seconds / native[name]:.1f} times the native time")


if __name__ == "__main__":
    main()
