"""Writes the method that overrides a built-in invariant whose alarm is intended.

An override replaces the whole check. So it restates the check with what `Step` offers, and exempts
the actions of the alarm. The restatement is run on the search's calls, so that it can be pasted.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from textwrap import indent
from typing import Any, NamedTuple

from grail.auditing import losses
from grail.auditing.search import Search
from grail.auditing.violations import InvariantChecker
from grail.contract.app_class.utxo_classes import get_class_attributes
from grail.contract.audit.invariant import Step, has_worth_method
from grail.contract.audit.steps import SearchNode, StepInput
from grail.contract.compiled.description_checks.sales import find_declared_trades
from grail.contract.datatypes.values import Owner

MIN_FIXED_PAYOUTS = 10
"""If at least this many payouts were seen, and all are equal, their amount becomes a limit."""


class _Restatement(NamedTuple):
    """What a built-in invariant forbids, and code that returns True unless a step does that."""

    effect: str
    code: str


_NEW_USERS_GAIN = """\
gains = step.has_got(step.sender)
is_new = gains == step.flows_in_a_row and step.sender not in step.before.all_owners
if not is_new or min(gains) < 0:
    return True
return not any(got > 0 and gain > 0 for got, gain in zip(step.flows(step.sender), gains))"""

_FREE_PAYOUT = """\
flows = step.flows(step.sender)
if min(flows) < 0 or step.sender in step.before.all_owners:
    return True
gains = step.has_got(step.sender)
return min(gains) < 0 or not any(got > 0 and gain > 0 for got, gain in zip(flows, gains))"""

_FREE_TRADE = """\
flows = step.flows(step.sender)
return step.action not in {trades} or min(flows) < 0 or not any(flows)"""

_THIRD_PARTYS_GAIN = """\
if step.sender in step.before.all_owners or self.shares or step.found_in_map:
    return True
gains = step.has_got(step.sender)
flows = step.flows(step.sender)
return min(gains) < 0 or not any(got > 0 and gain > 0 for got, gain in zip(flows, gains))"""

_CHANGED_COIN = """\
for old, new in {changes}:
    if old is None or not old.all_owners or step.sender in old.all_owners:
        continue
    if any(max(step.flows(owner)) > 0 for owner in old.all_owners):
        continue
    if new is None or new.all_owners != old.all_owners:
        return False
    if any(has < had for had, has in zip(old.all_holdings, new.all_holdings)):
        return False
return True"""

_REPLACED_OWNER = """\
owners = step.before.all_owners
if step.sender in owners or min(step.flows(step.sender)) < 0:
    return True
return all(owner in self.all_owners or max(step.flows(owner)) > 0 for owner in owners)"""

_LOWER_HOLDINGS = """\
pairs = [pair for pair in zip(step.before.all_holdings, self.all_holdings) if any(pair)]
old_shares = step.before.shares
if not old_shares or any(has * old_shares > had * self.shares for had, has in pairs):
    return True
