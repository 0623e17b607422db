"""The forms that try a theft, and the notices of what a theft has taken."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from urllib.parse import quote

from grail.client.chain.stolen_funds import describe_vault_loss, find_thefts, sum_funds
from grail.client.overview.units import ViewUnits
from grail.client.results.app_table import format_app_id
from grail.client.results.reserves import Reserves
from grail.display import Html, format_amount, tag
from grail.errors import InvalidInput
from grail.markup import join
from grail.page.amounts import render_holdings
from grail.page.api.thefts import list_local_deposits
from grail.page.forms import render_form, render_form_output, render_select
from grail.page.transactions import render_tx_link
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.thefts.app_drain import list_funded_coins
from grail.thefts.attempt import HALF, NO_PROOF
from grail.web.site import render_definitions, render_section


def render_theft_form(app_id: str, thief: str) -> Html:
    """Render a folded form in which a wallet tries to take what an app holds."""
    variants = ("", "an invalid proof"), (NO_PROOF, "no proof")
    form = _render_form("steal", app_id, thief, [render_select("how", "With", variants)])
    return _render_fold("Simulate a theft", "the app's funds", form)


def render_zkbtc_theft_forms(session: Session, thief: str) -> Html:
    """Render folded forms in which a wallet tries to take the vault's bitcoin, and a deposit."""
    app_id = format_app_id(session.zkbtc)
    deposits, notes = _list_stealable_deposits(session, thief)
    if not (deposits or notes):
        notes = [
            "No deposit is waiting. Make one in a wallet's Peg tab, and act as another wallet."
        ]
    deposit_form = Html("")
    if deposits:
        fields = (
            # Without a deposit, the route would rob the vault.
            render_select("deposit", "Deposit", deposits, required=""),
            render_select("how", "Take", (("", "all of it"), (HALF, "half of it"))),
        )
        deposit_form = _render_form("steal-deposit", app_id, thief, fields, output="stolen")
    vault_form = tag(
        "p", "The vault is empty. Make a deposit in a wallet's Peg tab, and peg it in."
    )
    if session.list_vault_coins():
        vault_form = _render_form("steal", app_id, thief, (), output="drained")
    vault_part = _add_lasting_output(vault_form, "drained")
    notices = (tag("p", note, class_="soft") for note in notes)
    deposit_part = _add_lasting_output(join(deposit_form, *notices), "stolen")
    return tag(
        "div",
        _render_fold("Simulate a theft", "the vault's bitcoin", vault_part),
        _render_fold("Simulate the theft of a deposit", "a deposit's zkBTC", deposit_part),
        data_has_position="",  # the script then names the acting wallet in each update
    )


def _list_stealable_deposits(
    session: Session, thief: str
) -> tuple[list[tuple[str, str]], list[str]]:
    """Return the choices of the deposit's form, and why other deposits are not among them."""
    choices = []
    notes = []
    for owner, pending in list_local_deposits(session):
        deposit = f"{format_amount(pending.sats)} of {owner}"
        if owner == thief:
            notes.append(
                f"{deposit}: this is {thief}'s own. Choose another wallet under Acting as."
            )
        elif (blocks := session.network.k - pending.confirmations) > 0:
            notes.append(
                f"{deposit}: not final yet. Mine {blocks} more block{'s' * (blocks != 1)} first."
            )
        else:
            with suppress(InvalidInput):
                pending.check_served(session.ledger.height + 1)
                choices.append((str(pending.coin.outpoint), deposit))
    return choices, notes


def _add_lasting_output(form: Html, output: str) -> Html:
    """A successful theft may leave nothing to steal, so its result must outlive the form."""
    return tag("div", tag("div", form), render_form_output(id=output), class_="padded")


def _render_form(
    name: str, app_id: str, thief: str, fields: Sequence[Html], output: str = ""
) -> Html:
    path = f"apps/{quote(app_id, safe=':')}/steal"
    button = f"Try to steal as {thief}" if thief else "Try to steal"
    return render_form(
        name, path, button, *fields, answer="theft", sends_wallet=True, output=output
    )


def _render_fold(title: str, loot: str, form: Html) -> Html:
    about = (
        f"Ask the operators to sign a transaction that steals {loot}, and see which of their "
        "checks rejects it."
    )
    return tag(
        "details", tag("summary", title), tag("p", about, class_="soft"), form, class_="method"
    )


def render_destroyed_app(session: Session, contract: Contract, units: ViewUnits) -> Html:
    """Render the section that replaces the state of an app which a theft has destroyed."""
    theft, *_ = find_thefts(session, contract)
    notice = (
        "A theft worked, and has destroyed this app. A quorum of operators signed a transaction "
        "that spent its coin against its rules. Wallets treat that transaction's tokens and "
        "states as void, so no action can run any more."
    )
    stranded = sum_funds(list_funded_coins(session.ledger, contract), session.labels)
    rows = render_definitions(
        ("lost", render_holdings(units, theft.lost)),
        ("locked for ever", render_holdings(units, stranded)),
        ("destroyed by", render_tx_link(theft.txid)),
    )
    return render_section("state", tag("p", notice, class_="alarm"), rows)


def render_app_losses(session: Session, contract: Contract, units: ViewUnits) -> str:
    """Render the thefts that an app has survived, or nothing."""
    rows = [
        row
        for theft in find_thefts(session, contract)
        for row in (
            ("lost", render_holdings(units, theft.lost)),
            ("in", render_tx_link(theft.txid)),
        )
    ]
    notice = "A theft worked: the operators signed a transaction against this app's rules."
    return (
        render_section("losses", tag("p", notice, class_="alarm"), render_definitions(*rows))
        if rows
        else ""
    )


def render_vault_losses(session: Session, reserves: Reserves) -> Html | None:
    """Render what thefts have taken of the vault and of deposits, if anything."""
    notices = []
    if (shortfall := reserves.supply - reserves.vault) > 0:
        notices.append(
            f"zkBTC is not fully backed: {format_amount(shortfall)} are missing from the vault. "
            "Not all holders can peg out."
        )
    rows = [
        (describe_vault_loss(theft), render_tx_link(theft.txid))
        for theft in find_thefts(session, session.zkbtc)
    ]
    if rows:
        notices.insert(
            0, "A theft worked: the operators signed a transaction against zkBTC's rules."
        )
    if not notices:
        return None
    return render_section(
        "losses", tag("p", " ".join(notices), class_="alarm"), render_definitions(*rows)
    )
