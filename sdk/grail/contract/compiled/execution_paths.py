"""One execution path of a method as data, and the outcome of running its circuit."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Protocol

from grail import native
from grail.contract.app_class.any_token import rejections
from grail.contract.app_class.other_apps.links import NO_LINKS, Child, Invoke, Links, Use
from grail.contract.circuits import work
from grail.contract.circuits.circuit_bytes import CircuitBytes
from grail.contract.circuits.sliced_bytes import SlicedBytes
from grail.contract.compiled.claims import Claim, Terms, evaluate_terms
from grail.contract.datatypes.abi.results import pack_results
from grail.contract.datatypes.bytes32.halves import add_piece_inputs
from grail.contract.datatypes.maps.tree import Tree
from grail.contract.datatypes.maps.witness import (
    Access,
    CircuitRun,
    OtherAppAccesses,
    Write,
    solve_map_inputs,
)
from grail.errors import Unsatisfied, escaped
from grail.protocol.charms.fact_list import LINKS, AppRef, Fact, FieldRef, Name
from grail.zk.location import format_location

FactKey = Fact | tuple[Fact, int]
"""Identifies a fact that has one element, or one element of a longer fact."""

Input = FactKey | str | None
"""An input of a witness program: a fact, an argument's name, or None. None stands for one half of
the hash that ties the proof to its transaction."""


class OtherAppResolver(Protocol):
    """Supplies the facts and results of the other apps that a call uses."""

    def __call__(
        self, path: ExecutionPath, /
    ) -> tuple[Mapping[FactKey, int], Sequence[OtherAppAccesses]]:
        """Return the facts and the maps of the other apps that an execution path calls or reads."""

    def answer(self, request: Invoke | Child, outcome: Outcome, /) -> Mapping[str, int]:
        """Return the private inputs that answer a request. Raises `Unsatisfied`."""


@dataclass(frozen=True, slots=True)
class TokenOf:
    """A token that the call chooses: the one whose hash is the value of `terms`."""

    terms: Terms


Units = tuple[tuple[AppRef | TokenOf, Terms], ...]
"""Amounts by token. If two of these tokens turn out to be equal, so are their amounts."""


@dataclass(frozen=True, slots=True)
class CoinAfter:
    """A guarded coin after the call: its fields in order, its units by token, and its sats."""

    kind: int
    fields: tuple[Terms, ...]
    units: Units
    sats: Terms


@dataclass(frozen=True, slots=True)
class PaymentOut:
    """A payment to an ordinary output: its recipient, its units by token, and its sats."""

    to: Terms
    units: Units
    sats: Terms


@dataclass(frozen=True, slots=True)
class Payout:
    """The payment to the owner of an escrow: its units by token, and its sats."""

    units: Units
    sats: Terms


@dataclass(frozen=True, init=False)
class ExecutionPath:
    """One execution path through a method.

    - `answers`: the result of each branch (such as an `if`) on this path.
    - `own`: number of constraints that the method adds. The compiler's constraints follow them.
    - `branch_constraints`: for each branch, the index of the constraint that enforces its result.
    - `payouts`: payments for the escrows that the method takes, in order.
    - `answer_type`: the type of the return value `answer`, such as `Owner`. Empty if unknown.
    - `more_answers`: if the method returns a tuple, its values after the first.
    - `accesses`: the reads and writes of maps, in order.
    - `links`: the calls and reads of other apps.
    - `raw`: the circuit, whose bytes may be made on demand. Or give `program` and `r1cs`.
    """

    answers: tuple[bool, ...]
    action: str
    inputs: tuple[Input, ...]
    own: int
    branch_constraints: tuple[int, ...]
    claims: tuple[Claim, ...] = field(repr=False)
    coins: tuple[CoinAfter, ...]
    payments: tuple[PaymentOut, ...]
    payouts: tuple[Payout, ...]
    minted: Terms
    burned: Terms
    answer: Terms | None
    reads: frozenset[Name]
    raw: CircuitBytes = field(repr=False)
    answer_type: str = field(default="", kw_only=True)
    more_answers: tuple[Terms, ...] = field(default=(), kw_only=True)
    accesses: tuple[Access, ...] = field(default=(), repr=False)
    links: Links = field(default=NO_LINKS, kw_only=True)

    def __init__(  # noqa: PLR0917 -- the order of the fields
        self,
        answers: tuple[bool, ...],
        action: str,
        inputs: tuple[Input, ...],
        own: int,
        branch_constraints: tuple[int, ...],
        claims: tuple[Claim, ...],
        coins: tuple[CoinAfter, ...],
        payments: tuple[PaymentOut, ...],
        payouts: tuple[Payout, ...],
        minted: Terms,
        burned: Terms,
        answer: Terms | None,
        reads: frozenset[Name],
        program: bytes = b"",
        r1cs: bytes = b"",
        accesses: tuple[Access, ...] = (),
        *,
        answer_type: str = "",
        more_answers: tuple[Terms, ...] = (),
        raw: CircuitBytes | None = None,
        links: Links = NO_LINKS,
    ) -> None:
        if raw is None:
            raw = CircuitBytes(r1cs, program)
        elif program or r1cs:  # as in `dataclasses.replace(path, program=...)`
            raw = CircuitBytes(r1cs or raw.r1cs, program or raw.program)
        arguments = locals()
        vars(self).update({name: arguments[name] for name in self.__dataclass_fields__})

    def __setstate__(self, state: Mapping[str, Any]) -> None:
        names = {"questions": "branch_constraints"}  # in pickles of 0.14 and earlier
        vars(self).update({names.get(name, name): value for name, value in state.items()})

    @property
    def main_utxo_after(self) -> CoinAfter:
        """The app's main UTXO, as this path leaves it."""
        return self.coins[0]

    @property
    def results(self) -> tuple[Terms, ...]:
        """The values that this path returns."""
        return () if self.answer is None else (self.answer, *self.more_answers)

    @property
    def calls(self) -> tuple[Use, ...]:
        """The calls that this path makes of other apps."""
        return self.links.calls

    @cached_property
    def facts_of_others(self) -> tuple[Fact, ...]:
        """The facts `call` and `read` of this path."""
        facts = (entry[0] for entry in self.inputs if isinstance(entry, tuple))
        return tuple(dict.fromkeys(fact for fact in facts if fact.number in LINKS))

    def find_tokens_moved_by(self, name: str) -> set[AppRef | TokenOf]:
        """Return the tokens, or "sats", whose outputs have a named number as a term."""
        wires = self._find_named_wires(name)
        outputs: list[CoinAfter | PaymentOut | Payout] = [*self.coins, *self.payments]
        outputs += self.payouts
        amounts = [pair for output in outputs for pair in (*output.units, ("sats", output.sats))]
        return {token for token, terms in amounts if any(wire in wires for wire, _ in terms)}

    def is_paid_in(self, name: str) -> bool:
        """Return whether a named number itself is added to one of the app's coins, or burned."""
        wires = self._find_named_wires(name)
        amounts = [self.burned, *(terms for coin in self.coins for _, terms in coin.units)]
        return any(wire in wires and factor == 1 for terms in amounts for wire, factor in terms)

    def _find_named_wires(self, name: str) -> set[int]:
        return {
            terms[0][0]
            for claim in self.claims
            for _, side_name, terms in claim.sides
            if side_name == name and len(terms) == 1
        }

    def run(
        self,
        facts: Mapping[FactKey, int],
        private: Mapping[str, int],
        trees: Sequence[Tree],
        others: OtherAppResolver | None = None,
    ) -> tuple[Outcome, int | None]:
        """Run the circuit. Returns the outcome, and the first constraint that fails."""
        if others is None:
            return self._run_with_maps(facts, private, trees, None)
        for request in self.links.requests:
            outcome, failed = self._run_with_maps(facts, private, trees, others)
            if failed is not None and failed < request.first:
                return outcome, failed
            private = {**private, **others.answer(request, outcome)}
        return self._run_with_maps(facts, private, trees, others)

    def _run_with_maps(
        self,
        facts: Mapping[FactKey, int],
        private: Mapping[str, int],
        trees: Sequence[Tree],
        others: OtherAppResolver | None,
    ) -> tuple[Outcome, int | None]:
        private = add_piece_inputs(private, self.inputs)
        maps: Sequence[OtherAppAccesses] = ()
        if others is not None and self.links:
            other_facts, maps = others(self)
            facts = {**facts, **other_facts}

        def collect_inputs(paths: Mapping[str, int]) -> dict[str, int]:
            names = (name for name in self.inputs if isinstance(name, str))
            return {
                name: private[name] if name in private else paths.get(name, 0) for name in names
            }

        last_run: tuple[dict[str, int], CircuitRun] | None = None

        def run_circuit(paths: Mapping[str, int]) -> CircuitRun:
            nonlocal last_run
            inputs = collect_inputs(paths)
            # Other keys or written values often lead to the same inputs, as for absent keys.
            if last_run is None or last_run[0] != inputs:
                last_run = inputs, self.run_once(facts, inputs)
            return last_run[1]

        guess = None
        is_whole = not isinstance(self.raw, SlicedBytes)
        if self.accesses and self.sketch is not self:
            guess = self.sketch.run(facts, private, trees)[0].wires
        (wires, failed), paths, writes = solve_map_inputs(
            self.accesses,
            trees,
            run_circuit,
            proven=bool(self.action),
            paths=is_whole,
            guess=guess,
            others=maps,
        )
        return Outcome(self, wires, collect_inputs(paths), writes, facts), failed

    @cached_property
    def sketch(self) -> ExecutionPath:
        """A reduced path that computes only its branches, payments, coins and map accesses.

        It checks no rule but the branches, and the pool's fields are 0 unless they name a token.
        """
        if not self.action or not self.coins or isinstance(self.raw, SlicedBytes) or self.links:
            return self
        outputs: list[CoinAfter | PaymentOut | Payout] = [*self.coins, *self.payments]
        outputs += self.payouts
        units = [pair for output in outputs for pair in output.units]
        tokens = {ref.field for ref, _ in units if isinstance(ref, FieldRef)}
        fields = tuple(
            terms if index in tokens else ()
            for index, terms in enumerate(self.main_utxo_after.fields)
        )
        coins = replace(self.main_utxo_after, fields=fields), *self.coins[1:]
        values = [self.minted, self.burned, *(terms for _, terms in units)]
        values += [ref.terms for ref, _ in units if isinstance(ref, TokenOf)]
        values += [output.sats for output in outputs] + [payment.to for payment in self.payments]
        values += [terms for coin in coins for terms in coin.fields]
        values += [terms for access in self.accesses for terms in access.numbers]
        raw = SlicedBytes(
            self.raw, {wire for terms in values for wire, _ in terms}, self.branch_constraints
        )
        return replace(self, coins=coins, answer=None, raw=raw)

    def run_once(self, facts: Mapping[FactKey, int], private: Mapping[str, int]) -> CircuitRun:
        """Run the circuit with all its private inputs, those of its maps included."""
        work.charge_run(self.raw)
        values = []
        for key in self.inputs:
            if isinstance(key, str):
                values.append(private[key])
            else:
                values.append(facts.get(key, 0) if key else 0)
        return self.circuit.run(values)

    @property
    def r1cs(self) -> bytes:
        """The constraint system."""
        return self.raw.r1cs

    @property
    def program(self) -> bytes:
        """The witness program."""
        return self.raw.program

    @property
    def circuit(self) -> native.Circuit:
        """The circuit, parsed once for all calls."""
        return self.raw.loaded

    def find_claim(self, constraint: int) -> Claim:
        """Return the rule to which a constraint belongs."""
        return next(claim for claim in reversed(self.claims) if claim.first <= constraint)

    def add_call_stack(
        self, error: Unsatisfied, constraint: int, reword: Callable[[str], str] = str
    ) -> Unsatisfied:
        """Add to an error the calls of other apps that led to a constraint, the innermost first.

        `reword` returns what users read for a call's label, such as `pair.sell`.
        """
        for first, end in self.links.spans:
            if first < constraint < end:
                call = self.find_claim(first)
                call_site = (
                    f"at {format_location(call.file, call.line)}"
                    if call.file
                    else f"as {reword(call.message)}"
                )
                error.args = (f"{error.args[0]}; called {escaped(call_site)}", *error.args[1:])
        return error


