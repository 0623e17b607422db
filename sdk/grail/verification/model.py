"""The shape of an app's state, and what one run of its code works on."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, NamedTuple

from grail.contract.app_class.utxo_classes import (
    SATS,
    get_app_fields,
    get_app_lists,
    get_own_tokens,
)
from grail.contract.audit.leaf_classes import get_leaf_classes
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.vacuity.names import UsedNames
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.datatypes.maps.declared import Declared
from grail.contract.datatypes.values import Number, Owner, Token
from grail.contract.execution.plain.coins import encode_field_value
from grail.verification import reach, stored
from grail.verification.numbers import check_ordinary
from grail.verification.paths import PathRefused, Unreadable, current, decide_branch
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term, Terms
from grail.verification.stored import AMOUNTS, RecordReferences, SymbolicTable
from grail.verification.values import make_id_term

GOT = "step.has_got"
"""The name of the table with what each owner has got so far."""

OTHER_BALANCES = "self.holds"
"""The name of the table with the main UTXO's amounts of tokens that no `Token` field names.

Only an app with app values has it.
"""

type Tables = dict[str | int, SymbolicTable]

type TokenKey = int | Term
"""A token's place in `holds`; or the token itself, if it is one of `OTHER_BALANCES`."""

_ANY = range(-1 << 600, 1 << 600)  # terms take such limits as none


class CoinRecord(NamedTuple):
    """A coin between two calls. `holds` is as in a plain `Coin`."""

    kind: int
    fields: Mapping[str, Terms]
    holds: Terms

    @property
    def cells(self) -> Terms:
        """All its terms."""
        return (*(term for row in self.fields.values() for term in row), *self.holds)


@dataclass(frozen=True, eq=False)
class SymbolicState:
    """The main UTXO, and the tables by map name and by coin kind."""

    main_utxo: CoinRecord
    tables: Mapping[str | int, SymbolicTable]


