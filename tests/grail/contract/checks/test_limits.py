"""An error about a class names the user's field or line, and its hint can be followed."""

from __future__ import annotations

import pytest
from reference_models.two_meanings import app_of

from grail.contract.pipeline.pooled_compiler import _Compilation
from grail.errors import InvalidInput


def action(takes: str, *lines: str, name: str = "go") -> str:
    body = "".join(f"        {line}\n" for line in lines)
    return f"    @action\n    def {name}(self, tx, {takes}):\n{body}"


def coin(name: str, fields: str = "n: U64 = 0") -> str:
    return f"    class {name}(Guarded):\n        {fields}\n"


BRANCHES = [f"if n % {k} == 0: tx.mint({k})" for k in (2, 3, 5)]
WIDE_COINS = coin("Box", "row: list[U64] = [0] * 31")
SEVEN = f"boxes: tuple[{'Box, ' * 7}]"

CASES = {
    "a long list": ("    seats: list[U64] = [0] * 5_000_000\n", ("seats", "5,000,000", "32")),
    "a list and the SDK's fields": ("    totals: list[U64] = [0] * 32\n", ("totals", "35", "32")),
    "a coin's list": (coin("Box", "row: list[U64] = [0] * 32"), ("Box", "row", "33")),
    "a large default": ("    index: U64 = 10**27\n", ("App.index", "64")),
    "a negative default": ("    index: U64 = -60\n", ("App.index", "-60")),
    "no default": ("    index: U64 = None\n", ("App.index", "None")),
    "a long name": (f"    {'n' * 65}: U64 = 0\n", ("App.nnn", "64")),
    "classes of coins": ("".join(coin(f"C{i}") for i in range(16)), ("App", "16", "15")),
    "payments": (
        action("to: Owner", "for _ in range(9): tx.pay_out(SATS, 1_000, to=to)"),
        (".py:2:", "go", "9", "8"),
    ),
    "new coins": (
        action("", "for _ in range(8): tx.open(self.Box())") + coin("Box"),
        (".py:2:", "go", "8", "7"),
    ),
    "paths": (
        "".join(action("n: U64", *BRANCHES, name=f"go{i}") for i in range(8)),
        ("App", "65", "64"),
    ),
    "values": (
        "    a: Token\n    b: Token\n" + WIDE_COINS + action(SEVEN, "pass"),
        (".py:6:", "go", "512"),
    ),
    "a list of coins": (coin("Box") + action("boxes: list[Box]", "pass"), (".py:4:", "boxes")),
    "a token as a parameter": (action("asset: Token", "tx.pay_in(asset, 5)"), (".py:4:", "asset")),
}


@pytest.mark.parametrize(("source", "facts"), CASES.values(), ids=CASES)
def test_the_error_names_the_field_or_the_line(source: str, facts: tuple[str, ...]) -> None:
    with pytest.raises(InvalidInput) as caught:
        _Compilation(app_of(source)).done()
    said = str(caught.value)
    assert [fact for fact in facts if fact not in said] == []
    assert "test_limits" not in said
    assert " object at " not in said
    assert caught.value.hint


@pytest.mark.parametrize("root", ["math.sqrt(n)", "n ** 0.5"])
def test_a_square_root_leads_to_isqrt(root: str) -> None:
    with pytest.raises(InvalidInput) as caught:
        _Compilation(app_of(action("n: U64", "import math", f"tx.mint({root})")))
    assert "grail.isqrt" in caught.value.hint
