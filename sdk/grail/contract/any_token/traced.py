"""The constraints for coins of any token.

Two tokens of a call may be equal, and the circuit cannot know when it is compiled. So a change of
one token's units also changes those of each equal token, with no branch. During a method any coin
may hold any token; `AnyTokens.finish` adds the rules for what stays.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from typing import Any

from grail.contract.any_token import refusals
from grail.contract.declarations.app_values import AppId
from grail.contract.declarations.chosen_tokens import Chosen, Units
from grail.contract.held import Held, Layout, fields_of, units_of, value_of
from grail.contract.values import Number, Token, mark_used
from grail.errors import InvalidInput
from grail.protocol.charms.fact_list import IN, OWN, FieldRef, Name, NextRef
from grail.zk import location
from grail.zk.circuit import Field, circuit_of, enforce_zero
from grail.zk.gadgets.bits import Bool, equal
from grail.zk.gadgets.integers import UInt, select_uint

Line = tuple[str, int]


@dataclass(frozen=True, slots=True)
class AnyToken(Chosen):
    """A chosen token that need not be one of the pool's. Its units are in `Units.others`.

    If it is one of the pool's, the units of that token count, and `others` is ignored.
    """

    value: Field = field(compare=False)
    _equal: dict[AnyToken, Bool] = field(default_factory=dict, compare=False, repr=False)

    def equals(self, other: AnyToken) -> Bool:
        """Return whether two tokens are the same. Each pair is compared only once."""
        if other not in self._equal:
            self._equal[other] = other._equal[self] = is_same(self.value, other.value)
        return self._equal[other]

    def otherwise(self, units: Units) -> UInt:
        """Return the token's units, if it is none of the pool's tokens."""
        if self in units.others:
            return units.others[self].uint
        found = UInt.constant(0)
        for other, amount in units.others.items():
            if amount.element.terms:
                found = select_uint(self.equals(other), amount.uint, found)
        return found

    def keep(self, units: Units, amount: Number) -> None:
        """Set the units of this token, and of each equal one."""
        for other, had in units.others.items():
            if other != self:
                units.others[other] = Number(select_uint(self.equals(other), amount.uint, had.uint))
        units.others[self] = Number(amount.uint)
        units.lines[self] = location.app_line()


class AnyTokens:
    """The tokens of one run, beside those of the pool.

    - `named`: the fields of guarded coins by which the action's facts count tokens.
    - `gained`: what the pool has got from its callees, beside its own tokens; negative if it paid.
    - `is_used`: whether the method has moved, counted or hashed such a token.
    """

    def __init__(
        self, layout: Layout, pool: Callable[[], Held], own: Callable[[], Token | None]
    ) -> None:
        self._layout, self._pool, self._own_token = layout, pool, own
        self._taken: list[dict[AnyToken, Number]] = []
        self.gained: list[tuple[Field, Field]] = []
        self._known: dict[frozenset[tuple[int, int]], AnyToken] = {}
        self._kept: dict[int, list[tuple[Field, Number]]] = {}
        self._paying: set[int] = set()
        self.named: dict[FieldRef, AnyToken] = {}
        self.is_used = False

    def chosen(self, token: Token) -> AnyToken:
        """Return the key in `Units` of a token that the method gives."""
        self.is_used = True
        return self._of(token)

    hashed = 0
    """How often the app's own code has used a token as a key."""

    def hash(self) -> int:
        """Return the one hash of all tokens. A dict then compares them with `==`, a branch."""
        self.is_used = True
        user = sys._getframe(2).f_globals.get("__name__", "")  # noqa: SLF001 -- of `Token.__hash__`
        self.hashed += not user.startswith("grail.contract.")
        return 0

    def check_keys(self, holding: Iterable[object]) -> None:
        """Raise `InvalidInput` if two tokens in the dict of `tx.open` may be equal."""
        tokens = [each for each in holding if isinstance(each, Token)]
        if len(tokens) > 1 and any(each.ref is None for each in tokens):
            refusals.several_keys()

    def note_payment(self, coin: Held, token: object) -> None:
        """Note a payment out of a coin, which may so pass on a token that it cannot keep."""
        if isinstance(token, AnyToken):
            self._paying.add(id(coin))

    def _of(self, token: Token) -> AnyToken:
        wires = frozenset(token.field.terms.items())
        if wires not in self._known:
            pool = self._of_pool()
            among = tuple((each.ref, is_same(token.field, each.field)) for each in pool if each.ref)
            self._known[wires] = AnyToken(wires, among, token.field)
        return self._known[wires]

    def _of_pool(self) -> list[Token]:
        own = self._own_token()
        return [*_tokens(self._pool()).values(), *([] if own is None else [own])]

    def _own(self, coin: Held) -> dict[int, AnyToken]:
        """Return a guarded coin's tokens, or the shares of the pool's app values, by field."""
        named = _shares(coin) if coin is self._pool() else _tokens(coin)
        return {at: self._of(token) for at, token in named.items()}

    def take(self, coin: Held, kind: int, j: int, fact: Callable[..., Field]) -> None:
        """Read what a spent coin holds of its own tokens. By the invariant, it holds no others."""
        for at, token in self._own(coin).items():
            self.named[ref := FieldRef(kind, j, at)] = token
            name = f"{token.value.name} in the {type(coin).__name__.lower()}"
            units_of(coin).others[token] = Number.read(
                fact(Name.UNITS, IN, kind, j, ref).named(name)
            )
        self._taken.append({**units_of(coin).others})

    def released(
        self, live: Iterable[Held], paid: Iterable[Units]
    ) -> Iterator[tuple[Field, Field]]:
        """Yield tokens with amounts whose sums the sender gets, beside the pool's tokens."""
        yield from self.gained
        left = [
            {token: Number(token.otherwise(units_of(coin))) for token in self._own(coin).values()}
            for coin in (live if self._layout.any_token else ())
        ]
        for sign, places in ((1, self._taken), (-1, [*left, *(each.others for each in paid)])):
            for held in places:
                for at, (token, amount) in enumerate(held.items()):
                    counted = amount.element * sign
                    earlier = (token.equals(each) for each in [*held][:at])
                    for is_counted in (*(yes for _, yes in token.among), *earlier):
                        counted *= 1 - is_counted.field
                    yield token.value, counted

    def finish(
        self,
        live: Sequence[Held],
        escrows: Sequence[Held],
        paid: Iterable[Units],
    ) -> None:
        """Add the rules that keep the invariant, and that let the operators count each amount."""
        count: Counter[int] = Counter()
        for coin in live:
            kind = self._layout.number(type(coin))
            for at, token in self._own(coin).items():
                # if a spent coin has this number too, the operators read that coin's field
                spent = self.named.setdefault(FieldRef(kind, count[kind], at), token)
                if not kind and spent != token:
                    self.named[NextRef(0, 0, at)] = token
            count[kind] += 1
        self.named = dict(sorted(self.named.items(), key=lambda p: (p[0].kind, p[0].j, p[0].field)))
        for coin in (*live, *escrows):
            self._close(coin)
        for units in paid:
            for token, amount in units.others.items():
                line = units.lines[token]
                if not self.named and not self._of_pool():
                    _never(refusals.UNNAMED_PAYMENT, line)
                self._among(amount.uint, token, self.named.values(), refusals.UNNAMED_PAYMENT, line)

    def _close(self, coin: Held) -> None:
        units, own = units_of(coin), [*dict.fromkeys(self._own(coin).values())]
        holder = refusals.holder(type(coin).__name__, is_pool=coin is self._pool())
        last = [("", 0), *units.lines.values()][-1]
        if units.lines and not (own or self._of_pool() or id(coin) in self._paying):
            _never(refusals.unnamed(holder), last)
        for token, amount in units.others.items():
            line = units.lines.get(token, last)
            self._among(amount.uint, token, own, refusals.unnamed(holder), line)
        for token in own:
            if token not in self.named.values():
                amount, said = Number(token.otherwise(units)), refusals.replaced(holder)
                self._among(amount.uint, token, self.named.values(), said, last)
        self._kept[id(coin)] = [(token.value, units[token]) for token in own]

    def _among(
        self, amount: UInt, token: AnyToken, names: Collection[AnyToken], message: str, line: Line
    ) -> None:
        """Add the rule that an amount is 0, unless its token is one of `names` or of the pool's."""
        if token in names or not amount.field.terms:
            return
        values = [each.value for each in dict.fromkeys(names)]
        values += [each.field for each in self._of_pool()]
        circuit = circuit_of(amount.field, token.value, *values)
        with nullcontext() if circuit is None else circuit.statement_at(line, message):
            product = amount.field
            for value in values:
                product *= token.value - value
            enforce_zero(product, message)

    def kept(self, coin: Held) -> list[tuple[Field, Number]]:
        """Return each token that a coin names after the run, with its units there."""
        return self._kept.get(id(coin), [])

    def counted(self, units: Units, listed: Iterable[Any]) -> dict[Any, Number | None]:
        """Return what each token of a payment's fact must count. None stands for 0.

        A circuit need not know the app's own token, and a coin's field may name it. So only a
        payment of a chosen token is compared with these fields, and with `OWN` only if it is known.
        """
        if not units.others:
            return {ref: units.get(ref) for ref in listed if ref not in self.named}
        known = (ref for ref in listed if ref != OWN or self._layout.holds_own)
        return {ref: units[self.named.get(ref, ref)] for ref in known}

    def uncounted(self, units: Units, listed: Mapping[Any, Field]) -> Iterator[tuple[Field, Field]]:
        """Yield the pairs that must be equal to fix the amounts that `counted` leaves out.

        If the circuit cannot tell whether a token is the one that is paid, its amount is 0 or the
        whole payment. That leaves no choice: operators sign no payment with two tokens.
        """
        zero, knows_own = Field.constant(0), self._layout.holds_own
        for ref, amount in listed.items():
            if units.others:
                if ref == OWN and not knows_own:
                    [paid] = units.others.values()
                    yield amount * (amount - paid.element), zero
            elif ref in self.named:
                if OWN in units and not knows_own:
                    yield amount * (amount - units[OWN].element), zero
                else:
                    same = ((yes, units[of]) for of, yes in self.named[ref].among if of in units)
                    yield amount, sum((yes.field * paid.element for yes, paid in same), zero)


def is_same(one: Field, other: Field) -> Bool:
    """Compare two tokens. The author has not written this comparison, so it may have no effect."""
    mark_used((found := equal(one, other)).field)
    return found


def _tokens(coin: Held) -> dict[int, Token]:
    fields = enumerate(fields_of(type(coin)).items())
    return {at: value_of(coin, name) for at, (name, type_) in fields if type_ is Token}


def _shares(pool: Held) -> dict[int, Token]:
    fields = enumerate(fields_of(type(pool)).items())
    return {at: vars(pool)[name].token for at, (name, type_) in fields if issubclass(type_, AppId)}


def _never(message: str, line: Line) -> None:
    raise InvalidInput(
        f"{location.place(*line)}: {message}",
        hint="the operators count only tokens that fields name: take or open a guarded coin with "
        "this token in a field, and pay with to=coin",
    )
