"""Warnings of code that does what Python says, but not what its author means."""

from __future__ import annotations

import warnings

import pytest
from reference_models.two_meanings import HEAD, app_of

from grail.contract.checks import pitfalls
from grail.contract.pipeline.pooled_compiler import _Compilation, describe


def source_of(body: str) -> str:
    lines = "".join(f"        {line}\n" for line in body.splitlines())
    return f"{HEAD}    @action\n    def go(self, tx, n: U64):\n{lines}"


def warned_lines(body: str) -> list[str]:
    app = app_of(source := source_of(body))
    with warnings.catch_warnings(record=True) as found:
        warnings.simplefilter("always")
        pitfalls.warn_about_pitfalls(app, _Compilation(app).runs)
    return [source.splitlines()[each.lineno - 2].strip() for each in found]


@pytest.mark.parametrize(
    "body",
    [
        "tx.pay_in(self.coin, 100_000)  # here\ntx.pay_out(self.coin, 100_000)",
        "tx.pay_in(self.coin, 100_000)  # here\ntx.pay_out(self.coin, 99_999)",
        "tx.pay_out(SATS, n)\ntx.pay_in(SATS, n)  # here",
        "tx.pay_in(self.coin, n)  # here\ntx.pay_out(self.coin, n + 5, to=tx.sender)",
        "held = self.holds(self.coin)\ntx.pay_in(self.coin, n)  # here\ntx.leave(self.coin, held)",
        "box = self.Box(owner=tx.sender, n=1)\ntx.open(box, {SATS: 500})  # here\ntx.close(box)",
        "tx.burn(n)  # here\ntx.mint(n)",
        "self.x = where(n > 10, n - 10, 0)  # here",
        "self.x = where(n < self.y, 0, (n - self.y) * 2)  # here",
        "self.x = where(self.y == 0, 0, n // self.y)  # here",
        "self.x = where(n > 0, n - 1, 0)  # here",
    ],
)
def test_a_payment_that_cancels_and_a_side_that_refuses_are_warned_of(body: str) -> None:
    [line] = warned_lines(body)
    assert line.endswith("# here")


@pytest.mark.parametrize(
    "body",
    [
        "tx.pay_in(self.coin, n)\ntx.pay_out(SATS, n)",
        "tx.pay_out(self.coin, n)\ntx.open(self.Box(owner=tx.sender, n=1), {self.coin: n})",
        "tx.pay_in(self.coin, n)\ntx.pay_out(self.coin, n // 10)",
        "tx.pay_in(self.coin, 1_000)\ntx.pay_out(self.coin, 100)",
        "tx.pay_in(self.coin, 1_000)\ntx.pay_out(self.coin, n)",
        "self.x = where(n > 10, n, 10) - 10",
        "self.x = where(n == 0, self.y // 2, self.y // (n + 1))",
    ],
)
def test_ordinary_code_is_not_warned_of(body: str) -> None:
    assert warned_lines(body) == []


def test_a_token_gate_that_admits_anybody_is_warned_of_when_it_is_compiled() -> None:
    gate = "    @action\n    def go(self, tx):\n        tx.pay_in(SATS, 9)\n        tx.pay_out(SATS, 9)\n"
    with pytest.warns(UserWarning, match=r"\.py:4: .*\.py:5"):
        describe(app_of(gate))
