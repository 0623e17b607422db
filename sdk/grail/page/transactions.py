"""The web page of a transaction, and the cards that show transactions on other pages."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence

from grail.bitcoin.tx import Tx
from grail.client.tracing.from_chain import list_actions_in_tx
from grail.display import Html, amount, html_table, tag
from grail.errors import InvalidInput
from grail.page.api import words
from grail.page.api.effects import effects_of
from grail.page.api.values import name_of
from grail.page.names import short, view_of
from grail.page.requests import answers_of
from grail.payments.flow import VAULT, Flow, Part, flow_of, named
from grail.payments.session import Session
from grail.protocol.charms import spell
from grail.protocol.charms.history import COINBASE, Validated
from grail.types import OutPoint, Txid
from grail.wallet.coins import Coin
from grail.web.site import PageRequest, PageResponse, facts, link, paged, section, whole

CARDS = 10
"""Number of transactions on one page of a list."""

LARGEST = 10
"""Maximum number of coins in the table of a wallet or an app."""

COINS = 50
"""Maximum number of inputs, and of outputs, in a transaction's table."""


def cards(visit: PageRequest, txs: Iterable[Tx], name: str, title: str) -> Html:
    """A section with one page of transactions, which are drawn with their coins."""
    shown, pages = paged(visit, txs, CARDS)
    drawn = [card(visit.session, tx) for tx in shown] or [tag("p", "None yet.", class_="soft")]
    return section(name, *drawn, pages, title=title)


def card(session: Session, tx: Tx) -> Html:
    """A transaction in a list: what happened, its block, and its coins."""
    flow = flow_of(tx, session.ledger, session.labels)
    height = session.ledger.confirmed_at(tx.txid)
    where = (
        Html("waits for a block")
        if height is None
        else link(f"block {height:,}", "blocks", str(height))
    )
    said = link(happened(tx, flow), "transactions", str(tx.txid))
    what = "".join(f"{each}, " for each in _actions(session, tx, flow))
    drawn = flow.draw(_leads(session)) if flow else ""
    head = tag("h3", said, " ", tag("small", what, where))
    return tag("article", head, drawn, id=f"tx-{tx.txid}")


def happened(tx: Tx, flow: Flow | None) -> str:
    """What a transaction did, in one line."""
    if tx.inputs[0].outpoint == COINBASE:
        return f"{amount(sum(output.sats for output in tx.outputs))} to the miner of a block"
    if flow is None:
        return "coins that are not known here"
    who = " and ".join(flow.owners) or "somebody"
    return flow.happened or f"{who} moved coins, and nothing changed hands"


def _actions(session: Session, tx: Tx, flow: Flow | None) -> Iterator[str]:
    """What apps did in a transaction, such as `POOL: swap`."""
    found = spell.readable(tx)
    if found is None:
        return
    for proof in found.proofs:
        contract = found.contracts[proof.contract]
        bundle = session.ledger.bundles.get(contract.vk)
        if bundle is not None and proof.action in bundle.actions:
            name = session.labels.show(contract.token)
            did = bundle.actions[proof.action].name.partition(".")[0]
            if contract == session.zkbtc and flow and did == "settle":
                did = "peg-in" if flow.gets(VAULT, 0).get("sats", 0) > 0 else "peg-out"
            yield f"{name if len(name) < LONGEST else 'an app'}: {did}"


LONGEST = 40
"""Maximum length of an app's name in a headline. Longer names are left out."""


def _leads(session: Session) -> Callable[[Part], str]:
    return lambda part: view_of(session, part.whose)


