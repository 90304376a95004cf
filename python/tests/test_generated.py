"""`seeds` shifts the cases of generated tests, and `--generated` selects those tests."""

import re
import shutil
from pathlib import Path

import generated
import pytest
from programs import python

pytestmark = pytest.mark.untraced

HERE = Path(__file__).parent
IMPORTS = "import pytest\nfrom generated import seeds\n"
SAMPLE = """
CASES = [it * 2 for it in seeds(range(2))]
def first(): return CASES[0]
@pytest.fixture
def case(): return first()

if True:
    def test_body(): seeds(range(1))
@pytest.mark.parametrize("seed", seeds(range(1, 5, 2)))
def test_decorator(seed): pass
def test_fixture(case): pass
@pytest.mark.usefixtures("case")
def test_mark(): pass
class TestClass:
    def test_method(self): first()
def test_fixed(): [dict(seeds=it) for it in "seeds(range(1))"]
"""


def test_only_generated_tests_run_and_each_can_be_repeated(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def passed(*arguments: str) -> list[str]:
        output = python("-m", "pytest", "-rp", "-o", f"pythonpath='{HERE}'", *arguments).stdout
        return re.findall(r"^PASSED test_sample.py::(.*)", output, re.MULTILINE)

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PEERGLASS_SEED_OFFSET", "1800000000000000")
    shutil.copy(HERE / "conftest.py", tmp_path)
    Path("test_sample.py").write_text(IMPORTS + SAMPLE)
    Path("test_other.py").write_text("raise ImportError('no generated seeds')")
    shifted = ["test_decorator[1800000000000001]", "test_decorator[1800000000000003]"]
    indirect = ["test_fixture", "test_mark", "TestClass::test_method"]
    assert passed("--generated") == ["test_body", *shifted, *indirect]
    assert passed(f"test_sample.py::{shifted[1]}") == [shifted[1]]
    monkeypatch.delenv("PEERGLASS_SEED_OFFSET")
    assert {"test_decorator[1]", "test_decorator[3]", "test_fixed"} < {*passed("test_sample.py")}


@pytest.mark.parametrize(
    "source",
    [
        "import generated\nCASES = generated.seeds(range(1))",
        "from generated import seeds as fresh\nCASES = fresh(range(1))",
        IMPORTS + "pytestmark = pytest.mark.parametrize('seed', seeds(range(1)))",
        IMPORTS + "@pytest.fixture(autouse=True)\ndef seeded(): seeds(range(1))",
    ],
    ids=["module", "alias", "pytestmark", "autouse"],
)
def test_other_forms_of_use_are_found(source: str, tmp_path: Path) -> None:
    (file := tmp_path / "test_a.py").write_text(f"{source}\nasync def test_a(): CASES")
    assert generated.tests_in(file) == {"test_a"}


@pytest.mark.parametrize(("name", "body"), [("test_a.py", "seeds(range(1))"), ("a.py", "cases()")])
def test_a_call_that_no_test_reaches_is_an_error(name: str, body: str, tmp_path: Path) -> None:
    (tmp_path / name).write_text(f"{IMPORTS}def cases(): seeds(range(1))\ndef test_a(): {body}")
    with pytest.raises(pytest.UsageError, match=f"{name}:3: no test"):
        generated.OnlyGenerated(tmp_path)


def test_every_call_in_this_folder_is_reached() -> None:
    assert generated.OnlyGenerated(HERE).tests[HERE / "test_search_agreement.py"]
