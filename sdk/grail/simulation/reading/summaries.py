"""Describes each step of a simulation in one line, for the report of a failed test."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from grail.client.together.receipts import format_flow
from grail.contract.app_class.call import DEPLOY
from grail.display import format_amount
from grail.simulation.engine.log import Row
from grail.simulation.engine.rows import KIND, DeployStep, StageKeys, read_stages
from grail.simulation.engine.world import CHEAT, AppState, World
from grail.simulation.reading.history import LoggedRows
from grail.simulation.reading.views import get_owner_name


def summarize_steps(world: World, first: int) -> Iterator[str]:
    """Yield a line for each row of `World.steps`, from the index `first` on."""
    call_counts = Counter[bytes]()  # a step names only its apps, whose logs have the calls
    for index, step in enumerate(world.steps):
        stages = []
        if step[KIND] == DEPLOY:
            stages = [StageKeys([DeployStep.from_row(step).key], ())]
        elif step[KIND] == "use":
            stages = read_stages(step)
        calls = list[str]()
        for apps, callees in stages:
            if index >= first:
                calls += (_describe_call(world, world.apps[key], call_counts[key]) for key in apps)
            call_counts.update([*apps, *callees])
        if index >= first:
            yield ", and ".join(calls) or _describe_other_step(world, step)


def _describe_call(world: World, state: AppState, index: int) -> str:
    call = LoggedRows(world, state)[index]
    app = world.get_app_name(state.app)
    action = f"deployed {app}" if call.action == DEPLOY else f"called {app}.{call.action}"
    return f"{call.sender or 'somebody'} {action}: {format_flow(call.gets, ('paid', 'got'))}"


def _describe_other_step(world: World, step: Row) -> str:
    if step[KIND] == CHEAT:
        _kind, summary, *_ = step
        return str(summary)
    kind, _height, owner, *arguments = step
    wallet = get_owner_name(world, owner)
    match kind, arguments:
        case "wallet", _:
            return f"{wallet} is a new wallet"
        case "faucet", [sats, *_]:
            return f"the faucet paid {format_amount(sats)} to {wallet}"
        case "issue", [token, units, *_]:
            return f"{wallet} issued {format_amount(units, world.get_denomination(token))}"
        case (("payment" | "transfer"), [token, units, payee, *_]):
            paid = format_amount(units, world.get_denomination(token))
            return f"{wallet} paid {paid} to {get_owner_name(world, payee)}"
        case "deposit", [_, sats, *_]:
            return f"{wallet} deposited {format_amount(sats)}"
    return f"{wallet}: {kind}"
