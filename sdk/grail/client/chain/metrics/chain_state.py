"""Reads an app on a chain for its metrics: its class, its state, and a planned call's states."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from importlib import import_module
from itertools import takewhile
from typing import TYPE_CHECKING, cast

from grail.client.arguments.app_arguments import CoinHandle
from grail.client.chain.app_reader import AppReader
from grail.client.metrics.changes import LazyChanges, iter_changes
from grail.client.metrics.evaluator import Evaluator
from grail.client.metrics.moments import NOW, Moment, read_call_prices, read_prices
from grail.client.metrics.program import MetricProgram
from grail.client.metrics.specs import Subject
from grail.contract.app_class.utxo_classes import get_fields
from grail.contract.execution.debug.chain_context import (
    read_call_context,
    read_main_utxo,
    to_plain_coin,
)
from grail.contract.execution.plain.around import ReplayResolver
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.stored import Snapshot, Stored
from grail.draft.app_call import AppOnChain, Planned
from grail.errors import GrailError
from grail.protocol.charms.app import script_fe
from grail.types import Txid

if TYPE_CHECKING:
    from grail.contract.execution.plain.app import PlainApp


def find_metric_class(app: AppReader) -> PlainApp | None:
    """Return the class that this program last gave for an app, if that class has metrics."""
    classes = app.session.known_apps.metric_classes
    if app.contract not in classes and (shipped := _find_shipped_class(app)):
        classes[app.contract] = shipped
    return classes.get(app.contract)


def find_program(app: AppReader) -> MetricProgram | None:
    """Return what runs an app's metrics and views as Python, or None without its class."""
    known = app.session.known_apps
    plain = find_metric_class(app) or app.description.python
    if plain is None:
        return None
    program: MetricProgram | None = known.metric_programs.get(app.contract)
    if program is None or program.plain is not plain:
        owner = script_fe(app.guarded_script)
        program = MetricProgram(plain, app.contract.token.fe, owner, app.name_of)
        known.metric_programs[app.contract] = program
    return program


def _find_shipped_class(app: AppReader) -> PlainApp | None:
    """Return the SDK's `Bank` if the app has exactly its rules. Users need not import it."""
    if app.description.name != "Bank" or app.description.python is not None:
        return None
    from grail.contract.shipped_cache import load_or_compile

    bank = import_module("grail.apps.lending.bank").Bank  # it imports `grail`, as users' apps do
    has_same_fields = list(get_fields(bank)) == list(dict(app.description.main_utxo.fields))
    if not has_same_fields or load_or_compile(bank)[0].vk != app.contract.vk:
        return None
    return cast("PlainApp | None", app.with_class(bank).python)


def read_moment(app: AppReader, chain: AppOnChain, program: MetricProgram | None) -> Moment:
    """Return one state of an app with today's prices, without coins and shares."""
    prices = read_prices(app.reader.prices)
    maps = [Stored(tree.entries) for tree in chain.trees_at(chain.pool)]
    if program is None:
        return Moment(chain.height, NOW, to_plain_coin(chain, chain.pool), (), prices, maps)
    context = read_call_context(chain, program.plain, ReplayResolver({}, {}), has_maps=True)
    return Moment(
        chain.height, NOW, read_main_utxo(chain, program.plain), (), prices, maps, context
    )


def count_shares(app: AppReader, owner: int) -> int:
    """Return an owner's balance of an app's own token, with unconfirmed payments."""
    token = app.contract.token
    coins = app.session.ledger.holders(token)
    return sum(coin.units(token) for coin in coins if script_fe(coin.output.script) == owner)


def capture_changes(
    app: AppReader, planned: Planned, txid: Txid | None = None, steps: Sequence[Planned] = ()
) -> LazyChanges | None:
    """Keep the states around a call, which has a `txid` once it is sent. No metric runs yet.

    If the call is a step of a block, `steps` has all plans of that block.
    """
    if planned.app.pool is None or find_metric_class(app) is None:
        return None
    program = cast(MetricProgram, find_program(app))
    try:
        specs = program.read_specs(app.description)
    except GrailError:  # a mistake in an edited metric must not stop a call
        return None
    sender = script_fe(planned.sender)
    before = read_moment(app, planned.app, program)
    before.coins = [to_plain_coin(planned.app, coin) for coin in planned.asked.coins]
    get_parts = partial(_select_parts, planned.asked.private)
    before.prices = read_call_prices(app.reader.prices, planned.asked.method, get_parts)
    if any(Subject.SHARES in spec.roles.values() for spec in specs.values()):
        shares = count_shares(app, sender)
        token = app.contract.token
        gained_shares = planned.flows.get(token, 0)
        if txid is not None and app.session.ledger.get_seen_tx(txid) is not None:
            shares -= sum(step.flows.get(token, 0) for step in steps or [planned])
        earlier_steps = takewhile(lambda step: step is not planned, steps)
        shares += sum(step.flows.get(token, 0) for step in earlier_steps)
        if min(shares, shares + gained_shares) >= 0:  # else a later step provides them
            before.shares = {sender: shares}
    after = _apply_call(app, planned, before)
    evaluator = Evaluator(app.reader, app.contract.token.fe, specs, program.run)
    # Naming the tokens reads the ledger, which only this thread may do.
    values = [evaluator.list_values(moment, sender) for moment in (before, after)]
    return LazyChanges(partial(iter_changes, *values))


def _select_parts(inputs: Mapping[str, int], name: str) -> dict[str, int]:
    prefix = f"{name}."
    return {key.removeprefix(prefix): n for key, n in inputs.items() if key.startswith(prefix)}


def _apply_call(app: AppReader, planned: Planned, before: Moment) -> Moment:
    main_utxo, *coins = _iter_outputs(app, planned)
    main_utxo = main_utxo._replace(fields=main_utxo.fields[: len(before.main_utxo.fields)])
    maps = [
        Snapshot(
            cast(Stored, stored), {w.key: w.new for w in planned.outcome.writes if w.shape == shape}
        )
        for shape, stored in zip(app.description.maps, before.maps or (), strict=True)
    ]
    gained_shares = planned.flows.get(app.contract.token, 0)
    return replace(
        before,
        main_utxo=main_utxo,
        coins=coins,
        maps=maps,
        context=None if planned.called or planned.app.waiting else before.context,
        shares={owner: units + gained_shares for owner, units in before.shares.items()},
    )


def _iter_outputs(app: AppReader, planned: Planned) -> Iterator[Coin]:
    for view in app.make_decoder(planned.app).after(planned.outcome):
        yield to_plain_coin(planned.app, cast(CoinHandle, view.handle).seen)
