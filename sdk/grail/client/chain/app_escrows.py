"""Places escrows for an app, such as orders, and takes them back.

An escrow is a coin that a user leaves for an app, until an action of the app settles (spends) it.
"""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from grail.calls.open_payments import tracks_payments
from grail.calls.sync_calls import SyncWrapper
from grail.client.app_coins import CoinView
from grail.client.arguments.amount_checks import reject_decimal_arguments
from grail.client.arguments.call_options import SendOptions
from grail.client.arguments.escrows import (
    LIMIT,
    read_escrow,
    read_order_to_take_back,
    read_place_delay,
)
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps import broken_apps, own_tokens
from grail.client.chain.max_amount.whole_balance import resolve_amount
from grail.client.chain.orders.chosen_desks import read_desk_orders
from grail.client.chain.orders.desk_reader import ChainDeskReader, find_live_version
from grail.client.exchanges.sizes import check_order
from grail.client.orders.terms import OrderTerms
from grail.client.orders.views import PlacedOrder
from grail.contract.app_class.utxo_classes import SATS, Sats
from grail.contract.compiled.description import CoinClass
from grail.contract.datatypes.abi.composites import EscrowsType
from grail.display import format_amount
from grail.display.amounts import Denomination
from grail.draft.app_call import Asked
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER, Purse
from grail.draft.escrow import (
    OpenEscrow,
    Terms,
    draft_escrow,
    draft_take_back,
)
from grail.draft.fee_limit import FeeLimit
from grail.errors import InvalidInput, Unsatisfied, WrongArguments
from grail.payments.call_kinds import APP_CALLS
from grail.payments.checks import stored_apps
from grail.payments.desk_choice import make_inverted_price_path
from grail.payments.hints import RECOVERY
from grail.payments.keys.acceptance import check_app_keys
from grail.payments.operation import CoinPolicy, Operation, make_intent
from grail.payments.prepared_call import SignatureNeeded
from grail.payments.receipt import Receipt
from grail.payments.recovery import has_paid
from grail.payments.send import Payer, send
from grail.protocol.charms.app import App
from grail.types import OutPoint, Txid, TxOut
from grail.user_input.short_repr import format_input
from grail.wallet.coins import Coin
from grail.wallet.names import Token

NOWHERE = OutPoint(Txid(bytes(32)), 0)
"""Placeholder for the outpoint of an order that is not placed yet."""

DESK_ORDER = "desk order"
"""The name of a desk's order in its stored intent."""

AnyApp = AsyncDeployedApp | SyncWrapper[AsyncDeployedApp]
"""An app, with asynchronous or with blocking methods."""


def _unwrap_app(app: object) -> AsyncDeployedApp | None:
    inner = app.inner if isinstance(app, SyncWrapper) else app
    return inner if isinstance(inner, AsyncDeployedApp) else None


@tracks_payments
async def place(
    wallet: Payer,
    /,
    app: AnyApp | OrderTerms,
    holding: Mapping[Token | Sats, int | str] | None = None,
    *,
    delay: int | None = None,
    fee_rate: int | None = None,
    fee_limit: int | None = None,
    once: str | None = None,
    **numbers: object,
) -> Receipt:
    """Place an escrow for an app, such as an order. This needs neither a proof nor an operator.

    `holding` maps tokens to units, and `numbers` are the fields of the escrow. The app's
    `positions` list the escrow until an action settles it. From `delay` blocks after the escrow was
    confirmed, by default 1,008, the owner can take it back without the operators. The result of
    `OrderDesk.sell` has all of these: `alice.place(desk.sell(usd, 100))`.

    Raises `InvalidInput`, `InsufficientFunds`, and `Unavailable` if too few hosts store the app.
    """
    once, fee_rate, fee_limit, _ = SendOptions.read(once, fee_rate, fee_limit)
    max_fee = FeeLimit(fee_limit)
    if isinstance(app, OrderTerms):
        order = app.with_place_arguments(holding, numbers, delay)
        return await _place_order(wallet, order, max_fee, fee_rate, once)
    delay = read_place_delay(holding, delay)
    wallet_app, escrow_class = _open_escrow_class(wallet, app)
    # the escrow's own field wins
    if fee_rate is not None and "fee_rate" in dict(escrow_class.fields):
        fee_rate, numbers = None, {**numbers, "fee_rate": fee_rate}
    await _open_for_escrow(wallet_app)
    operation = _make_operation(wallet, wallet_app, holding, numbers, delay=delay, max_fee=max_fee)
    await _ensure_app_stored(wallet, wallet_app, once)
    return await send(wallet, operation, once=once, fee_rate=fee_rate)


