"""Reads a pool of a real network for its liquidity providers."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import pairwise
from typing import TYPE_CHECKING

from grail.apps.pool.rules import Pool
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.app_reader import AppReader
from grail.client.chain.apps.main_versions import MainVersion, iter_main_versions, rewind_app
from grail.client.chain.exchanges.known_classes import attach_known_class
from grail.client.chain.exchanges.markets import (
    apply_outcome,
    build_market_at,
    draft_on_credit,
    snapshot_chain,
)
from grail.client.chain.metrics.chain_state import count_shares, find_program
from grail.client.chain.together.after_steps import split_earlier_steps
from grail.client.exchanges.class_trades import can_quote_by_class
from grail.client.liquidity.declarations import PoolRules, read_pool_rules
from grail.client.liquidity.provider import (
    RECENT_BLOCKS,
    Deploy,
    Provider,
    RecentCall,
    ReferencePrice,
)
from grail.client.liquidity.runners import ClassRunner, Flows, Runner, index_coins
from grail.client.together.liquidity_steps import add_earlier_steps
from grail.contract.compiled.description import Method
from grail.contract.execution.debug.chain_context import read_main_utxo, to_plain_coin
from grail.contract.execution.plain.coins import Coin as PlainCoin
from grail.contract.language.liquidity_actions import LiquidityActions
from grail.draft.app_call import AppOnChain, Asked, Planned
from grail.errors import GrailError, InvalidInput
from grail.protocol.charms.app import App, script_fe

if TYPE_CHECKING:
    from grail.contract.execution.plain.app import PlainApp


from typing import Any

from grail.client.chain.exchanges.known_classes import record_handle_classes
from grail.client.chain.exchanges.markets import find_exchange
from grail.client.liquidity.chart import build_liquidity_chart
from grail.client.liquidity.steps import run_yielding
from grail.display.liquidity_chart import LiquidityChart
from grail.payments.session import Session
from grail.wallet.names import Pool as PoolName


@dataclass(frozen=True)
class CircuitRunner:
    """Runs the description of a pool with shares."""

    chain: AppOnChain
    sender: bytes

    def run(self, method: Method, inputs: Mapping[str, int]) -> tuple[Flows, Callable[[], Runner]]:
        """Draft a call, and return its flows and a function that gives the next state's runner."""
        planned = draft_on_credit(self.chain, Asked(method, private=inputs), self.sender)
        return Flows.from_plan(planned), partial(self._advance, planned)

    def _advance(self, planned: Planned) -> Runner:
        chain, outcome = self.chain, planned.outcome
        holdings = chain.evaluate_units(
            outcome, outcome.way.main_utxo_after.units, chain.pool_fields
        )
        return replace(self, chain=apply_outcome(chain, outcome, holdings))


def find_liquidity_actions(app: AsyncDeployedApp) -> LiquidityActions | None:
    """Return an app's declaration, if liquidity calls work for it in this program."""
    try:
        return _read_rules(app).declared
    except InvalidInput:
        return None


def _read_rules(app: AsyncDeployedApp) -> PoolRules:
    plain = app.session.known_apps.exchange_classes.get(app.contract)
    app_class = None if plain is None else plain.layout.app
    if app.contract.vk in app.session.apps.pools:
        app_class = Pool
    stored = app.reader.amounts.get_declarations()
    return read_pool_rules(app.name, app.description, app_class, stored)


