"""Records what an audit has really tried, so that its report claims no more than that.

A check that never met the kind of call that it judges could not have failed. For example,
`owners_keep_their_role` says nothing about an app in which no call has replaced an owner.
`scope.py` turns these facts into the report's lists "Checked" and "Not checked".
"""

from __future__ import annotations

from collections import Counter, defaultdict

from grail.auditing.redemptions import count_shares
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, PriceArgument, SearchNode, StepInput, StepResult
from grail.contract.audit.unknown_apps import is_swap


class Evidence:
    """Facts about the calls that one app has accepted, and about the attacks on it."""

    def __init__(self, chain: AuditChain) -> None:
        self._chain = chain
        self.attempted_checks: set[str] = set()
        """The built-in checks that have met a call or a state in which they could fail."""
        self.payouts = Counter[str]()
        """For each action, how many of its calls have paid a user or a callee."""
        self.free_payouts: set[str] = set()
        """The actions that have paid a user while their sender paid nothing."""
        self.swaps: dict[str, list[tuple[SearchNode, StepInput]]] = defaultdict(list)
        """The calls in which the app has traded on a `grail.Exchange`, by action."""
        self.sandwiched_actions: set[str] = set()
        """Those of these actions that the thief has called beside a real pool."""

    def record_call(self, node: SearchNode, step: StepInput, result: StepResult) -> None:
        """Record a step that the app has accepted in the state of `node`."""
        if step.sender is None or result.other:  # blocks pass, or a user calls another app
            return

        pays_user = any(max(flows) > 0 for flows in result.gets.values())
        pays_callee = False
        for call in result.interface_calls:
            pays_callee |= any(units < 0 for units in call.reply.gets.values())

        if pays_user or pays_callee:
            self.payouts[step.action] += 1
        if pays_user and min(result.gets[step.sender]) >= 0:
            self.free_payouts.add(step.action)
        if any(is_swap(call.request) for call in result.interface_calls):
            self.swaps[step.action].append((node, step))

        self._record_owners(node.state, result, pays_user=pays_user)
        self._record_shares(node.state, result.state)
        self._record_signatures(step, result)

    def _record_owners(self, before: AuditState, result: StepResult, *, pays_user: bool) -> None:
        chain = self._chain
        if any(chain.list_owners(coin) for coin in result.taken):
            self.attempted_checks.add("owners_keep_their_coins")

        owners = chain.list_owners(before.main_utxo)
        if not owners:
            return
        if not set(owners) <= set(chain.list_owners(result.state.main_utxo)):
            self.attempted_checks.add("owners_keep_their_role")

        # The check exempts a payout to which shares or a map's entry may entitle the user.
        has_claim = result.found_in_map or count_shares(chain, result.state)
        if pays_user and not has_claim:
            self.attempted_checks.add("owners_keep_the_pool")

    def _record_shares(self, before: AuditState, after: AuditState) -> None:
        has_shares = count_shares(self._chain, before) or count_shares(self._chain, after)
        if has_shares and before.main_utxo != after.main_utxo:
            self.attempted_checks.add("shares_keep_their_worth")

    def _record_signatures(self, step: StepInput, result: StepResult) -> None:
        if any(isinstance(argument, PriceArgument) for argument in step.args.values()):
            self.attempted_checks.add("prices_are_signed")
        if result.messages:
            self.attempted_checks.add("messages_are_signed")
        if result.state.messages:  # a message has had an effect
            self.attempted_checks.add("messages_work_once")
