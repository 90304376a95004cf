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

STRETCHES, FRAMES = 10, 20

# The stretches are spaced by messages rather than by time, so that busy times get their share.
FACTS = f"""(() => {{
    const {{ peers, messages }} = JSON.parse(document.getElementById("replay").textContent).tables;
    const start = (_, i) => messages.rows[Math.floor(i * messages.rows.length / {STRETCHES})][1];
    return [peers.rows.length, messages.rows.length, Array.from({{ length: {STRETCHES} }}, start)];
}})()"""
PLAY = f"""(async () => {{
    for (let i = 0; i < {FRAMES}; i++) await new Promise(requestAnimationFrame);
}})()"""


def cpu_ms(browser: Browser) -> float:
    metrics = browser.call("Performance.getMetrics")["metrics"]
    return 1000 * next(metric["value"] for metric in metrics if metric["name"] == "ThreadTime")


def measure(browser: Browser, what: str, times: list[float]) -> None:
    """Plays a stretch from each of `times`, slowly enough not to reach the end."""
    costs = []
    browser.run(f"player.seek({times[0]})")
    browser.press(" ")
    for time in times:
        browser.run(f"player.seek({time})")
        before = cpu_ms(browser)
        browser.call("Runtime.evaluate", expression=PLAY, awaitPromise=True)
        costs.append((cpu_ms(browser) - before) / FRAMES)
    browser.press(" ")
    print(f"{what}: {statistics.median(costs):.1f} ms a frame, worst stretch {max(costs):.1f} ms")


def main(page: Path) -> None:
    with tempfile.TemporaryDirectory() as profile:
        browser = Browser(Path(profile))
        browser.call("Performance.enable")
        browser.open(page)
        load = cpu_ms(browser)
        peers, messages, busy = browser.run(FACTS)
        print(f"{peers:,} peers, {messages:,} messages: loads in {load:.0f} ms")
        browser.press("-")
        start = browser.run("player.frame().time")
        browser.press("End")
        step = (browser.run("player.frame().time") - start) / (STRETCHES + 2)
        measure(browser, "as it opens", [start + i * step for i in range(STRETCHES)])
        browser.press("a")
        measure(browser, "all traffic", busy)
        assert not browser.errors, browser.errors
        browser.close()


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
