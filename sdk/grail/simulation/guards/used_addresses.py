"""Tells whether a chain would have seen the address of a simulated wallet."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from weakref import WeakKeyDictionary

from grail.contract.app_class.call import DEPLOY
from grail.simulation.engine.log import Log, Row
from grail.simulation.engine.rows import SENDER
from grail.simulation.engine.world import CHEAT, SATS_NUMBER, World


@dataclass
class _LogSummary:
    """The senders in the first `rows` of a log, and the sats that the faucet has paid."""

    rows: int = 0
    senders: set[int] = field(default_factory=set)
    faucet_sats: Counter[int] = field(default_factory=Counter)
    unknown_funds: set[int] = field(default_factory=set)
    """The wallets from pickles 6 or older, whose steps lack their first sats."""


_summaries: WeakKeyDictionary[Log, _LogSummary] = WeakKeyDictionary()
"""Keeps a long simulation from reading all of its logs again for each private call."""


def is_address_used(world: World, owner: int) -> bool:
    """Whether an owner has sent anything, or has more than the faucet's sats, as on a chain."""
    logs = (world.steps, *(state.log for state in world.apps.values()))
    if any(owner in _summarize(world, log).senders for log in logs):
        return True
    steps = _summarize(world, world.steps)
    holdings = dict(world.balances.get(owner, {}))
    has_other_sats = holdings.pop(SATS_NUMBER, 0) != steps.faucet_sats[owner]
    return any(holdings.values()) or (has_other_sats and owner not in steps.unknown_funds)


def _summarize(world: World, log: Log) -> _LogSummary:
    summary = _summaries.setdefault(log, _LogSummary())
    for index in range(summary.rows, len(log)):
        if log is world.steps:
            _add_step(summary, log[index])
        else:
            summary.senders.add(log[index][SENDER])
        summary.rows = index + 1
    return summary


def _add_step(summary: _LogSummary, step: Row) -> None:
    match step:
        case ("wallet" | "faucet", _height, owner, int(sats), *_):
            summary.faucet_sats[owner] += sats
        case ("wallet", _height, owner, *_):
            summary.unknown_funds.add(owner)
        case (kind, _summary, token, units, owner, *_) if kind == CHEAT and token == SATS_NUMBER:
            summary.faucet_sats[owner] += units  # a chain mints sats with its faucet
        case (kind, _height, owner, *_) if kind not in ("use", DEPLOY, CHEAT):
            summary.senders.add(owner)
