"""Recognizes correct behavior that a built-in invariant flags, such as a reward or a protocol fee.

A built-in invariant sees one step. An exemption is tried only after it has failed, and may look at
the earlier steps or try further calls. Each is narrow: the search goes on, and a real bug shows in
another call sequence.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from grail.auditing.boundaries import find_rejection
from grail.auditing.redemptions import (
    count_shares,
    generate_redemptions,
    list_single_token_redemptions,
    read_stated_reserves,
    redeem_shares,
)
from grail.contract.audit.invariant import has_worth_method
from grail.contract.audit.named_values import ZOE
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    AuditState,
    SearchNode,
    StepInput,
    StepResult,
    is_gain,
)
from grail.contract.language.settings import get_locked_shares


@dataclass(frozen=True)
class FlaggedStep:
    """A step that breaks a built-in invariant. `node` has the state and the steps before it."""

    chain: AuditChain
    node: SearchNode
    step: StepInput
    result: StepResult
    states: tuple[AuditState, AuditState]
    """Before and after the step, at the height of the check. A call may see an outdated one."""

    @property
    def sender(self) -> int:
        """The caller, or 0 if time passed."""
        return self.step.sender or 0

    @property
    def gets(self) -> Sequence[int]:
        """What the caller got in this step."""
        return self.result.gets.get(self.sender, self.chain.zero_amounts)

    @property
    def owners(self) -> Sequence[int]:
        """The owners that the main UTXO named before this step."""
        return self.chain.list_owners(self.node.state.main_utxo)

    @property
    def has_own_coin(self) -> bool:
        """Whether the call took a coin of its caller."""
        return any(self.sender in self.chain.list_owners(coin) for coin in self.result.taken)

    def is_entitled(self) -> bool:
        """Return whether the caller is an owner, pays, gets nothing, or uses up a stored claim."""
        if self.sender in self.owners or not is_gain(self.gets):
            return True
        return (self.result.found_in_map or self.has_own_coin) and self.is_recorded()

    def is_recorded(self) -> bool:
        """Return whether the call changed a map or a guarded coin."""
        before = self.node.state
        after = self.result.state
        return before.maps != after.maps or sorted(before.coins) != sorted(after.coins)

    def iter_history(self) -> Iterator[tuple[AuditState, StepInput]]:
        """Yield each step after the deployment with the state before it, the latest first."""
        node = self.node
        while node.before:
            yield node.before.state, node.step
            node = node.before


# ---------------------------------------------------------------------- owners_keep_the_pool


def _is_trade_at_owners_price(flagged: FlaggedStep) -> bool:
    chain = flagged.chain
    state = flagged.result.state
    traded = state.traded.get(flagged.sender, chain.zero_amounts)
    if is_gain(list(map(int.__sub__, state.net_flows[flagged.sender], traded))):
        return False
    if _has_emptied_reserve(flagged):
        return True
    return not _is_profitable_round_trip(flagged) and any(
        step.sender in chain.list_owners(before.main_utxo)
        and find_rejection(chain, before, replace(step, sender=ZOE))
        for before, step in flagged.iter_history()
    )


def _is_profitable_round_trip(flagged: FlaggedStep) -> bool:
    """Return whether the caller's last calls gain by themselves, from reserves that were filled."""
    start = flagged.node.state
    for before, step in flagged.iter_history():
        if step.sender != flagged.sender:
            break
        start = before
    in_a_row = (flagged.result.state.in_a_row or {}).get(flagged.sender, ())
    reserves = (
        held for held, flow in zip(start.main_utxo.holds, flagged.gets, strict=True) if flow
    )
    return is_gain(in_a_row) and all(reserves)


def _has_emptied_reserve(flagged: FlaggedStep) -> bool:
    """Return whether a curve was deployed with one reserve, all of which any trade then buys."""
    states = (*flagged.node.list_states(), flagged.result.state)
    return all(sum(map(bool, state.main_utxo.holds)) == 1 for state in states) and any(
        had and not has
        for state in states
        for had, has in zip(states[0].main_utxo.holds, state.main_utxo.holds, strict=True)
    )


def _is_funded_reward(flagged: FlaggedStep) -> bool:
    if not (flagged.has_own_coin and flagged.is_recorded()):
        return False
    chain = flagged.chain
    state = flagged.result.state
    # A reward takes time, so the caller has had a coin while blocks passed.
    held = (coin for before, step in flagged.iter_history() if step.blocks for coin in before.coins)
    if not any(flagged.sender in chain.list_owners(coin) for coin in held):
        return False
    gains = [0] * len(chain.units)
    for user, flows in state.net_flows.items():
        for token, number in enumerate(flows):
            gains[token] += min(number, 0) if user in flagged.owners else max(number, 0)
    return max(gains) <= 0


# ---------------------------------------------------------------------- owners_keep_their_role


def _is_end_of_bought_role(flagged: FlaggedStep) -> bool:
    """Return whether time alone has removed owners, each of whom had paid to become one."""
    if flagged.step.action:
        return False
    chain = flagged.chain
    states = [*flagged.node.list_states(), flagged.result.state]
    owners = [set(chain.list_owners(chain.get_visible_state(state).main_utxo)) for state in states]
    buyers = set()
    for index, step in enumerate(flagged.node.list_steps()[1:], 1):
        if step.sender and step.sender in owners[index] - owners[index - 1]:
            earlier = states[index - 1].net_flows.get(step.sender, chain.zero_amounts)
            if any(map(int.__lt__, states[index].net_flows[step.sender], earlier)):
                buyers.add(step.sender)
    return owners[-2] - owners[-1] <= buyers


