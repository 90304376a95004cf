"""Adapts what griffe reads from the package's sources to the reference."""

import re
from pathlib import Path

import griffe

DOCTEST = re.compile(r"^>>> .*(?:\n.+)*", re.MULTILINE)
PAGE = re.compile(r"(?<![\w/])docs/([\w/-]+\.md)\b")
DOCS = Path(__file__).parents[2] / "docs"
INTERNAL = re.compile(r"\b(_\w|native\b)")
BLOCKING_WRAPPERS = ("_blocking(", "_forward(")


class Reference(griffe.Extension):
    def on_instance(self, *, obj: griffe.Object, **_: object) -> None:
        """Marks doctests, which Markdown reads as quotations, and links the manual's pages."""
        if obj.docstring:
            obj.docstring.value = DOCTEST.sub(r"```pycon\n\g<0>\n```", obj.docstring.value)
            obj.docstring.value = PAGE.sub(_link, obj.docstring.value)

    def on_attribute(self, *, attr: griffe.Attribute, **_: object) -> None:
        """Links a blocking method, whose docstring exists only at run time, to its original."""
        attr.labels -= {"class-attribute", "instance-attribute", "module-attribute"}
        if str(attr.value).startswith(BLOCKING_WRAPPERS):
            original = attr.modules_collection[attr.value.arguments[0].canonical_path]
            target = original.final_target if original.is_alias else original
            text = f"The blocking form of [`{attr.name}`][{target.path}]."
            attr.docstring = griffe.Docstring(text, parent=attr)
        _inherit_docstring(attr)

    def on_function(self, *, func: griffe.Function, **_: object) -> None:
        _inherit_docstring(func)

    def on_class(self, *, cls: griffe.Class, **_: object) -> None:
        """Hides a constructor that needs internal values, since users cannot call it."""
        if "__init__" in cls.members and any(
            parameter.required and INTERNAL.search(f"{parameter.name} {parameter.annotation}")
            for parameter in cls.parameters
        ):
            # Otherwise an inherited one would take its place.
            for owner in (cls, *cls.mro()):
                owner.members.pop("__init__", None)


def _inherit_docstring(member: griffe.Object) -> None:
    """Gives an override without a docstring that of the nearest base, as `help()` does."""
    if member.docstring or member.name == "__init__" or not isinstance(member.parent, griffe.Class):
        return
    originals = (base.members.get(member.name) for base in member.parent.mro())
    member.docstring = next((it.docstring for it in originals if it and it.docstring), None)


def _link(path: re.Match[str]) -> str:
    """Replaces a path, which suits `help()`, by the page's title. The reference is in docs/api."""
    title = (DOCS / path[1]).read_text("utf-8").partition("\n")[0].removeprefix("# ")
    return f"[{title}](../{path[1]})"
