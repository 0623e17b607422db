"""The script of the guide to watch-only wallets runs."""

from pathlib import Path
from runpy import run_path

import pytest

pytestmark = pytest.mark.docs


def test_a_slow_signer_loses_once_and_pays_for_two_swaps(capsys):
    run_path(str(Path(__file__).resolve().parents[2] / "examples/own_wallet.py"))["main"]()
    printed = capsys.readouterr().out
    assert "too slow: InputSpent" in printed
    assert "47,000" in printed
