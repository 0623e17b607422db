"""A wallet's methods for pools that declare `LiquidityActions`, on a real network."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from grail.apps.pool.quotes import get_pool_port
from grail.calls.open_payments import tracks_payments
from grail.client.app_results import AppReceipt
from grail.client.arguments.app_arguments import Arguments
from grail.client.arguments.call_options import SendOptions
from grail.client.async_app import ActionOperation, AsyncDeployedApp
from grail.client.chain.apps import related_apps
from grail.client.chain.exchanges.known_classes import attach_known_class, record_handle_classes
from grail.client.chain.exchanges.markets import find_exchange
from grail.client.chain.liquidity.providers import read_provider
from grail.client.chain.max_amount.whole_balance import QUOTE_INTENT, WholeBalance
from grail.client.guards.build_guards import JUST_MOVED
from grail.client.guards.first_quote import FirstQuoteLimit, check_action
from grail.client.guards.trade_limits import NEXT_BLOCK_HINT, Quoted
from grail.client.liquidity.arguments import (
    Position,
    Prices,
    check_amount_types,
    split_quote,
)
from grail.client.liquidity.limits import Limits, check_terms
from grail.client.liquidity.old_calls import OLD_SLIPPAGE, has_old_format, read_old_identity
from grail.client.liquidity.provider import Provider
from grail.client.liquidity.quoting import (
    check_same_part,
    has_part_shrunk,
    list_positions,
    plan_request,
    plan_without_guards,
    quote_request,
    requote,
)
from grail.client.liquidity.receipts import LiquidityReceipt
from grail.client.liquidity.results import LiquidityPositions, LiquidityQuote
from grail.client.liquidity.runners import Flows
from grail.client.liquidity.steps import Steps, run_now, run_yielding
from grail.client.liquidity.terms import ADD, COLLECT, REMOVE, LiquidityTerms, Request
from grail.client.together.routes import check_deadline, reject_forked_pool
from grail.display.amounts import replace_hint
from grail.draft.app_call import AppOnChain, Planned
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.draft.fee_limit import FeeLimit
from grail.errors import (
    ChainFull,
    GrailError,
    InsufficientFunds,
    InvalidInput,
    LimitMissed,
    Refused,
)
from grail.payments.operation import make_intent
from grail.payments.prepared_store import FirstLimits
from grail.payments.recovery import list_retryable
from grail.payments.send import Payer
from grail.protocol.charms.app import App
from grail.user_input.basis_points import PER_WHOLE
from grail.user_input.quantities import is_max_word, read_optional_limit
from grail.wallet.account import WatchOnlyAccount
from grail.wallet.names import Pool


async def liquidity(wallet: Payer, pool: Pool) -> LiquidityPositions:
    """This wallet's positions in a pool: its shares, or each of its ranges."""
    app = await open_pool(wallet, pool)
    return await run_yielding(list_positions(read_provider(app, wallet.account.script)))


async def quote_add_liquidity(
    wallet: Payer,
    pool: Pool,
    a: int | str | None = None,
    b: int | str | None = None,
    *,
    prices: Prices = None,
    position: Position = None,
) -> LiquidityQuote:
    """What `add_liquidity` would do now. Check the quote's `price`, which may be false.

    `add_liquidity(quote)` sends it, and accepts the loss that its `warning` states. Raises
    `Refused` if the pool would keep over a tenth of the deposit.
    """
    return await _quote(wallet, pool, Request(ADD, (a, b), prices, position))


async def quote_remove_liquidity(
    wallet: Payer, pool: Pool, shares: int | str, *, position: Position = None
) -> LiquidityQuote:
    """What `remove_liquidity` would do now. `remove_liquidity(quote)` sends it."""
    return await _quote(wallet, pool, Request(REMOVE, (shares,), position=position))


@tracks_payments
async def collect_fees(
    wallet: Payer,
    pool: Pool,
    *,
    position: Position = None,
    fee_rate: int | None = None,
    fee_limit: int | None = None,
    once: str | None = None,
) -> LiquidityReceipt:
    """Receive the unpaid fees of a range, and leave its liquidity in the pool.

    A wallet with several ranges names its `position`. Raises `InvalidInput` without fees.
    """
    request = Request(COLLECT, position=position)
    return await send_request(
        wallet, pool, request, fee_rate=fee_rate, fee_limit=fee_limit, once=once
    )


