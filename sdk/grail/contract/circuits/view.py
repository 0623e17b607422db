"""The transaction that an action of a `ZkApp` sees. Each fact is a named value of the circuit.

Facts are values of the transaction, such as the sats in a guarded output. The verifier computes
them from the transaction itself (docs/internals/protocol.md, section 6), so the prover cannot
choose them. Private inputs are different: the prover chooses them, so the action must constrain
them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain

from grail.contract.circuits.action_spec import ActionSpec, Kind
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.protocol.charms.fact_list import (
    IN,
    LINKS,
    OUT,
    OWN,
    AppRef,
    Fact,
    FieldRef,
    Name,
    NextRef,
    width,
)
from grail.zk.circuit import Circuit, Field
from grail.zk.gadgets.bits import Bool
from grail.zk.gadgets.integers import UInt
from grail.zk.location import find_app_line

AMOUNT_BITS = 64
"""Number of bits of an amount. Sats and units of a token are below 2^64."""


@dataclass(frozen=True)
class Port:
    """A state input or output that the operators guard for the app, with sats and tokens."""

    _of: Transaction
    side: int
    kind: Kind
    j: int

    @property
    def sats(self) -> UInt:
        """The sats in this input or output."""
        return self._of.amount(Fact(Name.SATS, (self.side, self.kind.number, self.j)))

    def units(self, token: AppRef = OWN) -> UInt:
        """Return this input's or output's units of a token, or 0. The action must declare it."""
        return self._of.amount(Fact(Name.UNITS, (self.side, self.kind.number, self.j, token)))

    def uint(self, name: str) -> UInt:
        """Return a state field of type u64 or u128."""
        fact = self._make_state_fact(name, "u64", "u128")
        return self._of.amount(fact, int(self.kind.type_of(name)[1:]))

    def bool(self, name: str) -> Bool:
        """Return a state field of type bool."""
        return self._of.typed_bool(self._of.fact(self._make_state_fact(name, "bool")))

    def id(self, name: str) -> Field:
        """Return a state field of type id."""
        return self._of.fact(self._make_state_fact(name, "id"))

    def blob(self, name: str) -> Field:
        """Return a state field of type blob, as the field element that represents its bytes."""
        return self._of.fact(self._make_state_fact(name, "blob"))

    def _make_state_fact(self, name: str, *types: str) -> Fact:
        if self.kind.type_of(name) not in types:
            raise InvalidInput(f"field {name!r} is a {self.kind.type_of(name)}, not {types[0]}")
        index = self.kind.index(name)
        return Fact(Name.STATE, (self.side, self.kind.number, self.j, index))


@dataclass(frozen=True)
class Row:
    """A slot for an escrow that the action settles. If it is not `present`, all values are 0."""

    present: Bool
    sats_in: UInt
    sats_paid: UInt
    units_in: tuple[UInt, ...]
    units_paid: tuple[UInt, ...]
    terms: tuple[UInt, ...]


@dataclass(frozen=True)
class Payment:
    """An ordinary output that the action pays: its script, its sats and its units of each token."""

    script: Field
    sats: UInt
    units: tuple[UInt, ...]


class Transaction:
    """The facts and the private inputs of one action."""

    def __init__(self, circuit: Circuit, spec: ActionSpec) -> None:
        self.circuit = circuit
        self._spec = spec
        self._facts: dict[Fact, tuple[Field, ...]] = {}
        self._amounts: dict[Fact, UInt] = {}
        self._bools: dict[str, Bool] = {}
        self._payments: dict[int, Payment] = {}
        self.free_facts: dict[str, str] = {}
        self.copied_inputs: set[str] = set()
        self.followed_tokens: set[FieldRef] = set()
        """Fields that may change, since the action accounts for the old token and the new one."""
        self.private_inputs: list[tuple[str, Field]] = []
        for fact in spec.facts:
            labels = fact_labels(spec, fact)
            self._facts[fact] = tuple(circuit.private(label) for label in labels)

    # ------------------------------------------------------------------ facts

    def fact(self, fact: Fact) -> Field:
        """Return a fact that has one element. Raises: InvalidInput for an undeclared fact."""
        return self._get_elements(fact)[0]

    def _get_elements(self, fact: Fact) -> tuple[Field, ...]:
        if fact not in self._facts:
            raise InvalidInput(f"action {self._spec.name} does not declare {fact_name(fact)}")
        return self._facts[fact]

    def parts(self, fact: Fact, count: int, _: int = 0) -> tuple[Field, ...]:
        """Return the `count` elements of a fact. Raises: InvalidInput for an undeclared fact."""
        elements = self._get_elements(fact)
        assert len(elements) == count  # the declaration was made for the same count
        return elements

    @property
    def elements(self) -> tuple[Field, ...]:
        """The elements of all facts, in the order in which the action lists them."""
        return tuple(element for fact in self._spec.facts for element in self._facts[fact])

    def amount(self, fact: Fact, bits: int = AMOUNT_BITS) -> UInt:
        """Return a fact that has one element, as an integer.

        The range check of the integer is added only when a computation needs it.
        """
        if fact not in self._amounts:
            self._amounts[fact] = UInt.from_unchecked_field(self.fact(fact), bits)
        return self._amounts[fact]

    def typed_bool(self, field: Field) -> Bool:
        """Return a fact as a boolean. The constraint that it is 0 or 1 is added only once."""
        if field.name not in self._bools:
            with self.circuit.mark_type_checks():
                self._bools[field.name] = Bool.checked(field)
        return self._bools[field.name]

    def port_in(self, kind: Kind, j: int = 0) -> Port:
        """Return the state input number `j` of a kind."""
        return Port(self, IN, kind, j)

    def port_out(self, kind: Kind, j: int = 0) -> Port:
        """Return the state output number `j` of a kind."""
        return Port(self, OUT, kind, j)

    @property
    def plain_in(self) -> UInt:
        """Sats in the guarded inputs that hold no tokens and no state."""
        return self.amount(Fact(Name.PLAIN, (IN,)))

    @property
    def plain_out(self) -> UInt:
        """Sats in the guarded outputs that hold no tokens and no state."""
        return self.amount(Fact(Name.PLAIN, (OUT,)))

    @property
    def supply_in(self) -> UInt:
        """Units of the app's own token in all inputs."""
        return self.amount(Fact(Name.SUPPLY, (IN, OWN)))

    @property
    def supply_out(self) -> UInt:
        """Units of the app's own token in all outputs."""
        return self.amount(Fact(Name.SUPPLY, (OUT, OWN)))

    @property
    def fresh(self) -> Bool:
        """Whether this transaction deploys the app."""
        return self.typed_bool(self.fact(Fact(Name.FRESH, ())))

    @property
    def height(self) -> UInt:
        """The transaction's lock time, which is a block height."""
        return self.amount(Fact(Name.HEIGHT, ()))

    @property
    def self_id(self) -> Field:
        """The id of the deployed app as a field element."""
        return self.fact(Fact(Name.SELF, ()))

    @property
    def net(self) -> Field:
        """The id of the network as a field element."""
        return self.fact(Fact(Name.NET, ()))

    def arg(self, i: int) -> UInt:
        """Return the action's public argument `i`."""
        return self.amount(Fact(Name.ARG, (i,)))

    def signer(self, i: int) -> Field:
        """Return signer `i`: the hashed script of an input whose owner signed this transaction."""
        return self.fact(Fact(Name.SIGNER, (i,)))

    def pay(self, i: int) -> Payment:
        """Return the action's payment `i`."""
        if i not in self._payments:
            facts = [f for f in self._spec.facts if f.number == Name.PAY and f.args[0] == i]
            if not facts:
                raise InvalidInput(f"action {self._spec.name} has no payment {i}")
            script, *amounts = self._get_elements(facts[0])
            sats, *units = (UInt.from_unchecked_field(amount, AMOUNT_BITS) for amount in amounts)
            self._payments[i] = Payment(script, sats, tuple(units))
        return self._payments[i]

    @cached_property
    def row_count(self) -> UInt:
        """Number of rows that are present."""
        return UInt.from_unchecked_field(self._get_elements(self._get_rows_fact())[0], 8)

    @cached_property
    def rows(self) -> tuple[Row, ...]:
        """All rows, including absent rows."""
        elements = self._get_elements(self._get_rows_fact())[1:]
        width = len(elements) // self._spec.rows
        return tuple(
            self._read_row(elements[i : i + width]) for i in range(0, len(elements), width)
        )

    def _get_rows_fact(self) -> Fact:
        fact = next((f for f in self._spec.facts if f.number == Name.ROWS), None)
        if fact is None:
            raise InvalidInput(f"action {self._spec.name} has no rows")
        return fact

    def _read_row(self, elements: Sequence[Field]) -> Row:
        present, *numbers = elements
        sats_in, sats_paid, *rest = (
            UInt.from_unchecked_field(number, AMOUNT_BITS) for number in numbers
        )
        unit_count = len(rest) - self._spec.terms
        return Row(
            self.typed_bool(present),
            sats_in,
            sats_paid,
            tuple(rest[0:unit_count:2]),
            tuple(rest[1:unit_count:2]),
            tuple(rest[unit_count:]),
        )

    # ------------------------------------------------------------------ private inputs

    def private_uint(self, name: str, bits: int = 64, *, secret: bool = False) -> UInt:
        """Add a private input: a number below 2^bits that the prover chooses."""
        field = self.private_field(name, secret=secret)
        with self.circuit.mark_type_checks():
            return UInt.checked(field, bits)

    def private_bool(self, name: str, *, secret: bool = False) -> Bool:
        """Add a private input: a boolean that the prover chooses."""
        return self.typed_bool(self.private_field(name, secret=secret))

    def private_field(self, name: str, *, secret: bool = False) -> Field:
        """Add a private input: a field element. Errors never show a `secret` input."""
        field = self.circuit.private(name, secret=secret)
        self.private_inputs.append((name, field))
        return field

    def private_fields(self, name: str, count: int, *, secret: bool = False) -> tuple[Field, ...]:
        """Add `count` private inputs. `CompiledApp.prove` takes them as one list under `name`."""
        return tuple(self.private_field(f"{name}[{i}]", secret=secret) for i in range(count))

    def private_bools(self, name: str, count: int, *, secret: bool = False) -> tuple[Bool, ...]:
        """Add `count` private booleans. `CompiledApp.prove` takes them as one list under `name`."""
        fields = self.private_fields(name, count, secret=secret)
        return tuple(self.typed_bool(field) for field in fields)

    # ------------------------------------------------------------------ facts without constraints

    def free(self, value: Field | UInt | Bool, reason: str) -> None:
        """Declare that this fact needs no constraint, and why.

        `CompiledApp.report()` lists the fact. Two kinds of facts always need a constraint: the
        state of a port among the outputs, and a supply that the action changes.

        Raises: InvalidInput when the value is not a fact, when it needs a constraint, or when the
        reason is empty.
        """
        field = value.unchecked if isinstance(value, UInt) else value
        name = (field.field if isinstance(field, Bool) else field).name
        fact = next((f for f in self._spec.facts if name in fact_labels(self._spec, f)), None)
        file, line = find_app_line()
        if fact is None or not reason.strip():
            raise InvalidInput(f"{file}:{line}: free() takes a fact and a reason")
        if fact.number == Name.STATE and fact.args[0] == OUT:
            raise InvalidInput(
                f"{file}:{line}: {name} is the state of an output port, so it needs a constraint"
            )
        if fact.number == Name.SUPPLY and OWN in self._spec.changes:
            raise InvalidInput(
                f"{file}:{line}: {name} is a supply that the action changes, so it needs a "
                "constraint"
            )
        self.free_facts[name] = reason

    def leave_rest_open(self, reason: str) -> None:
        """Declare that all facts without a constraint may have any value.

        This method is only for the actions that `pipeline.pooled_compiler` generates, which
        constrain every guarded output completely. Two kinds of facts then have no constraint: facts
        that the action does not use, and fields whose new value the user chooses.
        """
        circuit = self.circuit
        facts = {wire for element in self.elements for wire in element.terms}
        touched = circuit.touched_inputs({*facts, *range(circuit.n_public + 1)})
        for element in self.elements:
            if touched.isdisjoint(element.terms):
                self.free_facts[element.name] = reason
        used = set[int]().union(*chain.from_iterable(circuit.single_rules()))
        self.copied_inputs = {
            name for name, field in self.private_inputs if used.intersection(field.terms)
        }

    def widths(self) -> Iterator[tuple[Fact, int]]:
        """Yield each fact with the number of its elements, in order."""
        for fact in self._spec.facts:
            yield fact, len(self._facts[fact])


