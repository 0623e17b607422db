"""The bound on price impact for the steps of one transaction.

Steps that pay each other's output have one bound together. A minimum replaces the bound of the
sales whose output leads to it, and a maximum that of the purchases that it pays for. A step with
several outputs, such as a fund's, needs a minimum for each. A cycle that gains needs no limit,
unless it draws on a position of the sender. `price_limits` says which limits count. Tokens connect
the steps, and not their order or their linked amounts: a step may spend what a later one gives.

Each loss is measured from the prices before the block, and equal trades in the same pools count as
one. So splitting a trade into steps neither evades the bound nor tightens it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import NamedTuple

from grail.apps.pool.price_impact import TradeLoss, format_loss, is_loss_too_high
from grail.client.exchanges.market import MAX_CARRIER_SATS
from grail.client.guards.price_limits import PriceLimits
from grail.client.together.receipts import sum_by_token
from grail.display import format_amount
from grail.display.amounts import format_short_amount
from grail.errors import Refused
from grail.protocol.charms.app import Contract

ACCEPT_LOSS_HINT = "accept this loss with slippage={loss} or --slippage {loss}"


@dataclass(frozen=True)
class BlockTrade:
    """The consecutive `steps` that one call has added to a block, and what they lose.

    - `loss`: None if the steps are not a trade, or if the user has accepted their loss.
    - `has_minimum`: whether the call has its own `min_out`.
    - `can_reject`: whether a high loss rejects the block, or only warns.
    - `pools`: the apps of the steps.
    - `is_purchase`: whether the user has fixed the output, and not the payment.
    """

    steps: range
    loss: TradeLoss | None = None
    has_minimum: bool = False
    can_reject: bool = True
    pools: tuple[Contract, ...] = ()
    is_purchase: bool = False


@dataclass(frozen=True, eq=False)
class _TradeNode:
    """A trade or any other step, with what it gives the sender by token.

    `products` are the outputs that its price decides. See `_list_products`.
    """

    trade: BlockTrade
    gets: Mapping[str, int]
    products: Collection[str]
    uses_own_position: bool

    @property
    def inputs(self) -> set[str]:
        return {token for token, units in self.gets.items() if units < 0}

    @property
    def outputs(self) -> set[str]:
        return {token for token, units in self.gets.items() if units > 0}


class ChainedLoss(NamedTuple):
    """The `loss` of the last of some `steps`, with the losses of those that lead to it.

    `results` has the tokens whose limits would cover these steps, with the units that the block
    gives of each; negative if it pays them.
    """

    loss: TradeLoss
    steps: Collection[int]
    results: Mapping[str, int]

    def describe(self) -> str:
        """State the steps and their loss."""
        numbers = [str(step + 1) for step in sorted(self.steps)]
        if len(numbers) == 1:
            return f"in step {numbers[0]}, {self.loss.describe()}"
        loss, token = self.loss, self.loss.tokens[1]
        return (
            f"steps {', '.join(numbers)} together would get "
            f"{format_amount(loss.amount_out, token)}, "
            f"but {format_short_amount(loss.fair, token)} at the prices before the first of them: "
            "this trade is large for its pools. "
            f"You would lose {format_loss(loss.basis_points)} to price impact"
        )

    def make_error(self) -> Refused:
        """Return the rejection of the block."""
        hints = ["trade less at a time"]
        if self.results:
            minimums = ", ".join(f'"{token}": {units}' for token, units in self.results.items())
            hints.append(f"state a limit near at_least={{{minimums}}} or --at-least")
        hints.append(ACCEPT_LOSS_HINT.format(loss=self.loss.basis_points))
        return self.loss.make_error("; or ".join(hints), self.describe())


def find_chained_loss(
    step_gets: Sequence[Mapping[str, int]],
    trades: Sequence[BlockTrade],
    at_least: Mapping[str, int],
    slippage: int,
    position_steps: Collection[int],
) -> ChainedLoss | None:
    """Return the highest loss that no limit covers, if it is above the bound and `slippage`."""
    highest = find_highest_loss(step_gets, trades, at_least, position_steps)
    is_too_high = highest is not None and is_loss_too_high(highest.loss.basis_points, slippage)
    return highest if is_too_high else None


def find_highest_loss(
    step_gets: Sequence[Mapping[str, int]],
    trades: Sequence[BlockTrade],
    at_least: Mapping[str, int],
    position_steps: Collection[int] = (),
) -> ChainedLoss | None:
    """Return the highest loss that no limit covers, however small.

    `position_steps` are the steps that use a position of the sender.
    """
    if not any(trade.loss for trade in trades):
        return None
    nodes = _build_nodes(step_gets, trades, position_steps)
    paid, given = Counter[str](), Counter[str]()
    for node in nodes:
        given.update({token: node.gets[token] for token in node.outputs})
        paid.update({token: -node.gets[token] for token in node.inputs})
    # A limit on a small part of an output says little about the rest.
    passed_on = {token for token, units in given.items() if paid[token] >= units // 2}
    followers = {node: _list_followers(node, nodes, passed_on) for node in nodes}
    limits = PriceLimits.from_steps(step_gets, at_least, uses_own_position=bool(position_steps))

    def list_wallet_payments(node: _TradeNode) -> set[str]:
        """Return the wallet's tokens that pay for the purchases that lead to a node."""
        purchases = (each for each in nodes if each.trade.is_purchase and node in followers[each])
        return {token for each in purchases for token in each.inputs} & limits.paid_tokens

    def list_results(node: _TradeNode) -> set[str]:
        return {token for later in followers[node] for token in later.outputs}

    def leads_to_minimum(token: str, minimums: set[str]) -> bool:
        takers = (node for node in nodes if token in node.inputs & passed_on)
        later_nodes = (later for taker in takers for later in followers[taker])
        return token in minimums or any(
            later.trade.has_minimum or later.outputs & minimums for later in later_nodes
        )

    def has_limited_products(node: _TradeNode, minimums: set[str]) -> bool:
        are_limited = [leads_to_minimum(token, minimums) for token in node.products]
        return node.trade.has_minimum or (bool(are_limited) and all(are_limited))

    def is_covered(node: _TradeNode) -> bool:
        if node.trade.is_purchase and (payments := list_wallet_payments(node)):
            # Only a later swap's own `min_out` counts as a minimum here.
            is_limited = payments <= limits.maximums or has_limited_products(node, set())
        else:
            is_limited = has_limited_products(node, limits.minimums)
        return is_limited or _is_in_gaining_cycle(node, nodes, given)

    uncovered = [node for node in nodes if not is_covered(node)]
    losses = _sum_equal_trades(_iter_chained_losses(uncovered, paid, given))
    highest = max(losses, key=lambda each: each[1].basis_points, default=None)
    if highest is None:
        return None

    # The limits that would cover these steps, for the hint.
    node, loss, steps = highest
    tokens = list_wallet_payments(node)
    if not (node.trade.is_purchase and tokens):
        tokens |= {token for token in list_results(node) if given[token] > paid[token]}
    results = {token: given[token] - paid[token] for token in sorted(tokens)}
    return ChainedLoss(loss, steps, results)


