"""Finds a wallet's money that its balance leaves out: deposits, and its coins in apps."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol

from grail.client.deposits import PendingDeposit
from grail.client.holdings import Holdings
from grail.display import format_amount
from grail.display.key_figures import abbreviate_token
from grail.draft.assembled import Context
from grail.draft.draft import CARRIER
from grail.draft.escrow import iter_owned_escrows
from grail.payments.flow import named
from grail.payments.send import Payer
from grail.payments.session import Session
from grail.protocol.charms.app import Contract, script_fe
from grail.protocol.charms.state import kind_of
from grail.wallet.coins import Coin


class MoneyOwner(Payer, Protocol):
    """The part of a wallet that lists its money."""

    async def deposits(self) -> Sequence[PendingDeposit]:
        """The unspent deposits."""

    def get_known_balance(self) -> Holdings:
        """The balance as of the last refresh."""


@dataclass(frozen=True)
class MoneyElsewhere:
    """A text about money in the app `app`, or in deposits if that is None."""

    app: Contract | None
    text: str


async def list_money_elsewhere(wallet: MoneyOwner) -> list[MoneyElsewhere]:
    """Return the wallet's unspent deposits, and each app's positions and orders that name it.

    This reads only the ledger, and opens no app. So it does not find entries of maps.
    """
    session = wallet.session
    found = []
    if sats := sum(deposit.sats for deposit in await wallet.deposits()):
        found.append(
            MoneyElsewhere(None, f"{format_amount(sats)} deposited, and not yet pegged in")
        )
    coins_by_app: dict[Contract, list[Coin]] = {}
    for app, coin in _iter_coins_in_apps(session, await session.refresh(), wallet.account.script):
        coins_by_app.setdefault(app, []).append(coin)
    apps = sorted(coins_by_app, key=lambda app: session.labels.format_token(app.token))
    found += (MoneyElsewhere(app, _describe_coins(session, coins_by_app[app])) for app in apps)
    return found


def _iter_coins_in_apps(
    session: Session, context: Context, script: bytes
) -> Iterator[tuple[Contract, Coin]]:
    ledger = session.ledger
    owner = script_fe(script).to_bytes(32)
    for app in ledger.list_contracts():
        guarded = ledger.record.guarded(app, session.network)
        for coin in ledger.holders(app.nft):
            state = coin.charms[app.nft]
            # Kind 0 is the main UTXO, which is not the money of an admin whom it names.
            if coin.output.script in guarded and kind_of(state) and owner in state:
                yield app, coin
    yield from iter_owned_escrows(context, ledger, script)


def _describe_coins(session: Session, coins: Sequence[Coin]) -> str:
    total = Counter[str]()
    for coin in coins:
        total.update({token: n for token, n in named(coin.charms, session.labels).items() if n})
        total["sats"] += coin.sats - CARRIER
    tokens = session.labels.denominations
    held = ", ".join(
        format_amount(n, abbreviate_token(tokens.get_denomination(name)))
        for name, n in (+total).items()
    )
    count = "1 open position" if len(coins) == 1 else f"{len(coins):,} open positions"
    return f"{count} with {held}" if held else count
