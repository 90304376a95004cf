"""What the page of a module or an assignment contains. Students can read all of it."""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass.assignment import _files
from peerglass.assignment.layout import finished
from peerglass.playground._sources import File, Sources


@dataclass(frozen=True, kw_only=True)
class Page:
    """`name` is that of the HTML file, and `lesson` is Markdown."""

    kind: Literal["module", "assignment"]
    name: str
    title: str
    lesson: str
    files: Sequence[File]
    number: int = 0
    paper: str = ""
    demos: Sequence[str] = ()
    bugs: Sequence[str] = ()
    cover: str = ""


def included() -> Iterator[Page]:
    """Yields the pages of the package's own modules and assignments."""
    for file in sorted(_files.COURSE.glob("lessons/m*.py")):
        yield of_module(file, f"peerglass.course.lessons.{file.stem}")
    for file in sorted(Path(__file__).with_name("_examples").glob("[a-z]*.py")):
        yield of_module(file, file.stem)
    yield from (of_assignment(_files.TASKS / name) for name in finished() if name != "blank")


def of_module(lesson: Path, name: str) -> Page:
    """Returns the page of the lesson file that is imported as `name`."""
    if lesson.suffix != ".py":
        raise PeerglassError("it is neither a Python file nor a folder: pass one of them")
    files = list(_with_imports(lesson, name, set()))
    _require_importable(files)
    with closing(Sources(files)) as sources:
        try:
            module = sources.course_module()
            cover = module._demo(module.cover).name
            protocol = module.scenario(cover).protocol
        except Exception as why:
            raise PeerglassError(f"correct this error first\n{sources.explain(why)}") from why
    if type(module.number) is not int:
        raise PeerglassError(f"its number is {module.number!r}: give `Module` an integer")
    # The editor opens the first file, which should be one that the cover runs.
    running = {base.__module__ for base in getattr(protocol, "__mro__", ())}
    files[:-1] = sorted(files[:-1], key=lambda file: file.module not in running)
    # Indented paragraphs are tables or drawings.
    paragraphs = module.lesson.strip().split("\n\n")
    return Page(
        kind="module",
        name=module.name,
        title=module.title,
        lesson="\n\n".join(f"```\n{it}\n```" if it.startswith(" ") else it for it in paragraphs),
        files=files,
        number=module.number,
        paper=module.paper,
        demos=[demo.name for demo in module.demos],
        bugs=[bug.name for bug in module.bugs],
        cover=cover,
    )


def of_assignment(folder: Path) -> Page:
    """Returns a page with the files of the assignment's handout."""
    public = _files.of(folder, with_hidden=False)
    for name in (_files.OPEN, _files.STARTER, "README.md"):
        if name not in public:
            raise PeerglassError(f"it has no {name}: create an assignment with `assignment new`")
    if problem := _files.leak(folder):
        raise PeerglassError(problem)
    title, _, lesson = _text(public.pop("README.md")).partition("\n")
    starter = File(_files.STARTER, _text(public.pop(_files.STARTER)), "solution")
    helpers = {f"{name}.py": name for name in _files.helpers(folder)}
    others = [File(name, _text(it), helpers.get(name), False) for name, it in public.items()]
    _require_importable([starter, *others], "pytest")
    return Page(
        kind="assignment",
        name=f"assignment-{folder.resolve().name}",
        title=title.strip("# "),
        lesson=lesson,
        files=[starter, *others],
    )


def _with_imports(path: Path, module: str, seen: set[str]) -> Iterator[File]:
    """Yields the course's protocols and the neighbouring files that `path` needs, then itself."""
    seen.add(module)
    is_included = module.startswith("peerglass.")
    # A teacher's mutex.py may import the course's.
    name = f"course/{path.name}" if is_included and path.stem in seen else path.name
    file = File(name, _text(path), module)
    for imported in _imports(ast.walk(_parse(file))):
        protocol = re.fullmatch(r"peerglass\.course\.([a-z]\w*)", imported)
        other = _files.COURSE / f"{protocol[1]}.py" if protocol else path.with_stem(imported)
        if (protocol or not is_included) and other.is_file() and imported not in seen:
            yield from _with_imports(other, imported, seen)
    yield file


def _require_importable(files: Sequence[File], *packages: str) -> None:
    """Refuses an unconditional import that may work for the teacher, and would fail in the page."""
    own = {part.removesuffix(".py") for file in files for part in Path(file.name).parts}
    known = {"peerglass", *packages, *own, *sys.stdlib_module_names}
    for file in (it for it in files if it.name.endswith(".py")):
        for name in _imports(_parse(file).body):
            if name.partition(".")[0] not in known:
                raise PeerglassError(
                    f"{file.name} imports {name}, which a page lacks: use only Peerglass, the "
                    "standard library and Python files of the same folder"
                )


def _parse(file: File) -> ast.Module:
    try:
        return ast.parse(file.text, file.name)
    except SyntaxError as why:
        raise PeerglassError(f"correct this error first: {why}") from why


def _imports(nodes: Iterable[ast.AST]) -> list[str]:
    """Returns the names that may be imported modules, those outside packages first."""
    names: list[str] = []
    for node in nodes:
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom) and node.module:
            names += [node.module, *(f"{node.module}.{alias.name}" for alias in node.names)]
    return sorted(names, key=lambda name: "." in name)


def _text(file: Path) -> str:
    text = _native.decode(file.read_bytes())
    if text is None:
        raise PeerglassError(f"a page holds only text: save {file} as UTF-8, or move it away")
    return text.replace("\r\n", "\n")
