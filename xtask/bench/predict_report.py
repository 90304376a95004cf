"""The results of predict.py as a Markdown table, as JSON and as a plot."""

import json
import math
import statistics
from html import escape
from typing import NamedTuple

from predict_cases import Case, Outcome


class Row(NamedTuple):
    """The rounds of one case."""

    case: Case
    real: list[Outcome]
    simulated: list[Outcome]

    def errors(self) -> tuple[float, float]:
        """The relative errors of the simulated time and bytes; positive if they are too large."""
        real, simulated = median(self.real), median(self.simulated)
        return simulated.seconds / real.seconds - 1, simulated.bytes / real.bytes - 1


def median(outcomes: list[Outcome]) -> Outcome:
    return Outcome(*map(statistics.median, zip(*outcomes, strict=True)))


def print_header() -> None:
    times = "real, s", "range", "simulated, s", "error"
    print_cells("case", *times, "real, KiB", "simulated, KiB", "error", "on the wire, KiB")
    print("|---" + "|--:" * 8 + "|")


def print_row(row: Row) -> None:
    real, simulated = median(row.real), median(row.simulated)
    time_error, bytes_error = map(percent, row.errors())
    spread = f"{min(row.real).seconds:.2f} to {max(row.real).seconds:.2f}"
    times = f"{real.seconds:.2f}", spread, f"{simulated.seconds:.2f}", time_error
    sizes = kib(real.bytes), kib(simulated.bytes), bytes_error, kib(real.wire_bytes)
    print_cells(row.case.name, *times, *sizes)


def print_summary(rows: list[Row]) -> None:
    print()
    for line in summary(rows):
        print(line)


def summary(rows: list[Row]) -> list[str]:
    lines = []
    for column, name in enumerate(["Completion time", "Bytes sent"]):
        errors = {row.case.name: abs(row.errors()[column]) for row in rows}
        worst = max(errors, key=lambda case: errors[case])
        middle, most = (
            percent(it, "") for it in (statistics.median(errors.values()), errors[worst])
        )
        lines.append(f"{name}: median error {middle}, worst {most} ({worst})")
    return lines


def print_cells(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def percent(error: float, sign: str = "+") -> str:
    return f"{error * 100:{sign}.1f} %" if math.isfinite(error) else "unfinished"


def kib(size: float) -> str:
    return f"{size / 1024:,.1f}"


def as_json(rows: list[Row]) -> str:
    """The cases with all their rounds. The values of an unfinished run are null."""

    def finite(values: dict[str, float]) -> dict[str, float | None]:
        return {key: value if math.isfinite(value) else None for key, value in values.items()}

    objects = [
        {
            "case": row.case._asdict(),
            "real": [finite(outcome._asdict()) for outcome in row.real],
            "simulated": [
                finite({"seconds": it.seconds, "bytes": it.bytes}) for it in row.simulated
            ],
            "error": finite(dict(zip(["seconds", "bytes"], row.errors(), strict=True))),
        }
        for row in rows
    ]
    return json.dumps(objects, indent=1) + "\n"


WIDTH, LEFT, RIGHT, TOP, ROW_HEIGHT = 760, 190, 670, 92, 22
# The error at either end of the axis. Larger ones are drawn there, with their value beside them.
SPAN = 0.3
INK, GRID, BLUE, ORANGE = "#1d232b", "#b9c2cc", "#0072b2", "#d55e00"
TITLE = "Error of the simulator against real nodes"


def as_svg(rows: list[Row]) -> str:
    bottom = TOP + ROW_HEIGHT * len(rows)
    size = f'width="{WIDTH}" height="{bottom + 36}" viewBox="0 0 {WIDTH} {bottom + 36}"'
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" role="img">',
        f"<title>{TITLE}</title>",
        '<rect width="100%" height="100%" fill="white"/>',
        f'<text x="20" y="30" font-size="18" fill="{INK}" font-weight="bold">{TITLE}</text>',
    ]
    for column, line in enumerate(summary(rows)):
        parts += [dot(column, 26, 52 + 20 * column), text(40, 52 + 20 * column, line, "start")]
    for error, fill in (0.2, "#eef2f6"), (0.05, "#cfe8d9"), (0.0005, INK):
        area = f'x="{x_of(-error)}" width="{x_of(error) - x_of(-error):.1f}"'
        parts.append(f'<rect {area} y="{TOP}" height="{bottom - TOP}" fill="{fill}"/>')
    for tick in -20, -5, 0, 5, 20:
        parts.append(text(x_of(tick / 100), bottom + 16, f"{tick:+} %" if tick else "0", "middle"))
    for number, row in enumerate(rows):
        parts += plot_row(row, TOP + ROW_HEIGHT * (number + 0.5))
    return "\n".join([*parts, "</svg>\n"])


def plot_row(row: Row, y: float) -> list[str]:
    parts = [
        text(LEFT - 14, y, row.case.name, "end"),
        f'<path d="M{LEFT} {y}H{RIGHT}" stroke="{GRID}" stroke-width="0.5"/>',
    ]
    for column, error in enumerate(row.errors()):
        # Apart, so that equal errors do not hide each other.
        x, height = x_of(error), y - 4.5 + 9 * column
        parts.append(dot(column, x, height))
        if abs(error) > SPAN:
            parts.append(text(x + 10, height, percent(error), "start", 10))
    return parts


def x_of(error: float) -> float:
    return round((LEFT + RIGHT) / 2 + max(-1, min(1, error / SPAN)) * (RIGHT - LEFT) / 2, 1)


def dot(column: int, x: float, y: float) -> str:
    """A circle for time, and a square for bytes."""
    if column == 0:
        return f'<circle cx="{x}" cy="{y}" r="4.5" fill="{BLUE}"/>'
    return f'<rect x="{x - 4:.1f}" y="{y - 4}" width="8" height="8" fill="{ORANGE}"/>'


def text(x: float, y: float, words: str, anchor: str, size: int = 13) -> str:
    style = f'font-size="{size}" fill="{INK}" text-anchor="{anchor}"'
    return f'<text x="{x:.1f}" y="{y + size * 0.35:.1f}" {style}>{escape(words)}</text>'