@dataclass(frozen=True, slots=True)
class FailingPath:
    """An execution path on which the method rejects every call."""

    answers: tuple[bool, ...]
    message: str
    file: str
    line: int


@dataclass(frozen=True)
class Outcome:
    """The values that a method computed for one transaction.

    - `private`: the proof's private inputs: the arguments, and the Merkle paths of maps.
    - `writes`: what the call does to maps, once for each key.
    - `call`: the call for prints and traces, if it ran on the coins of a chain.
    """

    way: ExecutionPath
    wires: Sequence[int] = field(repr=False)
    private: Mapping[str, int] = field(default_factory=dict, repr=False)
    writes: tuple[Write, ...] = field(default=(), repr=False)
    facts: Mapping[FactKey, int] = field(default_factory=dict, repr=False)
    call: Any = field(default=None, repr=False, compare=False, kw_only=True)

    def evaluate_terms(self, terms: Terms) -> int:
        """Evaluate a linear combination of the wires."""
        if len(terms) < 8:
            return evaluate_terms(terms, self.wires)
        if (cached := self._long.get(terms)) is None:
            cached = self._long[terms] = evaluate_terms(terms, self.wires)
        return cached

    @property
    def result(self) -> int:
        """The method's return value, packed into one integer for `answer_type` to decode."""
        return pack_results(map(self.evaluate_terms, self.way.results))

    def evaluate_chosen_amounts(self, units: Units) -> dict[int, int]:
        """Return the amounts of chosen tokens by the tokens' hashes, without amounts of 0."""
        pairs = ((ref.terms, terms) for ref, terms in units if isinstance(ref, TokenOf))
        return {
            self.evaluate_terms(token): amount
            for token, terms in pairs
            if (amount := self.evaluate_terms(terms))
        }

    def explain_unholdable_token(self, own_token: int) -> str:
        """Return why no output can hold one of the chosen tokens, or an empty string.

        `own_token` is the app's own token; or 0 if the app can hold it.
        The circuit refuses such a call only with its outputs, which no line of the app reads.
        """
        held_tokens = {
            token for coin in self.way.coins for token in self.evaluate_chosen_amounts(coin.units)
        }
        payments = (self.evaluate_chosen_amounts(payment.units) for payment in self.way.payments)
        if 0 in held_tokens or any(0 in amounts for amounts in payments):
            return rejections.NO_SUCH_TOKEN
        return rejections.OWN_SHARES if own_token in held_tokens else ""

    @cached_property
    def _long(self) -> dict[Terms, int]:
        """The values of long sums. A root or a number from its bits has hundreds of terms."""
        return {}

    @cached_property
    def minted(self) -> int:
        """Units of the app's own token that the call creates, minus the units that it burns."""
        return self.evaluate_terms(self.way.minted) - self.evaluate_terms(self.way.burned)
