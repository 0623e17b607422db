"""Says what an audit has checked for one app, and what it has not."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from grail.auditing import collecting, locked_funds, losses, thief
from grail.auditing.exemptions import EXEMPTIONS
from grail.auditing.intent_hints import is_built_in
from grail.auditing.new_user import CALLS
from grail.auditing.search import Search
from grail.contract.audit.invariant import NO_LOCK
from grail.contract.audit.simulation import AuditChain
from grail.contract.compiled.description_checks.sales import find_declared_trades
from grail.contract.datatypes.declarations.invariants import has_invariant
from grail.contract.datatypes.signed.parameter import MessageType
from grail.contract.datatypes.values import Owner


def describe_checks(search: Search) -> tuple[str, ...]:
    """Return the lines that name the invariants which were checked."""
    own = _list_own_invariants(search.chain)
    built_in = [name for name in _list_applicable_checks(search) if name not in own]
    labels = [f"{name} (an override)" if is_built_in(name) else name for name in own]
    return (
        f"your invariants: {', '.join(labels) or 'none'}",
        f"built in: {', '.join(built_in) or 'none'}",
    )


def describe_gaps(search: Search, *, has_tested_rules: bool) -> Iterator[str]:
    """Yield a line for each kind of bug that this audit could not have found."""
    own = _list_own_invariants(search.chain)
    reason = "beyond what your invariants say" if own else "since the class has no invariants"
    yield f"prices, fees, permissions and whether users can get their money back, {reason}"
    yield f"gains that need several users, more than {CALLS} calls, or a deposit for several blocks"
    if locked_funds.can_search_for_locks(search):
        yield "losses from which no new user gains, such as a refund to the wrong user"
        yield "locks of small amounts, or of a token whose initial stock cannot leave"
    else:
        yield (
            "losses from which no new user gains, "
            "such as locked funds or a refund to the wrong user"
        )
    if skipped := losses.list_skipped_actions(search.generator):
        yield f"gains from actions that take secrets, messages or orders: {', '.join(skipped)}"
    if overridden := [name for name in _list_applicable_checks(search) if name in own]:
        yield f"built-in invariants that the class overrides: {', '.join(overridden)}"
    yield from (each.description for each in EXEMPTIONS if each in search.checker.used_exemptions)
    if repeated := _list_repeated_classes(search.chain):
        yield f"deployments in which several fields name the same app: {', '.join(repeated)}"
    if search.deploy.values:
        yield f"calls after a deployment with other values for {', '.join(search.deploy.values)}"
    if not has_tested_rules:
        yield "whether an invariant covers each rule"


def _list_repeated_classes(chain: AuditChain) -> list[str]:
    """Name the classes that the audit deploys once for each of several fields."""
    counts = Counter(other.app for other in _iter_other_chains(chain))
    return [app.__name__ for app, count in counts.items() if count > 1]


def _iter_other_chains(chain: AuditChain) -> Iterator[AuditChain]:
    for other, *_ in chain.others.values():
        yield other
        yield from _iter_other_chains(other)


def _list_own_invariants(chain: AuditChain) -> list[str]:
    return [name for name in dir(chain.app) if has_invariant(chain.app, name)]


def _list_applicable_checks(search: Search) -> list[str]:
    """Leave out the built-in checks that hold trivially, such as those of owners if it has none."""
    chain = search.chain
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
        locked_funds.INVARIANT_NAME: locked_funds.can_search_for_locks(search),
    }
    return [name for name, is_applicable in applies.items() if is_applicable]
