"""Records a call from the facts and the wires of its circuit."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from grail.contract.app_class.any_token.amounts import Other
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.compiled.claims import Terms
from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.execution_paths import ExecutionPath, FactKey, Outcome, Units
from grail.contract.datatypes.abi.composites import (
    EscrowsType,
    ForeignCoinType,
    GuardedCoinsType,
    ListOf,
)
from grail.contract.datatypes.abi.scalars import U64
from grail.contract.datatypes.abi.types import AbiType
from grail.contract.datatypes.bytes32.halves import join_field_pieces, join_row
from grail.contract.datatypes.maps.journal import EventShape, Numbers
from grail.contract.datatypes.maps.tree import Tree, get_end_rank
from grail.contract.datatypes.own_tokens import identity
from grail.contract.execution.debug.chain_context import read_call_context, read_foreign_coin
from grail.contract.execution.debug.messages import add_zero_payout_hint
from grail.contract.execution.debug.recorded import CoinNumbers, Effects, Recorded, Seen
from grail.contract.execution.plain.around import CallContext, ReplayResolver
from grail.errors import AmountTooLarge, Unsatisfied, escaped
from grail.protocol.charms.fact_list import IN, OWN, AppRef, Fact, Name
from grail.zk import location

ESCROW = -1
"""The kind of an escrow, as in `plain.coins`."""


class CircuitCallRecorder:
    """Records a call whose circuit is about to run. `app` identifies the app on its network.

    `chain` is its `AppOnChain`, and `foreign_coins` has the arguments that are coins of other apps.
    `resolver` gets the answers of the apps that it calls through an interface.
    """

    def __init__(
        self,
        description: Description,
        method: Method,
        facts: Mapping[FactKey, int],
        private: Mapping[str, int],
        trees: Sequence[Tree],
        *,
        app: object,
        chain: Any = None,
        foreign_coins: Mapping[str, Any] | None = None,
        resolver: ReplayResolver | None = None,
    ) -> None:
        self._chain = chain
        self._foreign_coins = foreign_coins or {}
        self._resolver = resolver or ReplayResolver({}, {})
        self._description = description
        self._method = method
        self._facts = facts
        self._private = private
        self._trees = trees
        self._app = app
        self._refs: tuple[AppRef, ...] = (OWN, *description.tokens)
        self._kind_counts: Counter[int] = Counter()
        self._input_coins: list[CoinNumbers] = []
        self._escrows: list[CoinNumbers] = []

    def refused(self, error: Unsatisfied) -> Unsatisfied:
        """Attach the call's record to an error, and return the error."""
        has_class = self._description.python is not None
        error.call = self._build_record([{**t.entries} if has_class else {} for t in self._trees])
        error.call.around = self._build_call_context(has_maps=True)
        if has_class and error.stated:
            error.call.replay.fill_message(error)
            add_zero_payout_hint(error, error.stated[0])
        return error

    def record_acceptance(self, outcome: Outcome) -> Recorded:
        """Return the record of the call. Raises `AmountTooLarge`."""
        path = outcome.way
        trees = self._trees
        plain_app = self._description.python
        outputs = [
            (
                c.kind,
                self._join_field_limbs(c.kind, map(outcome.evaluate_terms, c.fields)),
                self._evaluate_holdings(outcome, c.units, c.sats),
            )
            for c in path.coins
        ]
        main_fields = outputs[0][1]
        for index, coin in enumerate(path.coins):
            outputs[index] = self._add_other_holdings(
                outputs[index], outcome.evaluate_chosen_amounts(coin.units), main_fields
            )
        payouts = [
            self._evaluate_holdings(outcome, output.units, output.sats) for output in path.payouts
        ]
        payments = [
            self._evaluate_holdings(outcome, output.units, output.sats) for output in path.payments
        ]
        for *units, sats in (*(holdings for _, _, holdings in outputs), *payouts, *payments):
            for name, amount in (("an amount", max(units)), ("sats", sats + CARRIER)):
                if amount >> 64:
                    raise self._make_amount_overflow_error(name, amount)
        reads: list[dict[Numbers, Numbers | None]] = [{} for _ in trees]
        for access in path.accesses:
            tree = trees[access.map]
            if access.is_executed(tree.shape, outcome.evaluate_terms):
                key = join_row(tree.shape.keys, map(outcome.evaluate_terms, access.numbers))
                reads[access.map][key] = tree.entries.get(key)
        # a print may read any entry
        has_prints = plain_app is not None and plain_app.code.has_looks
        if has_prints:
            call = self._build_record([{**tree.entries} for tree in trees])
        else:
            call = self._build_record(list(map(_snapshot_read_entries, trees, reads)))
        call.around = self._build_call_context(
            has_maps=any(use.accesses for use in path.links.uses)
        )
        journal = self._description.journal
        answer = path.answer
        entries = journal.read(outputs[0][1]) if journal and self._method.is_action else []
        escrow_payouts = [
            (escrow, (ESCROW, escrow[1], payout))
            for escrow, payout in zip(self._escrows, payouts, strict=False)
        ]
        transfers = []
        for payment, paid_holdings in zip(path.payments, payments, strict=True):
            other_tokens = self._list_other_token_payments(outcome, payment.units, main_fields)
            for token_index, paid_units in (*enumerate(paid_holdings), *other_tokens):
                if paid_units:
                    transfers.append((outcome.evaluate_terms(payment.to), token_index, paid_units))
        writes = [
            {write.key: write.new for write in outcome.writes if write.shape == tree.shape}
            for tree in trees
        ]
        events = [(shape, row) for shape, row in entries if isinstance(shape, EventShape)]
        result = None if answer is None else (path.answer_type or U64.name, outcome.result)
        collected = list(self._iter_collected_amounts(path))
        call.effects = Effects(
            self._input_coins,
            outputs,
            escrow_payouts,
            transfers,
            outcome.minted,
            reads,
            writes,
            events,
            result,
            collected,
        )
        return call

    def _join_field_limbs(self, kind: int, stored_values: Iterable[int]) -> Numbers:
        return join_field_pieces(self._description.coins[kind].means, stored_values)

    def _build_call_context(self, *, has_maps: bool) -> CallContext | None:
        plain_app = self._description.python
        chain = self._chain
        if plain_app is None or chain is None:
            return None
        needs_own_ids = self._description.identity or self._description.any_token
        if not (plain_app.uses_others or chain.waiting or needs_own_ids):
            return None
        return read_call_context(chain, plain_app, self._resolver, has_maps=has_maps)

    def _iter_collected_amounts(self, path: ExecutionPath) -> Iterator[tuple[int, int]]:
        """Yield the index and the amount of each token that an execution path collects."""
        if self._chain is not None and self._chain.waiting:
            for fact in path.inputs:
                if isinstance(fact, Fact) and fact.number == Name.RECEIVED:
                    token_index = self._refs.index(fact.refs[0]) if fact.refs else -1
                    yield token_index, self._facts.get(fact, 0)

    def make_unheld_token_error(self, reason: str) -> Unsatisfied:
        """Return the error for tokens that no output can hold. Only the class knows its line."""
        _, file, line = self._locate_rejection()
        prefix = f"{location.format_location(file, line)}: " if file else ""
        return Unsatisfied(escaped(prefix + reason), file=file, line=line)

    def _locate_rejection(self) -> tuple[Any, str, int]:
        call = self.refused(Unsatisfied("")).call
        rejection = call.replay.run.refusal if call.replay else None
        file, line = rejection.place if rejection else ("", 0)
        return call, file, line

    def _make_amount_overflow_error(self, name: str, amount: int) -> AmountTooLarge:
        """Return the overflow error. No constraint checks amounts, so a replay finds the line."""
        call, file, line = self._locate_rejection()
        prefix = (
            location.format_location(file, line)
            if file
            else f"{self._description.name} {call.name}"
        )
        amount_text = "a hidden number" if call.has_secrets else f"{amount:,}"
        text = f"{prefix}: {name} would be {amount_text}, which does not fit in 64 bits"
        error = AmountTooLarge(escaped(text), file=file, line=line)
        error.call = call
        return error

    def _evaluate_holdings(self, outcome: Outcome, units: Units, sats: Terms) -> Any:
        terms_by_token = dict(units)
        amounts = (outcome.evaluate_terms(terms_by_token.get(ref, ())) for ref in self._refs)
        return (*amounts, outcome.evaluate_terms(sats) - CARRIER)

    def _filter_other_tokens(
        self, units: Mapping[int, int], main_fields: Numbers
    ) -> dict[int, int]:
        """Leave out the tokens that the main UTXO's fields name."""
        declared_tokens = {
            main_fields[index] for index in self._description.amounts.token_fields[0]
        }
        declared_tokens |= {
            main_fields[index]
            for n, index in self._description.identity.items()
            if n == identity.TOKEN
        }
        return {token: n for token, n in units.items() if token not in declared_tokens}

    def _add_other_holdings(
        self, coin: CoinNumbers, units: Mapping[int, int], main_fields: Numbers
    ) -> CoinNumbers:
        return (
            coin[0],
            coin[1],
            self._description.amounts.build_holds(
                coin, self._filter_other_tokens(units, main_fields)
            ),
        )

    def _list_other_token_payments(
        self, outcome: Outcome, units: Units, main_fields: Numbers
    ) -> list[tuple[Other, int]]:
        return [
            (Other(t), n)
            for t, n in self._filter_other_tokens(
                outcome.evaluate_chosen_amounts(units), main_fields
            ).items()
        ]

    def _build_record(self, maps: Sequence[Mapping[Numbers, Numbers]]) -> Recorded:
        description = self._description
        facts = self._facts
        name = self._method.name
        self._kind_counts.clear()
        self._input_coins = []
        main_utxo = None if name == DEPLOY else self._read_next_coin(0)
        arguments = {n: self._read_argument(n, type_) for n, type_ in self._method.types.items()}
        return Recorded(
            name,
            main_utxo,
            arguments,
            maps,
            facts[Fact(Name.HEIGHT, ())],
            facts[Fact(Name.SIGNER, (0,))],
            (facts[Fact(Name.SELF, ())], facts[Fact(Name.NET, ())]),
            description.python,
            description,
            app=self._app,
        )

    def _read_argument(self, name: str, type_: AbiType) -> Any:
        if name in self._private:
            return self._private[name]
        match type_:
            case ForeignCoinType() if name in self._foreign_coins:
                return read_foreign_coin(self._chain, type_, self._foreign_coins[name])
            case ListOf():
                return type_.items(name, self._private)
            case EscrowsType() if escrow := self._description.escrow:
                self._escrows = self._read_escrows(len(escrow.fields))
                return self._escrows if type_.is_list else self._escrows[0]
            case GuardedCoinsType():
                coins = list(map(self._read_next_coin, type_.kinds))
                return coins if type_.is_list else coins[0]
        parts = (input_name.partition(".") for input_name in self._private)
        return {
            part: self._private[f"{name}.{part}"]
            for parameter, _, part in parts
            if parameter == name
        }

    def _read_next_coin(self, kind: int) -> CoinNumbers:
        """Return the next coin of this kind that the call takes."""
        facts = self._facts
        position = (IN, kind, self._kind_counts[kind])
        self._kind_counts[kind] += 1
        count = len(self._description.coins[kind].fields)
        fields = self._join_field_limbs(
            kind, (facts.get(Fact(Name.STATE, (*position, i)), 0) for i in range(count))
        )
        units = (facts.get(Fact(Name.UNITS, (*position, ref)), 0) for ref in self._refs)
        self._input_coins.append(
            (kind, fields, (*units, facts.get(Fact(Name.SATS, position), 0) - CARRIER))
        )
        token_facts = self._description.amounts.facts(*position[1:], fields)
        balances = {token: facts.get(fact, 0) for fact, token in token_facts.items()}
        self._input_coins[-1] = self._add_other_holdings(
            self._input_coins[-1], balances, self._input_coins[0][1]
        )
        return self._input_coins[-1]

    def _read_escrows(self, term_count: int) -> list[CoinNumbers]:
        """Return the escrows. Each row has a flag, sats and units with their payouts, and terms."""
        tokens = self._description.tokens
        rows_fact = Fact(Name.ROWS, tokens)
        width = 3 + 2 * len(tokens) + term_count
        escrows: list[CoinNumbers] = []
        for start in range(1, 1 + width * self._facts[rows_fact, 0], width):
            _, sats, _, *rest = (self._facts.get((rows_fact, start + i), 0) for i in range(width))
            units = rest[: 2 * len(tokens) : 2]
            fields = rest[2 * len(tokens) :]
            escrows.append((ESCROW, tuple(fields), (0, *units, sats - CARRIER)))
        return escrows


def _snapshot_read_entries(tree: Tree, reads: Mapping[Numbers, Numbers | None]) -> Seen:
    """Return the entries that were read. In an ordered map, `after` also needs their neighbours."""
    entries = dict(reads)
    for key in reads if tree.shape.is_ordered else ():
        for rank in tree.look(key)[1:3]:
            if 0 < rank < get_end_rank(tree.shape):
                entries[rank - 1,] = tree.entries.get((rank - 1,))
    return Seen(entries, len(tree.entries))
