"""Infers the result types that an app's description leaves out, such as `Owner` and `Token`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import chain
from typing import cast

from grail.client.guards.leaf_values import iter_field_leaves, iter_input_leaves
from grail.client.maps.reads import iter_read_leaves
from grail.contract.compiled.app_bytes import IMPLICIT_RESULT_TYPES
from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.execution_paths import Outcome
from grail.contract.datatypes.abi.composites import SignedMessageType
from grail.contract.datatypes.abi.results import join_pieces
from grail.contract.datatypes.abi.scalars import OWNER, TOKEN
from grail.contract.datatypes.abi.types import Leaf, Scalar
from grail.contract.datatypes.bytes32.halves import join_field_pieces, strip_piece_suffix
from grail.contract.datatypes.own_tokens import identity
from grail.protocol.charms.fact_list import Fact, Name

_IDENTITY_TYPES: Mapping[str, Scalar] = {identity.ADDRESS: OWNER, identity.TOKEN: TOKEN}


def find_result_type(description: Description, method: Method, outcome: Outcome) -> Scalar | None:
    """Return the type of the input that equals a call's result, or None.

    A method cannot compute an owner or a token, so it can only return one that it has read.
    """
    leaves = chain(
        _iter_fact_leaves(description, outcome),
        _iter_argument_leaves(method, outcome),
        iter_read_leaves(outcome, description.maps),
    )
    result = outcome.result
    for leaf in leaves:
        if leaf.number == result and leaf.type.name in IMPLICIT_RESULT_TYPES:
            return leaf.type
    return None


def _iter_fact_leaves(description: Description, outcome: Outcome) -> Iterator[Leaf]:
    """Yield the sender, and the leaves of the call's coins."""
    coins: dict[tuple[int, int, int], dict[int, int]] = defaultdict(dict)
    for fact, number in outcome.facts.items():
        if isinstance(fact, Fact) and fact.number == Name.SIGNER:
            yield Leaf("sender", OWNER, number)
        elif isinstance(fact, Fact) and fact.number == Name.STATE:
            side, kind, position, index = cast("tuple[int, ...]", fact.args)
            coins[side, kind, position][index] = number
    for (_, kind, _), pieces in coins.items():
        coin_class = description.coins[kind]
        stored = [pieces.get(index, 0) for index in range(len(coin_class.fields))]
        for leaf in iter_field_leaves(coin_class, join_field_pieces(coin_class.means, stored)):
            yield leaf._replace(type=_IDENTITY_TYPES.get(leaf.path, leaf.type))


def _iter_argument_leaves(method: Method, outcome: Outcome) -> Iterator[Leaf]:
    """Yield the leaves of the call's arguments, including the fields of signed messages."""
    pieces: dict[str, list[int]] = defaultdict(list)
    for name, number in outcome.private.items():  # a record's highest piece comes first
        pieces[strip_piece_suffix(name)].append(number)
    inputs = {name: join_pieces(numbers) for name, numbers in pieces.items()}
    types = dict(method.types)
    for name, type_ in method.types.items():
        if isinstance(type_, SignedMessageType):
            types |= {f"{name}.{field}": child for field, child in type_.children.items()}
    return iter_input_leaves(types, inputs)
