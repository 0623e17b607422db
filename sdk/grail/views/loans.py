"""`net.loans(bank)`: the loans of a lending app, and the price at which each is liquidated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from grail.apps.lending import FIRST_VK
from grail.client.app_coins import CoinView
from grail.client.app_history import AppEvent, history
from grail.client.async_app import AsyncDeployedApp
from grail.client.find_app import find_app
from grail.display import Cell, Html, Table, amount, picture, unit
from grail.display.user_input import whole
from grail.errors import InvalidInput
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.views.pool_curve import path, text

WIDTH, HEIGHT = 640, 260
LEFT, END, TOP, BOTTOM = 10, 450, 20, 235
LINE = 15
"""Minimum distance between two labels, in pixels."""

DRAWN = 8
"""Maximum number of loans in the picture. It shows the loans that are closest to liquidation."""


@dataclass(frozen=True, slots=True)
class Loan:
    """A loan. Anybody may liquidate it when the collateral's price is `falls_at` or lower.

    `lost` says that the borrower has lost the collateral. He then owes nothing, and the collateral
    is for sale at any price.
    """

    name: str
    owner: str
    owed: int
    pledged: int
    falls_at: int
    lost: bool


@dataclass(frozen=True, repr=False)
class LoansView(Table):
    """The loans of a bank. The loans that a falling price would liquidate first are at the top.

    `used` has all prices that the bank has used, in order. `coming` has the future prices that the
    caller asked about. A price is the number of units of the `asset` for 10^8 units of the
    `collateral`.
    """

    bank: str
    asset: str
    collateral: str
    loans: Sequence[Loan]
    used: Sequence[int]
    coming: Sequence[int]

    def _title(self) -> str:
        prices = [*self.used, *self.coming]
        if not prices and self.loans:
            return f"{self.bank} stores no prices"
        if not prices:
            return f"{self.bank} has seen no price yet"
        fallen = sum(loan.lost or prices[-1] <= loan.falls_at for loan in self.loans)
        now = "would be" if self.coming else "can be"
        which = f"{fallen} of {len(self.loans)} loans" if fallen else "no loan"
        return f"{self.bank}: at a price of {prices[-1]:,} {self.asset}, {which} {now} liquidated"

    def _head(self) -> Sequence[str]:
        return ("loan", "owner", "owes", "pledged", "liquidated at")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [
            (
                loan.name,
                loan.owner,
                "nothing: it is lost" if loan.lost else amount(loan.owed, self.asset),
                amount(loan.pledged, self.collateral),
                "any price" if loan.lost else f"{loan.falls_at:,} or less",
            )
            for loan in self.loans
        ]

    def _picture(self) -> Html:
        """Draw the prices in blue and the loans in red. Future prices are dotted."""
        prices = [*self.used, *self.coming]
        loans = [loan for loan in self.loans if not loan.lost][:DRAWN]
        if not prices:
            return Html("")
        levels = [*prices, *(loan.falls_at for loan in loans)]
        low, high = min(levels) * 0.97, max(levels) * 1.03
        step = (END - LEFT) / len(prices)

        def level(price: int) -> float:
            return round(BOTTOM - (price - low) / (high - low) * (BOTTOM - TOP), 1)

        def line(first: int, last: int, **more: str) -> Html:
            pieces = [f"V{level(prices[at])} h{step:.1f}" for at in range(first, last)]
            begin = f"M{LEFT + step * first:.1f},{level(prices[max(0, first - 1)])}"
            return path(" ".join([begin, *pieces]), "var(--blue)", width=3, **more)

        parts = [path(f"M{LEFT},{TOP} V{BOTTOM} H{END}", "currentColor", width=1)]
        marks = [(level(prices[-1]), f"price {prices[-1]:,}")]
        for loan in loans:
            at = level(loan.falls_at)
            parts.append(path(f"M{LEFT},{at} H{END}", "var(--red)", stroke_dasharray="6 4"))
            marks.append((at, f"{loan.name} ({loan.owner}) {loan.falls_at:,}"))
        parts += [
            line(0, len(self.used)),
            line(len(self.used), len(prices), stroke_dasharray="2 3"),
            text(LEFT + 6, 12, f"{self.asset} for 100,000,000 {unit(self.collateral)}"),
            text(END, BOTTOM + 16, "later", "end"),
            *(text(END + 8, y + 4, said) for y, said in _apart(marks)),
        ]
        return picture(WIDTH, HEIGHT, self._title(), *parts)


def _apart(marks: Sequence[tuple[float, str]]) -> Iterator[tuple[float, str]]:
    """Move labels down if they would overlap."""
    free = 0.0
    for at, said in sorted(marks):
        free = max(at, free)
        yield free, said
        free += LINE


async def loans_view(
    session: Session,
    contract: Contract,
    prices: Sequence[int],
    opened: AsyncDeployedApp | None = None,
) -> LoansView:
    """The present loans of a bank. Raises `InvalidInput` if the app is not a bank.

    An app that is `opened` in this session is not read again: that takes hundreds of megabytes.
    """
    coming = [whole(price, "units") for price in prices]
    if opened is not None and opened.session is session:
        await session.refresh()
        app = opened
    else:
        app = await find_app(session, contract)
    state = (await app.state()).fields
    has_prices = is_bank({*state, *app.description.methods})
    if not has_prices and contract.vk.hex() != FIRST_VK:
        raise not_a_bank(app.name)
    past = await history(app) if has_prices else []
    return loans_of(app.name, state, await app.positions(), past, coming)


def is_bank(names: set[str]) -> bool:
    """Whether an app with these fields and methods lends against collateral."""
    return {"asset", "collateral", "last_price", "liquidated_at"} <= names


def not_a_bank(name: str) -> InvalidInput:
    """Return the error for any other app."""
    return InvalidInput(
        f"{name} is not a bank that lends against collateral",
        hint="give an app of the class grail.apps.lending.bank.Bank",
    )


def loans_of(
    name: str,
    state: Mapping[str, Any],
    positions: Iterable[CoinView],
    past: Iterable[AppEvent],
    coming: Sequence[int],
) -> LoansView:
    """The view of a bank with these fields, loans and history."""
    seen = [event.state.fields["last_price"] for event in past]
    used = [price for before, price in pairwise([0, *seen]) if price and price != before]
    found = [_loan(loan, state["collateral"]) for loan in positions]
    loans = sorted(found, key=lambda loan: (not loan.lost, -loan.falls_at))
    return LoansView(name, state["asset"], state["collateral"], loans, used, coming)


def _loan(loan: CoinView, collateral: str) -> Loan:
    fields = {name: value for name, value in loan.fields.items() if value is not None}
    pledged = loan.holds.get(collateral, 0)
    name, falls_at = f"{loan.what} {fields['serial']}", fields.get("liquidated_at", 0)
    if "lost" not in fields and pledged:  # the first `Lending` does not answer this question
        falls_at = ((fields["owed"] * 100 // 80 + 1) * 10**8 - 1) // pledged
    return Loan(name, fields["owner"], fields["owed"], pledged, falls_at, fields.get("lost", False))