async def transaction(visit: PageRequest) -> PageResponse:
    """One transaction: its coins, where they came from and went, and who signed."""
    session = visit.session
    await session.refresh()
    ledger = session.ledger
    try:
        txid = Txid.from_hex(visit.named["txid"])
    except InvalidInput as exc:
        raise InvalidInput(
            "this is not a txid", hint="give 64 hexadecimal digits, 0 to 9 and a to f"
        ) from exc
    tx = ledger.ever_seen(txid)
    if ledger.is_skipped(txid) and (depth := await ledger.skipped_depth(txid)):
        raise InvalidInput(
            f"transaction {txid} has {depth:,} confirmations, but this page does not show it",
            hint="the page skips strangers' plain payments, and blocks from before the network",
        )
    if tx is None:
        raise InvalidInput(
            f"no transaction {txid} is on this network",
            hint="check whether the network was reset since you got this txid",
        )
    height, flow = ledger.confirmed_at(txid), flow_of(tx, ledger, session.labels)
    depth = ledger.confirmations(txid)
    final = "final" if depth >= session.network.k else f"final when {session.network.k} deep"
    where = "no block yet"
    if height is not None:
        where = Html(
            link(f"block {height:,}", "blocks", str(height))
            + tag("span", f", {depth:,} deep: {final}")
        )
    elif not ledger.is_live(txid):
        where = "nowhere: the node has dropped it"
    fee = sum(p.sats for p in flow.spent) - sum(p.sats for p in flow.made) if flow else 0
    rate = f"{amount(fee)}, {fee / tx.vsize:.1f} for each virtual byte" if fee else ""
    has_trace = bool(list_actions_in_tx(session, tx))
    about = facts(
        ("txid", whole(txid)),
        ("what", ", ".join(_actions(session, tx, flow))),
        ("trace", link("what each app did", "traces", str(txid)) if has_trace else ""),
        ("in", where),
        ("fee", rate),
        ("size", f"{tx.vsize:,} virtual bytes"),
        ("rules", checked(ledger.verdict(txid))),
    )
    drawn = flow.draw(_leads(session)) if flow else tag("p", "What it spends is not known here.")
    return PageResponse(
        happened(tx, flow),
        [
            section("drawing", drawn),
            section("about", about),
            *[each async for each in _effects(session, tx)],
            *answers_of(session, str(txid)),
            section("coins", _coins(session, flow), title="Coins"),
        ],
    )


async def _effects(session: Session, tx: Tx) -> AsyncIterator[Html]:
    """A section for each app that acts: the changed fields, the writes to maps, and the events."""
    for at, (contract, action) in enumerate(list_actions_in_tx(session, tx)):
        if found := await effects_of(session, contract, tx):
            rows = words.change_rows(found.before, found.after, found.published)
            if rows := rows + words.event_rows(found.published):
                title = f"What {action} did in {short(name_of(session, contract))}"
                yield section(f"effects-{at}", facts(*rows), title=title)


def checked(verdict: Validated | None) -> str:
    """What this machine found when it checked a transaction as an enclave would (threat D19)."""
    if verdict is None or (
        verdict.checked is None and verdict.refusal is None and not verdict.signed
    ):
        return ""
    if verdict.checked is not None:
        return "checked here: all hold"
    if verdict.signed:
        return "not verified here: accepted since a quorum signed it"
    if verdict.unknown:
        return f"not verified: {verdict.refusal}"
    return tag("span", f"broken, so its tokens count for nothing: {verdict.refusal}", class_="bad")


def _coins(session: Session, flow: Flow | None) -> Html:
    """A table of the coins, with links to the transactions that made or spent them."""
    rows: list[tuple[str, str, str, str]] = []
    for part in (flow.spent if flow else ())[:COINS]:
        source = "" if part.outpoint == COINBASE else coin_link(part.outpoint)
        rows.append(("in", part.whose, part.held, source))
    for part in (flow.made if flow else ())[:COINS]:
        by = session.ledger.spender(part.outpoint)
        left = "unspent" if session.ledger.is_followed(part.outpoint) else "not followed"
        gone = tx_link(by) if by else left
        which = f"out\N{NO-BREAK SPACE}{part.outpoint.vout}"
        rows.append((which, part.whose, part.held, gone if part.plain else ""))
    return html_table(("", "owner", "holds", "from, or spent in"), rows)


SHORT = 12
"""Number of digits of a txid in the text of a link."""


def tx_link(txid: Txid) -> Html:
    """A link to a transaction, with the first digits of its txid."""
    return link(f"{str(txid)[:SHORT]}…", "transactions", str(txid), title=str(txid), class_="code")


def coin_link(coin: OutPoint) -> Html:
    """A link to the transaction that made a coin."""
    text = f"{str(coin.txid)[:SHORT]}…:{coin.vout}"
    return link(text, "transactions", str(coin.txid), title=str(coin), class_="code")


def coin_table(session: Session, coins: Sequence[Coin], title: str, none: str) -> Html:
    """A section with some coins. Coins with tokens come first, and then the largest."""
    rows = [
        (coin_link(coin.outpoint), coin.sats, _holds(session, coin))
        for coin in sorted(coins, key=lambda coin: (not coin.charms, -coin.sats))[:LARGEST]
    ]
    if not rows:
        return section("coins", tag("p", none, class_="soft"), title=title)
    more = f"{len(coins) - LARGEST:,} more" if len(coins) > LARGEST else ""
    return section("coins", html_table(("coin", "sats", "tokens"), rows), more, title=title)


def _holds(session: Session, coin: Coin) -> str:
    held = named(coin.charms, session.labels).items()
    return ", ".join(what if n is None else amount(n, what) for what, n in held)
