"""The rows of cards and receipts that say how a wallet's balances change."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from grail.display import format_amount
from grail.page.public.session import is_visitor
from grail.payments.balance_change import BalanceChange
from grail.web.api import ApiCall
from grail.web.error_texts import ErrorReader

Row = tuple[str, str]


def make_reader(call: ApiCall, *, in_btc: bool) -> ErrorReader:
    """Return the reader of a form, whose fields count zkBTC in BTC or in sats."""
    return ErrorReader(is_visitor(call.session), call.session.labels, in_btc)


def iter_amount_rows(
    wallet: str, gets: Mapping[str, int], limits: Mapping[str, int], reader: ErrorReader
) -> Iterator[Row]:
    """Yield the payments and then the receipts, each with its limit. No `wallet` means "you"."""
    pays, receives = (f"{wallet} pays", f"{wallet} gets") if wallet else ("you pay", "you get")
    for name, units in sorted(gets.items(), key=lambda item: item[1] > 0):
        if units:
            yield receives if units > 0 else pays, reader.format_amount(abs(units), name)
        if (limit := limits.get(name, units)) < units:
            label = "at least" if limit >= 0 else "at most" if units < 0 else f"{pays} at most"
            yield label, reader.format_amount(abs(limit), name)


def iter_sats_rows(change: BalanceChange) -> Iterator[Row]:
    """Yield the sats that go into or out of token outputs, and the change of the balance."""
    if sats := change.token_output_sats:
        yield f"{'into' if sats > 0 else 'out of'} token outputs", format_amount(abs(sats))
    yield "sats balance", format_sats_change(change.sats)


def format_sats_change(sats: int) -> str:
    """Format a change of the spendable sats, with its sign."""
    return f"{sats:+,} sats" if sats else "unchanged"