async def _place_order(
    wallet: Payer, order: OrderTerms, max_fee: FeeLimit, fee_rate: int | None, once: str | None
) -> Receipt:
    """Place an order at a desk. If it was prepared before, it keeps that limit and expiry."""
    session = wallet.session
    desk, escrow_class = _open_escrow_class(wallet, order.app)
    await _open_for_escrow(desk)
    await _ensure_app_stored(wallet, desk, once)
    intent = make_intent(DESK_ORDER, order.identity, once)
    coins = CoinPolicy.UNCONFIRMED
    size = await resolve_amount(
        wallet, order.request.written_amount, order.direction.token, intent, coins, is_trade=True
    )
    first = session.outbox.prepared.get_limits(wallet.account.script, intent)

    def keep_first_limit(terms: OrderTerms) -> OrderTerms:
        return terms.with_first_limit(first.quote) if first and first.quote else terms

    order = keep_first_limit(order)

    def build(funding: Purse) -> Assembled:
        nonlocal order
        order.check_not_expired(session.ledger.height)
        # Only a build quotes "max", so that no guard keeps a repeat from its receipt.
        if (units := size.measure()) != order.request.amount_in:
            order = keep_first_limit(ChainDeskReader(desk).complete_order(order, units))
        order.check_price()
        escrow = _make_operation(
            wallet,
            desk,
            order.holding,
            order.fields,
            delay=order.delay,
            max_fee=max_fee,
            checks_limit=False,  # `complete_order` has done so
        )
        return escrow.build(funding)

    def store_typed_direction(_: Assembled) -> None:
        if order.request.is_price_inverted:
            terms = order.request.amount_in, order.least, order.expires
            path = make_inverted_price_path(desk.contract, order.direction.side, terms)
            session.store.write(path, b"")

    operation = Operation(
        f"{desk.name} {escrow_class.name}",
        order.identity,
        build,
        max_fee,
        coins=coins,
        chosen=store_typed_direction,
        remainder=lambda _: size.describe_remainder(),
        stable_name=DESK_ORDER,
        kind=APP_CALLS,
        deadline=order.deadline,
        quote_limit=lambda: order,
    )
    try:
        return await send(wallet, operation, once=once, fee_rate=fee_rate)
    except SignatureNeeded as needed:
        height = session.ledger.height
        in_btc = replace(order, direction=order.direction.with_btc())
        needed.btc_rows = in_btc.annotate(
            replace(needed.prepared, rows=needed.btc_rows), height
        ).rows
        needed.prepared = order.annotate(needed.prepared, height)
        raise


def _read_app(wallet: Payer, app: object) -> AsyncDeployedApp:
    if (deployed := _unwrap_app(app)) is None:
        raise WrongArguments(
            f"got {format_input(app)}, expected an app",
            hint="pass the result of deploy() or net.app()",
        )
    return deployed.bind_to_wallet(wallet)


def _open_escrow_class(wallet: Payer, app: object) -> tuple[AsyncDeployedApp, CoinClass]:
    wallet_app = _read_app(wallet, app)
    escrow_class = wallet_app.description.escrow
    if escrow_class is None:
        raise InvalidInput(
            f"{wallet_app.name} has no orders", hint="call the app's actions with wallet.use()"
        )
    return wallet_app, escrow_class