async def open_pool(wallet: Payer, pool: Pool) -> AsyncDeployedApp:
    """Open a pool with its class, if this program has that. Raises `InvalidInput`."""
    reject_forked_pool(pool)
    await wallet.session.refresh()
    record_handle_classes(wallet.session, pool)
    app = attach_known_class(
        await find_exchange(wallet.session, wallet.labels.resolve_contract(pool))
    )
    await app.open_others()
    return app


async def _quote(wallet: Payer, pool: Pool, request: Request) -> LiquidityQuote:
    check_amount_types(request)
    call = _Call(wallet, await open_pool(wallet, pool), request, QUOTE_INTENT)
    try:
        return await run_yielding(quote_request(call.read_provider(), request))
    except (InsufficientFunds, InvalidInput):
        for balance in call.balances.values():
            if not balance.initial_units and balance.describe_remainder():
                balance.measure()  # its error says why "max" cannot spend these coins now
        raise


def read_confirmed_provider(
    app: AsyncDeployedApp, chain: AppOnChain, read_provider_at: Callable[..., Provider]
) -> Provider | None:
    """Return `read_provider_at` before others' unconfirmed calls; None if there are none."""
    if (main_utxo := app.find_main_utxo_before_others()) is None:
        return None
    rewound = related_apps.rewind_to_confirmed(app.session, chain)
    return read_provider_at(chain=replace(rewound, pool=main_utxo))


def plan_first_quote(
    provider: Provider,
    read_confirmed: Callable[[], Provider | None],
    request: Request,
    limits: Limits,
) -> Steps[LiquidityQuote]:
    """As `plan_request`, but also compare with the pool before others' unconfirmed calls."""
    slippage = max(limits.choose_slippage(provider, request), JUST_MOVED)
    is_limited = request.what != COLLECT and slippage < PER_WHOLE
    earlier_provider = read_confirmed() if is_limited else None
    quote = yield from plan_request(provider, request, limits)
    earlier = None
    if earlier_provider is not None:
        with suppress(GrailError):  # the call was not possible then
            earlier = (yield from plan_without_guards(earlier_provider, request)).terms
    if earlier is not None and (earlier.what == ADD or earlier.size == quote.size):
        try:
            check_terms(provider, earlier, quote.terms, slippage)
        except LimitMissed as error:
            replace_hint(error, f"{NEXT_BLOCK_HINT}; or send a quote")
            raise
    return quote


def check_planned_flows(provider: Provider, quote: LiquidityQuote, planned: Planned) -> None:
    """Raise `Refused` if the circuit pays less than a quote, which the class may have made."""
    gets, shares = provider.split_flows(quote.action, Flows.from_plan(planned))
    quoted_shares = 0 if provider.has_ranges else quote.size * (1 if quote.what == ADD else -1)
    pairs = zip((*gets, shares), (*quote.gets.values(), quoted_shares), strict=True)
    if any(units < quoted for units, quoted in pairs):
        raise Refused(
            "PriceUnfair",
            f"not sent: the circuit of {provider.market.name} pays less than its class has quoted",
            hint="open the pool again, with the class that it was deployed with",
        )


