"""xtask/test_python.py lays out a checkout, here a tiny one with a stand-in for pytest."""

import os
import shutil
import sys
from pathlib import Path

import peerglass
import pytest
from programs import python

pytestmark = pytest.mark.untraced

SCRIPT = "xtask/test_python.py"
# -S hides a wheel that is really installed.
RUN = ["-S", SCRIPT]
BUILT = [*RUN, "--extension", "library"]
NOTEBOOKS = "--nbmake --nbmake-timeout=120"
PACKAGE = Path("built/python-package/peerglass")
NATIVE = "_native.pyd" if os.name == "nt" else "_native.abi3.so"
FILES = {
    SCRIPT: (Path(__file__).parents[2] / SCRIPT).read_text("utf-8"),
    "Cargo.toml": "workspace.package.version = '2.0'",
    "library": "built",
    "pytest.py": "import sys, peerglass; print(peerglass.VALUE, *sys.argv[1:])",
    # The script takes this module as a sign that the requirements are installed.
    "xtask/nbmake.py": "",
    "python/_peerglass_command.py": "",
    "python/peerglass/__init__.py": "from .value import VALUE",
    "python/peerglass/value.py": "VALUE = 1",
    "python/peerglass/gone.py": "",
    "python/peerglass/gone/module.py": "",
    f"site/peerglass/{NATIVE}": "installed",
    "site/peerglass-1.0.dist-info/METADATA": "Name: peerglass\nVersion: 1.0",
}


@pytest.fixture(autouse=True)
def checkout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CARGO_TARGET_DIR", "built")
    for variable in ("PYTHONPATH", "PYTHONDONTWRITEBYTECODE", "PYTHONPYCACHEPREFIX"):
        monkeypatch.delenv(variable, raising=False)
    for name, text in FILES.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text, "utf-8")


def test_an_edit_within_the_same_second_is_seen_and_nothing_else_is_copied() -> None:
    os.utime(source := Path("python/peerglass/value.py"), (1e9, 1e9))
    assert python(*BUILT, "-k", "a").stdout == f"1 {NOTEBOOKS} -k a\n"
    [bytecode] = PACKAGE.glob("__pycache__/__init__.*")
    kept = {it: it.stat().st_ctime_ns for it in (bytecode, PACKAGE / NATIVE)}
    source.write_text("VALUE = 2")
    os.utime(source, (1e9, 1e9 + 0.5))
    assert python(*BUILT).stdout == f"2 {NOTEBOOKS}\n"
    assert kept == {it: it.stat().st_ctime_ns for it in kept}


def test_what_is_gone_is_deleted() -> None:
    python(*BUILT)
    assert len(list(PACKAGE.glob("gone*"))) == 2
    os.remove("python/peerglass/gone.py")
    shutil.rmtree("python/peerglass/gone")
    python(*BUILT)
    assert not list(PACKAGE.glob("gone*"))


def test_an_extension_that_an_editable_install_has_left_is_not_copied() -> None:
    Path("python/peerglass/_native.cpython-311-x86_64-linux-gnu.so").write_text("old")
    python(*BUILT)
    assert [it.read_text() for it in PACKAGE.glob("_native*")] == ["built"]


def test_a_folder_that_pythonpath_cannot_name_is_refused() -> None:
    refused = python(*BUILT, code=1, CARGO_TARGET_DIR=f"a{os.pathsep}b")
    assert f"because it contains `{os.pathsep}`" in refused.stderr


def test_pytest_gets_the_viewer_and_decides_the_exit_code() -> None:
    Path("pytest.py").write_text("import os; print(os.environ['PEERGLASS_VIEWER']); os.sys.exit(5)")
    assert python(*BUILT, code=5).stdout == f"{Path('viewer').resolve()}\n"


def test_the_default_extension_is_that_of_the_installed_wheel() -> None:
    assert "pip install -r xtask/requirements.txt FILE.whl" in python(*RUN, code=1).stderr
    assert "is 1.0, but the checkout is 2.0" in python(*RUN, PYTHONPATH="site").stderr
    assert (PACKAGE / NATIVE).read_text() == "installed"
    Path("Cargo.toml").write_text("workspace.package.version = '1.0'")
    assert python(*RUN, PYTHONPATH="site").stderr == ""


def test_a_python_without_the_requirements_is_named() -> None:
    os.remove("xtask/nbmake.py")
    assert f"{sys.executable} lacks the packages" in python(*BUILT, code=1).stderr


def test_another_folder_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    root = Path.cwd()
    monkeypatch.chdir("python")
    refused = python("-S", f"../{SCRIPT}", "--extension", "../library", "--basetemp=a", code=1)
    assert f"Change to {root}" in refused.stderr


def test_the_users_pythonpath_follows_the_layout() -> None:
    Path("pytest.py").write_text("import peerglass, plugin; print(peerglass.VALUE)")
    Path("site/plugin.py").touch()
    Path("site/peerglass/__init__.py").write_text("VALUE = 'installed'")
    assert python(*BUILT, PYTHONPATH="site").stdout == "1\n"


@pytest.mark.parametrize(
    ("given", "passed"),
    [
        ("python/peerglass/value.py::a", "COPY/value.py::a --doctest-modules"),
        ("COPY/value.py::a[b=c]", "COPY/value.py::a[b=c] --doctest-modules"),
        ("--deselect=./python/peerglass/gone", "--deselect=COPY/gone"),
        ("python", "python/tests COPY --doctest-modules"),
        ("python/peerglass/mistyped.py", "python/peerglass/mistyped.py"),
        ("-qk python --cov=python library", "-qk python --cov=python library"),
    ],
)
def test_only_paths_in_the_package_are_rewritten(given: str, passed: str) -> None:
    printed = python(*BUILT, *given.replace("COPY", PACKAGE.as_posix()).split()).stdout
    arguments = printed.partition("--ignore-glob")[0].strip().replace(PACKAGE.as_posix(), "COPY")
    assert arguments == f"1 {NOTEBOOKS} {passed}"


@pytest.mark.parametrize("folder", ["site-packages", "checkout"])
def test_plain_pytest_warns_if_it_has_tested_an_installed_package(folder: str) -> None:
    os.remove("pytest.py")
    Path(folder).symlink_to(Path(peerglass.__file__).parents[1])
    printed = python("-m", "pytest", "--collect-only", __file__, PYTHONPATH=folder).stdout
    assert ("warning: these tests used the installed" in printed) == (folder == "site-packages")
