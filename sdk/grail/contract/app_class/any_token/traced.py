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

from grail.contract.app_class.any_token import rejections
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import Held, get_coin_units, get_fields, get_stored_value
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.datatypes.declarations.chosen_tokens import Chosen, Units
from grail.contract.datatypes.values import Number, Token, mark_used
from grail.errors import InvalidInput
from grail.protocol.charms.fact_list import IN, OWN, FieldRef, Name, NextRef
from grail.runtime.code_origin import (
    Origin,
    find_origin,
)
from grail.zk import location
from grail.zk.circuit import Field, enforce_zero, find_circuit
from grail.zk.gadgets.bits import Bool, equal
from grail.zk.gadgets.integers import UInt, select_uint

SourceLine = tuple[str, int]


@dataclass(frozen=True, slots=True)
class AnyToken(Chosen):
    """A chosen token that need not be one of the app's. Its units are in `Units.others`.

    If it is one of the pool's, the units of that token count, and `others` is ignored.
    """

    value: Field = field(compare=False)
    _equal: dict[AnyToken, Bool] = field(default_factory=dict, compare=False, repr=False)

    def equals(self, other: AnyToken) -> Bool:
        """Return whether two tokens are the same. Each pair is compared only once."""
        if other not in self._equal:
            is_equal = is_same_token(self.value, other.value)
            self._equal[other] = is_equal
            other._equal[self] = is_equal
        return self._equal[other]

    def get_other_balance(self, units: Units) -> UInt:
        """Return the token's units, if it is none of the main UTXO's tokens."""
        if self in units.others:
            return units.others[self].uint
        balance = UInt.constant(0)
        for other, amount in units.others.items():
            if amount.element.terms:  # the constant 0 needs no comparison
                balance = select_uint(self.equals(other), amount.uint, balance)
        return balance

    def set_other_balance(self, units: Units, amount: Number) -> None:
        """Set the units of this token, and of each equal one."""
        for other, previous in units.others.items():
            if other != self:
                balance = select_uint(self.equals(other), amount.uint, previous.uint)
                units.others[other] = Number(balance)
        units.others[self] = Number(amount.uint)
        units.lines[self] = location.find_app_line()


