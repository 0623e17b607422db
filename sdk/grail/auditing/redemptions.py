"""Measures an app's shares by what the app pays for them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from inspect import signature
from operator import attrgetter
from types import SimpleNamespace
from typing import Any

from grail.auditing.leaves import NUMBER_TYPES
from grail.contract.app_class.utxo_classes import get_actions
from grail.contract.audit.invariant import has_worth_method
from grail.contract.audit.named_values import ZOE
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    AuditState,
    StepInput,
    StepRejected,
    StepResult,
    Value,
    is_gain,
)
from grail.contract.audit.views import get_state_view
from grail.contract.compiled.description_checks.sales import find_declared_trades
from grail.contract.datatypes.values import Owner, Token
from grail.contract.reflection.instructions import summarize_bytecode


def count_shares(chain: AuditChain, state: AuditState) -> int:
    """Return the number of shares that exist."""
    return state.main_utxo.fields[chain.names[0].index("shares")]


def generate_redemptions(
    chain: AuditChain, token: int | None = None
) -> Iterator[tuple[StepInput, str]]:
    """Yield each call that may redeem shares, with the parameter for their number."""
    for action in get_actions(chain.app):
        types = chain.get_parameter_types(action)
        numbers = [name for name, type_ in types.items() if type_ in NUMBER_TYPES]
        # The other parameters are usually minimum amounts and a receiver.
        arguments: dict[str, Value] = dict.fromkeys(numbers, 0)
        arguments |= {name: ZOE for name, type_ in types.items() if type_ is Owner}
        arguments |= {name: token for name, type_ in types.items() if token and type_ is Token}
        if len(arguments) == len(types):
            for name in numbers:
                yield StepInput(ZOE, action, arguments), name


def list_single_token_redemptions(chain: AuditChain) -> list[tuple[StepInput, str]]:
    """Return the calls that may redeem shares for each token, if all of them take a token."""

    def can_burn(action: str) -> bool:
        functions = chain.layout.code.find_called_functions(action)
        return any("burn" in summarize_bytecode(each.__code__).names for each in functions)

    if any(can_burn(step.action) for step, _ in generate_redemptions(chain)):
        return []
    calls = (call for token in chain.tokens for call in generate_redemptions(chain, token))
    return [(step, parameter) for step, parameter in calls if can_burn(step.action)]


def redeem_shares(
    chain: AuditChain, state: AuditState, call: tuple[StepInput, str], shares: int
) -> Sequence[int]:
    """Return the tokens and sats that a holder gets for these shares; () if the call fails."""
    step, parameter = call
    with_holder = replace(state, net_flows={ZOE: (shares, *chain.zero_amounts[1:])})
    with suppress(StepRejected):
        result = chain.execute(replace(step, args={**step.args, parameter: shares}), with_holder)
        minted, *payout = result.gets[ZOE]
        if shares and minted == -shares and is_gain(payout):
            return payout
    return ()


def read_stated_reserves(chain: AuditChain, state: AuditState) -> list[int] | None:
    """Return `Coin.holds` with the amounts of `Trades(reserves=)`, if the app holds these."""
    trades = find_declared_trades(chain.app)
    if trades is None or trades.reserves is None:
        return None
    view = get_state_view(chain, chain.get_visible_state(state))

    def read_members(names: str | Iterable[str]) -> Iterator[Any]:
        for name in [names] if isinstance(names, str) else names:
            value = attrgetter(name)(view)
            if callable(value):
                takes_tx = "tx" in signature(getattr(chain.app, name)).parameters
                value = value(SimpleNamespace(height=state.height)) if takes_tx else value()
            yield from value if isinstance(value, list | tuple) else [value]

    reserves = list(state.main_utxo.holds)
    try:
        tokens = read_members(dict.fromkeys((trades.first, trades.second)))
        for token, units in zip(tokens, read_members(trades.reserves), strict=True):
            reserves[chain.get_token_index(token)] = int(units)
    except Exception:  # noqa: BLE001 -- the author's method may raise anything
        return None
    return reserves if all(map(int.__le__, reserves, state.main_utxo.holds)) else None


def explain_share_loss(
    chain: AuditChain, steps: Sequence[StepInput], results: Sequence[StepResult]
) -> str:
    """Name another suspect than the last call of a counterexample for shares, or return "".

    In an app with fees, a correct call lowers the holdings per share. It is exempt if redemptions
    keep their value, so a bug elsewhere that spoils them makes that call break the invariant.
    """
    if has_worth_method(chain.app) or len(steps) < 2:
        return ""
    states = [result.state for result in results]
    supplies = [count_shares(chain, state) for state in states]
    for call in generate_redemptions(chain):
        redeem = call[0].action
        redeemable = [
            index
            for index, state in enumerate(states[:-1])
            if redeem_shares(chain, state, call, supplies[index])
        ]
        if not redeemable:
            continue
        first_failure = redeemable[-1] + 1
        if first_failure < len(steps) - 1 and all(supplies[first_failure:-1]):
            suspect = steps[first_failure].action or "blocks pass"
            return (
                f"The last call may be correct: since step {first_failure + 1} ({suspect}), "
                f"{redeem} cannot redeem all shares. Check that step first."
            )
        before, after = (redeem_shares(chain, s, call, min(supplies[-2:])) for s in states[-2:])
        if supplies[-1] > supplies[-2] and any(map(int.__gt__, before, after)):
            return (
                f"{steps[-1].action} issues shares for less than {redeem} pays for them. "
                "The bug may be in either action."
            )
    return ""
