"""Saves pictures and data in the format that a file's name ends in."""

from __future__ import annotations

import importlib
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from peerglass._native import PeerglassError

SCALE = 2
"""The pixels of a PNG for each unit of the picture, which suits slides and print."""


def save(what: str, file: str | Path, formats: Mapping[str, Callable[[], str | bytes]]) -> Path:
    """Writes the contents for the first of the endings `formats` that `file` has."""
    for ending, contents in formats.items():
        if Path(file).name.lower().endswith(ending):
            return write(file, contents())
    raise PeerglassError(
        f"cannot save the {what} as {file}: end the name in one of {', '.join(formats)}"
    )


def write(file: str | Path, contents: str | bytes) -> Path:
    """Writes a file, and creates its folder if need be."""
    file = Path(file)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(contents.encode() if isinstance(contents, str) else contents)
    return file


def png(svg: str) -> bytes:
    """Renders an SVG image."""
    return renderer().svg_to_png(svg, scale=SCALE)


def renderer() -> Any:
    """Returns the optional library that renders SVG and Vega-Lite."""
    try:
        return importlib.import_module("vl_convert")
    except ImportError as why:
        raise PeerglassError(
            "vl-convert-python, which renders images, is not installed: "
            "pip install vl-convert-python"
        ) from why