@dataclass
class _Call:
    """One call. Each attempt sizes it for the pool's state, within the terms of its `first` quote.

    It is also the call's `QuoteLimit`.
    """

    wallet: Payer
    app: AsyncDeployedApp
    request: Request
    intent: bytes = b""
    first: LiquidityTerms | None = None
    limits: Limits = field(default_factory=Limits)
    deadline: int | None = None
    balances: dict[App, WholeBalance] = field(default_factory=dict)
    latest: tuple[AppOnChain, Provider, LiquidityQuote] | None = None
    plans: Sequence[Planned] = ()
    is_shown: bool = False
    is_resumed: bool = False

    @property
    def words(self) -> Request | None:
        """The request, unless the user has sent a quote."""
        return None if self.is_shown else self.request

    def read_provider(self, chain: AppOnChain | None = None) -> Provider:
        script = self.wallet.account.script
        return read_provider(self.app, script, chain=chain, count_spendable=self._count_spendable)

    def _count_spendable(self, token: App) -> int:
        if token not in self.balances:
            self.balances[token] = WholeBalance(self.wallet, token, self.intent, is_trade=True)
        balance = self.balances[token]
        try:
            return balance.measure()  # it may have shrunk since an earlier PSBT
        except (InsufficientFunds, ChainFull):
            if self.request.what == REMOVE and not balance.initial_units:
                raise  # it names the shares that wait. A deposit may need only the other token.
            return balance.initial_units

    def update_quote(self) -> Steps[LiquidityQuote]:
        """Return the quote for the pool's current state. Raises `Refused` beyond the limits."""
        check_deadline(self.app.session.ledger.height, self.deadline)
        chain = self.app.get_chain_state()
        if self.latest is not None and self.latest[0] == chain:
            return self.latest[2]
        provider = self.read_provider(chain)
        is_waiting = self.latest is not None and not self.is_shown
        if is_waiting and self.first and has_part_shrunk(provider, self.request, self.first):
            self.first = None  # another call of this wallet has removed a part meanwhile
        if self.first is None:
            quote = yield from self._make_first_quote(provider, chain)
        else:
            if self.is_resumed and self.latest is None and self.request.what == REMOVE:
                check_same_part(provider, self.request, self.first)
            quote = yield from requote(provider, self.first, self.limits, self.words)
        self.first = self.first or quote.terms
        self.latest = chain, provider, quote
        return quote

    def _make_first_quote(self, provider: Provider, chain: AppOnChain) -> Steps[LiquidityQuote]:
        if self._has_attempt_at(chain):  # it has passed the guards of its time
            quote = yield from plan_without_guards(provider, self.request)
            self.limits.check_min_out(provider, quote.terms)
            return quote
        read_confirmed = partial(read_confirmed_provider, self.app, chain, self.read_provider)
        return (yield from plan_first_quote(provider, read_confirmed, self.request, self.limits))

    def _has_attempt_at(self, chain: AppOnChain) -> bool:
        """Whether a stored transaction of this call spends the pool's current main UTXO."""
        outbox, script = self.wallet.session.outbox, self.wallet.account.script
        psbts = outbox.prepared.list(script, self.intent)
        jobs = [*outbox.find_pending(script, self.intent), *(unsigned.job for unsigned in psbts)]
        assert chain.pool is not None
        return any(chain.pool.outpoint in job.spends for job in jobs)

    def find_sent_quote(self, receipt: AppReceipt) -> LiquidityQuote | None:
        """Return the quote of a receipt. A repeat's describes only a range that the wallet has."""
        if self.latest is None:
            return None
        _, provider, quote = self.latest
        if not receipt.earlier:
            return quote
        is_held = any(stake.bounds == quote.terms.bounds for stake in provider.list_stakes())
        is_certain = self.is_shown or self.is_resumed or (quote.what == ADD and is_held)
        return replace(quote, price_impact=None) if is_certain else None

    def read_arguments(self) -> Arguments:
        quote = run_now(self.update_quote())
        return self.app.reader.read(
            self.app.description.get_method(quote.action), quote.arguments, {}
        )

    def check_plan(self, planned: Planned) -> None:
        assert self.latest is not None
        _, provider, quote = self.latest
        check_planned_flows(provider, quote, planned)

    def encode(self) -> bytes:
        """Encode the terms of the call's first quote, for a repeat of the call in any process."""
        assert self.first is not None
        return self.first.encode().encode()

    def check(self, first: bytes) -> None:
        """Raise `LimitMissed` if the latest quote is worse than `first`, beyond the slippage."""
        assert self.latest is not None
        _, provider, quote = self.latest
        slippage = self.limits.choose_slippage(provider, self.words)
        if not has_old_format(first):
            check_terms(provider, LiquidityTerms.decode(first), quote.terms, slippage)
        elif slippage < PER_WHOLE:
            planned = self.plans[-1]
            label = f"{self.app.name}: {quote.action}"
            compare = partial(check_action, label=label, slippage=max(slippage, OLD_SLIPPAGE))
            FirstQuoteLimit(Quoted.of(planned, self.app.make_decoder(planned.app)), compare).check(
                first
            )


