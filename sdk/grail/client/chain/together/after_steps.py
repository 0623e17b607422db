"""Shows an app as the earlier steps of a block would leave it, so that a later step can use it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import cast

from grail.client.app_coins import get_kind_and_serial
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.app_reader import AppReader
from grail.client.chain.apps.related_apps import rewind_to_confirmed, select_payments_to_collect
from grail.draft.app_call import AppOnChain, Planned
from grail.draft.earlier_steps import EarlierSteps
from grail.protocol.charms.app import Contract
from grail.protocol.charms.state import kind_of
from grail.wallet.coins import Coin


def show_after_steps(
    app: AsyncDeployedApp, plans: Sequence[Planned], *, in_block: bool = False
) -> AsyncDeployedApp:
    """Return a handle whose state, maps and coins are those after these plans on credit.

    The same holds for the apps that it calls or reads. The handle only serves for planning. With
    `in_block`, the plans begin at the state before other users' unconfirmed actions.
    """
    return _AfterSteps(app, plans, in_block=in_block) if plans else app


def split_earlier_steps(app: AsyncDeployedApp) -> tuple[AsyncDeployedApp, Sequence[Planned]]:
    """Return the arguments of the `show_after_steps` that has made a handle; else no plans."""
    if isinstance(app, _AfterSteps):
        return cast(AsyncDeployedApp, app._before), app._plans  # noqa: SLF001 -- a class of this module
    return app, ()


class _AfterSteps(AsyncDeployedApp):
    """Wraps another handle, which may itself show an earlier state of the chain."""

    def __init__(self, app: AppReader, plans: Sequence[Planned], *, in_block: bool) -> None:
        vars(self).update(vars(app))
        self._before = app
        self._plans = tuple(plans)
        self._steps = EarlierSteps(plans, partial(select_payments_to_collect, app.session))
        self._in_block = in_block

    def _load_current_state(self, visits: Iterator[int]) -> AppOnChain:
        before = self._before._load_current_state(visits)  # noqa: SLF001 -- a base class
        if self._in_block:
            before = rewind_to_confirmed(self.session, before)
        return self._steps.advance_app(before)

    def _get_peer(self, contract: Contract) -> AppReader:
        return _AfterSteps(super()._get_peer(contract), self._plans, in_block=self._in_block)

    def _find_guarded_coins(
        self, kind: int | None = None, field_filter: tuple[int, int | bytes] | None = None
    ) -> list[Coin]:
        coins_before = self._before._find_guarded_coins(kind, field_filter)  # noqa: SLF001 -- a base class
        return [
            coin
            for coin in self._steps.advance_coins(self.contract, coins_before)
            if kind in {None, kind_of(state := coin.charms[self.contract.nft])}
            and (field_filter is None or state[field_filter[0]] == field_filter[1])
        ]

    def _check_coin_unchanged(self, seen: Coin, current: Coin) -> None:
        """The block's own changes do not count: the user has ordered them."""
        if self._steps.has_made(seen):
            return
        views = self.make_decoder(self.get_chain_state())
        serial = get_kind_and_serial(views.decode_coin(current))
        coins_before = self._before._find_guarded_coins(serial[0])  # noqa: SLF001 -- a base class
        originals = (
            coin for coin in coins_before if get_kind_and_serial(views.decode_coin(coin)) == serial
        )
        super()._check_coin_unchanged(seen, next(originals, current))
