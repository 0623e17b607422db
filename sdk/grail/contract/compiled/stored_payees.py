"""Finds the owners in an app's state whose addresses other users need for their own calls.

It reads only the description, so it also works without the app's class.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.circuits.sliced_bytes import read_program
from grail.contract.compiled.claims import Terms
from grail.contract.compiled.description import SATS, Description
from grail.contract.compiled.execution_paths import CoinAfter, ExecutionPath, Input, PaymentOut
from grail.contract.datatypes.abi.defined import count_words
from grail.contract.datatypes.abi.scalars import OWNER
from grail.contract.datatypes.abi.types import Scalar
from grail.contract.datatypes.bytes32.halves import (
    HIGH,
    PIECE_BITS,
    count_elements,
    list_high_piece_fields,
)
from grail.contract.datatypes.maps.witness import Access, make_access_input_name
from grail.protocol.charms.fact_list import IN, Fact, Name
from grail.zk.r1cs import MODULUS, ONE
from grail.zk.slices import ProgramReader

FIRST_VALUE = 3
"""The inputs of a map's read begin with a slot and two ranks. The value follows them."""

Holding = tuple[object, object]
"""A kind of coin, and one of its tokens or `SATS`."""


class OwnerSlot(NamedTuple):
    """A place in an app's state that holds an owner.

    - `table`: the index of the map, or the kind of the coin. Kind 0 is the main UTXO.
    - `column`: the index among the map's values, or among the coin's fields.
    - `word`: in a record, the number of words below the owner.
    - `element`: the index of the owner's lowest word among the stored elements of the row.
    """

    name: str
    is_map: bool
    table: int
    column: int
    word: int
    element: int

    def read_owner(self, row: Sequence[int]) -> int:
        """Return the owner in a map's value, or in a coin's whole fields."""
        return (row[self.column] >> PIECE_BITS * self.word) % (1 << 2 * PIECE_BITS)


class Dependency(NamedTuple):
    """An action that pays a stored owner, and also moves somebody else's funds.

    `is_shared` is false if the call selects the coin or the map's entry that has the owner.
    """

    action: str
    is_shared: bool


def list_owner_slots(app: Description) -> Iterator[OwnerSlot]:
    """Yield the owners in fields and in the values of maps. A map's keys come from the caller."""
    for kind, coin in enumerate(app.coins):
        prefix = f"{coin.name}." if kind else ""
        for at, ((field, _), type_) in enumerate(zip(coin.fields, coin.types, strict=True)):
            for name, word in _find_owners(prefix + field, type_):
                element = at
                if word:
                    highest = coin.means.index(HIGH) + list_high_piece_fields(coin.means).index(at)
                    element = highest + type_.pieces - 1 - word
                yield OwnerSlot(
                    name, is_map=False, table=kind, column=at, word=word, element=element
                )
    for index, shape in enumerate(app.maps):
        for at, column in enumerate(shape.values):
            suffix = f".{column.name}" if len(shape.values) > 1 else ""
            for name, word in _find_owners(f"{shape.name}[..]{suffix}", column.abi):
                element = count_elements(shape.values[: at + 1]) - 1 - word
                yield OwnerSlot(
                    name, is_map=True, table=index, column=at, word=word, element=element
                )


def _find_owners(name: str, type_: Scalar) -> Iterator[tuple[str, int]]:
    """Yield the name of each owner in a value, and the number of words below it."""
    word = 0
    for leaf in reversed(list(type_.iter_leaves(None, name))):
        if leaf.type is OWNER:
            yield leaf.path, word
        word += count_words(leaf.type)


def _list_paths(app: Description) -> Iterator[tuple[str, ExecutionPath]]:
    for method in app.methods.values():
        for path in method.paths:
            if method.is_action and isinstance(path, ExecutionPath):
                yield method.name, path


def list_paying_paths(app: Description) -> list[tuple[str, ExecutionPath]]:
    """Return the execution paths that pay `to=` an owner, each after its action's name."""
    return [(action, path) for action, path in _list_paths(app) if path.payments]


def find_dependencies(app: Description) -> dict[OwnerSlot, list[Dependency]]:
    """Return the actions that depend on each stored owner's address."""
    dependencies: dict[OwnerSlot, list[Dependency]] = {slot: [] for slot in list_owner_slots(app)}
    empty = _find_empty_holdings(app)
    for action, path in list_paying_paths(app):
        program = read_program(path.raw)
        if _concerns_only_payee(path, program, empty):
            continue
        payees = trace_inputs(path, program, (payment.to for payment in path.payments))
        fields = {locate_field(each) for each in payees}
        for slot, actions in dependencies.items():
            if slot.is_map:
                key_width = count_elements(app.maps[slot.table].keys)
                keys = (read.numbers[:key_width] for read in _find_reads(path, slot, payees))
                actions += [Dependency(action, _is_shared(path, program, key)) for key in keys]
            elif (slot.table, slot.element) in fields:
                actions.append(Dependency(action, is_shared=slot.table == 0))
    return dependencies