class Model:
    """An app's types. Its tokens and its address are constants, since code only compares them."""

    def __init__(self, chain: AuditChain) -> None:
        """Raises `Unreadable` for an app whose state the model lacks."""
        self.chain = chain
        self.classes = chain.layout.classes
        coin_leaves = (leaf for types in chain.leaf_types[1:] for leaf in types.values())
        if chain.layout.any_token and any(issubclass(leaf, Token | AppId) for leaf in coin_leaves):
            raise Unreadable("an app whose coins hold any token")
        self.app_fields = get_app_fields(chain.app).keys() - get_own_tokens(chain.app).keys()
        """The fields and lists that store tokens, but that code sees as other apps."""
        self.app_fields.update(get_app_lists(chain.app))
        for coin_class in self.classes:
            check_ordinary(coin_class)
        self.maps: dict[str, Declared] = {
            map_field.name: map_field.of for map_field in chain.plain.maps
        }
        hidden = {name for of in self.maps.values() for name in of.fields}
        self.types: list[dict[str, Any]] = [{**field_types} for field_types in chain.types]
        self.types[0] = {name: type_ for name, type_ in self.types[0].items() if name not in hidden}
        self.zero_amounts = (t.ZERO,) * len(chain.units)
        tokens = "shares", *(f"self.{name}" for name in chain.units[1:-1]), "SATS"
        self._holds = [f".holds({name})" for name in tokens]
        self.empty: dict[str | int, SymbolicTable] = {
            name: _build_empty_table(of) for name, of in self.maps.items()
        }
        self.empty[GOT] = SymbolicTable(
            (Owner,), dict.fromkeys(self._holds, _ANY), self.zero_amounts
        )
        for kind, types in enumerate(self.types[1:], 1):
            limits = _compute_ranges({f".{name}": type_ for name, type_ in types.items()})
            limits |= dict.fromkeys(self._holds, AMOUNTS)
            self.empty[kind] = SymbolicTable((Number,), limits, (t.ZERO,) * len(limits))
        self.token_keys: list[TokenKey] = list(range(len(chain.units)))
        """The key of each place in `holds`."""
        if chain.layout.is_open:
            self.empty[OTHER_BALANCES] = SymbolicTable((Token,), {"": AMOUNTS}, (t.ZERO,))
            for token in chain.plain.more_tokens:
                self.token_keys[chain.get_token_index(token)] = t.integer(token)
        self.doubled = reach.doubled(chain.plain)
        self.trees: dict[object, Any] = {}
        """The source of the functions that have been read."""
        self.used_names: dict[str, UsedNames] = {}
        """For each invariant, the actions and events that its formulas have named."""

    def defaults(self, kind: int) -> dict[str, Terms]:
        """Return the terms of the fields that have a default value."""
        plain = self.chain.plain.kinds[kind]
        return {
            name: stored.constant(
                type_, encode_field_value(plain.fields[name][1], plain.defaults[name])
            )
            for name, type_ in self.types[kind].items()
            if name in plain.defaults
        }

    def any_state(self, name: str = "self") -> SymbolicState:
        """Return a state of which nothing is known. Its unknowns begin with this name."""
        tokens = map(t.integer, self.chain.tokens)
        fields: dict[str, Terms] = {}
        for field, type_ in self.types[0].items():
            if type_ is Token:
                fields[field] = (next(tokens),)
            else:
                fields[field] = stored.make_variables(type_, f"{name}.{field}")
        tables: dict[str | int, SymbolicTable] = {}
        for key, table in self.empty.items():
            if isinstance(key, int):  # the coins of one class
                last_serial = fields["opened"][0]
                tables[key] = table.with_any_rows(self.classes[key].__name__, last_serial)
            elif key == GOT:
                tables[key] = table.with_any_rows(GOT)
            elif key == OTHER_BALANCES:
                tables[key] = table.with_any_rows(f"{name}.holds")
            else:
                tables[key] = table.with_any_rows(f"{name}.{key}")
        holds = tuple(
            tables[OTHER_BALANCES].get_row((key,))[1]
            if isinstance(key, Term)
            else t.variable(name + suffix, AMOUNTS)
            for key, suffix in zip(self.token_keys, self._holds, strict=True)
        )
        return SymbolicState(CoinRecord(0, fields, holds), tables)

    def build_undeployed_state(self, chosen: SymbolicState, height: Term) -> SymbolicState:
        """Return the state before `start`. What the deployer may choose is as in `chosen`."""
        fields = {**chosen.main_utxo.fields, **self.defaults(0), "last_block": (height,)}
        initial_maps = [name for name, declaration in self.maps.items() if declaration.is_given]
        tables = {
            name: chosen.tables[name] if name in initial_maps else table
            for name, table in self.empty.items()
        }
        return SymbolicState(CoinRecord(0, fields, self.zero_amounts), tables)

    def coin(self, state: SymbolicState, kind: int, serial: Terms) -> CoinRecord:
        """Return a guarded coin, which may not exist."""
        row = state.tables[kind].get_row(serial)[1:]
        types = self.types[kind]
        fields = dict(zip(types, stored.split(types.values(), row), strict=True))
        return CoinRecord(kind, fields | {"serial": serial}, row[-len(self.zero_amounts) :])

    def resolve_token_key(self, token: object) -> TokenKey:
        """Branch on the place of a token in `holds`. Refuses a token that the app lacks."""
        if token is SATS:
            return len(self.zero_amounts) - 1
        places = [
            (index, candidate)
            for index, candidate in enumerate(self.chain.tokens, 1)
            if candidate not in self.chain.plain.more_tokens
        ]
        layout = self.chain.layout
        if layout.holds_own or layout.is_open or current().in_invariant:
            places.append((0, self.chain.token))
        for index, candidate in places:
            if decide_branch(t.equal(make_id_term(Token, token), t.integer(candidate))):
                return index
        if layout.is_open:
            return make_id_term(Token, token)
        if layout.any_token:  # the app may accept it
            raise Unreadable("a token that no field names")
        raise PathRefused


def _compute_ranges(types: Mapping[str, Any]) -> dict[str, range]:
    parts = (get_leaf_classes(type_, name) for name, type_ in types.items())
    return {name: stored.range_of(leaf) for leaves in parts for name, leaf in leaves.items()}


def _build_empty_table(declaration: Declared) -> SymbolicTable:
    keys = tuple(
        leaf for key_type in declaration.keys for leaf in get_leaf_classes(key_type).values()
    )
    names = [f".{column.name}" if declaration.record else "" for column in declaration.shape.values]
    missing = tuple(map(t.integer, stored.flatten(declaration.values, declaration.shape.zeros)))
    ranges = _compute_ranges(dict(zip(names, declaration.values, strict=True)))
    return SymbolicTable(keys, ranges, missing)


class ModelRun(NamedTuple):
    """One run of a method or an invariant."""

    model: Model
    references: RecordReferences


_run: ContextVar[ModelRun] = ContextVar("run")
get_current_run = _run.get


@contextmanager
def begin_run(model: Model) -> Iterator[ModelRun]:
    """Begin a run. An error of the model itself decides nothing, so it becomes `Unreadable`."""
    current().doubled = model.doubled
    token = _run.set(ModelRun(model, RecordReferences()))
    try:
        yield _run.get()
    except (PathRefused, Unreadable):
        raise
    except Exception as error:
        raise make_unreadable_error(error) from error
    finally:
        _run.reset(token)


def make_unreadable_error(error: Exception) -> Unreadable:
    """Return the `Unreadable` for any error."""
    if isinstance(error, Unreadable):
        return error
    if isinstance(error, OverflowError):
        return Unreadable(str(error))
    result = Unreadable(f"this code ({type(error).__name__}: {error!s:.120})")
    result.__cause__ = error
    return result