class AnyTokens:
    """Tracks the tokens of one run, besides those that the main UTXO names.

    - `named`: the fields of guarded coins by which the action's facts count tokens.
    - `gained`: what the pool has got from its callees, beside its own tokens; negative if it paid.
    - `is_used`: whether the method has moved, counted or hashed such a token.
    """

    def __init__(
        self,
        layout: Layout,
        get_main_utxo: Callable[[], Held],
        get_own_token: Callable[[], Token | None],
    ) -> None:
        self._layout = layout
        self._pool = get_main_utxo
        self._own_token = get_own_token
        self._taken: list[dict[AnyToken, Number]] = []
        self.gained: list[tuple[Field, Field]] = []
        self._known: dict[frozenset[tuple[int, int]], AnyToken] = {}
        self._kept: dict[int, list[tuple[Field, Number]]] = {}
        self._paying: set[int] = set()
        self.named: dict[FieldRef, AnyToken] = {}
        self.is_used = False

    def chosen(self, token: Token) -> AnyToken:
        """Return the key in `Units` for a token that the method passes, and mark the use."""
        self.is_used = True
        return self._of(token)

    hashed = 0
    """How often the app's own code has used a token as a key."""

    def hash(self) -> int:
        """Return the one hash of all tokens. A dict then compares them with `==`, a branch."""
        self.is_used = True
        caller_module = sys._getframe(2).f_globals.get("__name__", "")  # noqa: SLF001 -- of `Token.__hash__`
        if find_origin(caller_module) is not Origin.COMPILER:
            self.hashed += 1
        return 0

    def check_distinct_tokens(self, holding: Iterable[object]) -> None:
        """Raise `InvalidInput` if two tokens in the dict of `tx.open` may be equal."""
        tokens = [token for token in holding if isinstance(token, Token)]
        if len(tokens) > 1 and any(token.ref is None for token in tokens):
            rejections.reject_ambiguous_keys()

    def record_payment(self, coin: Held, token: object) -> None:
        """Record a payment out of a coin, which lets it forward a token that it cannot keep."""
        if isinstance(token, AnyToken):
            self._paying.add(id(coin))

    def _of(self, token: Token) -> AnyToken:
        # Tokens with the same wires share one key, so their comparisons are constrained once.
        wires = frozenset(token.field.terms.items())
        if wires not in self._known:
            app_tokens = self._list_app_tokens()
            matches = tuple(
                (app_token.ref, is_same_token(token.field, app_token.field))
                for app_token in app_tokens
                if app_token.ref
            )
            self._known[wires] = AnyToken(wires, matches, token.field)
        return self._known[wires]

    def _list_app_tokens(self) -> list[Token]:
        own_token = self._own_token()
        tokens = list(_get_token_fields(self._pool()).values())
        if own_token is not None:
            tokens.append(own_token)
        return tokens

    def _get_coin_tokens(self, coin: Held) -> dict[int, AnyToken]:
        """Return a guarded coin's tokens, or those of the main UTXO's app values, by field."""
        tokens = _get_app_value_tokens(coin) if coin is self._pool() else _get_token_fields(coin)
        return {index: self._of(token) for index, token in tokens.items()}

    def take(self, coin: Held, kind: int, j: int, get_fact: Callable[..., Field]) -> None:
        """Read what a spent coin holds of its own tokens. By the invariant, it holds no others."""
        for index, token in self._get_coin_tokens(coin).items():
            ref = FieldRef(kind, j, index)
            self.named[ref] = token
            name = f"{token.value.name} in the {type(coin).__name__.lower()}"
            balance = get_fact(Name.UNITS, IN, kind, j, ref).named(name)
            get_coin_units(coin).others[token] = Number.read(balance)
        # A copy, because the method goes on to change the coin's balances.
        self._taken.append(dict(get_coin_units(coin).others))

    def iter_sender_amounts(
        self, live: Iterable[Held], paid: Iterable[Units]
    ) -> Iterator[tuple[Field, Field]]:
        """Yield (token, amount) pairs whose sums the sender gets, besides the app's tokens."""
        yield from self.gained
        outputs: list[Mapping[AnyToken, Number]] = []
        if self._layout.any_token:
            outputs.extend(self._compute_coin_balances(coin) for coin in live)
        outputs.extend(payment.others for payment in paid)
        for input_balances in self._taken:
            yield from _iter_distinct_amounts(input_balances, sign=1)
        for output_balances in outputs:
            yield from _iter_distinct_amounts(output_balances, sign=-1)

    def _compute_coin_balances(self, coin: Held) -> dict[AnyToken, Number]:
        """Return a coin's balance of each token that its fields name."""
        tokens = self._get_coin_tokens(coin).values()
        return {token: Number(token.get_other_balance(get_coin_units(coin))) for token in tokens}

    def finish(
        self,
        live: Sequence[Held],
        escrows: Sequence[Held],
        paid: Iterable[Units],
    ) -> None:
        """Add the rules that keep the invariant, and that let the operators count each amount."""
        self._name_output_tokens(live)
        for coin in (*live, *escrows):
            self._constrain_final_balances(coin)
        for units in paid:
            self._constrain_payment(units)

    def _name_output_tokens(self, live: Sequence[Held]) -> None:
        """Add the token fields of the coins that stay on chain to `named`, and sort it."""
        count: Counter[int] = Counter()
        for coin in live:
            kind = self._layout.get_kind_number(type(coin))
            for index, token in self._get_coin_tokens(coin).items():
                # if a spent coin has this number too, the operators read that coin's field
                spent = self.named.setdefault(FieldRef(kind, count[kind], index), token)
                if not kind and spent != token:
                    self.named[NextRef(0, 0, index)] = token
            count[kind] += 1
        refs = sorted(self.named, key=lambda ref: (ref.kind, ref.j, ref.field))
        self.named = {ref: self.named[ref] for ref in refs}

    def _constrain_payment(self, units: Units) -> None:
        """Require that a field names each paid token, since operators count no others."""
        for token, amount in units.others.items():
            line = units.lines[token]
            if not self.named and not self._list_app_tokens():
                _reject_unnamed_token(rejections.UNNAMED_PAYMENT, line)
            self._require_named_or_zero(
                amount.uint, token, self.named.values(), rejections.UNNAMED_PAYMENT, line
            )

    def _constrain_final_balances(self, coin: Held) -> None:
        units = get_coin_units(coin)
        coin_tokens = list(dict.fromkeys(self._get_coin_tokens(coin).values()))
        holder = rejections.format_holder(type(coin).__name__, is_main_utxo=coin is self._pool())
        lines = list(units.lines.values())
        last_line = lines[-1] if lines else ("", 0)
        if units.lines and not (coin_tokens or self._list_app_tokens() or id(coin) in self._paying):
            _reject_unnamed_token(rejections.format_unnamed_token(holder), last_line)
        for token, amount in units.others.items():
            line = units.lines.get(token, last_line)
            self._require_named_or_zero(
                amount.uint, token, coin_tokens, rejections.format_unnamed_token(holder), line
            )
        for token in coin_tokens:
            if token not in self.named.values():
                amount = Number(token.get_other_balance(units))
                message = rejections.format_replaced_coin(holder)
                self._require_named_or_zero(
                    amount.uint, token, self.named.values(), message, last_line
                )
        self._kept[id(coin)] = [(token.value, units[token]) for token in coin_tokens]

    def _require_named_or_zero(
        self,
        amount: UInt,
        token: AnyToken,
        allowed: Collection[AnyToken],
        message: str,
        line: SourceLine,
    ) -> None:
        """Constrain an amount to 0, unless its token is in `allowed` or is one of the app's."""
        if token in allowed or not amount.field.terms:
            return
        values = [candidate.value for candidate in dict.fromkeys(allowed)]
        values += [candidate.field for candidate in self._list_app_tokens()]
        circuit = find_circuit(amount.field, token.value, *values)
        with nullcontext() if circuit is None else circuit.statement_at(line, message):
            # The product is 0 exactly if the amount is 0 or the token equals one of the values.
            product = amount.field
            for value in values:
                product *= token.value - value
            enforce_zero(product, message)

    def kept(self, coin: Held) -> list[tuple[Field, Number]]:
        """Return each token that a coin names after the run, with its units there."""
        return self._kept.get(id(coin), [])

    def compute_payment_amounts(
        self, units: Units, refs: Iterable[Any]
    ) -> dict[Any, Number | None]:
        """Return the amount that a payment's fact must have for each token. None means 0.

        A circuit need not know the app's own token, and a coin's field may name it. So only a
        payment of a chosen token is compared with these fields, and with `OWN` only if it is known.
        """
        if not units.others:
            return {ref: units.get(ref) for ref in refs if ref not in self.named}
        known_refs = (ref for ref in refs if ref != OWN or self._layout.holds_own)
        return {ref: units[self.named.get(ref, ref)] for ref in known_refs}

    def iter_remaining_equalities(
        self, units: Units, amounts: Mapping[Any, Field]
    ) -> Iterator[tuple[Field, Field]]:
        """Yield the equalities that fix the amounts which `compute_payment_amounts` omits.

        If the circuit cannot tell whether a token is the one that is paid, its amount is 0 or the
        whole payment. That leaves no choice: operators sign no payment with two tokens.
        """
        zero = Field.constant(0)
        knows_own = self._layout.holds_own
        for ref, amount in amounts.items():
            if units.others:
                if ref == OWN and not knows_own:
                    [paid] = units.others.values()
                    yield amount * (amount - paid.element), zero
            elif ref in self.named:
                if OWN in units and not knows_own:
                    yield amount * (amount - units[OWN].element), zero
                else:
                    expected = zero
                    for app_ref, is_match in self.named[ref].among:
                        if app_ref in units:
                            paid = units[app_ref]
                            expected = expected + is_match.field * paid.element
                    yield amount, expected


