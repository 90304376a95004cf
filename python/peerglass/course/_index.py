"""Finds the modules of the course by the names of their lesson files."""

from __future__ import annotations

import difflib
import importlib
import pkgutil
import re

from peerglass._native import PeerglassError
from peerglass.course import lessons
from peerglass.course._module import Module


def modules() -> list[Module]:
    """Returns all modules, in the order of the course."""
    return [_import(file) for file in _files()]


def load(name: str | int) -> Module:
    """Returns the module with this name or number."""
    wanted = str(name).strip().lower().replace("_", "-")
    for file, (number, known) in _files().items():
        if wanted == known or wanted.lstrip("0") == str(number):
            return _import(file)
    hint = "`peerglass course` lists the modules"
    if near := _nearest(wanted):
        hint = f"did you mean `{near}`?"
        if wanted in (demo.name for demo in load(near).demos):
            hint += f" `peerglass course {near} --demo {wanted}` runs that demonstration"
    raise PeerglassError(f"the course has no module {name!r}: {hint}")


def _files() -> dict[str, tuple[int, str]]:
    """Returns the number and the name of the module in each lesson file."""
    files = sorted(file.name for file in pkgutil.iter_modules(lessons.__path__))
    matches = (re.fullmatch(r"m(\d\d)_(\w+)", file) for file in files)
    return {it[0]: (int(it[1]), it[2].replace("_", "-")) for it in matches if it}


def _import(file: str) -> Module:
    return importlib.import_module(f"{lessons.__name__}.{file}").MODULE


def _nearest(wanted: str) -> str | None:
    """Returns the module that `wanted` resembles most, by name or else by topic or author."""
    names = [name for _, name in _files().values()]
    if near := difflib.get_close_matches(wanted, names, 1, 0.75):
        return near[0]
    terms = {name: name for name in names}
    for module in modules():
        words = re.findall(r"\w*[a-z]\w+", f"{module.title} {module.paper}".lower())
        for term in [*(demo.name for demo in module.demos), *words]:
            terms.setdefault(term, module.name)
    near = difflib.get_close_matches(wanted, terms, 1, 0.5)
    return terms[near[0]] if near else None
