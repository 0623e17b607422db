"""Formats the steps of a counterexample as lines of text."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, cast

from grail.auditing import collecting, losses
from grail.auditing.locked_funds import Lock
from grail.auditing.redemptions import count_shares, read_stated_reserves
from grail.auditing.theft_code import TheftPlan
from grail.auditing.violations import Violation
from grail.contract.app_class.parameters import format_keywords
from grail.contract.app_class.secret import Secret
from grail.contract.audit.invariant import has_worth_method
from grail.contract.audit.messages import MessageArgument
from grail.contract.audit.named_values import UNTRUSTED_KEY, ZOE, NamedId, get_owner_name
from grail.contract.audit.other_apps import CallWithoutPayments, ChainOfApps
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    CoinRef,
    EscrowArgument,
    InitialEntries,
    OtherCoinRef,
    OtherDeployment,
    PriceArgument,
    StepInput,
    StepResult,
    Value,
)
from grail.contract.audit.unknown_apps import is_swap
from grail.contract.datatypes.maps.hashes import Note
from grail.display import format_amount
from grail.display.amounts import NO_DECIMALS

_COUNTABLE_UNITS = ("sats", "shares", "blocks")


def format_violation(chain: AuditChain, violation: Violation) -> Iterator[str]:
    """Yield the steps that break an invariant."""
    for step, result in zip(violation.steps, violation.results, strict=True):
        yield format_step(chain, step, result)
    if detail := violation.invariant.detail:
        yield _format_reserve_loss(chain, violation) or detail


def _format_reserve_loss(chain: AuditChain, violation: Violation) -> str:
    """Say which declared reserve per share fell in the last step, or return ""."""
    name = violation.invariant.name
    if name != "shares_keep_their_worth" or hasattr(chain.app, name) or has_worth_method(chain.app):
        return ""
    states = [result.state for result in violation.results[-2:]]
    reserves = [read_stated_reserves(chain, state) for state in states]
    if reserves[0] is None or reserves[-1] is None:
        return ""
    old, new = count_shares(chain, states[0]), count_shares(chain, states[-1])
    for had, has, unit in zip(reserves[0], reserves[-1], chain.units, strict=True):
        if has * old < had * new:
            return (
                f"the declared reserves per share fell: from {had:,} {unit} for {old:,} shares "
                f"to {has:,} {unit} for {new:,} shares"
            )
    return ""


def format_theft(chain: AuditChain, plan: TheftPlan) -> Iterator[str]:
    """Yield the steps of a price manipulation, its gain and its cause."""
    theft = plan.theft
    unit = chain.units[plan.money]
    honest = (move for move in theft.setup if move.step.action or move.step.blocks > 1)
    calls = [move for move in theft.moves if move.step.action]
    for move in (*honest, *calls):
        yield format_step(chain, move.step, move.result)
    when = "one transaction" if len(calls) == 1 else f"{len(calls)} transactions of one block"
    money = NO_DECIMALS.get_denomination(unit)
    gain = f"zoe gains {format_amount(plan.profit, money)} in {when}"
    funds = (
        f"{format_amount(plan.capital, money)} of her own"
        if plan.capital
        else "no funds of her own"
    )
    market = " and another exchange for these tokens" if plan.reserves else ""
    yield f"{gain}, using {funds}{market}"
    yield theft.cause


def format_skimming(chain: AuditChain, skim: collecting.Skimming) -> tuple[str, ...]:
    """Return the steps that steal a waiting payment, their gain and its cause."""
    lines = (format_step(chain, move.step, move.result) for move in skim.moves)
    gain = format_amount(skim.gain, NO_DECIMALS.get_denomination(chain.units[skim.at]))
    gains = f"zoe gains {gain} in one block"
    return *lines, gains, collecting.CAUSE


def format_loss(chain: AuditChain, loss: losses.Loss) -> tuple[str, ...]:
    """Return the steps of a loss, and then a line that sums it up."""
    lines = (format_step(chain, move.step, move.result) for move in loss.moves)
    last = loss.moves[-1]
    if loss.name == losses.REPEAT:
        return *lines, f"{last.step.sender} can repeat {last.step.action}, which pays each time"
    gain = _format_flow(chain, last.result.state.net_flows[ZOE])
    return *lines, f"zoe, a new user, {gain} for nothing"


def format_lock(chain: AuditChain, lock: Lock) -> tuple[str, ...]:
    """Return the steps that lock funds, and then a line that sums them up."""
    moves = [move for move in lock.moves if move.step.action or move.step.blocks]
    lines = (format_step(chain, move.step, move.result) for move in moves)
    action = moves[-1].step.action or "a wait"
    funds = _format_amount(lock.units, chain.units[lock.token])
    if lock.is_reserve:
        return *lines, f"{action} burns all shares, but leaves {funds} behind"
    return *lines, f"after {action}, the audit found no way to withdraw {funds}"


def format_step(chain: AuditChain, step: StepInput, result: StepResult) -> str:
    """Describe a call and its payments, or the blocks that pass."""
    if not step.action:
        special = {0: "at deployment, before any call", 1: "1 block passes"}
        summary = special.get(step.blocks, f"{step.blocks:,} blocks pass")
        incoming = (
            _format_amount(n, unit)
            for n, unit in zip(step.incoming, chain.units, strict=False)
            if n
        )
        return "; ".join([summary, *(f"another app pays the app {gift}" for gift in incoming)])
    for field in step.action.split(".")[:-1]:
        assert result.other is not None
        chain = result.state.others[field].chain
        result = result.other
    arguments = _format_arguments(chain, step)
    late = ""
    if step.late and _may_read_height(chain):
        late = f", with tx.height {_format_amount(step.late, 'blocks')} behind the chain"
    if isinstance(step, CallWithoutPayments) and result.state.waiting:
        late += ", and leaves the waiting payments out"
    return "; ".join(
        [
            f"{step.sender} calls {step.action}({arguments}){late}",
            *_format_flows(chain, step, result),
            *_format_partial_takings(chain, step, result),
        ]
    )


def _format_partial_takings(
    chain: AuditChain, step: StepInput, result: StepResult
) -> Iterator[str]:
    """Say where a stand-in has taken less than it may, which the call's arguments do not show."""
    if step.replies:  # `grail.verify` has scripted the callees, and describes them itself
        return

    for call in result.interface_calls:
        callee = "the exchange" if is_swap(call.request) else "the callee"
        for token, bound in call.request.least.items():
            taken = -call.reply.gets.get(token, 0)
            if bound < 0 and taken < -bound:
                unit = (
                    "sats" if token is None else str(chain.named.get(cast(NamedId, token), token))
                )
                yield f"{callee} takes only {taken:,} of {_format_amount(-bound, unit)}"


