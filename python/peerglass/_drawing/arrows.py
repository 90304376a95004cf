"""Arrows in SVG. Points are complex numbers."""

from __future__ import annotations

from collections.abc import Iterable


def arrows(
    ends: Iterable[tuple[complex, complex]],
    colour: str,
    width: float,
    *,
    head: float,
    gap: float,
    bend: complex | None = None,
) -> str:
    """Returns arrows with heads of the length `head`, which stop `gap` short of their targets.

    They curve towards `bend`, so that one between neighbours on a ring leaves the ring.
    """
    shapes: list[str] = []
    for start, end in ends:
        if start == end:
            continue
        control = middle = (start + end) / 2
        if bend is not None and (inwards := bend - middle):
            control += inwards * min(0.5, (20 + 0.4 * abs(end - start)) / abs(inwards))
        direction = (end - control) / abs(end - control)
        tip = end - gap * direction
        base = tip - head * direction
        shapes.append(f'<path d="M{_xy(start)}Q{_xy(control)} {_xy(base)}" fill="none"/>')
        if head:
            left, right = (base + side * 0.35j * head * direction for side in (1, -1))
            shapes.append(f'<path d="M{_xy(tip)}L{_xy(left)}L{_xy(right)}Z" stroke="none"/>')
    return f'<g stroke="{colour}" fill="{colour}" stroke-width="{width:g}">{"".join(shapes)}</g>'


def _xy(point: complex) -> str:
    return f"{point.real:.1f} {point.imag:.1f}"
