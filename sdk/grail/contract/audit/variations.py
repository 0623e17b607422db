"""Varies a call sequence that ends in a rare action, to run it with other values.

Random games seldom reach the end of a long chain, such as a proposal, a vote, a wait and the
execution. Small changes to a story that got there reach the action's other branches sooner.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from grail.contract.audit.random_steps import Players
from grail.contract.audit.simulation import CoinRef, Deed, State, iter_coin_refs


def vary_steps(players: Players, steps: Sequence[Deed], states: Sequence[State]) -> list[Deed]:
    """Return the steps with one more call, or with other arguments for one call.

    `states[i]` is the state after `steps[i]`, for all deeds but the last. That one stays the last.
    """
    random = players.random
    last = len(steps) - 1
    calls = [index for index in range(1, last + 1) if steps[index].action]
    if random.random() < 0.3:
        name = random.choice(list(players.actions))
        return [*steps[:last], players.use(name, states[last - 1]), steps[last]]
    # prefer the calls that opened the coins which the last deed takes
    serials = {ref.serial for ref in iter_coin_refs(steps[last])}
    counts = [len(serials & set(map(players.chain.serial, state.coins))) for state in states]
    openers = [index for index in calls[:-1] if counts[index] > counts[index - 1]]
    index = random.choice(openers if openers and random.random() < 0.7 else calls)
    other = players.use(steps[index].action, states[index - 1]).given
    arguments = {
        name: old if isinstance(old, CoinRef | tuple) or random.random() < 0.5 else other[name]
        for name, old in steps[index].given.items()
    }
    return [*steps[:index], replace(steps[index], given=arguments), *steps[index + 1 :]]
