"""The metrics of an app on a chain."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any

from grail.calls.sync_calls import Portal, read_only
from grail.client.app_coins import CoinView, CoinViews
from grail.client.arguments.app_arguments import CoinHandle
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps.main_versions import iter_main_versions
from grail.client.chain.liquidity.providers import read_provider
from grail.client.chain.metrics.chain_state import (
    count_shares,
    find_metric_class,
    find_program,
    read_moment,
)
from grail.client.liquidity.provider import Provider
from grail.client.metrics.evaluator import Evaluator, Run
from grail.client.metrics.handles import HandleMetrics
from grail.client.metrics.moments import CoinKey, Moment, PastAction, get_coin_key
from grail.client.metrics.source import MetricSource
from grail.client.metrics.specs import MetricSpec
from grail.client.metrics.values import Value, to_value
from grail.contract.datatypes.declarations.metrics import collect_metrics
from grail.contract.execution.debug.chain_context import to_plain_coin
from grail.contract.execution.plain.coins import Coin
from grail.draft.app_call import Asked
from grail.errors import InvalidInput
from grail.payments.call_tags import get_lock_height
from grail.protocol.charms.app import script_fe
from grail.protocol.charms.stages import TxStage
from grail.protocol.charms.state import kind_of
from grail.wallet.coins import Coin as Utxo
from grail.wallet.ledger import Ledger
from grail.wallet.tx_stages import list_made_coins, list_spent_coins


def find_call_height(ledger: Ledger, stage: TxStage) -> int:
    """Return `tx.height` of a past call; without a lock time, the block before its own."""
    confirmed_at = ledger.get_confirmation_height(stage.txid)
    tip = ledger.height if confirmed_at is None else confirmed_at - 1
    return min(get_lock_height(stage.tx) or tip, tip)


class ChainSource(MetricSource):
    """An app as of the session's last refresh. Use it in the session's event loop."""

    def __init__(self, app: AsyncDeployedApp, *, cached: bool = False) -> None:
        """With `cached`, results are kept by state. Raises `InvalidInput` if the app is gone."""
        self._app = app
        self._chain = app.get_chain_state()
        self._program = program = find_program(app)
        self.has_class = program is not None
        specs: Mapping[str, MetricSpec] = {}
        run: Run = self._run_view
        if program is not None:
            specs = program.read_specs(app.description)
            run = program.run_cached if cached else program.run
        evaluator = Evaluator(app.reader, app.contract.token.fe, specs, run)
        super().__init__(app.name, app.reader, evaluator)

    @cached_property
    def views(self) -> CoinViews:
        """The views of the app's coins."""
        return self._app.make_decoder(self._chain)

    @cached_property
    def _utxos(self) -> dict[Coin, Utxo]:
        return {self._to_plain(utxo): utxo for utxo in self._app.list_guarded_coins()}

    def _to_plain(self, utxo: Utxo) -> Coin:
        coin = to_plain_coin(self._chain, utxo)
        if self._program is None:
            return coin
        # The class lacks the journal's fields.
        return coin._replace(fields=coin.fields[: len(self._program.plain.kinds[coin.kind].names)])

    def _run_view(self, spec: MetricSpec, moment: Moment, arguments: Mapping[str, Any]) -> Value:
        """Run a view method from the app's description."""
        if moment.maps is None:
            raise InvalidInput(f"past results of {spec.name} need the app's class")
        method = self._app.description.get_method(spec.name)
        coins = tuple(self._utxos[coin] for coin in arguments.values())
        return to_value(
            spec.name, self.views.answer(method, self._chain.compute_outcome(Asked(method, coins)))
        )

    def read_now(self) -> Moment:
        """Return the present moment, with unconfirmed actions."""
        return read_moment(self._app, self._chain, self._program)

    def list_coins(self) -> list[Coin]:
        """Return the guarded coins."""
        return sorted(coin for coin in self._utxos if coin.kind)

    def count_coins(self) -> int:
        """Return the number of guarded coins."""
        nft = self._app.contract.nft
        return sum(kind_of(utxo.charms[nft]) != 0 for utxo in self._app.list_guarded_coins())

    def find_coin(self, handle: CoinHandle) -> Coin:
        """Return a coin, as a view method would get it."""
        return self._to_plain(self._app._resolve_coin_handle(handle))  # noqa: SLF001 -- public names belong to the app

    def view_coin(self, coin: Coin) -> CoinView:
        """Return a coin as users see it."""
        return self.views.decode_coin(self._utxos[coin])

    def count_shares(self, owner: int) -> int:
        """Return an owner's balance of the app's own token."""
        return count_shares(self._app, owner)

    def read_provider(self, owner: int) -> Provider:
        """Return an owner of shares as a liquidity provider."""
        holders = self._app.session.ledger.holders(self._app.contract.token)
        scripts = (coin.output.script for coin in holders)
        return read_provider(self._app, next(each for each in scripts if script_fe(each) == owner))

    def iter_past_actions(self) -> Iterator[PastAction]:
        """Yield the app's actions, and other apps' reads of it, the newest first."""
        ledger = self._app.session.ledger
        stages = [version.stage for version in iter_main_versions(self._app)]
        for age, stage in enumerate(stages):
            main_utxo, *coins = self._select_own(list_made_coins(stage))
            taken = self._select_own(list_spent_coins(stage))[1:]
            undo: dict[CoinKey, Coin | None] = dict.fromkeys(map(get_coin_key, coins))
            undo.update({get_coin_key(coin): coin for coin in taken})
            moment = Moment(
                find_call_height(ledger, stage),
                self._find_action(stage),
                main_utxo,
                coins,
                txid=stage.txid,
                action_block=ledger.get_confirmation_height(stage.txid) or 0,
                stage=stage.index,
            )
            yield PastAction(len(stages) - age, moment, undo)

    def _select_own(self, utxos: Iterable[Utxo]) -> list[Coin]:
        return sorted(
            self._to_plain(utxo) for utxo in utxos if self._app.contract.nft in utxo.charms
        )

    def _find_action(self, stage: TxStage) -> str:
        if (number := stage.actions.get(self._app.contract)) is None:
            return "read"  # by another app
        return self._app.description.compiled.bundle.actions[number].name.partition(".")[0]


def open_handle_metrics(app: AsyncDeployedApp, portal: Portal) -> HandleMetrics:
    """Return the metrics for an app's blocking handle."""

    async def read[T](function: Callable[[MetricSource], T]) -> T:
        await app.session.refresh()
        await app.open_others()
        return function(ChainSource(app))

    @read_only
    async def read_known[T](function: Callable[[MetricSource], T]) -> T:
        return function(ChainSource(app))

    plain = find_metric_class(app) or app.description.python
    members = None if plain is None else collect_metrics(plain.layout.app)
    declarations = app.reader.amounts.get_declarations()
    return HandleMetrics(
        app.description,
        declarations,
        members,
        lambda f: portal.call(read, f),
        lambda f: portal.call(read_known, f),
    )
