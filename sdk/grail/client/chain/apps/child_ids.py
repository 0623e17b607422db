"""Warns in the two cases in which a child's id can go to another app (threat G25).

The id comes from the child's class and the transaction's first input. That is a coin of the sender,
so only the sender's own transactions can take it.
"""

from __future__ import annotations

from weakref import WeakKeyDictionary

from grail.calls.user_warnings import warn
from grail.client.guards.leaf_values import collect_numbers, iter_field_leaves
from grail.client.guards.name_clashes import AppWarning
from grail.contract.datatypes.abi.scalars import OWNER
from grail.contract.datatypes.bytes32.halves import join_field_pieces
from grail.draft.app_call import Planned
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.runtime.lru import Bounded

_planned_children: WeakKeyDictionary[Session, Bounded[Contract, object]] = WeakKeyDictionary()
"""For each child's id that a preview or a call has had: the app called, and the child's owners."""


class ChildIdWarning(AppWarning):
    """The id of a new child may name another app than the one that the user was shown."""


def warn_of_child_ids(session: Session, planned: Planned, label: str) -> None:
    """Warn if a conflicting transaction can take a child's id, or a call takes a preview's id."""
    for call in (callee for callee in planned.called if callee.app.pool is None):
        child = call.app
        outcome = call.outcome
        main_class = child.description.main_utxo
        pieces = map(outcome.evaluate_terms, outcome.way.main_utxo_after.fields)
        leaves = iter_field_leaves(main_class, join_field_pieces(main_class.means, pieces))
        terms = (planned.app.contract, collect_numbers(leaves, OWNER))
        planned_children = _planned_children.setdefault(session, Bounded(1_024))
        name = child.description.name
        if planned.built.spends[0].guarded is not None:
            text = (
                f"{label} spends no coin of yours, so the id of its new {name} can still go "
                "to a conflicting transaction's app. Pay into it only when the call is final, "
                "and check its fields first"
            )
            warn(ChildIdWarning(text))
        elif planned_children.get(child.contract) not in (None, terms):
            text = (
                f"{label} gives its new {name} the same id as an unsent call, but with a different "
                "app or owners. Do not pay into an id from that call's preview"
            )
            warn(ChildIdWarning(text))
        planned_children.put(child.contract, terms)