def trace_inputs(
    path: ExecutionPath, program: ProgramReader, values: Iterable[Terms]
) -> set[Input]:
    """Return the inputs of an execution path that flow into these values, not as conditions."""
    wires = (wire for terms in values for wire, _ in terms)
    indexes = program.trace_inputs(wires)
    return {each for index, each in enumerate(path.inputs) if index in indexes}


def locate_field(input_: Input) -> tuple[object, object] | None:
    """Return the coin's kind and the field's index, if an input is a field before the call."""
    match input_:
        case Fact(number=Name.STATE, args=(side, kind, _, field)) if side == IN:
            return kind, field
    return None


def _find_reads(path: ExecutionPath, slot: OwnerSlot, inputs: set[Input]) -> Iterator[Access]:
    """Yield each read of a map whose owner is among these inputs."""
    for at, access in enumerate(path.accesses):
        is_read = access.map == slot.table and not access.is_write
        if is_read and make_access_input_name(at, FIRST_VALUE + slot.element) in inputs:
            yield access


def _is_shared(path: ExecutionPath, program: ProgramReader, key: Sequence[Terms]) -> bool:
    """Whether a key depends on nothing but the main UTXO's fields."""
    fields = map(locate_field, trace_inputs(path, program, key))
    return all(field is not None and field[0] == 0 for field in fields)


def _locate_holding(input_: Input) -> Holding | None:
    """Return the holding, if an input is an amount in a coin before the call."""
    match input_:
        case Fact(number=Name.SATS, args=(side, kind, _)) if side == IN:
            return kind, SATS
        case Fact(number=Name.UNITS, args=(side, kind, _, token)) if side == IN:
            return kind, token
    return None


def _find_empty_holdings(app: Description) -> set[Holding]:
    """Return the holdings of guarded coins that no action funds. Closing a coin pays none of it."""
    holdings = set[Holding]()
    funded = set[Holding]()
    for _, path in _list_paths(app):
        if len(path.coins) < 2:
            continue
        program = read_program(path.raw)
        for coin in path.coins[1:]:
            for token, terms in (*coin.units, (SATS, coin.sats)):
                holding = coin.kind, token
                holdings.add(holding)
                is_zero = dict(terms) == ({ONE: CARRIER} if token == SATS else {})
                sources = set(map(_locate_holding, trace_inputs(path, program, [terms])))
                is_unchanged = len(terms) == 1 and sources == {holding}
                if not is_zero and not is_unchanged:
                    funded.add(holding)
    return holdings - funded


def _concerns_only_payee(path: ExecutionPath, program: ProgramReader, empty: set[Holding]) -> bool:
    """Whether a path only moves the app's funds to one owner, who knows their own address."""
    if len({payment.to for payment in path.payments}) > 1 or path.payouts or path.burned:
        return False
    # The sender gets or pays nothing if the outputs add up to the inputs.
    outputs: list[CoinAfter | PaymentOut] = [*path.coins, *path.payments]
    amounts: list[tuple[object, int, Terms]] = [(SATS, 1, each.sats) for each in outputs]
    amounts += [(token, 1, terms) for each in outputs for token, terms in each.units]
    by_asset = _has_distinct_assets(path)
    balance = Counter[tuple[object, int]]()
    for asset, sign, terms in (*amounts, (None, -1, path.minted)):
        for wire, factor in terms:
            if wire != ONE and wire < program.wires:
                register = program.read_wire_register(wire)
                balance[asset if by_asset else None, register] += sign * factor
    for register, each in enumerate(path.inputs):
        holding = _locate_holding(each)
        key = holding[1] if holding and by_asset else None, register
        if holding in empty:
            del balance[key]
        elif holding or _is_received(each):
            balance[key] -= 1
    return not any(factor % MODULUS for factor in balance.values())


def _is_received(input_: Input) -> bool:
    return isinstance(input_, Fact) and input_.number == Name.RECEIVED


def _has_distinct_assets(path: ExecutionPath) -> bool:
    """Whether a path has one name for each token, so that its sums can be compared by token."""
    if len(path.coins) > 1 or path.minted or any(map(_is_received, path.inputs)):
        return False
    held = {token for token, _ in path.main_utxo_after.units}
    return all(token in held for payment in path.payments for token, _ in payment.units)