async def _open_for_escrow(app: AsyncDeployedApp) -> None:
    """Load an app's state, and check that the wallet accepts its keys and its minters."""
    await app.session.refresh()
    await app.open_others()
    own_tokens.check_minters(app.name, app.get_chain_state())
    contracts = (token.contract for token in app.get_chain_state().find_known_tokens())
    check_app_keys(app.session, app.description.compiled, contracts)


async def _ensure_app_stored(wallet: Payer, app: AsyncDeployedApp, once: str | None) -> None:
    """Raise `Unavailable` if too few hosts store the app, which `take_back` must open."""
    if not has_paid(app.session, wallet.account.script, once):
        await stored_apps.ensure_apps_stored(app.session, [app.contract])


def _make_operation(
    wallet: Payer,
    wallet_app: AsyncDeployedApp,
    holding: object,
    numbers: Mapping[str, object],
    *,
    delay: int,
    max_fee: FeeLimit,
    checks_limit: bool = True,
) -> Operation:
    """Check a new escrow, and return the operation that places it."""
    escrow_class = wallet_app.description.escrow
    assert escrow_class is not None
    field_values, amounts = read_escrow(wallet_app.reader.amounts, escrow_class, holding, numbers)
    terms = Terms.of(wallet.account, *field_values, delay=delay)
    units = {token: n for token, n in amounts.items() if isinstance(token, App)}
    if (sats := amounts.get(SATS, 0)) < 0:
        raise InvalidInput(f"{escrow_class.name}: got {sats:,} sats, expected 0 or more")
    known_tokens = wallet_app.get_chain_state().find_known_tokens()
    if not units or not units.keys() <= known_tokens or min(units.values()) < 1:
        token_names = ", ".join(map(wallet_app.labels.format_token, known_tokens))
        raise InvalidInput(
            f"{escrow_class.name}: got "
            + (
                ", ".join(
                    _format_holding(wallet_app.labels.get_denomination(token), n)
                    for token, n in units.items()
                )
                or "none"
            ),
            hint=f"pass at least one unit, and only of these tokens: {token_names}",
        )
    reject_decimal_arguments(wallet_app.labels, numbers, lambda _: known_tokens)

    context = wallet_app.session.context()
    output = terms.output(context, wallet_app.contract, context.roster)
    wallet_app.labels.owners[output.script_pubkey] = f"{wallet.account.name}'s {escrow_class.name}"

    def build(funding: Purse) -> Assembled:
        broken_apps.check_app_intact(wallet_app.session, wallet_app.get_chain_state())
        with wallet_app.naming(escrow_class.name):
            assembled = draft_escrow(
                wallet_app.session.context(), wallet_app.contract, funding, terms, amounts
            )
        if checks_limit and LIMIT in numbers:
            coin = Coin(NOWHERE, TxOut(CARRIER + sats, output.script_pubkey), units)
            _check_order_limit(wallet_app, OpenEscrow(coin, terms, output), sats, numbers[LIMIT])
        return assembled

    details = [bytes(wallet_app.contract), terms.note(), [[str(a), n] for a, n in amounts.items()]]
    label = f"{wallet_app.name} {escrow_class.name}"
    stable_name = f"{wallet_app.description.name} {escrow_class.name}"
    return Operation(
        label,
        details,
        build,
        max_fee,
        coins=CoinPolicy.UNCONFIRMED,
        stable_name=stable_name,
        kind=APP_CALLS,
    )


def _format_holding(token: Denomination, units: int) -> str:
    return format_amount(units, token) if token.decimals else f"{units} {token.name}"


def make_place_kwargs(
    app: AnyApp, fields: Mapping[str, object], fee_rate: int | None
) -> dict[str, Any]:
    """Combine an escrow's fields and a fee rate into the keyword arguments of `place`.

    Raises `InvalidInput` if one would be taken for the other.
    """
    deployed = _unwrap_app(app)
    escrow_class = None if deployed is None else deployed.description.escrow
    is_field = escrow_class is not None and "fee_rate" in dict(escrow_class.fields)
    if fee_rate is not None if is_field else "fee_rate" in fields:
        raise InvalidInput(
            f"fee_rate is {'a' if is_field else 'not a'} field of this app's escrows",
            hint="pass it among the fields; the transaction then pays the usual fee rate"
            if is_field
            else "pass it as an option, not among the fields",
        )
    return {"fee_rate": fee_rate, **fields}


