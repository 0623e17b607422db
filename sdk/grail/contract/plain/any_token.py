"""Coins of any token in a method that runs as plain Python, by `any_token.traced`'s rules."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from grail.contract.any_token import refusals
from grail.contract.any_token.amounts import Amounts, Other, Place
from grail.contract.plain.coins import Coin, Places
from grail.contract.plain.ids import PlainToken
from grail.contract.plain.numbers import ZERO, Unsigned
from grail.contract.plain.refusal import Refusal
from grail.zk import location

Line = tuple[str, int]


class Holdings(list[Any]):
    """A coin's amounts by place during a call, and the last line that changed each."""

    def __init__(self, units: Iterable[Any], others: Iterable[tuple[int, int]] = ()) -> None:
        super().__init__(units)
        self.others = {Other(token): Unsigned(n) for token, n in others}
        self.lines: dict[Place, Line] = {}

    def __getitem__(self, place: Any) -> Any:
        return self.others.get(place, ZERO) if type(place) is Other else super().__getitem__(place)

    def __setitem__(self, place: Any, units: Any) -> None:
        self.lines[place] = location.app_line()
        if type(place) is Other:
            self.others[place] = units
        else:
            super().__setitem__(place, units)


class AnyPlaces(Places):
    """The places of an app's tokens, if its coins may hold any token.

    `tokens` begins with the pool's. `own` is the app's own token, or 0 if that is not known.
    """

    def __init__(
        self, tokens: Sequence[PlainToken], amounts: Amounts, own: int, *, holds_own: bool = False
    ) -> None:
        super().__init__(tokens, own if holds_own else None)
        self._tokens = own, *(each.number for each in tokens)
        self._of_pool = {*range(not holds_own, 1 + len(amounts.token_fields[0])), len(self._tokens)}
        self._amounts = amounts._replace(width=2 + len(tokens))

    def __missing__(self, token: object) -> Any:
        if not isinstance(token, PlainToken) or self.find(token) is not None:
            return super().__missing__(token)
        return 0 if token.number and token.number == self._tokens[0] else Other(token.number)

    def units(self, coin: Coin | None) -> list[Any]:
        """Return the amounts of a coin, or of a new one, for a method to change."""
        if coin is None:
            return Holdings(super().units(None))
        holds = (*coin.holds[: len(self._tokens)], coin.holds[-1])
        return Holdings(map(Unsigned, holds), self._amounts.others(coin).items())

    def check_keys(self, holding: Iterable[object]) -> None:
        """Raise `InvalidInput` if two tokens in the dict of `tx.open` might have been equal."""
        places = [self[each] for each in holding if isinstance(each, PlainToken)]
        if len(places) > 1 and not self._of_pool.issuperset(places):
            refusals.several_keys()

    def finish(self, tx: Any) -> None:
        """Check what the coins and payments of a `PlainCall` hold, and add it to `tx.after`."""
        amounts, spent = self._amounts, Counter(coin.kind for coin in tx.before)
        named = {token for coin in tx.before for token in amounts.named(*coin[:2])}
        for coin in tx.after:
            spent[coin.kind] -= 1
            if spent[coin.kind] < 0 or not coin.kind:
                named.update(amounts.named(*coin[:2]))
        for held, coin in zip((*tx.live, *tx.answered), (*tx.after, *tx.payouts), strict=True):
            holder = refusals.holder(type(held).__name__, is_pool=held is tx.pool)
            for token, line in self._changed(held._units, is_pool=held is tx.pool):  # noqa: SLF001
                if token not in amounts.named(*coin[:2]):
                    raise Refusal(refusals.unnamed(holder)).at(line)
                if token not in named:
                    raise Refusal(refusals.replaced(holder)).at(line)
                if token in (0, self._tokens[0]):
                    raise Refusal(refusals.OWN_SHARES if token else refusals.NO_SUCH).at(line)
        for place, line in tx.paid_at:
            if place not in self._of_pool and (token := self._token(place)) not in named - {0}:
                raise Refusal(refusals.UNNAMED_PAYMENT if token else refusals.NO_SUCH).at(line)
        for at, held in enumerate(tx.live):
            others = {place.token: int(n) for place, n in held._units.others.items()}  # noqa: SLF001
            tx.after[at] = tx.after[at]._replace(holds=amounts.holding(tx.after[at], others))
        moved = amounts.moved((*tx.before, *tx.after), tx.paid, tx.received)
        if moved.tokens or any(isinstance(place, Other) for _, place, _ in tx.paid):
            if tx.answered:
                raise refusals.with_escrows(tx.inputs[1])
            tx.moved = moved

    def _token(self, place: Place) -> int:
        return place.token if isinstance(place, Other) else self._tokens[place]

    def _changed(self, units: Holdings, *, is_pool: bool) -> Iterator[tuple[int, Line]]:
        """Yield the tokens, beside the pool's, of which a method has left some in a coin."""
        lines = units.lines
        if is_pool and self._amounts.app_fields:  # a field may have named the token until now
            held: list[Place] = [*units.others, *range(1, len(self._tokens))]
            lines = dict.fromkeys(held, [("", 0), *lines.values()][-1]) | lines
        for place, line in lines.items():
            if place not in self._of_pool and int(units[place]):
                yield self._token(place), line
