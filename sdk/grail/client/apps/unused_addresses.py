"""Warns of stored owners whom other users cannot pay.

An app stores only the hash of an address. Wallets find the address in an output that pays it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from grail.bitcoin.addresses import to_address
from grail.calls.user_warnings import warn
from grail.client.leaf_values import collect_numbers, flatten_inputs, iter_row_leaves
from grail.client.name_clashes import AppWarning
from grail.contract.bytes32.halves import join_field_pieces
from grail.contract.stored_payees import (
    Dependency,
    OwnerSlot,
    find_dependencies,
    list_owner_slots,
    list_paying_paths,
)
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

    def check_call(self, planned: Planned, what: str) -> None:
        """Warn if a call stores an unused address that others must pay, or deposits behind one."""
        calls: list[Planned | Called] = [planned, *planned.called]
        for call in calls:
            if list_paying_paths(call.app.description):
                for slot in list_owner_slots(call.app.description):
                    self._check_slot(planned, call, slot, what)

    def _check_slot(
        self, planned: Planned, call: Planned | Called, slot: OwnerSlot, what: str
    ) -> None:
        sender = script_fe(planned.sender)
        is_deposit = min([planned.sats, *planned.flows.values()]) < 0
        stored = _read_map(call, slot, sender) if slot.is_map else _read_coins(call, slot)
        relevant = [each for each in stored if each.is_new or is_deposit]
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
            warn(self._build_warning(place, sorted(unused), dependencies))

    def _build_warning(
        self, place: str, owners: Sequence[int], dependencies: Sequence[Dependency]
    ) -> AppWarning:
        ledger = self._session.ledger
        script = ledger.owner_script(owners[0])
        address = f"hash {owners[0]:064x}"
        if script is not None:
            with suppress(InvalidInput):  # a signed message may name any script
                address = to_address(script, self._session.network.chain.hrp)
        more = f", and {len(owners) - 1:,} more" if len(owners) > 1 else ""
        state = "this wallet has not seen in use" if ledger.is_partial else "was never used"
        remedy = "Any payment to the address publishes it: wallet.pay(1_000, address)"
        if ledger.selective:  # wallets skip other users' plain payments
            remedy = "A transfer of any token publishes it: wallet.transfer(token, 1, address)"
        actions = " or ".join(dict.fromkeys(each.action for each in dependencies))
        return AppWarning(
            f"{place} is an address that {state} ({address}{more}). The app stores only its hash, "
            f"so users who do not know it cannot pay it in {actions}, which may lock their funds. "
            f"{remedy}"
        )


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
            owner = slot.read_owner(join_field_pieces(means, map(call.outcome.value, coin.fields)))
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
