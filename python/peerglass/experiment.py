"""Experiments: run variants of a scenario with the same seeds, and compare the results."""

from __future__ import annotations

import itertools
import json
import math
import warnings
from collections.abc import Callable, Iterable, Mapping
from datetime import timedelta
from functools import cached_property
from pathlib import Path
from typing import Any, Self

from peerglass import _native, workers
from peerglass._global_rngs import GlobalRngs
from peerglass._guesses import explains_keywords
from peerglass._native import PeerglassError
from peerglass._records.measures import may_read_records
from peerglass._scenario.iterables import in_order
from peerglass._scenario.resolved import resolve
from peerglass.pictures import Chart, escape
from peerglass.progress import Progress, shown
from peerglass.run import Run
from peerglass.scenario import Scenario, _captured
from peerglass.table import Table
from peerglass.units import as_text

Measure = str | Callable[[Run], float | None]
Tell = Callable[[str, int, int], None]


class Experiment:
    """Variants of a scenario, each run with the same seeds (common random numbers).

    The first scenario is the baseline. `sweep` maps scenario keys to lists of values, and repeats
    the comparison for each combination. A measure (a metric) is a function from a `Run` to a
    number, or a formula over such measures and the summary (docs/reference/summary.md). A
    function returns `None` or NaN for a run that has no value. Seeds count up from `seed`; the
    scenarios' own seeds are ignored.

    >>> few = Scenario(peers=20, duration="20 s", lookup=[{"count": 9, "at": "15 s"}])
    >>> many = few.but(peers=40)
    >>> measures = {"hops": "lookups.hops.mean"}
    >>> found = Experiment({"few": few, "many": many}, measures=measures, runs=3).run()
    >>> found.variants, len(found.runs)
    (['few', 'many'], 6)
    """

    @explains_keywords
    def __init__(
        self,
        about: Scenario | Mapping[str, Scenario],
        *,
        measures: Mapping[str, Measure],
        sweep: Mapping[str, Iterable[Any]] | None = None,
        runs: int = 10,
        seed: int = 1,
        confidence: float = 0.95,
        title: str | None = None,
    ) -> None:
        scenarios = {"as it is": about} if isinstance(about, Scenario) else dict(about)
        if not scenarios:
            raise PeerglassError("the experiment has no scenario: pass at least one")
        self.title = title or next(iter(scenarios.values())).title
        self._measures = dict(measures)
        self._scenarios: list[Scenario] = []
        variants = []
        for setting in _combinations(sweep or {}):
            for name, scenario in scenarios.items():
                one = scenario.but(setting) if setting else scenario
                if resolve(one).native_invariants or resolve(one).has_builtin_invariants:
                    raise PeerglassError(
                        f"an experiment cannot check the `invariants` of `{name}`, whose protocol "
                        "is built in: call simulate() for each seed, or pass "
                        "but(invariants=[], builtin_laws=False)"
                    )
                self._scenarios.append(one)
                variants.append((name, [(key, _text(value)) for key, value in setting.items()]))
        self._made = (variants, runs, seed, confidence)
        self._file: Path | None = None
        self._runs: int | None = None

    @classmethod
    def from_file(
        cls,
        file: str | Path,
        *,
        measures: Mapping[str, Measure] | None = None,
        runs: int | None = None,
    ) -> Self:
        """Loads an experiment file, as `peerglass compare` does.

        `measures` are added to those of the file, and `runs` overrides its number of runs.
        """
        new = cls.__new__(cls)
        new._file, new._runs, new._measures = Path(file), runs, dict(measures or {})
        new.title = new._native.title
        new._scenarios = [
            Scenario.from_text(text, path) for _, _, text, path in new._native.variants()
        ]
        return new

    @cached_property
    def _native(self) -> _native.Experiment:
        measures = [
            (name, None if callable(measure) else measure)
            for name, measure in self._measures.items()
        ]
        if self._file is not None:
            return _native.Experiment.load(self._file, measures, self._runs)
        variants, runs, seed, confidence = self._made
        told = []
        for (name, setting), scenario in zip(variants, map(resolve, self._scenarios), strict=True):
            with scenario.naming_arguments():
                inputs = scenario.for_engine()
                _native.check_scenario(*inputs)
            told.append((name, setting, *inputs))
        return _native.Experiment(self.title, told, measures, runs, seed, confidence)

    def __getstate__(self) -> dict[str, Any]:
        # The native object cannot be pickled; the receiver rebuilds it on first use.
        return {name: value for name, value in vars(self).items() if name != "_native"}

    @property
    def _needs_python(self) -> bool:
        own = any(scenario.protocol for scenario in self._scenarios)
        return own or any(callable(measure) for measure in self._measures.values())

    def run(
        self,
        *,
        workers: Any = None,
        folder: str | Path | None = None,
        progress: Progress | bool | None = None,
    ) -> Comparison:
        """Executes all runs, and compares them.

        By default they run in this process on all cores, or on one core if a protocol or a measure
        is written in Python. `workers` distributes them in shards, like
        `peerglass compare --shard`. It is a number of processes, a Dask `distributed.Client`, the
        module `ray`, or an `Executor`.

        `folder` stores each run as it ends. An interrupted experiment resumes from there, unless it
        uses Python code, which may have changed since. `progress` is as in `Scenario.simulate`.
        """
        # It may simulate a few peers.
        with GlobalRngs([it.protocol for it in self._scenarios if it.protocol], 0):
            self._native.check()
        kept = None if folder is None else _native.Rows(Path(folder))
        done = [] if kept is None or self._needs_python else kept.read()
        with shown("comparing", progress) as tell_share:

            def tell(row: str, so_far: int, total: int) -> None:
                if kept is not None:
                    kept.add(row)
                if tell_share is not None:
                    tell_share(so_far / total)

            rows = (
                self._part("1/1", 0, done, tell)
                if workers is None
                else self._spread(workers, done, tell)
            )
        if (version := json.loads(rows[0])["engine"]) != _native.__version__:
            warnings.warn(
                f"these results are from the stored runs of version {version}: for runs of this "
                "version, name a new folder",
                stacklevel=2,
            )
        found = Comparison(self._native.judge(rows))
        if folder is not None:
            found.save(folder)
        return found

    def _spread(self, to: Any, done: list[str], tell: Tell) -> list[str]:
        """Distributes the shards to workers, and returns the rows of all runs."""
        total = len(self._native.trials("1/1"))
        known = set(done)
        rows = [""] * total
        with workers.on(to) as (submit, pieces):
            count = min(pieces, total)
            parts = [(self, f"{number}/{count}", done) for number in range(1, count + 1)]
            so_far = 0
            for number, part in workers.scatter(submit, _work, parts):
                rows[number::count] = part
                for row in part:
                    so_far += 1
                    if row not in known:
                        tell(row, so_far, total)
        return rows

    def _part(self, shard: str, threads: int, done: list[str], tell: Tell) -> list[str]:
        """Runs one shard in this process, and returns its rows."""
        if not self._needs_python:
            return self._native.run(threads, shard, done, tell)
        own = {name: measure for name, measure in self._measures.items() if callable(measure)}
        needed = "full" if any(map(may_read_records, own.values())) else "off"
        trials, rows = self._native.trials(shard), []
        for variant, seed in trials:
            scenario = self._scenarios[variant]
            # The error of a violated invariant has the run, whose records explain it.
            has_invariants = resolve(scenario).all_invariants
            capture = ("full" if own else "summary") if has_invariants else needed
            # A class would otherwise run twice for a metric that reads its records.
            is_eager = scenario.protocol and type(scenario).simulate is Scenario.simulate
            options: dict[str, Any] = {"_eager": True} if is_eager else {}
            run = scenario.simulate(seed, capture=capture, progress=False, **options)
            measured = {name: _number(name, measure(run)) for name, measure in own.items()}
            rows.append(self._native.row(variant, seed, json.dumps(run.summary), measured))
            tell(rows[-1], len(rows), len(trials))
        return rows

    def __repr__(self) -> str:
        return f"<Experiment: {self.title}, {len(self._native.trials('1/1')):,} runs>"


