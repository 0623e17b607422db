"""Calls that build on an earlier one: a timelock's `execute`, or a trade that undoes another."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from grail.auditing.leaves import get_amounts, replace_arguments
from grail.auditing.random_steps import StepGenerator
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, StepInput


def match_parameters(chain: AuditChain, action: str, earlier: str) -> dict[str, str]:
    """Pair the parameters of two actions: by name and type, and the rest by type, in order."""
    types = chain.get_parameter_types(action)
    earlier_types = {**chain.get_parameter_types(earlier)}
    pairs = {name: name for name, type_ in types.items() if earlier_types.get(name) == type_}
    for name, type_ in types.items():
        free = (
            n for n, other in earlier_types.items() if other == type_ and n not in pairs.values()
        )
        if name not in pairs and (match := next(free, None)):
            pairs[name] = match
    return pairs


def reuse_arguments(
    generator: StepGenerator, action: str, earlier: StepInput, state: AuditState
) -> StepInput:
    """Return a call with an earlier call's arguments, and in half of the cases its sender."""
    call = generator.choose_call(action, state)
    pairs = match_parameters(generator.chain, action, earlier.action)
    arguments = {name: earlier.args[other] for name, other in pairs.items()}
    sender = generator.random.choice((call.sender, earlier.sender))
    return replace(call, sender=sender, args={**call.args, **arguments})


def make_reverse_trade(
    generator: StepGenerator, trade: StepInput, amount: int, state: AuditState
) -> StepInput:
    """Return a call by a trade's sender, with the received amount as an argument."""
    call = generator.choose_call(generator.random.choice(list(generator.actions)), state)
    names = list(get_amounts(generator.chain, call))
    arguments = {generator.random.choice(names): amount} if names else {}
    return replace_arguments(generator.chain, replace(call, sender=trade.sender), arguments)


def find_similar_actions(chain: AuditChain, action: str, candidates: Sequence[str]) -> list[str]:
    """Return the other actions that share the most parameters with this one."""
    counts = {
        name: len(match_parameters(chain, action, name)) for name in candidates if name != action
    }
    return [name for name, count in counts.items() if 0 < count == max(counts.values())]
