"""Finds the external actions in which 0.6.0's compiler left a payment's amount unconstrained.

The operators count such an amount against the action's caller, so the builder of a transaction can
divert what the caller should get (threat G24). A description shows this without the app's class.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import islice
from typing import cast

from grail.client.guards.name_clashes import AppWarning
from grail.contract.app_class.any_token.rejections import ADDED_TO_PAYMENT
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath, TokenOf
from grail.protocol.charms.app import Contract
from grail.protocol.charms.fact_list import OWN, Name
from grail.protocol.charms.spell import MAX_CONTRACTS
from grail.wallet import family
from grail.wallet.ledger import Ledger


class OpenPaymentWarning(AppWarning):
    """An app of 0.6.0 lets a transaction's builder take tokens from the apps that call it."""


def explain_unconstrained_payments(
    ledger: Ledger, name: str, app: Contract, get_description: family.DescriptionLookup
) -> str:
    """Describe how the callers of an app can be robbed, or return ""."""
    if actions := find_unconstrained_actions(ledger, app, get_description):
        return (
            f"{name} was compiled by 0.6.0. When an app calls its {' or '.join(actions)} "
            "through an interface, the sender can take all that pay= and get= leave open. "
            "Take your money out of apps that call it; its author should deploy it again"
        )
    return ""


def find_unconstrained_actions(
    ledger: Ledger, app: Contract, get_description: family.DescriptionLookup
) -> list[str]:
    """Return an app's external actions that leave an amount unconstrained, even in a callee."""
    if (description := get_description(app.vk)) is None or not description.offers:
        return []
    root, *relatives = family.iter_family_members(ledger, app, get_description)
    members_by_link = {
        (m.parent.key, m.role is family.Role.CHILD, m.index): m for m in relatives if m.parent
    }

    def iter_reached_actions(action: str) -> Iterator[tuple[Description, str]]:
        queue = [(root, description, action)]
        for member, member_description, name in queue:
            yield member_description, name
            for fact in member_description.compiled.bundle.action(name).facts:
                if fact.number in {Name.CALL, Name.CREATED}:
                    index, *_, number = cast("tuple[int, ...]", fact.args)
                    callee = members_by_link[member.key, fact.number == Name.CREATED, index]
                    if callee.vk and (callee_description := get_description(callee.vk)):
                        queue.append(
                            (
                                callee,
                                callee_description,
                                callee_description.compiled.bundle.actions[number].name,
                            )
                        )

    names = set[str]()
    for path in _iter_action_paths(description):
        if path.links.offers and all(claim.message != ADDED_TO_PAYMENT for claim in path.claims):
            with suppress(LookupError):  # a stranger's description may contradict itself
                if any(
                    _has_unconstrained_payment(*call)
                    for call in islice(iter_reached_actions(path.action), MAX_CONTRACTS)
                ):
                    names.add(path.action.partition(".")[0])
    return sorted(names)


def _iter_action_paths(app: Description) -> Iterable[ExecutionPath]:
    paths = (path for method in app.methods.values() for path in method.paths)
    return (path for path in paths if isinstance(path, ExecutionPath) and path.action)


def _has_unconstrained_payment(app: Description, action: str) -> bool:
    """Whether an action's `pay` fact names a token that `compute_payment_amounts` leaves out."""
    payments = {path.action: path.payments for path in _iter_action_paths(app)}[action]
    for fact in app.compiled.bundle.action(action).facts:
        if fact.number == Name.PAY:
            units = payments[cast(int, fact.args[0])].units
            if not any(isinstance(ref, TokenOf) for ref, _ in units):
                if {*fact.refs} - {OWN, *app.tokens}:
                    return True
            elif OWN in fact.refs and not app.holds_own:
                return True
    return False
