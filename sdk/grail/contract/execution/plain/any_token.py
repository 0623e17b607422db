"""Coins of any token in a method that runs as plain Python, by `any_token.traced`'s rules."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from grail.contract.app_class.any_token import rejections
from grail.contract.app_class.any_token.amounts import HoldsLayout, Other, TokenPosition
from grail.contract.execution.plain.coins import Coin, Places
from grail.contract.execution.plain.ids import PlainToken
from grail.contract.execution.plain.numbers import ZERO, Unsigned
from grail.contract.execution.plain.refusal import Refusal
from grail.zk import location

Line = tuple[str, int]


class CoinBalances(list[Any]):
    """A coin's amounts by token slot during a call, and the last line that changed each."""

    def __init__(self, units: Iterable[Any], others: Iterable[tuple[int, int]] = ()) -> None:
        super().__init__(units)
        self.others = {Other(token): Unsigned(n) for token, n in others}
        self.lines: dict[TokenPosition, Line] = {}

    def __getitem__(self, slot: Any) -> Any:
        return self.others.get(slot, ZERO) if type(slot) is Other else super().__getitem__(slot)

    def __setitem__(self, slot: Any, units: Any) -> None:
        self.lines[slot] = location.find_app_line()
        if type(slot) is Other:
            self.others[slot] = units
        else:
            super().__setitem__(slot, units)


class AnyPlaces(Places):
    """The slots of an app's tokens, if its coins may hold any token.

    `tokens` begins with the pool's. `own_token` is the app's own token, or 0 if that is not known.
    """

    def __init__(
        self,
        tokens: Sequence[PlainToken],
        amounts: HoldsLayout,
        own_token: int,
        *,
        holds_own: bool = False,
    ) -> None:
        super().__init__(tokens, own_token if holds_own else None)
        self._tokens = own_token, *(token.number for token in tokens)
        self._of_pool = {*range(not holds_own, 1 + len(amounts.token_fields[0])), len(self._tokens)}
        self._amounts = amounts._replace(width=2 + len(tokens))

    def __missing__(self, token: object) -> Any:
        if not isinstance(token, PlainToken) or self.find(token) is not None:
            return super().__missing__(token)
        return 0 if token.number and token.number == self._tokens[0] else Other(token.number)

    def units(self, coin: Coin | None) -> list[Any]:
        """Return the amounts of a coin, or of a new one, for a method to change."""
        if coin is None:
            return CoinBalances(super().units(None))
        holdings = (*coin.holds[: len(self._tokens)], coin.holds[-1])
        return CoinBalances(map(Unsigned, holdings), self._amounts.get_other_balances(coin).items())

    def check_keys(self, holding: Iterable[object]) -> None:
        """Raise `InvalidInput` if two tokens in the dict of `tx.open` might have been equal."""
        slots = [self[token] for token in holding if isinstance(token, PlainToken)]
        if len(slots) > 1 and not self._of_pool.issuperset(slots):
            rejections.reject_ambiguous_keys()

    def finalize_holdings(self, tx: Any) -> None:
        """Check what the coins and payments of a `PlainCall` hold, and add it to `tx.after`."""
        amounts = self._amounts
        input_counts = Counter(coin.kind for coin in tx.before)
        named_tokens = {
            token for coin in tx.before for token in amounts.list_named_tokens(*coin[:2])
        }
        for coin in tx.after:
            input_counts[coin.kind] -= 1
            if input_counts[coin.kind] < 0 or not coin.kind:
                named_tokens.update(amounts.list_named_tokens(*coin[:2]))
        for live_coin, coin in zip((*tx.live, *tx.answered), (*tx.after, *tx.payouts), strict=True):
            holder = rejections.format_holder(
                type(live_coin).__name__, is_main_utxo=live_coin is tx.main_utxo
            )
            for token, line in self._iter_changed_tokens(
                live_coin._grail_units,  # noqa: SLF001
                is_main_utxo=live_coin is tx.main_utxo,
            ):
                if token not in amounts.list_named_tokens(*coin[:2]):
                    raise Refusal(rejections.format_unnamed_token(holder)).at(line)
                if token not in named_tokens:
                    raise Refusal(rejections.format_replaced_coin(holder)).at(line)
                if token in (0, self._tokens[0]):
                    raise Refusal(rejections.OWN_SHARES if token else rejections.NO_SUCH_TOKEN).at(
                        line
                    )
        for slot, line in tx.paid_at:
            if slot in self._of_pool:
                continue
            token = self._get_token(slot)
            if not token:
                raise Refusal(rejections.NO_SUCH_TOKEN).at(line)
            if token not in named_tokens:
                raise Refusal(rejections.UNNAMED_PAYMENT).at(line)
        for index, live_coin in enumerate(tx.live):
            other_units = live_coin._grail_units.others  # noqa: SLF001
            other_balances = {slot.token: int(n) for slot, n in other_units.items()}
            tx.after[index] = tx.after[index]._replace(
                holds=amounts.build_holds(tx.after[index], other_balances)
            )
        movements = amounts.build_token_order((*tx.before, *tx.after), tx.paid, tx.received)
        if movements.tokens or any(isinstance(slot, Other) for _, slot, _ in tx.paid):
            if tx.answered:
                raise rejections.make_escrow_error(tx.inputs[1])
            tx.moved = movements

    def _get_token(self, slot: TokenPosition) -> int:
        return slot.token if isinstance(slot, Other) else self._tokens[slot]

    def _iter_changed_tokens(
        self, units: CoinBalances, *, is_main_utxo: bool
    ) -> Iterator[tuple[int, Line]]:
        """Yield the tokens that a method left in a coin, except those the main UTXO names."""
        lines = units.lines
        if is_main_utxo and self._amounts.app_fields:  # a field may have named the token until now
            slots: list[TokenPosition] = [*units.others, *range(1, len(self._tokens))]
            lines = dict.fromkeys(slots, [("", 0), *lines.values()][-1]) | lines
        for slot, line in lines.items():
            if slot not in self._of_pool and int(units[slot]):
                yield self._get_token(slot), line
