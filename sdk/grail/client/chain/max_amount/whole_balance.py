"""Finds what "max" stands for in a wallet's own calls: all of an asset that it can spend."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, replace

from grail.client.chain.max_amount.earlier_amount import find_earlier_amount
from grail.client.max_amount.remainders import (
    NOT_TAKEN,
    RESERVED,
    RESERVED_HINT,
    describe_remainder,
    make_empty_error,
)
from grail.display import format_amount
from grail.display.amounts import SATS_DENOMINATION
from grail.display.key_figures import abbreviate_token
from grail.draft.draft import Purse
from grail.errors import ChainFull, LimitMissed
from grail.payments.coin_selection import protect_payments, select_funding
from grail.payments.hints import WAIT_FOR_BLOCK_HINT
from grail.payments.operation import CoinPolicy
from grail.payments.send import Payer
from grail.wallet.amount_reader import Asset
from grail.wallet.coins import WAIT, Coin

QUOTE_INTENT = b"quote"
"""The intent of no real call. With it, a play wallet also counts the coins that it would await."""


class WholeBalance:
    """The units of a token, or for None the plain sats, that the call with this intent can spend.

    The coins of its own interrupted attempts count. Those of other payments do not, so "max" never
    cancels one. Refresh the session first.

    `initial_units` may be 0, because a repeat of a call that has paid must still get its receipt.

    A repeat gives no more of a token than its first attempt. If the call `is_trade`, that holds for
    a new PSBT too, because its limits were chosen for the first amount.
    """

    def __init__(
        self,
        wallet: Payer,
        asset: Asset,
        intent: bytes,
        policy: CoinPolicy = CoinPolicy.USABLE,
        *,
        is_trade: bool = False,
    ) -> None:
        self._session = wallet.session
        self._script = wallet.account.script
        self._asset = asset
        self._intent = intent
        self._policy = policy
        self._is_dry_run = wallet.is_dry_run
        self._token = SATS_DENOMINATION
        earlier_units = None
        if asset is not None:
            self._token = abbreviate_token(wallet.labels.get_denomination(asset))
            earlier_units = find_earlier_amount(wallet, asset, intent, with_psbts=is_trade)
        funding = self._select_funding()
        coins = funding.coins or self._list_awaited(funding)
        self.initial_units = earlier_units or self._count_units(coins)

    def select_coins(self) -> list[Coin]:
        """Return the spendable coins with the asset. Raises `InsufficientFunds` without any.

        Raises `ChainFull` instead if the session's scheduler should wait for their block.
        """
        funding = self._select_funding()
        if self._is_dry_run and not funding.coins:  # it shows what the call does after that block
            funding = replace(funding, coins=self._list_awaited(funding))
        if not funding.coins:
            remainder = self.describe_remainder()
            hint = RESERVED_HINT if RESERVED in remainder else ""
            if any(coin.height is None for coin in funding.waiting):
                hint = WAIT if CoinPolicy.UNCONFIRMED in self._policy else WAIT_FOR_BLOCK_HINT
            error = make_empty_error(self._token, remainder, hint)
            raise ChainFull(str(error), hint=hint) if self._list_awaited(funding) else error
        return list(funding.coins)

    def measure(self) -> int:
        """Return the amount for a new draft. Raises `InsufficientFunds` in place of 0.

        It never grows during a call: the user's `min_out` would not protect the further units.
        """
        units = self._count_units(self.select_coins())
        self.initial_units = self.initial_units or units
        return min(units, self.initial_units)

    def describe_remainder(self, unused: int = 0, reason: str = NOT_TAKEN) -> str:
        """Name all units that stay, with `unused` spendable ones that stay for this `reason`."""
        session = self._session
        funding = self._select_funding()
        if not funding.coins and (awaited := self._list_awaited(funding)):  # "max" stands for these
            others = [coin for coin in funding.waiting if coin not in awaited]
            funding = replace(funding, coins=awaited, waiting=others)
        spendable = self._count_units(funding.coins)
        owned = [*session.list_held_coins(self._script), *session.change_of_dropped(self._script)]
        reserved = self._count_units(owned) - spendable - self._count_units(funding.waiting)
        remainder = Counter({reason: unused, RESERVED: reserved})
        for coin in funding.waiting:
            kind = "coins that wait for a block" if coin.height is None else "new mining rewards"
            remainder[f"in {kind}"] += self._count_units([coin])
        if self._asset is not None:
            remainder["beyond the call's first amount"] = spendable - self.initial_units
            unchecked = session.ledger.count_unchecked_units(self._script).get(self._asset, 0)
            remainder["from an app whose rules are missing on this machine"] = unchecked
        return describe_remainder(self._token, remainder)

    @contextmanager
    def explain_missed_limit(self) -> Iterator[None]:
        """Add the first amount to the hint of a `LimitMissed`, if the balance has grown since."""
        try:
            yield
        except LimitMissed as error:
            if self._count_units(self._select_funding().coins) > self.initial_units:
                error.hint = (
                    f'"max" stands for {format_amount(self.initial_units, self._token)}, '
                    "as in the first attempt of this call. To pay more, write the number. "
                    f"Otherwise, {error.hint}"
                )
            raise

    def _list_awaited(self, funding: Purse) -> list[Coin]:
        """Return the coins for which a scheduled call can wait. A preview has no intent."""
        if self._session.scheduler is None or not self._intent:
            return []
        return [coin for coin in funding.waiting if coin.height is None]

    def _select_funding(self) -> Purse:
        funding = select_funding(self._session, self._script, self._policy, self._intent)
        funding = protect_payments(self._session, funding, lambda _: None)
        # `funding.first` may have a coin of an equal call that still runs.
        locked = self._session.outbox.locks.read_locked_coins()
        unlocked = (coin for coin in funding.coins if coin.outpoint not in locked)
        return replace(
            funding,
            coins=[coin for coin in unlocked if self._count_units([coin])],
            waiting=[coin for coin in funding.waiting if self._count_units([coin])],
        )

    def _count_units(self, coins: Iterable[Coin]) -> int:
        if self._asset is None:
            return sum(coin.sats for coin in coins if not coin.charms)
        return sum(coin.units(self._asset) for coin in coins)


@dataclass(frozen=True)
class FixedAmount:
    """A number that the user has given, with the members of `WholeBalance` that calls use."""

    initial_units: int

    def measure(self) -> int:
        """Return the number."""
        return self.initial_units

    def describe_remainder(self, _unused: int = 0) -> str:
        """Return no warning, since the user expects a remainder."""
        return ""

    def explain_missed_limit(self) -> AbstractContextManager[None]:
        """Add nothing, since the user knows the amount."""
        return nullcontext()


async def resolve_amount(
    wallet: Payer,
    units: int | str,
    token: Asset,
    intent: bytes,
    policy: CoinPolicy = CoinPolicy.USABLE,
    *,
    is_trade: bool = False,
) -> FixedAmount | WholeBalance:
    """Return the amount of a call, whose `units` are a number or "max"."""
    if isinstance(units, int):
        return FixedAmount(units)
    await wallet.session.refresh()
    return WholeBalance(wallet, token, intent, policy, is_trade=is_trade)
