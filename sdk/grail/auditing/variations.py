"""Varies a call sequence that ends in a rare action, to run it with other values.

Random games seldom reach the end of a long chain, such as a proposal, a vote, a wait and the
execution. Small changes to a call sequence that got there reach the action's other branches sooner.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from grail.auditing.random_steps import StepGenerator
from grail.contract.audit.steps import AuditState, CoinRef, StepInput, iter_coin_refs


def vary_steps(
    generator: StepGenerator, steps: Sequence[StepInput], states: Sequence[AuditState]
) -> list[StepInput]:
    """Return the steps with one more call, or with other arguments for one call.

    `states[i]` is the state after `steps[i]`, for all steps but the last. That one stays the last.
    """
    random = generator.random
    last = len(steps) - 1
    calls = [index for index in range(1, last + 1) if steps[index].action]
    if random.random() < 0.3:
        name = random.choice(list(generator.actions))
        return [*steps[:last], generator.choose_call(name, states[last - 1]), steps[last]]
    # prefer the calls that opened the coins which the last step takes
    serials = {ref.serial for ref in iter_coin_refs(steps[last])}
    counts = [len(serials & set(map(generator.chain.get_serial, state.coins))) for state in states]
    openers = [index for index in calls[:-1] if counts[index] > counts[index - 1]]
    index = random.choice(openers if openers and random.random() < 0.7 else calls)
    other = generator.choose_call(steps[index].action, states[index - 1]).args
    arguments = {
        name: old if isinstance(old, CoinRef | tuple) or random.random() < 0.5 else other[name]
        for name, old in steps[index].args.items()
    }
    return [*steps[:index], replace(steps[index], args=arguments), *steps[index + 1 :]]