def read_provider(
    app: AsyncDeployedApp,
    script: bytes = b"",
    *,
    chain: AppOnChain | None = None,
    count_spendable: Callable[[App], int] = lambda _: 0,
) -> Provider:
    """Return the owner of a script at the last refresh, or at `chain`. Raises `InvalidInput`.

    Later refreshes do not change the result, so its trial runs may pause. `app` may show the pool
    after a block's earlier steps.
    """
    rules = _read_rules(app)
    shown_app = app
    app_at_start, earlier_plans = split_earlier_steps(app)
    app = attach_known_class(app_at_start)
    chain = chain or (shown_app if earlier_plans else app).get_chain_state()
    plain = app.description.python
    runner: Runner
    if plain is not None and (rules.declared.positions or can_quote_by_class(plain)):
        market = build_market_at(app, chain, script)
        program = find_program(app)
        assert market.source is not None
        assert program is not None
        coins = _list_coins(shown_app, chain, plain) if len(app.description.coins) > 1 else []
        state = market.source.read_state()
        runner = ClassRunner(plain, program.view_app, state, index_coins(coins))
    else:
        chain = snapshot_chain(chain)
        market = build_market_at(app, chain, script)
        runner = CircuitRunner(chain, script)
    sender = script_fe(script)
    gained_shares = sum(plan.flows.get(app.contract.token, 0) for plan in earlier_plans)
    provider = Provider(
        market=market,
        description=app.description,
        rules=rules,
        runner=runner,
        labels=app.labels,
        sender=sender,
        shares=0 if rules.declared.positions else count_shares(app, sender) + gained_shares,
        count_spendable=count_spendable,
        find_deploy=lambda: None if plain is None else find_deploy(app, plain),
        find_reference_price=partial(_find_earlier_price, app, script),
    )
    if not earlier_plans:
        return provider
    return add_earlier_steps(provider, partial(read_provider, app_at_start, script))


def _find_earlier_price(app: AsyncDeployedApp, script: bytes) -> ReferencePrice | None:
    """Return the pool's price before the first call of another wallet in `RECENT_BLOCKS`."""
    for before, after in _list_recent_moves(app):
        if script not in _list_payers(after):
            with suppress(GrailError):
                chain = rewind_app(app.session, app.get_chain_state(), before)
                if price := build_market_at(app, chain).price:
                    return ReferencePrice(price)
    return None


def list_recent_calls(app: AppReader, plain: PlainApp) -> list[RecentCall]:
    """Return the calls in `RECENT_BLOCKS` of an app with the class `plain`, the oldest first."""
    ledger = app.session.ledger
    return [
        RecentCall(
            ledger.get_confirmation_height(after.txid) or ledger.height + 1,
            {*map(script_fe, _list_payers(after))},
            read_main_utxo(rewind_app(app.session, app.get_chain_state(), before), plain),
        )
        for before, after in _list_recent_moves(app)
    ]


def _list_recent_moves(app: AppReader) -> list[tuple[MainVersion, MainVersion]]:
    """Return the main UTXO before and after each call in `RECENT_BLOCKS`, the oldest first."""
    ledger = app.session.ledger
    versions = []
    for version in iter_main_versions(app):
        versions.append(version)
        height = ledger.get_confirmation_height(version.txid)
        if height is not None and height <= ledger.height - RECENT_BLOCKS:
            break
    return list(pairwise(reversed(versions)))


def _list_payers(version: MainVersion) -> set[bytes]:
    """Return the scripts whose coins were spent to create a main UTXO. A purse has none."""
    return {coin.script for coin in version.stage.prevouts if coin.script}


def _list_coins(app: AppReader, chain: AppOnChain, plain: PlainApp) -> list[PlainCoin]:
    coins = (to_plain_coin(chain, utxo) for utxo in app.list_guarded_coins())
    return [
        coin._replace(fields=coin.fields[: len(plain.kinds[coin.kind].names)])
        for coin in coins
        if coin.kind
    ]


def find_deploy(app: AppReader, plain: PlainApp) -> Deploy:
    """Return the deploy of an app with the class `plain`. This walks through its whole history."""
    [version] = deque(iter_main_versions(app), maxlen=1)
    main_utxo = read_main_utxo(rewind_app(app.session, app.get_chain_state(), version), plain)
    return Deploy(main_utxo, {*map(script_fe, _list_payers(version))})


async def fetch_liquidity_chart(
    session: Session, pool: PoolName, prices: Any, position: Any
) -> LiquidityChart:
    """As `build_liquidity_chart`, for a pool of a real network."""
    await session.refresh()
    record_handle_classes(session, pool)
    app = await find_exchange(session, session.labels.resolve_contract(pool))
    await app.open_others()
    return await run_yielding(build_liquidity_chart(read_provider(app), prices, position))
