"""Finds stored or emitted owners whom other users cannot pay.

An app stores only the hash of an address. Wallets find the address in an output that pays it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from grail.bitcoin.addresses import to_address
from grail.client.guards.leaf_values import (
    collect_numbers,
    flatten_inputs,
    iter_field_leaves,
    iter_row_leaves,
)
from grail.client.guards.name_clashes import AppWarning
from grail.client.results.call_moves import is_deposit
from grail.contract.compiled.stored_payees import (
    Dependency,
    OwnerSlot,
    find_dependencies,
    list_owner_slots,
    list_paying_paths,
)
from grail.contract.datatypes.abi.scalars import OWNER
from grail.contract.datatypes.bytes32.halves import join_field_pieces
from grail.contract.datatypes.maps.journal import EventShape, MapShape, Numbers, Shape
from grail.draft.app_call import Called, Planned
from grail.errors import InvalidInput
from grail.payments.session import Session
from grail.protocol.charms.app import Contract, script_fe


class _StoredOwner(NamedTuple):
    """An owner after a call. The call has stored it (`is_new`), or refers to its coin or key."""

    owner: int
    is_new: bool
    is_selected: bool = True


class UnusedAddressCheck:
    """Checks the calls of one handle. It analyses an app at most once, and only if it must."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._dependencies: dict[Contract, dict[OwnerSlot, list[Dependency]]] = {}

    def iter_risks(self, planned: Planned, what: str) -> Iterator[AppWarning]:
        """Yield the unused addresses that others must pay, if a call names one or deposits."""
        calls: list[Planned | Called] = [planned, *planned.called]
        for call in calls:
            if list_paying_paths(call.app.description):
                for slot in list_owner_slots(call.app.description):
                    yield from self._iter_slot_risks(planned, call, slot, what)
        yield from self._iter_event_risks(planned, calls, what)

    def _iter_event_risks(
        self, planned: Planned, calls: Sequence[Planned | Called], what: str
    ) -> Iterator[AppWarning]:
        """Yield a risk if the sender gives something, and only an event records their payee.

        Such an event probably asks a keeper to pay. A stored owner can come and claim instead.
        """
        asked = planned.asked
        sender = script_fe(planned.sender)
        arguments = {*flatten_inputs(asked.method.types, asked.private).values()} - {0, sender}
        emitted = [
            (place, owner)
            for call in calls
            for place, owner in _iter_emitted_owners(call)
            if owner in arguments
        ]
        if not emitted:
            return
        written = {owner for call in calls for owner in _iter_written_owners(call)}
        # A withdrawal request pays with a balance in a map, or with one of the app's coins.
        if not (_pays_anything(planned) or sender in written or asked.coins):
            return
        stored = {owner for call in calls for owner in _iter_coin_owners(call)}
        paid_now = {script_fe(output.script) for output in planned.built.tx.outputs}
        owners = {owner for _, owner in emitted} - written - stored - paid_now
        if unused := self._session.ledger.find_unused(owners):
            place = next(place for place, owner in emitted if owner == min(unused))
            danger = "The event has only its hash, so a keeper on another machine cannot pay it"
            yield self._build_warning(f"{what}: {place}", sorted(unused), danger)

    def _iter_slot_risks(
        self, planned: Planned, call: Planned | Called, slot: OwnerSlot, what: str
    ) -> Iterator[AppWarning]:
        sender = script_fe(planned.sender)
        adds_funds = is_deposit(planned)
        stored = _read_map(call, slot, sender) if slot.is_map else _read_coins(call, slot)
        relevant = [each for each in stored if each.is_new or adds_funds]
        paid_now = {script_fe(output.script) for output in planned.built.tx.outputs}
        owners = {each.owner for each in relevant} - {0, sender, *paid_now}
        unused = self._session.ledger.find_unused(owners)
        if not unused:
            return
        app = call.app
        if app.contract not in self._dependencies:
            self._dependencies[app.contract] = find_dependencies(app.description)
        dependencies = self._dependencies[app.contract][slot]
        if not any(each.is_shared for each in dependencies):
            unused &= {each.owner for each in relevant if each.is_selected}
        if dependencies and unused:
            place = f"{what}: {app.description.name}.{slot.name}"
            actions = " or ".join(dict.fromkeys(each.action for each in dependencies))
            danger = (
                "The app stores only its hash, so users who do not know it cannot pay it in "
                f"{actions}, which may lock their funds"
            )
            yield self._build_warning(place, sorted(unused), danger)

    def _build_warning(self, place: str, owners: Sequence[int], danger: str) -> AppWarning:
        ledger = self._session.ledger
        script = ledger.find_owner_script(owners[0])
        address = f"hash {owners[0]:064x}"
        if script is not None:
            with suppress(InvalidInput):  # a signed message may name any script
                address = to_address(script, self._session.network.chain.hrp)
        more = f", and {len(owners) - 1:,} more" if len(owners) > 1 else ""
        state = "this wallet has not seen in use" if ledger.is_partial else "was never used"
        remedy = "Any payment to the address publishes it: wallet.pay(1_000, address)"
        if ledger.selective:  # wallets skip other users' plain payments
            remedy = "A transfer of any token publishes it: wallet.transfer(token, 1, address)"
        return AppWarning(
            f"{place} is an address that {state} ({address}{more}). {danger}. {remedy}"
        )