def _work(experiment: Experiment, shard: str, done: list[str]) -> list[str]:
    """Runs one shard in a worker."""
    return experiment._part(shard, 1, done, lambda row, so_far, total: None)


class Comparison:
    """The results of an experiment.

    `str()` returns the output of `peerglass compare`: each measure of each variant with its
    confidence interval, and the significant differences in words.
    """

    def __init__(self, native: _native.Comparison) -> None:
        self._native = native
        self.variants: list[str] = native.variants
        """The names of the variants. The first is the baseline."""

    @property
    def runs(self) -> Table:
        """One row per run: its variant, its seed, and every number of its summary."""
        return Table(self._native.runs())

    @property
    def means(self) -> Table:
        """One row per measure and variant: the mean, the confidence interval `low` to `high`, and
        the number of runs that have a value.
        """
        return Table(self._native.means())

    @property
    def differences(self) -> Table:
        """One row per measure and non-baseline variant, compared with the baseline seed by seed.

        `differs` is whether the difference is significant. `low` and `high` bound a ratio
        (`times`), or a difference (`more`) if the measure can be zero. `says` is the same in words.
        """
        return Table(self._native.differences())

    def chart(self, measure: str | None = None) -> Chart:
        """Plots the means and confidence intervals of a measure, by default the first."""
        found = json.loads(self._native.json())
        cells = [cell for cell in found["cells"] if measure in (None, cell["measure"])]
        if not cells:
            known = ", ".join(sorted({cell["measure"] for cell in found["cells"]}))
            raise PeerglassError(f"unknown measure `{measure}`: choose from {known}")
        measure = str(cells[0]["measure"])
        values = [
            {"variant": name, "setting": setting}
            | {field: mean[field] for field in ("mean", "low", "high")}
            for cell in cells
            if cell["measure"] == measure
            for setting in [", ".join(f"{key} = {of}" for key, of in cell["setting"].items())]
            for name, mean in zip(found["variants"], cell["means"], strict=True)
            if mean["mean"] is not None
        ]
        return Chart(_spec(found["title"], f"{measure} (mean and confidence interval)", values))

    def save(self, folder: str | Path) -> Path:
        """Writes all runs to `runs.csv` and the report to `comparison.txt` in `folder`."""
        folder = Path(folder)
        if folder.suffix.lower() in (".png", ".svg", ".pdf", ".jpg", ".html", ".json", ".csv"):
            warnings.warn(
                f"{folder} will be a folder, with runs.csv and comparison.txt: for a picture, call "
                '`chart().save("chart.png")`',
                stacklevel=2,
            )
        folder.mkdir(parents=True, exist_ok=True)
        self._native.write_table(folder)
        (folder / "comparison.txt").write_text(f"{self}\n", encoding="utf-8", newline="\n")
        return folder

    def __str__(self) -> str:
        return str(self._native)

    __repr__ = __str__

    def _repr_html_(self) -> str:
        return f"<pre>{escape(str(self))}</pre>"