def _build_nodes(
    step_gets: Sequence[Mapping[str, int]],
    trades: Sequence[BlockTrade],
    position_steps: Collection[int],
) -> list[_TradeNode]:
    traded = {step for trade in trades for step in trade.steps}
    others = (BlockTrade(range(i, i + 1)) for i in range(len(step_gets)) if i not in traded)
    return [
        _TradeNode(
            trade,
            gets=sum_by_token(step_gets[step] for step in trade.steps),
            products=_list_products(step_gets[trade.steps[-1]]),
            uses_own_position=any(step in position_steps for step in trade.steps),
        )
        for trade in sorted((*trades, *others), key=lambda trade: trade.steps.start)
    ]


def _list_products(gets: Mapping[str, int]) -> set[str]:
    """Return the outputs of a trade's last step, without the sats that only carried a coin."""
    outputs = {token for token, units in gets.items() if units > 0}
    if len(outputs) > 1 and gets.get("sats", 0) <= MAX_CARRIER_SATS:
        outputs.discard("sats")
    return outputs


def _list_followers(
    start: _TradeNode, nodes: Sequence[_TradeNode], tokens: Collection[str]
) -> list[_TradeNode]:
    """Return `start`, and all nodes that its output leads to through these tokens."""
    followers = [start]
    waiting = [start]
    while waiting:
        outputs = waiting.pop().outputs.intersection(tokens)
        takers = [node for node in nodes if node not in followers and outputs & node.inputs]
        followers += takers
        waiting += takers
    return followers


