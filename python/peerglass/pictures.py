"""Static, self-contained visualisations for notebooks. They need no server or widget."""

from __future__ import annotations

import base64
import html
import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from peerglass._drawing import saving
from peerglass._native import PeerglassError
from peerglass._warn import warn

if TYPE_CHECKING:
    from peerglass.topology import Topology

PLAYER_HEIGHT = 820


class Picture:
    """An SVG image that notebooks display inline."""

    def __init__(self, svg: str, note: str = "") -> None:
        self.svg = svg
        self.note = note

    @property
    def html(self) -> str:
        """The image and its caption, as HTML."""
        return f"<div>{image(self.svg, self.note)}<p>{html.escape(self.note)}</p></div>"

    def save(self, file: str | Path) -> Path:
        """Writes the image to `file` as `.svg` or `.png`, and returns the path.

        PNG needs vl-convert-python. Without it, or with any other ending, it writes SVG and warns.
        """
        suffix = Path(file).suffix.lower()
        remedy = None if suffix in (".svg", "") else "end the name in .svg or .png"
        if suffix == ".png":
            try:
                return saving.write(file, saving.png(self.svg))
            except PeerglassError as why:
                remedy = str(why)
        if remedy is not None:
            warn(f"{file} will contain SVG: {remedy}")
        return saving.write(file, self.svg)

    def __repr__(self) -> str:
        return '<Picture: display it in a notebook, or call save("picture.svg")>'

    def _repr_html_(self) -> str:
        return self.html

    def _repr_svg_(self) -> str:
        return self.svg


class Chart:
    """A Vega-Lite chart that Jupyter renders. `spec` can be changed before it is displayed."""

    def __init__(self, spec: dict[str, Any]) -> None:
        # Jupyter renders version 5, which has every feature used here.
        schema = str(spec.get("$schema", "")).replace("/v6.json", "/v5.json")
        self.spec = {**spec, "$schema": schema}

    def save(self, file: str | Path) -> Path:
        """Writes the chart in the format that the file's name ends in, and returns the path.

        `.json` is `spec`. `.svg` and `.png` need vl-convert-python.
        """
        formats = {
            ".json": lambda: json.dumps(self.spec),
            ".svg": self._svg,
            ".png": lambda: saving.png(self._svg()),
        }
        return saving.save("chart", file, formats)

    def _svg(self) -> str:
        return saving.renderer().vegalite_to_svg(self.spec)

    def _repr_mimebundle_(
        self, include: Iterable[str] | None = None, exclude: Iterable[str] | None = None
    ) -> dict[str, Any]:
        title = self.spec.get("title", "chart")
        return {"application/vnd.vegalite.v5+json": self.spec, "text/plain": f"<Chart: {title}>"}


def image(svg: str, description: str) -> str:
    """Returns an SVG as an `<img>`. Untrusted notebooks keep that, and remove inline SVG."""
    source = "data:image/svg+xml;base64," + base64.b64encode(svg.encode()).decode()
    return f'<img src="{source}" alt="{html.escape(description)}" style="max-width:100%">'


def player(page: str, still: str, description: str) -> str:
    """Returns the player's page in a sandboxed iframe, followed by the SVG `still` as a fallback.

    An untrusted notebook removes the iframe and the style, which reveals the still image.
    """
    # The notebook's own bars take about 200 px of a low window.
    height = f"clamp(520px,100vh - 200px,{PLAYER_HEIGHT}px)"
    return (
        "<div><style>iframe.peerglass + img { display: none }</style>"
        f'<iframe class="peerglass" title="{html.escape(description)}" '
        'sandbox="allow-scripts allow-downloads" '
        f'style="width:100%;height:{height};border:0" srcdoc="{html.escape(page)}">'
        f"</iframe>{image(still, description)}</div>"
    )


def overview(title: str, topology: Topology, summary: Mapping[str, Any]) -> str:
    """Returns HTML for a run: its final topology and its summary."""
    numbers = "".join(
        f"<tr><td>{html.escape(name)}</td><td>{html.escape(_short(value))}</td></tr>"
        for name, value in summary.items()
        if isinstance(value, int | float | str) and name != "title"
    )
    return (
        f"<div><b>{html.escape(title)}</b>{topology.picture().html}<table>{numbers}</table></div>"
    )


def escape(text: str) -> str:
    """Escapes text for HTML."""
    return html.escape(text)


def _short(value: float | str) -> str:
    return (
        f"{value:,.4g}"
        if isinstance(value, float)
        else f"{value:,}"
        if isinstance(value, int)
        else value
    )
