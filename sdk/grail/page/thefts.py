"""The forms that try a theft, and the view of an app that a theft has destroyed."""

from __future__ import annotations

from collections.abc import Sequence
from urllib.parse import quote

from grail.bitcoin.tx import Tx
from grail.client.app_results import find_spent_coins
from grail.display import Html, amount, tag
from grail.markup import join
from grail.page.api.thefts import list_local_deposits
from grail.page.api.values import format_app_id
from grail.page.forms import render_form, render_form_output, render_select
from grail.page.transactions import render_tx_link
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.thefts.attempt import HALF, NO_PROOF
from grail.web.site import facts, section


def render_theft_form(app_id: str) -> Html:
    """Render a folded form that tries to take what an app holds."""
    variants = ("", "an invalid proof"), (NO_PROOF, "no proof")
    form = _render_form("steal", app_id, [render_select("how", "With", variants)])
    return _render_fold("Simulate a theft", "the app's funds", form)


def render_zkbtc_theft_forms(session: Session) -> Html:
    """Render folded forms that try to take the vault's bitcoin, and a deposit's zkBTC."""
    app_id = format_app_id(session.zkbtc)
    deposits = [
        (str(pending.coin.outpoint), f"{amount(pending.sats)} of {owner}")
        for owner, pending in list_local_deposits(session)
    ]
    deposit_form = tag("p", "No deposit is waiting. Make one in a wallet's Peg tab.")
    if deposits:
        fields = (
            render_select("deposit", "Deposit", deposits),
            render_select("how", "Take", (("", "all of it"), (HALF, "half of it"))),
        )
        deposit_form = _render_form("steal-deposit", app_id, fields, output="stolen")
    # A successful theft spends the deposit, so its result must outlive the form.
    deposit_part = tag(
        "div", tag("div", deposit_form), render_form_output(id="stolen"), class_="padded"
    )
    return join(
        _render_fold("Simulate a theft", "the vault's bitcoin", _render_form("steal", app_id, ())),
        _render_fold("Simulate the theft of a deposit", "a deposit's zkBTC", deposit_part),
    )


def _render_form(name: str, app_id: str, fields: Sequence[Html], output: str = "") -> Html:
    path = f"apps/{quote(app_id, safe=':')}/steal"
    return render_form(
        name, path, "Try to steal", *fields, answer="theft", sends_wallet=True, output=output
    )


def _render_fold(title: str, loot: str, form: Html) -> Html:
    about = (
        f"Ask the operators to sign a transaction that steals {loot}, and see which of their "
        "checks rejects it."
    )
    return tag(
        "details", tag("summary", title), tag("p", about, class_="soft"), form, class_="method"
    )


def find_destroying_tx(session: Session, contract: Contract) -> Tx | None:
    """Return the invalid transaction that has spent an app's main UTXO, if there is one."""
    ledger = session.ledger
    if ledger.holders(contract.nft):
        return None
    for tx in ledger.newest():
        verdict = ledger.verdict(tx.txid)
        is_invalid = verdict is not None and verdict.refusal is not None and not verdict.unknown
        if is_invalid and any(
            contract.nft in coin.charms for coin in find_spent_coins(session, tx).values()
        ):
            return tx
    return None


def render_destroyed_app(tx: Tx) -> Html:
    """Render the section that replaces the state of an app which `tx` has destroyed."""
    notice = (
        "This app is empty: a theft worked. A quorum of operators signed a transaction that "
        "spent its coin against its rules. Wallets treat that transaction's tokens as void, so "
        "the app's state and tokens are lost."
    )
    rows = facts(("holds", "nothing"), ("emptied by", render_tx_link(tx.txid)))
    return section("state", tag("p", notice, class_="alarm"), rows)
