"""The web page of a transaction, and tables of coins."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Callable, Iterator, Sequence

from grail.bitcoin.tx import Tx
from grail.client.chain.apps.deployed_list import format_app_name
from grail.client.chain.tracing.from_chain import list_actions_in_stage
from grail.client.chain.transactions.summaries import (
    NamedFlows,
    compute_fee,
    describe_transaction,
    list_sender_calls,
)
from grail.client.maps.views import has_result_decimals
from grail.client.overview.units import ViewUnits
from grail.contract.app_class.call import DEPLOY
from grail.display import Html, format_amount, render_html_table, tag
from grail.display.amounts import (
    UNITS_NOTE,
    Denominations,
    attach_denominations,
    get_display_denominations,
)
from grail.display.key_figures import abbreviate_id, format_field_label
from grail.errors import InvalidInput
from grail.page.api import formatting
from grail.page.api.effects import read_action_effects
from grail.page.call_names import name_transaction
from grail.page.names import find_view_path
from grail.page.public.session import is_visitor
from grail.page.requests import render_signers_section
from grail.payments.flow import VAULT, Flow, Part, format_charms, format_senders, named
from grail.payments.session import Session
from grail.protocol.charms.history import COINBASE, Validated
from grail.types import OutPoint, Txid
from grail.wallet.coins import Coin
from grail.wallet.tx_stages import list_accepted_stages, list_stages
from grail.web.site import (
    PageRequest,
    PageResponse,
    render_definitions,
    render_section,
    render_unabbreviated,
    render_view_link,
)

MAX_COIN_ROWS = 10
"""Maximum number of coins in the table of a wallet or an app."""

MAX_COINS_PER_SIDE = 50
"""Maximum number of inputs, and of outputs, in a transaction's table."""


def summarize_transaction(session: Session, tx: Tx, flow: Flow | None) -> str:
    """What a transaction did, in one line."""
    calls = [
        f"deployed {name}" if action == DEPLOY else f"called {name}.{action}"
        for name, action in list_sender_calls(session, tx)
    ]
    if flow is None or not calls:
        return describe_transaction(session, tx, flow and flow.for_display())[1]
    heading = f"{format_senders(flow)} {' and '.join(calls)}"
    happened = flow.for_display().happened
    return f"{heading}: {happened}" if happened else heading


def _format_app_actions(session: Session, tx: Tx, flow: Flow | None) -> Iterator[str]:
    """What apps did in a transaction, such as `POOL: swap`."""
    stages = list_stages(session.ledger, tx)
    for contract, number in (action for stage in stages for action in stage.actions.items()):
        bundle = session.ledger.bundles.get(contract.vk)
        if bundle is not None and number in bundle.actions:
            name = session.labels.format_token(contract.token)
            action = bundle.actions[number].name.partition(".")[0]
            if contract == session.zkbtc and flow and action == "settle":
                action = "peg-in" if flow.gets(VAULT, 0).get("sats", 0) > 0 else "peg-out"
            yield f"{name if len(name) < MAX_NAME_LENGTH else 'an app'}: {action}"


MAX_NAME_LENGTH = 40
"""Maximum length of an app's name in a headline. Longer names are left out."""


def _make_link_resolver(session: Session) -> Callable[[Part], str]:
    return lambda part: find_view_path(session, part.whose)


async def render_transaction_page(request: PageRequest) -> PageResponse:
    """One transaction: its coins, where they came from and went, and who signed."""
    session = request.session
    await session.refresh()
    ledger = session.ledger
    try:
        txid = Txid.from_hex(request.named["txid"])
    except InvalidInput as exc:
        raise InvalidInput(
            "this is not a txid", hint="enter 64 hexadecimal digits, 0 to 9 and a to f"
        ) from exc
    tx = ledger.get_seen_tx(txid)
    if ledger.is_skipped(txid) and (depth := await ledger.fetch_confirmations(txid)):
        raise InvalidInput(
            f"transaction {txid} has {depth:,} confirmations, but this page does not show it",
            hint="the web UI skips third parties' plain payments, "
            "and blocks older than the network",
        )
    if tx is None:
        raise InvalidInput(
            f"no transaction {txid} is on this network",
            hint="check whether the network was reset since you got this txid",
        )
    height = ledger.get_confirmation_height(txid)
    flow = NamedFlows(session).build(tx)
    depth = ledger.count_confirmations(txid)
    finality = "final" if depth >= session.network.k else f"final at {session.network.k}"
    location = "unconfirmed"
    if height is not None:
        location = Html(
            render_view_link(f"block {height:,}", "blocks", str(height))
            + tag("span", f", confirmations: {depth:,} ({finality})")
        )
    elif not ledger.is_live(txid):
        location = "dropped from the mempool"
    fee = compute_fee(flow)
    rate = f"{format_amount(fee)}, {fee / tx.vsize:.1f} sat/vB" if fee else ""
    has_actions = any(list_actions_in_stage(session, stage) for stage in list_stages(ledger, tx))
    has_trace = has_actions and not is_visitor(session)
    summary = render_definitions(
        ("txid", render_unabbreviated(txid)),
        ("calls", ", ".join(_format_app_actions(session, tx, flow))),
        ("trace", render_view_link("trace of each app", "traces", str(txid)) if has_trace else ""),
        ("status", location),
        ("fee", rate),
        ("size", f"{tx.vsize:,} virtual bytes"),
        ("rules", format_verdict(ledger.get_verdict(txid))),
    )
    diagram = (
        flow.for_display().draw(_make_link_resolver(session))
        if flow
        else tag("p", "Its inputs are unknown.")
    )
    in_btc = bool(flow and flow.denominations.decimals)
    return PageResponse(
        await name_transaction(session, tx) or describe_transaction(session, tx, flow)[0],
        [
            tag(
                "div",
                render_section("drawing", diagram, title="Transfers"),
                render_section("about", summary, title="Details"),
                class_="cards",
                data_in_btc=json.dumps(in_btc),
            ),
            *[app_section async for app_section in _render_effects(session, tx)],
            *render_signers_section(session, str(txid)),
            render_section(
                "coins",
                _render_inputs_and_outputs(session, flow and flow.for_display()),
                title="Coins",
            ),
        ],
        subtitle=summarize_transaction(session, tx, flow),
        in_btc=in_btc,
    )