# ---------------------------------------------------------------------- shares_keep_their_worth


def _has_no_shareholder(flagged: FlaggedStep) -> bool:
    return not count_shares(flagged.chain, flagged.node.state) and flagged.is_entitled()


def _is_reward_token(flagged: FlaggedStep) -> bool:
    chain = flagged.chain
    is_share = chain.layout.code.uses("burn", "burn_share", "mint_share", "buy_shares")
    if is_share or has_worth_method(chain.app) or not flagged.is_entitled():
        return False
    # A pool that forgets to burn looks alike, but there users take out more than they paid in.
    return all(
        user in flagged.owners or max(flagged.result.state.net_flows[user][1:]) <= 0
        for user in flagged.result.gets
    )


def _keeps_stated_reserves(flagged: FlaggedStep) -> bool:
    """Measure shares by `Trades(reserves=)`, as the invariant measures them by the holdings."""
    chain = flagged.chain
    if has_worth_method(chain.app) or not flagged.is_entitled():
        return False
    states = flagged.states
    before, after = (read_stated_reserves(chain, state) for state in states)
    if before is None or after is None:
        return False
    locked = get_locked_shares(chain.app) or 0
    old, new = (count_shares(chain, state) + locked for state in states)
    gains = [has * old - had * new for had, has in zip(before, after, strict=True)]
    return max(gains) > 0 or not any(gains)  # a swap lowers one reserve


def _keeps_redemption_value(flagged: FlaggedStep) -> bool:
    """Measure shares by what the app pays for them, which leaves out fees and escrowed funds.

    All shares are redeemed at once, so that an app that cannot pay them all is not exempt.
    """
    chain = flagged.chain
    if has_worth_method(chain.app) or not flagged.is_entitled():
        return False
    states = flagged.states
    supplies = [count_shares(chain, state) for state in states]
    for call in generate_redemptions(chain):
        before, after = (redeem_shares(chain, state, call, min(supplies)) for state in states)
        if before and after and (total := redeem_shares(chain, states[1], call, supplies[1])):
            keeps_value = all(map(int.__le__, before, after))
            return keeps_value and _spares_locked_shares(chain, states[1], total)
    # A payout of 0 fails a redemption, so a fee from a nearly empty reserve cannot be measured.
    all_shares = max(supplies) + (get_locked_shares(chain.app) or 0)
    is_dust = any(0 < held * min(supplies) < 2 * all_shares for held in states[0].main_utxo.holds)
    return is_dust and _may_mint_to_owner(flagged)


def _keeps_single_token_value(flagged: FlaggedStep) -> bool:
    """Measure shares that are redeemed in one token at a time, and therefore only in parts."""
    chain = flagged.chain
    calls = list_single_token_redemptions(chain)
    if not calls or has_worth_method(chain.app) or not flagged.is_entitled():
        return False
    before, after = flagged.states
    supply = count_shares(chain, after)
    backed_shares: dict[int, int] = {}
    for call in calls:
        part = min(supply, count_shares(chain, before))
        while part and not (new := redeem_shares(chain, after, call, part)):
            part //= 4
        if part:
            if any(map(int.__gt__, redeem_shares(chain, before, call, part), new)):
                return False
            token = 1 + new.index(max(new))
            backed_shares[token] = after.main_utxo.holds[token] * part // max(new)
    # At these prices, the holdings must pay for all shares. Each token may round one away.
    return sum(backed_shares.values()) + len(calls) >= supply


def _spares_locked_shares(chain: AuditChain, state: AuditState, payout: Sequence[int]) -> bool:
    """Return whether the payout for all users' shares leaves the part of `locked_shares`."""
    locked = get_locked_shares(chain.app) or 0
    supply = count_shares(chain, state)
    # ERC-4626 adds one virtual unit to the assets.
    return not locked or all(
        paid * (supply + locked) <= (held + 1) * supply
        for paid, held in zip(payout, state.main_utxo.holds[1:], strict=True)
    )


def _may_mint_to_owner(flagged: FlaggedStep) -> bool:
    """An owner who redeems shares may get a fee in the same call, which the flows do not show."""
    return flagged.sender in flagged.owners or any(
        user in flagged.owners and gets[0] > 0 for user, gets in flagged.result.gets.items()
    )


class Exemption(NamedTuple):
    """A built-in invariant's name, what it tolerates, and the function that recognizes this."""

    invariant: str
    description: str
    applies: Callable[[FlaggedStep], bool]


EXEMPTIONS = (
    Exemption(
        "owners_keep_the_pool",
        "trading profits after an owner has changed the reserves or the price",
        _is_trade_at_owners_price,
    ),
    Exemption("owners_keep_the_pool", "rewards that the owners have funded", _is_funded_reward),
    Exemption("owners_keep_their_role", "when a bidder's role expires", _is_end_of_bought_role),
    Exemption("shares_keep_their_worth", "changes while nobody holds a share", _has_no_shareholder),
    Exemption(
        "shares_keep_their_worth", "the value of a token that is never redeemed", _is_reward_token
    ),
    Exemption(
        "shares_keep_their_worth",
        "fees and escrowed funds that do not lower what shares are redeemed for",
        _keeps_redemption_value,
    ),
    Exemption(
        "shares_keep_their_worth",
        "funds outside the reserves that Trades states",
        _keeps_stated_reserves,
    ),
    Exemption(
        "shares_keep_their_worth",
        "the exact value of shares that are redeemed in one token: return it from a method worth()",
        _keeps_single_token_value,
    ),
)
