"""Finds the inputs and outputs that a contract guards (docs/internals/protocol.md, section 4).

The operators sign for them only if the rules of the contract (a deployed app) hold. The roles:

- A port is an output at the contract's guarded address that holds one state of the contract.
- A plain output is an output at the same address with sats, but no charms (tokens or states).
- A received input is a payment that waited at that address, if the contract calls or collects.
- A row is a spent escrow, such as an order. Its terms are in the spell, the transaction's app data.

Any other output at a guarded address has the role `UNDECLARED`, and makes the spell incorrect.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property

from grail.bitcoin import addresses
from grail.bitcoin.network import Network
from grail.bitcoin.taproot import TaprootOutput
from grail.errors import InvalidInput
from grail.protocol.charms.app import TOKEN, App, Contract, Data
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.fact_list import IN
from grail.protocol.charms.public_inputs import Row
from grail.protocol.charms.roster_record import Record
from grail.protocol.charms.spell import Spell
from grail.protocol.charms.state import kind_of

PORT = "port"
PLAIN = "plain"
RECEIVED = "received"
ROW = "row"
UNDECLARED = "undeclared"


@dataclass(frozen=True, slots=True)
class Prevout:
    """An output: its sats, its script, and the charms that it holds."""

    sats: int
    script: bytes
    charms: Mapping[App, Data]


@dataclass(frozen=True, slots=True)
class Place:
    """A guarded input or output of a transaction.

    - `index`: position among the inputs or outputs
    - `role`: `PORT`, `PLAIN`, `RECEIVED`, `ROW` or `UNDECLARED`
    - `output`: keys and scripts for spending it
    - `holds`: sats, script and charms
    - `kind`: kind of the state, for a port
    """

    index: int
    role: str
    output: TaprootOutput
    holds: Prevout
    kind: int | None = None


@dataclass(frozen=True, slots=True)
class PlacedRow:
    """A row of the spell, and its input. `escrow` is None if that input is not an escrow."""

    row: Row
    escrow: Place | None


@dataclass(frozen=True)
class Classes:
    """The inputs and outputs that one contract guards in a transaction, in their order."""

    contract: Contract
    inputs: tuple[Place, ...]
    outputs: tuple[Place, ...]
    rows: tuple[PlacedRow, ...]

    def places(self, side: int) -> tuple[Place, ...]:
        """The guarded inputs or outputs, without the escrows of rows."""
        return self.inputs if side == IN else self.outputs

    @cached_property
    def ports_in(self) -> Mapping[int, tuple[Place, ...]]:
        """The ports among the inputs, by the kind of their state."""
        return _group_by_kind(self.inputs)

    @cached_property
    def ports_out(self) -> Mapping[int, tuple[Place, ...]]:
        """The ports among the outputs, by the kind of their state."""
        return _group_by_kind(self.outputs)

    def ports(self, side: int) -> Mapping[int, tuple[Place, ...]]:
        """The ports among the inputs or the outputs, by the kind of their state."""
        return self.ports_in if side == IN else self.ports_out

    def plain(self, side: int) -> tuple[Place, ...]:
        """The plain inputs or outputs."""
        return tuple(place for place in self.places(side) if place.role == PLAIN)

    def plain_sats(self, side: int) -> int:
        """The total sats of the plain inputs or outputs. For zkBTC, they back the token."""
        return sum(place.holds.sats for place in self.plain(side))

    @property
    def received(self) -> tuple[Place, ...]:
        """The inputs that waited at the guarded address as payments."""
        return tuple(place for place in self.inputs if place.role == RECEIVED)

    @cached_property
    def escrows(self) -> tuple[Place, ...]:
        """The escrows among the inputs. Rows that name any other input are left out."""
        return tuple(row.escrow for row in self.rows if row.escrow is not None)

    @cached_property
    def signed(self) -> tuple[Place, ...]:
        """The inputs that the quorum signs for this contract: its guarded inputs and escrows."""
        guarded = tuple(place for place in self.inputs if place.role != UNDECLARED)
        return (*guarded, *self.escrows)


def classify(  # noqa: PLR0917 - a pure function gets all its data as arguments
    contract: Contract,
    bundle: Bundle | None,
    prevouts: Sequence[Prevout],
    outputs: Sequence[Prevout],
    rows: Sequence[Row],
    record: Record,
    network: Network,
    pays: Collection[int] = (),
) -> Classes:
    """Find the inputs and outputs that the contract guards.

    `outputs` are the outputs that the spell lists. `bundle` can be None if the contract guards
    nothing here. `pays` are the outputs that actions count as payments.
    """
    scripts = record.guarded(contract, network)
    spent, created = (_find_places(contract, bundle, each, scripts) for each in (prevouts, outputs))
    if bundle is not None and bundle.receives:
        spent = tuple(replace(p, role=RECEIVED) if _has_no_state(p) else p for p in spent)
        created = tuple(p for p in created if not (_has_no_state(p) and p.index in pays))
    return Classes(
        contract,
        spent,
        created,
        tuple(_match_row(contract, row, prevouts, record, network) for row in rows),
    )


def _has_no_state(place: Place) -> bool:
    return all(app.tag == TOKEN for app in place.holds.charms)


def quorum_scripts(found: Spell, record: Record, network: Network) -> frozenset[bytes]:
    """The scripts of all guarded addresses and escrows that belong to the contracts of a spell.

    The witness of a guarded input looks like a user's witness. Only the spent script shows that the
    quorum signs the input.
    """
    scripts = set[bytes]()
    for contract in {*found.contracts, record.zkbtc}:
        scripts.update(record.guarded(contract, network))
    for contract in found.contracts:
        for row in found.inputs(contract).rows:
            scripts.update(
                escrow.script_pubkey for escrow in _derive_escrows(contract, row, record, network)
            )
    return frozenset(scripts)


def _derive_escrows(
    contract: Contract, row: Row, record: Record, network: Network
) -> Iterator[TaprootOutput]:
    """The addresses that a row's escrow can have. There are none if the user's key is invalid."""
    eid = addresses.escrow_id(network, bytes(contract), row.owner_script, row.terms)
    for roster in reversed(record.guards):
        with suppress(InvalidInput):
            yield addresses.escrow(roster, eid, row.n, row.user_key)


def _find_places(
    contract: Contract,
    bundle: Bundle | None,
    entries: Sequence[Prevout],
    scripts: Mapping[bytes, TaprootOutput],
) -> tuple[Place, ...]:
    places: list[Place] = []
    for index, entry in enumerate(entries):
        output = scripts.get(entry.script)
        if output is None:
            continue
        kind = kind_of(entry.charms.get(contract.nft))
        declared = bundle.kinds.get(kind) if bundle is not None and kind is not None else None
        if declared is not None and not declared.free:
            places.append(Place(index, PORT, output, entry, kind))
        else:
            role = UNDECLARED if entry.charms else PLAIN
            places.append(Place(index, role, output, entry))
    return tuple(places)


def _match_row(
    contract: Contract, row: Row, prevouts: Sequence[Prevout], record: Record, network: Network
) -> PlacedRow:
    if row.input >= len(prevouts):
        return PlacedRow(row, None)
    prevout = prevouts[row.input]
    for output in _derive_escrows(contract, row, record, network):
        if output.script_pubkey == prevout.script:
            return PlacedRow(row, Place(row.input, ROW, output, prevout))
    return PlacedRow(row, None)


def _group_by_kind(places: Sequence[Place]) -> dict[int, tuple[Place, ...]]:
    kinds: dict[int, list[Place]] = {}
    for place in places:
        if place.role == PORT and place.kind is not None:
            kinds.setdefault(place.kind, []).append(place)
    return {kind: tuple(ports) for kind, ports in kinds.items()}