def summarize_step(chain: AuditChain, step: StepInput, result: StepResult) -> str:
    """Describe a step's payments, or the step itself if it has none."""
    flows = "; ".join(_format_flows(chain, step, result))
    return flows or format_step(chain, step, result)


def _format_amount(number: int, unit: str) -> str:
    is_singular = number == 1 and unit in _COUNTABLE_UNITS
    return format_amount(
        number, NO_DECIMALS.get_denomination(unit.removesuffix("s") if is_singular else unit)
    )


def _may_read_height(chain: AuditChain) -> bool:
    """Return whether the height can matter: to the app, a price's age, or an app that it calls."""
    attributes = "height", "blocks_since_last", "require_signed", "at"
    return isinstance(chain, ChainOfApps) or chain.layout.code.uses(*attributes)


def _format_arguments(chain: AuditChain, step: StepInput) -> str:
    values = {name: _format_value(chain, value) for name, value in step.args.items()}
    action = step.action.rpartition(".")[2]  # `chain` is that of the called app
    values |= _mask_private_examples(chain, step)
    return ", ".join(format_keywords(chain.get_parameter_groups(action), values))


def _mask_private_examples(chain: AuditChain, step: StepInput) -> dict[str, str]:
    """Return a reference to the author's example for each argument that is a secret of one."""
    references: dict[str, str] = {}
    for index, example in enumerate(chain.examples):
        private_names = chain.plain.methods[example.action].private
        for name, value in example.args.items():
            is_secret = name in private_names or isinstance(value, Secret)
            if is_secret and step.args.get(name) == value:
                references.setdefault(name, f"as in examples[{index}]")
    return references


def _format_flows(chain: AuditChain, step: StepInput, result: StepResult) -> list[str]:
    """Describe what each person gets and pays in a step. The sender comes first."""
    names: dict[Any, Any] = {**chain.named, step.sender: step.sender}
    people = sorted(result.gets, key=lambda owner: owner != step.sender)
    flows = {
        owner: _format_flow(chain, result.gets[owner])
        for owner in people
        if any(result.gets[owner])
    }
    return [f"{names.get(owner) or get_owner_name(owner)} {flow}" for owner, flow in flows.items()]


def _format_flow(chain: AuditChain, numbers: Sequence[int]) -> str:
    units = list(zip(numbers, chain.units, strict=True))
    gets = " and ".join(_format_amount(number, unit) for number, unit in units if number > 0)
    pays = " and ".join(_format_amount(-number, unit) for number, unit in units if number < 0)
    if not gets:
        return f"pays {pays}"
    return f"gets {gets} for {pays}" if pays else f"gets {gets}"


def _format_value(chain: AuditChain, value: Value) -> str:
    match value:
        case CoinRef(kind=kind, serial=serial):
            return f"{chain.layout.classes[kind].__name__} {serial}"
        case OtherCoinRef(field=field, ref=ref):
            return f"{field}'s {_format_value(chain.others[field][0], ref)}"
        case OtherDeployment(chain=other, step=step):
            return f"{other.app.__name__}({_format_arguments(other, step)})"
        case PriceArgument(value=price, age=age, key=key):
            text = f"{price:,} from an untrusted oracle" if key == UNTRUSTED_KEY else f"{price:,}"
            return f"{text} ({_format_amount(age, 'blocks')} old)" if age else text
        case EscrowArgument(owner=owner, holds=holds, numbers=(_, *numbers)):
            units = [f"{n:,} {unit}" for n, unit in zip(holds, chain.units, strict=True) if n]
            who = f"{owner}, placed by {value.placed_by}" if value.placed_by else owner
            return f"({who}: {', '.join([*units, *(f'{number:,}' for number in numbers)])})"
        case MessageArgument(shape=shape, key=key):
            fields = ", ".join(
                f"{name}={_format_value(chain, n)}" for name, n in value.fields.items()
            )
            signer = "an untrusted key" if key == UNTRUSTED_KEY else key
            return f"{shape.name}({fields}) signed with {signer}"
        case Secret(number=number):
            return f"the secret {number:,}"
        case Note():
            return repr(value)
        case InitialEntries(text=text):
            return text
        case list():
            return f"[{', '.join(_format_value(chain, item) for item in value)}]"
        case tuple():
            return f"({', '.join(_format_value(chain, item) for item in value)})"
    return str(value) if isinstance(value, NamedId | bool) else f"{value:,}"
