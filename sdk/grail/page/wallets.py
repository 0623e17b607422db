"""The views of the wallets on this machine, and of any address."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from grail.bitcoin import addresses
from grail.bitcoin.tx import Tx
from grail.client.exchanges.on_chain import list_markets
from grail.client.wallet import AsyncWallet
from grail.display import Html, amount, html_table, inside, tag, unit
from grail.page.api.values import own_wallet
from grail.page.api.wallets import Deposit, Wallet, described
from grail.page.backups import backup_form, restore_form
from grail.page.forms import (
    amount_field,
    answers,
    card,
    choice,
    form,
    hidden,
    labelled,
    mine_button,
    payee_field,
    slippage_field,
    toolbar,
)
from grail.page.names import short
from grail.page.transactions import cards, coin_table
from grail.payments.session import Session
from grail.protocol.charms.app import App
from grail.wallet.payee import all_names, learn_owners, namesakes
from grail.web.site import PageRequest, PageResponse, facts, link, section, whole


async def wallets(visit: PageRequest) -> PageResponse:
    """All wallets and their balances."""
    session = visit.session
    await session.refresh()
    found = namesakes(session.store, session.network.chain).values()
    rows = []
    for first, *others in found:
        held = await AsyncWallet(session, first, shown=False).balance()
        sats, _carriers, *tokens = held.held().items()
        units = ", ".join(amount(n, short(what)) for what, n in tokens)
        called = all_names(first.name, [each.name for each in others])
        rows.append((link(called, "wallets", first.name), sats[1], units))
    table = html_table(("wallet", "sats", "tokens"), rows)
    name = tag("input", name="name", required="", maxlength=32, autocapitalize="none")
    field = labelled("Name", name, "lower case")
    new = form("new-wallet", "wallets", "Make the wallet", field, answer="wallet")
    return PageResponse(
        "Wallets",
        [
            section("wallets", table if found else tag("p", "None yet.")),
            section("new", new, title="A new wallet"),
            restore_form(),
        ],
    )


async def wallet(visit: PageRequest) -> PageResponse:
    """One wallet: its address, its balance, and its transactions."""
    session, name = visit.session, visit.named["name"]
    await session.refresh()
    found = own_wallet(session, name)
    held = await found.balance()
    names = {app: short(label) for app, label in held.labels.items()}
    traded = {token for market in await list_markets(session) for token in market.pair}
    forms = _forms(session, await described(found), traded)
    return PageResponse(
        name,
        [
            section("about", facts(("address", whole(found.account.address)))),
            section("balance", inside(replace(held, labels=names), titled=False)),
            section("forms", tag("div", *forms, class_="cards")),
            backup_form(name),
            *_held(visit, found.script),
        ],
        [toolbar(session, viewed=name)],
    )


def _forms(session: Session, held: Wallet, traded: Iterable[App]) -> Iterator[Html]:
    """The forms by which this wallet gets and spends money."""
    own, sats = hidden("wallet", held.name), amount_field("sats", "Amount", "sats")
    tokens = [(each.id, unit(short(each.name))) for each in held.tokens]
    if session.mines:
        made = form("faucet", "faucet", "Get sats", hidden("to", held.name), sats)
        yield card("Faucet", made, about="Play money. The faucet also mines a block.")
    what = choice("token", "Of", [("", "sats"), *tokens], data_optional="")
    fields = amount_field("amount", "Amount"), what, payee_field("to", "To")
    yield card("Pay", form("pay", "pay", "Pay", own, *fields))
    needed = session.network.k
    yield card(
        "Peg in",
        form("deposit", "deposit", "Deposit", own, sats, output="pegged"),
        answers(id="pegged"),
        tag("div", *(_deposit(session, own, each) for each in held.deposits), id="deposits"),
        about=f"Turns sats into zkBTC: deposit them, wait for {needed} blocks, then peg in.",
    )
    units = amount_field("sats", "Amount", "sats of zkBTC")
    made = form("peg-out", "peg-out", "Peg out", own, units)
    yield card("Peg out", made, about="Turns zkBTC back into sats, less the miners' fee.")
    offered = sorted((str(each), short(session.labels.show(each))) for each in traded)
    offered.sort(key=lambda each: each[1].lower())
    if offered:
        pair = choice("give", "Of", offered), choice("get", "For", [*offered[1:], offered[0]])
        much = amount_field("amount", "Give")
        made = form(
            "swap", "swap", "Get a quote", own, much, *pair, slippage_field(), preview="quote"
        )
        yield card("Swap", made, about="On the best route through the network's exchanges.")


def _deposit(session: Session, own: Html, deposit: Deposit) -> Html:
    """A deposit that waits, with a button for its next step."""
    name, which = deposit.outpoint, hidden("deposit", deposit.outpoint)
    if deposit.blocks_needed:
        said = f"{deposit.confirmations} of {session.network.k} blocks deep"
        step = mine_button(f"mine-{name}", deposit.blocks_needed, "pegged")
        step = step if session.mines else Html("")
    elif (deposit.recoverable_at or 0) <= session.ledger.height + 1:
        said = "too old for a peg-in"
        step = form(f"recover-{name}", "recover", "Take back", own, which, output="pegged")
    else:
        said = "ready"
        step = form(f"peg-in-{name}", "peg-in", "Peg in", own, which, output="pegged")
    text = tag("span", f"Deposit of {amount(int(deposit.sats))}: {said}")
    return tag("div", text, step, id=f"deposit-{name}", class_="step")


async def address(visit: PageRequest) -> PageResponse:
    """An address: its coins and transactions."""
    session, text = visit.session, visit.named["address"]
    await session.refresh()
    script = addresses.from_address(text, session.network.chain.hrp)
    learn_owners(session.labels, session.network.chain)
    whose = session.labels.owners.get(script, "Address")
    return PageResponse(
        whose, [section("about", facts(("address", whole(text)))), *_held(visit, script)]
    )


def _held(visit: PageRequest, script: bytes) -> Iterator[Html]:
    """The coins at a script, and the transactions that paid it or spent from it."""
    coins, none = visit.session.ledger.coins(script), "None now."
    if not visit.session.ledger.is_watched(script):
        none = "None with tokens."
        said = "This address may have more: the page skips strangers' plain payments in blocks."
        yield section("skipped", tag("p", said))
    yield coin_table(visit.session, coins, "Coins", none)
    used = (tx for tx in visit.session.ledger.newest() if _touches(visit.session, tx, script))
    yield cards(visit, used, "history", "Transactions")


def _touches(session: Session, tx: Tx, script: bytes) -> bool:
    if any(output.script == script for output in tx.outputs):
        return True
    for txin in tx.inputs:
        parent = session.ledger.ever_seen(txin.outpoint.txid)
        if parent is not None and parent.outputs[txin.outpoint.vout].script == script:
            return True
    return False