async def _render_effects(session: Session, tx: Tx) -> AsyncIterator[Html]:
    """A section for each action: the changed fields, the writes to maps, and the events."""
    has_note = False
    actions = [
        (stage, contract, action)
        for stage in list_accepted_stages(session.ledger, tx)
        for contract, action in list_actions_in_stage(session, stage)
    ]
    for index, (stage, contract, action) in enumerate(actions):
        if effects := await read_action_effects(session, contract, stage):
            tokens = get_display_denominations(effects.after.holds)
            changes = formatting.format_change_rows(
                effects.before, effects.after, effects.published, tokens
            )
            rows = formatting.format_coin_changes(effects.coins)
            rows += [(format_field_label(path), text) for path, text in changes]
            if rows := rows + formatting.format_event_rows(effects.published):
                if not has_note and has_result_decimals(effects.published):
                    rows.append(("", tag("small", UNITS_NOTE)))
                    has_note = True
                title = f"What {action} did in {abbreviate_id(format_app_name(session, contract))}"
                yield render_section(f"effects-{index}", render_definitions(*rows), title=title)


def format_verdict(verdict: Validated | None) -> str:
    """Describe the result of checking a transaction here, as an enclave would (threat D19)."""
    if verdict is None or (
        verdict.checked is None and verdict.refusal is None and not verdict.signed
    ):
        return ""
    if verdict.checked is not None:
        return "verified locally"
    if verdict.signed:
        return "not verified here: accepted since a quorum signed it"
    if verdict.unknown:
        return f"not verified: {verdict.refusal}"
    return tag("span", f"invalid, so its tokens are void: {verdict.refusal}", class_="bad")


def _render_inputs_and_outputs(session: Session, flow: Flow | None) -> Html:
    """A table of the coins, with links to the transactions that made or spent them."""
    rows: list[tuple[str, str, str, str]] = []
    for part in (flow.spent if flow else ())[:MAX_COINS_PER_SIDE]:
        source = "" if part.outpoint == COINBASE else render_coin_link(part.outpoint)
        rows.append(("in", part.whose, part.held, source))
    for part in (flow.made if flow else ())[:MAX_COINS_PER_SIDE]:
        spender = session.ledger.get_spender(part.outpoint)
        unspent_label = (
            "unspent" if session.ledger.is_spend_tracked(part.outpoint) else "not tracked"
        )
        destination = render_tx_link(spender) if spender else unspent_label
        label = f"out\N{NO-BREAK SPACE}{part.outpoint.vout}"
        rows.append((label, part.whose, part.held, destination if part.plain else ""))
    return render_html_table(("", "owner", "holds", "from, or spent in"), rows)


TXID_PREFIX_LENGTH = 12
"""Number of digits of a txid in the text of a link."""


def render_tx_link(txid: Txid) -> Html:
    """A link to a transaction, with the first digits of its txid."""
    return render_view_link(
        f"{str(txid)[:TXID_PREFIX_LENGTH]}…",
        "transactions",
        str(txid),
        title=str(txid),
        class_="code",
    )


def render_coin_link(coin: OutPoint) -> Html:
    """A link to the transaction that made a coin."""
    text = f"{str(coin.txid)[:TXID_PREFIX_LENGTH]}…:{coin.vout}"
    return render_view_link(text, "transactions", str(coin.txid), title=str(coin), class_="code")


def render_coin_table(
    session: Session, coins: Sequence[Coin], title: str, empty_text: str, units: ViewUnits
) -> Html:
    """A section with some coins. Coins with tokens come first, and then the largest."""
    tokens = units.denominations
    rows = [
        (render_coin_link(coin.outpoint), coin.sats, _format_coin_charms(session, coin, tokens))
        for coin in sorted(coins, key=lambda coin: (not coin.charms, -coin.sats))[:MAX_COIN_ROWS]
    ]
    if not rows:
        return render_section("coins", tag("p", empty_text, class_="soft"), title=title)
    omitted = len(coins) - len(rows)
    overflow_note = tag("p", f"{omitted:,} more", class_="soft") if omitted else ""
    return render_section(
        "coins", render_html_table(("coin", "sats", "tokens"), rows), overflow_note, title=title
    )


def _format_coin_charms(session: Session, coin: Coin, tokens: Denominations) -> str:
    return ", ".join(
        format_charms(attach_denominations(named(coin.charms, session.labels), tokens))
    )