# ---------------------------------------------------------------------- names

_FACTS_WITH_SIDE = frozenset({Name.STATE, Name.SATS, Name.UNITS, Name.PLAIN, Name.SUPPLY})


def fact_name(fact: Fact) -> str:
    """Return a fact's name for errors and reports, such as `units(out,0,0,t)`."""
    arguments = [_format_argument(arg) for arg in fact.args]
    if fact.number in _FACTS_WITH_SIDE:
        arguments[0] = "out" if fact.args[0] == OUT else "in"
    return f"{fact.number.name.lower()}({','.join(arguments)})"


def fact_labels(spec: ActionSpec, fact: Fact) -> tuple[str, ...]:
    """Return the name of each element of a fact."""
    if fact.number in {*LINKS, Name.INVOKE, Name.CREATED}:
        name = f"{fact.number.name.lower()}({fact.args[0]})"
        return tuple(f"{name}[{i}]" for i in range(width(fact, spec)))
    if fact.number == Name.STATE:
        side, number, j, index = fact.args
        assert isinstance(number, int)
        assert isinstance(index, int)
        name = spec.kind(number).fields[index][0]
        return (f"state({'out' if side == OUT else 'in'},{number},{j},{name})",)
    if fact.number == Name.UNITS:
        side, number, j, ref = fact.args
        return (
            f"units({'out' if side == OUT else 'in'},{number},{j},{_format_token_ref(spec, ref)})",
        )
    if fact.number == Name.PAY:
        i, *refs = fact.args
        units = (f"pay({i}).units({_format_token_ref(spec, ref)})" for ref in refs)
        return (f"pay({i}).script", f"pay({i}).sats", *units)
    if fact.number == Name.ROWS:
        labels = ["rows.count"]
        for i in range(spec.rows):
            labels += [f"row[{i}].present", f"row[{i}].sats_in", f"row[{i}].sats_paid"]
            for ref in fact.args:
                token = _format_token_ref(spec, ref)
                labels += [f"row[{i}].units_in({token})", f"row[{i}].units_paid({token})"]
            labels += [f"row[{i}].term[{k}]" for k in range(spec.terms)]
        return tuple(labels)
    return (fact_name(fact),)


def _format_token_ref(spec: ActionSpec, ref: int | AppRef) -> str:
    if isinstance(ref, FieldRef):
        side = "next" if isinstance(ref, NextRef) else "field"
        return f"{side}({ref.kind},{ref.j},{spec.kind(ref.kind).fields[ref.field][0]})"
    return _format_argument(ref)


def _format_argument(arg: int | AppRef) -> str:
    if isinstance(arg, FieldRef):
        return f"{'next' if isinstance(arg, NextRef) else 'field'}({arg.kind},{arg.j},{arg.field})"
    if isinstance(arg, App):
        return f"app({arg.tag}/{arg.identity.hex()[:8]})"
    return str(arg)