def _pays_anything(planned: Planned) -> bool:
    return min([planned.sats, *planned.flows.values()]) < 0


def _read_journal(call: Planned | Called) -> list[tuple[Shape, Numbers]]:
    """Return a call's events and its writes to maps."""
    journal = call.app.description.journal
    if journal is None:
        return []
    return journal.read(
        [call.outcome.evaluate_terms(terms) for terms in call.outcome.way.main_utxo_after.fields]
    )


def _iter_emitted_owners(call: Planned | Called) -> Iterator[tuple[str, int]]:
    """Yield each owner in a call's events, after its place, such as `Requested.to`."""
    for shape, row in _read_journal(call):
        if isinstance(shape, EventShape):
            for leaf in iter_row_leaves(shape.columns, row):
                if leaf.type is OWNER and leaf.number is not None:
                    yield f"{shape.name}.{leaf.path}", leaf.number


def _iter_written_owners(call: Planned | Called) -> Iterator[int]:
    """Yield the owners in the keys and values that a call writes to maps."""
    for shape, row in _read_journal(call):
        if isinstance(shape, MapShape):
            yield from collect_numbers(iter_row_leaves(shape.columns, row), OWNER)


def _iter_coin_owners(call: Planned | Called) -> Iterator[int]:
    """Yield the owners in all fields of the coins that a call creates."""
    for coin in call.outcome.way.coins:
        coin_class = call.app.description.coins[coin.kind]
        fields = join_field_pieces(coin_class.means, map(call.outcome.evaluate_terms, coin.fields))
        yield from collect_numbers(iter_field_leaves(coin_class, fields), OWNER)


def _read_coins(call: Planned | Called, slot: OwnerSlot) -> Iterator[_StoredOwner]:
    """Yield a slot's owners in the coins that a call creates."""
    app = call.app
    means = app.description.coins[slot.table].means
    before = set()
    for spent in () if app.pool is None else (app.pool, *call.asked.coins):
        kind, *fields = spent.charms[app.contract.nft]
        if kind == slot.table:
            numbers = (int.from_bytes(each) if isinstance(each, bytes) else each for each in fields)
            before.add(slot.read_owner(join_field_pieces(means, numbers)))
    for coin in call.outcome.way.coins:
        if coin.kind == slot.table:
            owner = slot.read_owner(
                join_field_pieces(means, map(call.outcome.evaluate_terms, coin.fields))
            )
            yield _StoredOwner(owner, is_new=owner not in before)


def _read_map(call: Planned | Called, slot: OwnerSlot, sender: int) -> Iterator[_StoredOwner]:
    """Yield a slot's owners in all entries of its map after a call."""
    tree = call.app.trees_at(call.app.pool)[slot.table]
    is_deploy = call.app.pool is None
    writes = {
        each.key: each.new for each in call.outcome.writes if each.shape.name == tree.shape.name
    }
    arguments = {sender, *flatten_inputs(call.asked.method.types, call.asked.private).values()}
    for key, row in {**tree.entries, **writes}.items():
        if not row:  # the call removes this key
            continue
        owner = slot.read_owner(row)
        old_row = tree.entries.get(key)
        is_new = is_deploy or old_row is None or slot.read_owner(old_row) != owner
        key_numbers = collect_numbers(iter_row_leaves(tree.shape.keys, key))
        is_selected = is_new or key in writes or arguments.issuperset(key_numbers)
        yield _StoredOwner(owner, is_new, is_selected)
