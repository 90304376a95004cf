"""Supplies the seeds of generated tests, and selects those tests for `cargo xtask explore`.

A test joins by calling `seeds`: in its body or decorators, or through functions, constants and
fixtures of its own file. Its assertions must hold for any seed. `pytest --generated` finds these
tests in the source code, and imports no other test file.
"""

import ast
import os
from functools import cache
from pathlib import Path

import pytest


def seeds(fixed: range) -> range:
    """Returns `fixed`, shifted by PEERGLASS_SEED_OFFSET. The seeds may exceed 32 bits."""
    offset = int(os.environ.get("PEERGLASS_SEED_OFFSET", "0"))
    return range(fixed.start + offset, fixed.stop + offset, fixed.step)


class OnlyGenerated:
    """The pytest plugin behind `--generated`."""

    def __init__(self, folder: Path) -> None:
        self.tests = {file: tests_in(file) for file in sorted(folder.rglob("*.py"))}

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        # False would overrule other reasons to ignore the path.
        return (collection_path.is_file() and not self.tests.get(collection_path)) or None

    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> None:
        config.hook.pytest_deselected(items=[it for it in items if not self.keeps(it)])
        items[:] = filter(self.keeps, items)

    def keeps(self, item: pytest.Item) -> bool:
        name = item.nodeid.split("::")[1].partition("[")[0]
        return name in self.tests.get(item.path, ())


def tests_in(file: Path) -> set[str]:
    """Returns the test functions and classes that reach a call of `seeds`.

    Raises `pytest.UsageError` if none reaches a call, because that would never get new seeds.
    """
    source = file.read_text("utf-8")
    if "seeds" not in source or "generated" not in source:
        return set()
    module = ast.parse(source, file)
    module.body = [it for statement in module.body for it in branches(statement)]
    tests = {it: it.name for it in module.body if file.match("test_*") and is_test(it)}
    found = set[str]()
    for statement, line in calls(module).items():
        users = dependents(statement, module)
        reached = tests.keys() if any(map(applies_to_all, users)) else tests.keys() & users
        if not reached:
            raise pytest.UsageError(
                f"{file}:{line}: no test in this file reaches this call of `seeds`. "
                "Call it in the test, and pass the seeds on."
            )
        found.update(tests[it] for it in reached)
    return found


def branches(statement: ast.stmt) -> list[ast.stmt]:
    """Flattens an `if`, because some tests are defined under `if LONG:`."""
    if not isinstance(statement, ast.If):
        return [statement]
    parts = [ast.Expr(statement.test), *statement.body, *statement.orelse]
    return [it for part in parts for it in branches(part)]


def calls(module: ast.Module) -> dict[ast.stmt, int]:
    """Returns the top-level statements that call `seeds`, each with the line of a call."""
    spellings = set[str]()
    for node in ast.walk(module):
        match node:
            case ast.ImportFrom("generated", names):
                spellings |= {it.asname or it.name for it in names if it.name == "seeds"}
            case ast.alias("generated", alias):
                spellings.add(f"{alias or 'generated'}.seeds")
    return {
        statement: node.lineno
        for statement in module.body
        for node in ast.walk(statement)
        if isinstance(node, ast.Call) and ast.unparse(node.func) in spellings
    }


def dependents(statement: ast.stmt, module: ast.Module) -> list[ast.stmt]:
    """Returns the statement, and all that use what it defines, directly or not."""
    found = [statement]
    for used in found:
        names = defined(used)
        found += [it for it in module.body if it not in found and names & mentioned(it)]
    return found


def defined(node: ast.AST) -> set[str]:
    match node:
        case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name):
            return {name}
        case ast.Name(name, ast.Store()):
            return {name}
        case ast.comprehension():
            return set()
    return {name for child in ast.iter_child_nodes(node) for name in defined(child)}


@cache
def mentioned(statement: ast.stmt) -> set[str]:
    """Returns the names in a statement. Parameters and strings count, as they request fixtures."""
    names = set[str]()
    for node in ast.walk(statement):
        match node:
            case ast.Name(name) | ast.arg(name) | ast.Constant(str(name)):
                names.add(name)
    return names


def is_test(statement: ast.stmt) -> bool:
    prefix = "Test" if isinstance(statement, ast.ClassDef) else "test"
    return getattr(statement, "name", "").startswith(prefix)


def applies_to_all(statement: ast.stmt) -> bool:
    decorators = map(ast.unparse, getattr(statement, "decorator_list", ()))
    return "pytestmark" in defined(statement) or any("autouse=True" in it for it in decorators)
