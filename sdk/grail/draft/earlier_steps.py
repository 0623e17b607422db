"""Shows apps as planned calls would leave them, for a later call of the same transaction."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import replace

from grail.contract.compiled.description import Description
from grail.draft.app_call import AppOnChain, Called, Planned
from grail.protocol.charms.app import Contract
from grail.types import OutPoint
from grail.wallet.coins import Coin

type _CoinKey = tuple[int, int]
"""A coin's kind and its serial number, which stay the same when an action changes the coin."""

type SelectWaiting = Callable[[AppOnChain, Collection[OutPoint]], tuple[Coin, ...]]
"""Returns the payments that an app's next call would collect, after these are collected."""

_MAIN_UTXO: _CoinKey = 0, 0


class EarlierSteps:
    """The changes of calls that are not sent. Each call must have been planned by itself."""

    def __init__(self, plans: Iterable[Planned], select_waiting: SelectWaiting) -> None:
        self._select_waiting = select_waiting
        self._collected: dict[Contract, set[OutPoint]] = {}
        self._apps: dict[Contract, AppOnChain] = {}
        self._coins: dict[Contract, dict[_CoinKey, Coin | None]] = {}
        """The latest version of each coin that the calls touch. None if they have closed it."""
        self._versions: list[Coin] = []
        for plan in plans:
            for call in plan.list_calls():
                self._record_call(call, plan)

    def _record_call(self, call: Called, plan: Planned) -> None:
        app = call.app
        made = [
            replace(coin, signed_by_quorum=True)  # so a later call need not wait for a block
            for coin in plan.list_made_coins(app.contract)
        ]
        self._versions += made
        coins = self._coins.setdefault(app.contract, {})
        coins |= {
            read_coin_key(app.description, app.contract, coin): None for coin in call.asked.coins
        }
        coins |= {read_coin_key(app.description, app.contract, coin): coin for coin in made}
        spent = {spend.coin.outpoint for spend in plan.built.spends}
        collected = self._collected.setdefault(app.contract, set())
        collected.update(coin.outpoint for coin in app.waiting if coin.outpoint in spent)
        self._apps[app.contract] = app.after(call.outcome, coins[_MAIN_UTXO])

    def advance_app(self, app: AppOnChain) -> AppOnChain:
        """Return an app, and all apps that it calls or reads, after the calls."""
        if (after := self._apps.get(app.contract)) is not None:
            # A call collects only a few payments, so further ones may move up.
            collected = self._collected[app.contract]
            waiting = self._select_waiting(app, collected) if collected else app.waiting
            app = replace(app, pool=after.pool, trees_at=after.trees_at, waiting=waiting)
        if (opener := app.opener) is not None:

            def open_app(number: int) -> AppOnChain | None:
                callee = opener.app(number)
                return None if callee is None else self.advance_app(callee)

            app = replace(app, opener=opener._replace(app=open_app))
        peers = {field: self.advance_app(peer) for field, peer in app.peers.items()}
        return replace(app, peers=peers)

    def advance_coins(self, contract: Contract, coins: Iterable[Coin]) -> Iterator[Coin]:
        """Yield those of an app's coins that the calls do not touch, and all that they leave."""
        if (app := self._apps.get(contract)) is None:
            yield from coins
            return
        touched = self._coins[contract]
        yield from (c for c in coins if read_coin_key(app.description, contract, c) not in touched)
        yield from filter(None, touched.values())

    def has_made(self, coin: Coin) -> bool:
        """Whether one of the calls has left a coin with these sats and charms."""
        return any((each.sats, each.charms) == (coin.sats, coin.charms) for each in self._versions)


def read_coin_key(description: Description, contract: Contract, coin: Coin) -> _CoinKey:
    """Return the kind and the serial number of an app's coin."""
    kind, *values = coin.charms[contract.nft]
    if kind == 0:
        return _MAIN_UTXO
    names = [name for name, _ in description.coins[kind].fields]
    return kind, values[names.index("serial")]