return all(step.gain(had, has) >= 0 for had, has in pairs)"""

_LOWER_WORTH = "return step.gain(step.before.worth(), self.worth()) >= 0"

_SHARES = "shares_keep_their_worth"

_RESTATEMENTS = {
    losses.PROFIT: _Restatement("give a new user something for nothing", _NEW_USERS_GAIN),
    losses.REPEAT: _Restatement("pay users more than they paid in, for free", _FREE_PAYOUT),
    losses.UNPAID: _Restatement("trade without a payment", _FREE_TRADE),
    "owners_keep_the_pool": _Restatement(
        "pay third parties more than they paid in", _THIRD_PARTYS_GAIN
    ),
    "owners_keep_their_coins": _Restatement("take from another user's coin", _CHANGED_COIN),
    "owners_keep_their_role": _Restatement("let a third party replace an owner", _REPLACED_OWNER),
    _SHARES: _Restatement("lower the value of a share", _LOWER_HOLDINGS),
}


def names_actions(name: str) -> bool:
    """Return whether the override of this check exempts single actions, instead of all."""
    return name in _RESTATEMENTS


def write_override(search: Search, name: str, actions: Sequence[str], seed: int) -> str:
    """Return a method that overrides a built-in invariant, and exempts these actions from it."""
    lines: Iterable[str] = ['"""Turns this check off, for all actions."""', "return True"]
    if names_actions(name):
        lines = _write_body(search, name, actions, seed)
    return f"@grail.invariant\ndef {name}(self, step):\n" + indent("\n".join(lines), "    ")


def _write_body(search: Search, name: str, actions: Sequence[str], seed: int) -> Iterator[str]:
    code = _write_restatement(search, name)
    holds = _compile_restatement(code)
    flagged = [
        action
        for action in ("", *search.generator.actions)
        if action not in actions and not all(map(holds, _iter_steps(search, action)))
    ]
    # Another action that breaks the built-in invariant may be a bug, which pasting must not hide.
    suspects = _find_other_alarms(search, name, actions, flagged, seed) if flagged else []
    yield f'"""Only exempt actions {_RESTATEMENTS[name].effect}."""'
    if suspects:
        yield f"# The audit also flags {_format_list(suspects)}. Add them only if that is intended."
    if "" in (*actions, *flagged):
        yield '# The action "" means that blocks pass, or that another app changes.'
    yield f"if step.action in {_format_list(actions)}:"
    yield f"    return {_write_limit(search, name, actions)}"
    if harmless := [action for action in flagged if action not in suspects]:
        yield "# The audit did not flag these actions, but the simpler check below does."
        yield f"if step.action in {_format_list(harmless)}:"
        yield "    return True"
    yield code


def _write_restatement(search: Search, name: str) -> str:
    if name == _SHARES and has_worth_method(search.app):
        return _LOWER_WORTH
    trades = find_declared_trades(search.app)
    return _RESTATEMENTS[name].code.format(
        trades=_format_list(trades.actions if trades else ()), changes=_write_changes(search)
    )


def _write_changes(search: Search) -> str:
    """Return the code that lists each coin with an owner, before and after a step."""
    chain = search.chain
    coins = zip(chain.layout.classes[1:], chain.leaf_types[1:], strict=True)
    owned = [class_ for class_, types in coins if Owner in types.values()]
    names = [
        name
        for name, member in get_class_attributes(search.app).items()
        if isinstance(member, type) and member in owned
    ]
    return " + ".join(f"step.changes(self.{name})" for name in names) or "[]"


def _write_limit(search: Search, name: str, actions: Sequence[str]) -> str:
    """Return a condition that all known calls of the exempt actions meet."""
    steps = [step for action in actions for step in _iter_steps(search, action)]
    payouts = [amount for step in steps if (amount := max(step.flows(step.sender))) > 0]
    if len(payouts) >= MIN_FIXED_PAYOUTS and len(set(payouts)) == 1:
        return f"max(step.flows(step.sender)) <= {payouts[0]:_}"
    if name == "owners_keep_their_coins":  # a sale from one coin leaves its price in that coin
        keeps_holdings = all(step.after.all_holdings == step.before.all_holdings for step in steps)
        if keeps_holdings:
            return "self.all_holdings == step.before.all_holdings  # only coins pay and get paid"
    return "True  # state your limit here"


def _compile_restatement(code: str) -> Callable[[Step], bool]:
    functions: dict[str, Callable[[Any, Step], bool]] = {}
    exec(f"def holds(self, step):\n{indent(code, '    ')}", {}, functions)  # noqa: S102 -- our templates

    def holds(step: Step) -> bool:
        try:
            return functions["holds"](step.after, step)
        except Exception:  # noqa: BLE001 -- `worth()` may raise anything, which breaks an invariant
            return False

    return holds


def _find_other_alarms(
    search: Search, name: str, exempt: Sequence[str], candidates: Sequence[str], seed: int
) -> list[str]:
    """Return the candidates in which the built-in invariant itself finds something."""
    chain = search.chain
    if name == losses.UNPAID:
        return []  # it judges all trades together
    if name in losses.DESCRIPTIONS:
        skipped = list(exempt)
        while loss := losses.LossFinder(search, chain, seed, skipped).find_loss(name):
            skipped += loss.list_paying_actions()
        return skipped[len(exempt) :]
    checker = InvariantChecker(chain)
    checker.invariants = [each for each in checker.invariants if each.name == name]

    def is_flagged(node: SearchNode, call: StepInput) -> bool:
        result = chain.execute(call, node.state)
        return checker.find_failure(chain, node.state, call, result, node) is not None

    def follows_exempt_alarm(node: SearchNode) -> bool:
        """After an intended loss, such as a bad debt, even a correct call may dilute shares."""
        while node.before:
            if node.step.action in exempt and is_flagged(node.before, node.step):
                return True
            node = node.before
        return False

    return [
        action
        for action in candidates
        if any(
            is_flagged(node, call) and not (name == _SHARES and follows_exempt_alarm(node))
            for node, call in search.accepted.get(action, ())
        )
    ]


def _iter_steps(search: Search, action: str) -> Iterator[Step]:
    """Yield an action's accepted calls. To an invariant, another app's action is ""."""
    chain = search.chain
    for name, calls in search.accepted.items():
        for node, call in calls if get_own_action(name) == action else ():
            result = chain.execute(call, node.state)
            before, after = map(chain.get_visible_state, (node.state, result.state))
            yield Step(chain, call, before, after, result)


def get_own_action(action: str) -> str:
    """Return `step.action` for a call of the search, which may be one like `pair.sell`."""
    return "" if "." in action else action


def _format_list(actions: Iterable[str]) -> str:
    return json.dumps(list(actions), ensure_ascii=False)
