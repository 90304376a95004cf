"""player.py PAGE: what a frame of the player costs in headless Chromium, without a GPU.

PAGE is a file from `peerglass inspect RUN --as html`. The figures are CPU time of the page's main
thread (script, layout and painting), so other load on the machine changes them little.
"""

import statistics
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[2] / "python/tests"))
from browser import Browser

FRAMES = 100
SIZES = """(() => {
    const { tables } = JSON.parse(document.getElementById("replay").textContent);
    return [tables.peers.rows.length, tables.messages.rows.length];
})()"""
# Spaced by messages rather than by time, so that busy stretches get their share of the frames.
BUSY_TIMES = f"""(() => {{
    const {{ rows }} = JSON.parse(document.getElementById("replay").textContent).tables.messages;
    const row = (_, i) => rows[Math.floor((i + 0.5) * rows.length / {FRAMES})];
    return Array.from({{ length: {FRAMES} }}, row).map(([, start]) => start);
}})()"""


def cpu_ms(browser: Browser) -> float:
    metrics = browser.call("Performance.getMetrics")["metrics"]
    return 1000 * next(metric["value"] for metric in metrics if metric["name"] == "ThreadTime")


def measure(browser: Browser, what: str, times: list[float]) -> None:
    costs = []
    for time in times:
        before = cpu_ms(browser)
        browser.run(f"player.seek({time})")
        costs.append(cpu_ms(browser) - before)
    high = statistics.quantiles(costs, n=20)[-1]
    print(f"{what}: median {statistics.median(costs):.1f} ms, 95th percentile {high:.1f} ms")


def main(page: Path) -> None:
    with tempfile.TemporaryDirectory() as profile:
        browser = Browser(Path(profile))
        browser.call("Performance.enable")
        browser.open(page)
        load = cpu_ms(browser)
        peers, messages = browser.run(SIZES)
        print(f"{peers:,} peers, {messages:,} messages: loads in {load:.0f} ms")
        busy = browser.run(BUSY_TIMES)
        start = browser.run("player.frame().time")
        browser.press("End")
        length = browser.run("player.frame().time") - start
        measure(browser, "as it opens", [start + length * i / FRAMES for i in range(FRAMES)])
        browser.press("a")
        measure(browser, "all traffic", busy)
        assert not browser.errors, browser.errors
        browser.close()


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