async def send_request(
    wallet: Payer,
    pool: Any,
    request: Request,
    *,
    slippage: int | str | None = None,
    min_out: Any = None,
    deadline: int | None = None,
    fee_rate: int | None = None,
    fee_limit: int | None = None,
    once: str | None = None,
) -> LiquidityReceipt:
    """Send a request, or the quote that stands in the place of `pool`."""
    reject_forked_pool(pool)
    pool, shown = split_quote(pool, request)
    options = SendOptions.read(once, fee_rate, fee_limit)
    max_fee = FeeLimit(options.fee_limit)
    deadline = read_optional_limit(deadline, "blocks")
    limits = Limits.from_arguments(min_out, slippage)
    app = await open_pool(wallet, pool)
    identity = _choose_identity(wallet, app, shown or request, once)
    intent = make_intent(request.what, identity, once)
    call = _Call(wallet, app, request, intent, shown, limits, deadline, is_shown=shown is not None)

    script, store = wallet.account.script, wallet.session.outbox.prepared
    is_watch_only = isinstance(wallet.account, WatchOnlyAccount)
    is_repeat = _has_earlier_attempt(wallet, intent, once)
    stored = store.get_limits(script, intent) if is_repeat or is_watch_only else None
    if shown is None and stored and stored.quote is not None and not has_old_format(stored.quote):
        call.first, call.is_resumed = LiquidityTerms.decode(stored.quote), True
    try:
        try:
            action = (await run_yielding(call.update_quote())).action
        except GrailError:
            if not is_repeat:  # a repeat of "max" finds no position, but must get its receipt
                raise
            position = request.position_id if shown is None else shown.position
            action = call.read_provider().get_action(
                request.what, has_position=position is not None
            )
        operation = await _make_operation(call, action, identity, max_fee)
        if shown is None:
            operation = _keep_first_terms(call, operation, is_watch_only=is_watch_only)
        with ExitStack() as explanations:
            for balance in call.balances.values() if request.what == REMOVE else ():
                explanations.enter_context(balance.explain_missed_limit())
            receipt = await app.send(wallet, operation, once=once, fee_rate=options.fee_rate)
        return LiquidityReceipt.from_receipt(receipt, call.find_sent_quote(receipt))
    except GrailError as error:
        # A user who was told of a missed limit gets new limits with the next call.
        is_open = is_watch_only or _has_earlier_attempt(wallet, intent, once)
        has_shrunk = isinstance(error, InsufficientFunds) and any(map(is_max_word, request.amounts))
        if isinstance(error, LimitMissed) or has_shrunk or not is_open:
            store.drop_limits(script, intent)
        raise


def _choose_identity(
    wallet: Payer, app: AsyncDeployedApp, call: Request | LiquidityTerms, once: str | None
) -> list[object]:
    """Return a call's words, unless an earlier release has stored the call under its units."""
    contract = app.contract
    if isinstance(call, Request) and contract.vk in wallet.session.apps.pools:
        units = read_old_identity(wallet.labels, get_pool_port(wallet.session, contract), call)
        identity: list[object] = [bytes(contract), *(units or ())]
        if units and _has_earlier_attempt(wallet, make_intent(call.what, identity, once), once):
            return identity
    return [bytes(contract), *call.words]


def _has_earlier_attempt(wallet: Payer, intent: bytes, once: str | None) -> bool:
    session, script = wallet.session, wallet.account.script
    jobs = list_retryable(session, script, once)
    has_psbt = bool(session.outbox.prepared.list(script, intent))
    return has_psbt or any(job.made_by(script, intent) for job in jobs)


async def _make_operation(
    call: _Call, action: str, identity: Sequence[object], max_fee: FeeLimit
) -> ActionOperation:
    operation = await call.app.operation(
        call.wallet,
        action,
        call.request.what,
        identity,
        call.read_arguments,
        fee_limit=max_fee,
        slippage=None,
    )
    call.plans = operation.plans

    def build(funding: Purse) -> Assembled:
        assembled = operation.build(funding)
        call.check_plan(operation.plans[-1])
        if len(operation.plans) == 1:
            assert call.latest is not None
            _, provider, quote = call.latest
            call.limits.warn_of_low_minimums(provider, quote.terms)
        return assembled

    def describe_remainder(_: Assembled) -> str:
        return " ".join(
            filter(None, (each.describe_remainder() for each in call.balances.values()))
        )

    return replace(
        operation,
        build=build,
        deadline=call.deadline,
        remainder=describe_remainder,
        signer_note=lambda: call.latest[2].warning if call.latest else "",
    )


def _keep_first_terms(
    call: _Call, operation: ActionOperation, *, is_watch_only: bool
) -> ActionOperation:
    """Store the first terms before anything is signed, for a repeat in any process."""
    if is_watch_only:
        return replace(operation, quote_limit=lambda: call)

    def on_chosen(assembled: Assembled) -> None:
        assert operation.chosen is not None
        operation.chosen(assembled)
        store = call.wallet.session.outbox.prepared
        store.save_limits(call.wallet.account.script, call.intent, FirstLimits(call.encode(), None))

    return replace(operation, chosen=on_chosen)
