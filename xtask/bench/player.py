"""player.py [PAGE]: what a frame of the player costs in headless Chromium, without a GPU.

PAGE is a file from `peerglass inspect RUN --as html`. The default is a rumour among 1,000 peers
that draw edges and a plot. The figures are CPU time of the page's main thread (script, layout and
painting). Other load on the machine raises them, since the page plays on between two readings.
"""

import random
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
SHADOW = "document.querySelector('body > div').shadowRoot"


def rumour(page: Path) -> Path:
    # A saved page can be measured without the package.
    import peerglass as pg

    class Rumour(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.parent = None
            self.neighbours = random.Random(int(cx.me)).sample(range(1000), 4)
            if cx.me == 0:
                cx.send(cx.me, "rumour")

        def on_message(self, sender: pg.Peer, message: str, cx: pg.Context) -> None:
            if self.parent is None:
                self.parent = sender
                for peer in self.neighbours:
                    cx.send(pg.Peer(peer), message)

        @pg.shows
        def show(self, show: pg.Show) -> None:
            parents = [] if self.parent is None else [self.parent]
            show.role("role", "informed" if parents else "waiting")
            show.edges("parent", parents)
            show.edges("neighbour", self.neighbours, dashed=True)
            show.plot("peers", "informed", len(parents))

    network = {"latency": {"kind": "uniform", "min": "20 ms", "max": "200 ms"}}
    run = pg.Scenario(Rumour, peers=1000, duration="2 s", network=network).simulate()
    return run.replay().presented(opening=0, picture="network").save(page)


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


def main(page: Path | None) -> None:
    with tempfile.TemporaryDirectory() as profile:
        browser = Browser(Path(profile))
        browser.call("Performance.enable")
        browser.open(page or rumour(Path(profile, "rumour.html")), size=(1920, 1080))
        load = cpu_ms(browser)
        peers, messages, busy = browser.run(FACTS)
        print(f"{peers:,} peers, {messages:,} messages: loads in {load:.0f} ms")
        browser.press("-")
        start = browser.run("player.frame().time")
        browser.press("End")
        step = (browser.run("player.frame().time") - start) / (STRETCHES + 2)
        measure(browser, "as it opens", [start + i * step for i in range(STRETCHES)])
        browser.press("a")
        for _ in range(browser.run(f"{SHADOW}.querySelectorAll('.tabs :not([hidden])').length")):
            picture = browser.run(f"{SHADOW}.querySelector('.stage').dataset.picture")
            measure(browser, f"all traffic, {picture}", busy)
            browser.press("v")
        assert not browser.errors, browser.errors
        browser.close()


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve() if sys.argv[1:] else None)
