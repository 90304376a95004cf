"""Set-up for all tests of the package."""

import compileall
import gc
import os
import re
import signal
import sys
from collections.abc import Generator, Iterator
from pathlib import Path

import peerglass
import pytest
from browser import CHROMIUM, Browser
from generated import OnlyGenerated
from peerglass.assignment import layout
from player_page import Page
from prerequisites import require
from programs import COVERAGE
from sizes import LONG

collect_ignore = [] if LONG else ["test_papers.py", "test_papers_overlays.py"]

NOTEBOOKS = Path(__file__).parents[2] / "notebooks"
SLOW_NOTEBOOKS = (
    "2-churn.ipynb",
    "6-compare-strategies.ipynb",
    "papers/bittyrant.ipynb",
    "papers/chord-failures.ipynb",
    "papers/clustering.ipynb",
    "papers/disjoint-paths.ipynb",
    "papers/fluid-model.ipynb",
    "papers/gossip-failures.ipynb",
    *(f"solutions/test_week{week:02}.py" for week in range(1, 13) if week != 4),
)

# A shell starts background jobs with SIGINT ignored. Python then raises no KeyboardInterrupt, and
# neither do its child processes, so the tests of Ctrl-C would wait for ever.
signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--generated", action="store_true", help="run only tests that call `seeds`")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("generated"):
        config.pluginmanager.register(OnlyGenerated(Path(__file__).parent))


def pytest_sessionstart() -> None:
    """Compiles the package as pip does, or each of a thousand subprocesses might do it again."""
    compileall.compile_dir(
        Path(peerglass.__file__).parent, rx=re.compile("assignment.tasks"), quiet=1
    )


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Plain pytest beside a wheel would otherwise seem to have tested an edit."""
    if "site-packages" in (package := Path(peerglass.__file__).parent).parts:
        terminalreporter.line(
            f"warning: these tests used the installed {package}. To test the checkout's files, run "
            "`python xtask/test_python.py` instead of pytest.",
            yellow=True,
        )


def freeze_heap() -> None:
    """Hides all live objects from the garbage collector.

    Otherwise each full collection walks several hundred thousand of them, also in a forked child.
    So does a `World` that searches for unretrieved exceptions.
    """
    gc.collect()
    gc.freeze()


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Pauses the garbage collector, which would walk the syntax tree of each rewritten file."""
    gc.disable()
    try:
        return (yield)
    finally:
        freeze_heap()
        gc.enable()


@pytest.fixture(scope="module", autouse=True)
def _frozen_heap() -> None:
    """Earlier files leave libraries and cached runs."""
    freeze_heap()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Applies the mark `untraced`. pytest-cov's `no_cover` would leave subprocesses traced."""
    if not item.get_closest_marker("untraced") or COVERAGE not in os.environ:
        return (yield)
    tracer = sys.gettrace()
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv(COVERAGE)
        # Coverage's replacement saves all data of this process again in each forked child.
        patch.setattr(os, "_exit", sys.modules[os.name]._exit)
        sys.settrace(None)
        try:
            return (yield)
        finally:
            sys.settrace(tracer)


@pytest.fixture
def blank(tmp_path: Path) -> Path:
    """The folder of a new, minimal assignment."""
    return layout.new(tmp_path / "blank")


@pytest.fixture(scope="module")
def browser(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    require(CHROMIUM, "Chromium: apt-get install chromium")
    browser = Browser(tmp_path_factory.mktemp("profile"))
    yield browser
    browser.close()


@pytest.fixture
def page(browser: Browser, tmp_path: Path) -> Iterator[Page]:
    """Fails every test in which the page logs anything, or requests anything but itself."""
    page = Page(browser, tmp_path / "replay.html")
    yield page
    assert browser.errors == []
    assert browser.requests == [page.file.as_uri()]


def pytest_itemcollected(item: pytest.Item) -> None:
    if "browser" in getattr(item, "fixturenames", ()):
        item.add_marker("bed")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Marks the slow notebooks and papers, and the tests that xtask wants in any tier."""
    slow = {NOTEBOOKS / name for name in SLOW_NOTEBOOKS}
    # pytest collects an ignored file if it is an argument.
    slow |= {Path(__file__).with_name(name) for name in collect_ignore}
    wanted = set(os.environ.get("PEERGLASS_WANTED", "").splitlines())
    for item in items:
        if item.path in slow:
            item.add_marker("long")
        if wanted & names_of(item):
            item.add_marker("wanted")


def names_of(item: pytest.Item) -> set[str]:
    """Returns a test's id, function, file, case in brackets, and fixtures."""
    function, bracket, case = item.nodeid.partition("[")
    file = function.partition("::")[0]
    return {item.nodeid, function, file, bracket + case, *getattr(item, "fixturenames", ())}
