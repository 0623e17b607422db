"""Says what an audit has checked for one app, and what it has not.

A check counts as done only if it could have failed. A built-in check must *apply* to the class, as
one about owners does only if the class has owners, and the audit must have met a call that the
check judges (see `evidence.py`). The author's own invariant must read something, and have no
warning. Every other check stands under "Not checked", with the reason.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator
from types import FunctionType

from grail.auditing import collecting, locked_funds, losses, thief
from grail.auditing.exemptions import EXEMPTIONS
from grail.auditing.intent_hints import is_built_in
from grail.auditing.new_user import CALLS
from grail.auditing.search import Search
from grail.contract.audit.invariant import NO_LOCK
from grail.contract.audit.simulation import AuditChain
from grail.contract.compiled.description_checks.sales import find_declared_trades
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.datatypes.declarations.invariants import has_invariant
from grail.contract.datatypes.signed.parameter import MessageType
from grail.contract.datatypes.values import Owner
from grail.contract.reflection.instructions import summarize_bytecode

_REASONS = {
    losses.PROFIT: "no action that a new user can try has paid anybody",
    losses.REPEAT: "no action that a new user can try has paid out for free",
    losses.UNPAID: "too few trades succeeded",
    "owners_keep_their_coins": "no call took a coin that has an owner",
    "owners_keep_the_pool": "no call paid out, except for shares or a map's entry",
    "owners_keep_their_role": "no call replaced an owner",
    "shares_keep_their_worth": "no call changed the app while it had shares",
    "prices_are_signed": "no call with a price succeeded",
    "messages_are_signed": "no call read a signed message",
    "messages_work_once": "no signed message had an effect",
    thief.INVARIANT_NAME: "the audit found no call in which a new user can set or move a price",
    collecting.INVARIANT_NAME: "the audit found no deposit that a new user can make",
    NO_LOCK: "no call overflowed",
    locked_funds.INVARIANT_NAME: "the app held no funds beyond its initial stock",
}
"""For each built-in check, why it could not fail although it applies to the class."""

_UNSEARCHED_LOCKS = "a way out may need another app, a secret, a message or an order"


class Scope:
    """Sorts the checks of a finished audit into those that it has done, and the others."""

    def __init__(
        self, search: Search, failed_checks: Collection[str], doubtful: Collection[str]
    ) -> None:
        """`doubtful` has the names of the author's invariants that have a warning."""
        self._search = search
        app = search.app
        self._own = [name for name in dir(app) if has_invariant(app, name)]
        self._applicable = {*_list_applicable_checks(search.chain), *failed_checks}

        self._reasons: dict[str, str] = {}
        """Why a check could not fail. It has no entry for a check that was done."""
        for name in self._own:
            if name in doubtful:
                self._reasons[name] = "it has a warning, so it may check nothing"
            elif _reads_nothing(getattr(app, name)):
                self._reasons[name] = "it reads nothing, so it always holds"

        attempted = _list_attempted_checks(search)
        for name in self._list_built_in_checks():
            if name == locked_funds.INVARIANT_NAME and not self._searches_locks():
                self._reasons[name] = _UNSEARCHED_LOCKS
            elif name not in attempted:
                self._reasons[name] = _REASONS[name]

        for name in failed_checks:
            self._reasons.pop(name, None)

    def describe_checks(self) -> tuple[str, ...]:
        """Return the lines that name the checks which were done."""
        labels = []
        for name in self._list_checked_invariants():
            labels.append(f"{name} (an override)" if is_built_in(name) else name)
        built_in = [name for name in self._list_built_in_checks() if name not in self._reasons]

        return (
            f"your invariants: {', '.join(labels) or 'none'}",
            f"built in: {', '.join(built_in) or 'none'}",
        )

    def describe_gaps(self, *, has_tested_rules: bool) -> Iterator[str]:
        """Yield a line for each kind of bug that this audit could not have found."""
        search = self._search
        reason = "since the class has no invariants"
        if self._own:
            reason = "beyond what your invariants say"
        yield f"prices, fees, permissions and whether users can get their money back, {reason}"

        for name, reason in self._reasons.items():
            yield f"{name}: {reason}"
        yield from self._describe_money_gaps()
        yield from _describe_callee_gaps(search)

        overridden = [name for name in _REASONS if name in self._own and name in self._applicable]
        if overridden:
            yield f"built-in invariants that the class overrides: {', '.join(overridden)}"
        for exemption in EXEMPTIONS:
            if exemption in search.checker.used_exemptions:
                yield exemption.description
        if fixed := search.deploy.values:
            yield f"calls after a deployment with other values for {', '.join(fixed)}"
        if not has_tested_rules:
            yield "whether an invariant covers each rule"

        unrelated = [name for name in _REASONS if name not in {*self._applicable, *self._own}]
        if unrelated:
            yield f"built-in invariants that do not apply to the class: {', '.join(unrelated)}"

    def _describe_money_gaps(self) -> Iterator[str]:
        yield (
            f"gains that need several users, more than {CALLS} calls, "
            "or a deposit for several blocks"
        )
        yield "losses from which no new user gains, such as a refund to the wrong user"
        if self._searches_locks():
            yield "locks of small amounts, or of a token whose initial stock cannot leave"
        if skipped := losses.list_skipped_actions(self._search.generator):
            yield f"gains from actions that take secrets, messages or orders: {', '.join(skipped)}"

    def _searches_locks(self) -> bool:
        return locked_funds.can_search_for_locks(self._search)

    def _list_checked_invariants(self) -> list[str]:
        return [name for name in self._own if name not in self._reasons]

    def _list_built_in_checks(self) -> list[str]:
        """Return the built-in checks that apply to the class, and that it does not override."""
        return [name for name in _REASONS if name in self._applicable and name not in self._own]


