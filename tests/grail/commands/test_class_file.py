"""FILE:CLASS means what it means to `python FILE`: the same imports, whatever the file is called."""

from __future__ import annotations

import sys
import types
from pathlib import Path

import pytest

from grail.commands.class_file import load_app_class
from grail.errors import InvalidInput

TILL = """
from grail import PooledApp, Token, U64, action
class Till(PooledApp):
    money: Token
    total: U64 = 0
    @action
    def put(self, tx, amount: U64):
        tx.require(amount <= 500, "too much")
        tx.pay_in(self.money, amount)
        self.total += amount
"""


@pytest.fixture(autouse=True)
def apart(monkeypatch: pytest.MonkeyPatch) -> None:
    """What a test imports is gone after it."""
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(sys, "modules", dict(sys.modules))


def test_a_module_beside_the_file_is_found(tmp_path: Path) -> None:
    (tmp_path / "fees_beside.py").write_text("LIMIT = 500")
    path = tmp_path / "till.py"
    path.write_text(f"from fees_beside import LIMIT\n{TILL}")
    assert load_app_class(f"{path}:Till").__name__ == "Till"


def test_a_module_in_the_current_folder_is_found(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "till_by_name.py").write_text(TILL)
    monkeypatch.chdir(tmp_path)
    assert load_app_class("till_by_name:Till").__module__ == "till_by_name"


@pytest.mark.parametrize("name", ["types", "secrets", "grail", "my-till"])
def test_a_file_may_be_called_like_any_module(name: str, tmp_path: Path) -> None:
    path = tmp_path / f"{name}.py"
    path.write_text(TILL)
    assert load_app_class(f"{path}:Till").__name__ == "Till"
    assert sys.modules["types"] is types
    import secrets  # the SDK imports some modules late

    assert secrets.token_bytes(1)


def test_what_the_file_prints_is_apart_from_the_result(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "loud.py"
    path.write_text(f"{TILL}\nprint('ready')")
    load_app_class(f"{path}:Till")
    assert capsys.readouterr() == ("", "ready\n")


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("1 / 0", "broken.py, line 1: ZeroDivisionError: division by zero"),
        ("\nimport nothing_here", "line 2: ModuleNotFoundError: No module named 'nothing_here'"),
        ("open('prices.json')", "line 1: FileNotFoundError: .*prices.json"),
        ("class", r"invalid syntax \(broken.py, line 1\)"),
    ],
)
def test_an_error_of_the_file_names_its_line(text: str, said: str, tmp_path: Path) -> None:
    path = tmp_path / "broken.py"
    path.write_text(text)
    with pytest.raises(InvalidInput, match=said):
        load_app_class(f"{path}:Till")


def test_a_class_file_as_windows_saves_it(tmp_path):
    source = "import grail\r\nclass Saved(grail.PooledApp):\r\n    n: grail.U64 = 0\r\n"
    (tmp_path / "saved.PY").write_text(source, "utf-8-sig")
    assert load_app_class(f"{tmp_path / 'saved.PY'}:Saved").__name__ == "Saved"
    (tmp_path / "wide.py").write_text(source, "utf-16")
    with pytest.raises(InvalidInput, match="UTF-16"):
        load_app_class(f"{tmp_path / 'wide.py'}:Saved")
    (tmp_path / "ansi.py").write_text(source + "# grün\r\n", "cp1252")
    with pytest.raises(InvalidInput, match="UTF-8"):
        load_app_class(f"{tmp_path / 'ansi.py'}:Saved")
