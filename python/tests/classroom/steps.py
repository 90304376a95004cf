"""Draws and shrinks lists of steps.

A step names a method of `Classroom` under "do", beside its arguments. Every argument has a default,
and a step that is impossible does nothing, so any part of a list is a valid list.
"""

import random
from collections.abc import Callable
from typing import Any, TypeAlias

Step: TypeAlias = dict[str, Any]

ANNA, BEN = PUBLISHERS = "anna", "ben"
CARL, DORA = RECEIVERS = "carl", "dora"
# Every user has both folders. They compete for one published name.
MATHS, PHYSICS = FOLDERS = "maths/slides", "physics/slides"
FIRST_FILES = "main.py", "unit/main.py", "week1.pdf", "exam.pdf", "video"
# As a file, "unit" is in the way of the other side's folder.
LATER_FILES = "notes", "week9.pdf", "unit", ".git/HEAD", ".git/index"
FILES = FIRST_FILES + LATER_FILES
PATTERNS = ["*.pdf"], ["*.pdf", "!week*.pdf"], ["week9.pdf"], ["week1.pdf"], ["/unit/"], ["!*"]


def draw(seed: int, count: int) -> list[Step]:
    """Returns at least `count` steps."""
    script = Script(random.Random(seed))
    rng = script.rng
    episodes = [script.revise, script.work, script.get, script.keep] * 2
    episodes += [script.exclude, script.lend, script.disturb, script.disturb, script.withdraw]
    # Uneven weights let a run repeat a few operations, which most faults need (swarm testing).
    weights = [rng.expovariate(1) for _ in episodes]
    script.share()
    if script.chance(0.4):
        script.add("keep", **script.source, **script.target)
        script.calm()
    while len(script.steps) < count:
        script.shift()
        rng.choices(episodes, weights)[0]()
        if script.chance(0.15):
            script.calm()
    for step in script.steps:
        if step["do"] == "get":
            step |= script.some(moved=(0.3, True))
    return script.steps


class Script:
    """Appends short episodes, most of them about the same folder and copy as the one before."""

    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.steps: list[Step] = []
        self.source = {"sender": ANNA, "folder": rng.choice(FOLDERS)}
        self.target = {"receiver": CARL, "copy": rng.choice(FOLDERS)}
        self.usual_patterns = rng.choice([[], PATTERNS[1]])

    def shift(self) -> None:
        choice = self.rng.choice
        if self.chance(0.15):
            self.source = {"sender": choice(PUBLISHERS), "folder": choice(FOLDERS)}
            self.share()
        if self.chance(0.15):
            self.target = {"receiver": choice(RECEIVERS), "copy": choice(FOLDERS)}

    def share(self, exclude: list[str] | None = None) -> None:
        options = self.some(publish=(0.1, False), hidden=(0.1, False), times=(0.1, True))
        if exclude := exclude or (self.usual_patterns if self.chance(0.7) else None):
            options["exclude"] = exclude
        self.add("share", **self.source, **options)

    def exclude(self) -> None:
        patterns = self.rng.choice(PATTERNS)
        file = patterns[0] if patterns[0] in FILES else self.rng.choice(FILES)
        self.add("write", **place(self.source), file=file)
        self.share(patterns)

    def revise(self) -> None:
        self.edit(self.source)
        if self.chance(0.85):
            self.share()

    def work(self) -> None:
        self.edit(self.target)

    def edit(self, side: Step) -> None:
        for _ in range(self.rng.randint(1, 2)):
            [do] = self.rng.choices(["write", "delete", "rename", "empty"], [14, 3, 3, 0.5])
            file = self.rng.choice(FILES if do == "write" else FIRST_FILES)
            to = self.rng.choice(LATER_FILES)
            arguments = {"rename": {"file": file, "to": to}, "empty": {}}.get(do, {"file": file})
            self.add(do, **place(side), **arguments)

    def lend(self) -> None:
        file = self.rng.choice(FILES)
        self.add("lend", **self.source, **self.target, file=file)
        self.share()
        self.get()
        self.add(self.rng.choice(["write", "delete"]), **place(self.source), file=file)
        self.share()

    def get(self) -> None:
        delay = self.rng.randrange(150)
        options = self.some(file=(0.15, self.rng.choice(FIRST_FILES)), kill_ms=(0.15, delay))
        self.download("get", options | self.some(undo=(0.35, True)))

    def keep(self) -> None:
        self.download("keep", self.some(ticket=(0.3, True)))
        if self.chance(0.4):
            self.calm()
        elif self.chance(0.3):
            self.add("undo_next_version", **self.target)

    def download(self, do: str, options: Step) -> None:
        [mode] = self.rng.choices([{}, {"update": True}, {"overwrite": True}], [1, 4, 2])
        options |= self.some(age=(0.2, self.rng.randint(1, 2)), only=(0.1, "*.py"))
        self.add(do, **self.source, **self.target, **mode, **options)

    def disturb(self) -> None:
        either = place(self.rng.choice([self.source, self.target]))
        match self.rng.choice(["stop", "kill", "throttle", "fill", "unplug"]):
            case "stop" | "kill" as do:
                self.add(do, user=either["user"])
            case "throttle":
                self.add("throttle", user=self.source["sender"])
            case "fill":
                self.add("fill", **place(self.target), free_kib=self.rng.choice([0, 8, 1100]))
            case "unplug":
                self.add("unplug", **either)
        for episode in self.revise, self.rng.choice([self.get, self.keep]), self.work:
            if self.chance(0.7):
                episode()
        if self.chance(0.7):
            self.calm()

    def withdraw(self) -> None:
        if self.chance(0.4):
            self.add("unshare", **place(self.rng.choice([self.source, self.target])))
        else:
            for _ in range(self.rng.randint(1, 2)):
                self.add("undo", **self.target)

    def calm(self) -> None:
        self.add("calm", **self.some(restart=(0.15, False)))

    def add(self, do: str, **arguments: Any) -> None:
        self.steps.append({"do": do, **arguments})
        if do == "keep" and self.chance(0.5):
            self.add("wait", ms=self.rng.choice([20, 100, 500]))

    def some(self, **options: tuple[float, Any]) -> Step:
        """Returns each option's value with its probability."""
        return {name: value for name, (odds, value) in options.items() if self.chance(odds)}

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability


def place(side: Step) -> Step:
    """Turns a source or a target into the arguments of a step that either side can take."""
    return dict(zip(["user", "folder"], side.values(), strict=True))


def shrink(steps: list[Step], fails: Callable[[list[Step]], bool]) -> list[Step]:
    """Removes ever shorter runs of steps, and then arguments, as long as the list `fails`."""
    size = len(steps)
    while size > 1:
        size = (min(size, len(steps)) + 1) // 2 or 1
        for end in range(len(steps), 0, -size):
            if fails(shorter := steps[: max(end - size, 0)] + steps[end:]):
                steps = shorter
    for name in sorted({name for step in steps for name in step} - {"do"}):
        if fails(plainer := [{key: it[key] for key in it if key != name} for it in steps]):
            steps = plainer
    return steps