def _iter_distinct_amounts(
    balances: Mapping[AnyToken, Number], sign: int
) -> Iterator[tuple[Field, Field]]:
    """Yield each token with its signed amount, or with 0 if the amount is counted elsewhere.

    Equal tokens share one balance, so only the first counts. The app's tokens are counted apart.
    """
    for index, (token, amount) in enumerate(balances.items()):
        delta = amount.element * sign
        app_matches = [is_match for _, is_match in token.among]
        earlier_tokens = list(balances)[:index]
        earlier_matches = [token.equals(other) for other in earlier_tokens]
        for is_counted in (*app_matches, *earlier_matches):
            delta *= 1 - is_counted.field
        yield token.value, delta


def is_same_token(left: Field, right: Field) -> Bool:
    """Compare two tokens. The author has not written this comparison, so it may have no effect."""
    is_equal = equal(left, right)
    mark_used(is_equal.field)
    return is_equal


def _get_token_fields(coin: Held) -> dict[int, Token]:
    fields = enumerate(get_fields(type(coin)).items())
    return {
        index: get_stored_value(coin, name) for index, (name, type_) in fields if type_ is Token
    }


def _get_app_value_tokens(main_utxo: Held) -> dict[int, Token]:
    fields = enumerate(get_fields(type(main_utxo)).items())
    return {
        index: vars(main_utxo)[name].token
        for index, (name, type_) in fields
        if issubclass(type_, AppId)
    }


def _reject_unnamed_token(message: str, line: SourceLine) -> None:
    hint = (
        "the operators count only tokens that fields name: take or open a guarded coin with "
        "this token in a field, and pay with to=coin"
    )
    if message == rejections.UNNAMED_PAYMENT:
        hint = (
            "omit to=, and the sender gets it. To pay another owner, a field must name the token: "
            "declare one, or take or open a guarded coin that has it"
        )
    raise InvalidInput(f"{location.format_location(*line)}: {message}", hint=hint)