def _check_order_limit(
    app: AsyncDeployedApp, escrow: OpenEscrow, sats: int, written_minimum: object
) -> None:
    """Check a new order that has a minimum. See `check_order`."""
    escrow_class = app.description.escrow
    terms = escrow.terms
    coin = escrow.coin
    assert escrow_class is not None
    index = [name for name, _ in escrow_class.fields].index(LIMIT)
    min_out = terms.numbers[index]
    numbers = (*terms.numbers[:index], 1, *terms.numbers[index + 1 :])
    unlimited_order = replace(escrow, terms=replace(terms, numbers=numbers))
    tokens = {app.labels.format_token(token): token for token in coin.charms}

    def quote_payout(holds: dict[str, int]) -> dict[str, int]:
        order = replace(
            unlimited_order, coin=replace(coin, charms={tokens[t]: n for t, n in holds.items()})
        )
        return {
            app.labels.format_token(token): n
            for token, n in _quote_order_payout(app, order).items()
        }

    check_order(
        escrow_class.name,
        min_out,
        {name: coin.units(t) for name, t in tokens.items()},
        sats,
        quote_payout,
        tokens=app.labels.denominations,
        written_minimum=written_minimum,
    )


def _quote_order_payout(app: AsyncDeployedApp, escrow: OpenEscrow) -> dict[App, int]:
    """What the owner of an order would receive if an action settled only this order now.

    Raises `Unsatisfied` if all actions that settle orders refuse it.
    """
    chain = app.get_chain_state()
    rejection = None
    for method in app.description.methods.values():
        if [isinstance(t, EscrowsType) and t.is_list for t in method.types.values()] == [True]:
            try:
                outcome = chain.compute_outcome(
                    Asked(method, (), (escrow,)), escrow.terms.owner_script
                )
                return chain.evaluate_units(
                    outcome, outcome.way.payouts[0].units, chain.pool_fields
                )
            except Unsatisfied as exc:
                rejection = exc
    if rejection:
        raise rejection
    return {}


@tracks_payments
async def take_back(
    wallet: Payer,
    /,
    app: AnyApp,
    placed: CoinView | PlacedOrder,
    *,
    fee_rate: int | None = None,
    fee_limit: int | None = None,
    once: str | None = None,
) -> Receipt:
    """Take back an escrow that no action has settled. This needs only the wallet's key.

    The wallet needs a coin without tokens to pay the fee. Raises `InvalidInput` before the escrow's
    delay is over.
    """
    options = SendOptions.read(once, fee_rate, fee_limit)
    wallet_app = _read_app(wallet, app)
    outpoint = read_order_to_take_back(placed)
    session = wallet_app.session
    if isinstance(placed, PlacedOrder) and placed.is_at_earlier_desk:
        await session.refresh()
        desk, _ = (await read_desk_orders(ChainDeskReader(wallet_app))).read_order(placed)
        wallet_app = desk.bind_to_wallet(wallet)

    def build(funding: Purse) -> Assembled:
        tx = find_live_version(session, outpoint.txid)
        current = outpoint if tx is None else tx.outpoint(outpoint.vout)
        escrow = wallet_app.get_open_escrows([current]).get(current)
        if escrow is None:
            raise InvalidInput(f"{wallet_app.name}: {outpoint} was already settled, or taken back")
        return draft_take_back(session.context(), escrow, funding, wallet.account)

    details = [bytes(wallet_app.contract), outpoint.serialize()]
    max_fee = FeeLimit(options.fee_limit)
    operation = Operation(RECOVERY, details, build, max_fee, coins=CoinPolicy.UNCONFIRMED)
    return await send(wallet, operation, once=once, fee_rate=options.fee_rate)