def _is_in_gaining_cycle(
    start: _TradeNode, nodes: Sequence[_TradeNode], tokens: Collection[str]
) -> bool:
    """Whether the nodes that lead back to `start` cost nothing in sum but their outputs' sats."""
    followers = _list_followers(start, nodes, tokens)
    cycle = [node for node in followers if start in _list_followers(node, nodes, tokens)]
    if any(node.uses_own_position for node in cycle):
        return False
    gets = sum_by_token(node.gets for node in cycle)
    return len(cycle) > 1 and all(units >= 0 for name, units in gets.items() if name != "sats")


def _iter_chained_losses(
    nodes: Sequence[_TradeNode], paid: Mapping[str, int], given: Mapping[str, int]
) -> Iterator[tuple[_TradeNode, TradeLoss, set[int]]]:
    """Yield each trade's loss with those of the steps before it, and the indexes of all these.

    An earlier loss counts for the part of a payment that other steps give, and not the wallet.
    """
    lost_units: dict[str, Fraction] = {}
    steps_by_token: dict[str, set[int]] = {}
    for node in _sort_by_flow(nodes):
        steps = set(node.trade.steps)
        factor = Fraction(1)  # the fair output, divided by the actual one
        for token in node.inputs & lost_units.keys():
            factor = max(factor, 1 + lost_units[token] / max(paid[token], given[token]))
            steps |= steps_by_token[token]
        if (loss := node.trade.loss) is not None:
            yield node, replace(loss, fair=int(loss.fair * factor)), steps
            # One unit may be lost to rounding.
            factor *= max(Fraction(loss.fair, loss.amount_out + 1), Fraction(1))
        for token in node.outputs if factor > 1 else ():
            lost_units[token] = lost_units.get(token, 0) + node.gets[token] * (factor - 1)
            steps_by_token[token] = steps_by_token.get(token, set()) | steps


def _sum_equal_trades(
    losses: Iterable[tuple[_TradeNode, TradeLoss, set[int]]],
) -> Iterable[tuple[_TradeNode, TradeLoss, set[int]]]:
    """Join the losses of trades that pay the same token for the same token in the same pools."""
    sums: dict[object, tuple[_TradeNode, TradeLoss, set[int]]] = {}
    for node, loss, steps in losses:
        key = (node.trade.pools, loss.tokens) if node.trade.pools else node
        if key not in sums:
            sums[key] = node, loss, steps
            continue
        _, earlier, earlier_steps = sums[key]
        joined = replace(
            earlier,
            amount_in=earlier.amount_in + loss.amount_in,
            amount_out=earlier.amount_out + loss.amount_out,
            fair=earlier.fair + loss.fair,
        )
        sums[key] = node, joined, earlier_steps | steps
    return sums.values()


def _sort_by_flow(nodes: Sequence[_TradeNode]) -> Iterator[_TradeNode]:
    """Yield each node after those that give its inputs. A cycle begins with its first step."""
    waiting = list(nodes)
    while waiting:
        outputs = {token for node in waiting for token in node.outputs}
        node = next((node for node in waiting if not node.inputs & outputs), waiting[0])
        waiting.remove(node)
        yield node