def _reads_nothing(invariant: object) -> bool:
    """Return whether an invariant uses no attribute and calls nothing, as `return True` does."""
    if not isinstance(invariant, FunctionType):
        return False
    code = summarize_bytecode(invariant.__code__)
    has_call = any(opname.startswith("CALL") for opname in code.opnames)
    return not (code.names or has_call)


def _describe_callee_gaps(search: Search) -> Iterator[str]:
    """Yield what the audit has not tried with the apps that this app reads or calls."""
    chain = search.chain
    evidence = search.evidence
    other_chains = list(_iter_other_chains(chain))

    missed = [action for action in evidence.swaps if action not in evidence.sandwiched_actions]
    if missed:
        actions = ", ".join(missed)
        yield f"tx.swap at a moved price in {actions}, which the audit could not call as a new user"
    if evidence.swaps or chain.others:
        yield "a price that is moved around another user's call, such as a manager's trade"
    if _takes_apps(search):
        yield "a callee that one user chooses, and that another user's call then pays"
    if any(other.layout.has_swaps for other in other_chains):
        yield "tx.swap at a moved price in the apps that this app calls"

    # The audit deploys a class once for each field.
    counts = Counter(other.app for other in other_chains)
    repeated = [app.__name__ for app, count in counts.items() if count > 1]
    if repeated:
        yield f"deployments in which several fields name the same app: {', '.join(repeated)}"


def _takes_apps(search: Search) -> bool:
    """Return whether an action has an app as a parameter."""
    for parameters in search.generator.actions.values():
        if any(isinstance(t, type) and issubclass(t, AppId) for t in parameters.values()):
            return True
    return False


def _iter_other_chains(chain: AuditChain) -> Iterator[AuditChain]:
    for other, *_ in chain.others.values():
        yield other
        yield from _iter_other_chains(other)


def _list_attempted_checks(search: Search) -> set[str]:
    """Return the built-in checks that have met a call or a state in which they could fail."""
    evidence = search.evidence
    attempted = set(evidence.attempted_checks)

    skipped = set(losses.list_skipped_actions(search.generator))
    if evidence.payouts.keys() - skipped:
        attempted.add(losses.PROFIT)
    if evidence.free_payouts - skipped:
        attempted.add(losses.REPEAT)

    if trades := find_declared_trades(search.app):
        trade_count = sum(evidence.payouts[action] for action in trades.actions)
        if trade_count >= losses.MIN_UNPAID_TRADES:
            attempted.add(losses.UNPAID)
    return attempted


def _list_applicable_checks(chain: AuditChain) -> list[str]:
    """Leave out the built-in checks that hold trivially, such as those of owners if it has none."""
    has_owner, *coins_have_owner = (Owner in types.values() for types in chain.leaf_types)
    uses = chain.layout.code.uses
    has_shares = uses("mint", "mint_share", "buy_shares")
    parameters = [t for method in chain.plain.methods.values() for t in method.types.values()]
    has_messages = any(isinstance(type_, MessageType) for type_ in parameters)
    applies = {
        losses.PROFIT: True,
        losses.REPEAT: True,
        losses.UNPAID: find_declared_trades(chain.app) is not None,
        "owners_keep_their_coins": any(coins_have_owner),
        "owners_keep_the_pool": has_owner and not has_shares,
        "owners_keep_their_role": has_owner,
        "shares_keep_their_worth": has_shares,
        "prices_are_signed": bool(chain.keys),
        "messages_are_signed": has_messages,
        "messages_work_once": has_messages,
        thief.INVARIANT_NAME: len(chain.tokens) > 1,
        collecting.INVARIANT_NAME: uses("collect"),
        NO_LOCK: True,
        locked_funds.INVARIANT_NAME: True,
    }
    return [name for name, is_applicable in applies.items() if is_applicable]