def _combinations(sweep: Mapping[str, Iterable[Any]]) -> list[dict[str, Any]]:
    values = [_swept(key, values) for key, values in sweep.items()]
    return [dict(zip(sweep, chosen, strict=True)) for chosen in itertools.product(*values)]


def _swept(key: str, values: Iterable[Any]) -> list[Any]:
    if key == "seed":
        raise PeerglassError("cannot sweep over `seed`: each run has its own; set `runs` instead")
    if isinstance(values, str | bytes | Mapping) or not isinstance(values, Iterable):
        raise PeerglassError(f"the sweep over `{key}` needs a list of values: [{values!r}, …]")
    if not (listed := [_captured(key, value) for value in in_order(values)]):
        raise PeerglassError(f"the sweep over `{key}` has no values: give at least one")
    return listed


def _number(name: str, value: float | None) -> float:
    try:
        return math.nan if value is None else float(value)
    except (TypeError, ValueError):
        raise PeerglassError(
            f"the measure `{name}` returned {value!r}: return a number, or None for no value"
        ) from None


def _text(value: Any) -> str:
    if isinstance(value, type):
        return value.__name__
    if isinstance(value, Mapping) and any(isinstance(item, type) for item in value.values()):
        # `classes`, whose keys JSON may not have.
        value = {str(key): _text(item) for key, item in value.items()}
    value = _plain(value)
    return value if isinstance(value, str) else json.dumps(value, default=_plain)


def _plain(value: Any) -> Any:
    """Returns a value that JSON has."""
    if isinstance(value, timedelta):
        return as_text(value)
    if hasattr(value, "tolist"):  # of NumPy
        return value.tolist()
    is_json = isinstance(value, str | int | float | list | tuple | dict | None)
    return value if is_json else str(value)


def _spec(title: str, axis: str, values: list[dict[str, Any]]) -> dict[str, Any]:
    """Returns a Vega-Lite chart with a row per variant: the mean and its confidence interval."""
    x = {"field": "low", "type": "quantitative", "title": axis, "scale": {"zero": False}}
    settings = len({value["setting"] for value in values})
    colour = {"color": {"field": "setting", "type": "nominal", "title": None}}
    y = {"field": "variant", "type": "nominal", "title": None, "sort": None}
    shared: dict[str, Any] = {"y": y, "yOffset": {"field": "setting"}}
    return {
        "$schema": "https://vega.github.io/schema/vega-lite/v5.json",
        "title": title,
        "data": {"values": values},
        "encoding": {**shared, **(colour if settings > 1 else {})},
        "layer": [
            {
                "mark": {"type": "rule", "strokeWidth": 2},
                "encoding": {"x": x, "x2": {"field": "high"}},
            },
            {
                "mark": {"type": "point", "filled": True, "size": 60},
                "encoding": {"x": {**x, "field": "mean"}},
            },
        ],
    }
