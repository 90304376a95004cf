"""The decisions of `pg.Swarm`, to edit. A subclass can override its handlers too."""

import peerglass as pg
from peerglass.course import Demo, Module
from peerglass.swarm import File


class MySwarm(pg.Swarm):
    def next_block(self, offered: list[int], file: File, cx: pg.Context) -> int:
        """Returns which block to request: here the one that the fewest neighbours have."""
        return min(offered, key=file.copies)

    def whom_to_serve(self, waiting: list[pg.Peer], file: File, cx: pg.Context) -> pg.Peer | None:
        """Returns who gets a free upload slot, if anyone. The first has waited longest."""
        return waiting[0]


def download(peers: int = 8) -> pg.Scenario:
    return pg.Scenario(
        MySwarm,
        title="A file spreads in your swarm",
        peers=peers,
        duration="60 s",
        join={"within": "1 s"},
        network={"up": "8 Mbit/s"},
        content=[
            {
                "name": "film",
                "size": "12 MiB",
                "publishers": 1,
                "publish_at": "2 s",
                "fetchers": peers - 1,
                "fetch_at": "4 s",
                "swarm": True,
            }
        ],
    )


def all_complete(run: pg.Run) -> None:
    """Every receiver gets the whole file."""
    whole, receivers = run.summary["contents"][0]["whole"], len(run.states) - 1
    assert whole == receivers, f"only {whole} of {receivers} receivers get the whole file"


def cost(run: pg.Run) -> str:
    seconds = run.summary["contents"][0]["seconds"]["mean"]
    return f"On average, a download takes {seconds:.1f} s."


def grid(run: pg.Run) -> pg.Replay:
    """Opens during the downloads."""
    replay = run.replay()
    return replay.presented(picture="blocks", opening=min(14, replay.end))


MODULE = Module(
    38,
    "swarm",
    title="Your own swarm",
    paper="Cohen 2003",
    lesson="""
One seeder has a file, and the receivers pass its blocks on to each other. Predict the effect of
each change, press **Run**, and click the verdict for the time that the downloads take.

Make `next_block` return `min(offered)`, as a video player might. What do the receivers have to
offer each other?

Make `whom_to_serve` return `None` unless `file.received[waiting[0]]` is positive, so that a peer
serves only those who have served it. Who gets the first block?
""",
    demos=[Demo(download, after=[all_complete], finding=cost, view=grid)],
    views_draw=False,
    bugs=[],
)
