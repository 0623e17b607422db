"""The checks that join the stages of a spell (docs/internals/protocol.md, section 7a).

With these checks, the stages are a chain of ordinary transactions, from the users' inputs to the
users' outputs. `charms.rules.correct` then applies all other rules to each of them. As in
`charms.call_rules`, errors have the names of existing rules, which a configuration lists.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from grail.protocol.charms.app import TOKEN, App, canonical
from grail.protocol.charms.case import SpellCase
from grail.protocol.charms.guarded_coins import Prevout
from grail.protocol.charms.public_inputs import invalid
from grail.protocol.charms.rule import refuse
from grail.protocol.charms.stage_format import StageLayout, StageList, list_real_apps, read_stages
from grail.protocol.charms.stages import TxStage, find_user_coins, iter_stages, sum_tokens


def check_chain(whole: SpellCase) -> list[tuple[StageLayout, TxStage]]:
    """Check all that needs no bundle, and return the stages. Raises `SpellIncorrect`."""
    stage_list = read_stages(whole.tx, whole.spell)
    input_indexes, output_indexes = find_user_coins(
        stage_list, len(whole.prevouts), len(whole.outputs)
    )
    user_inputs = [whole.prevouts[index] for index in input_indexes]
    user_outputs = [whole.outputs[index] for index in output_indexes]
    stages = iter_stages(whole.tx, whole.spell, whole.prevouts, whole.record, whole.network)
    pairs = list(zip(stage_list.layouts, stages, strict=True))
    _check_listed_apps(whole, stage_list)
    _check_unguarded(whole, (*user_inputs, *user_outputs))
    for layout, stage in pairs:
        _check_no_credit(layout, stage)
    for layout in stage_list.layouts:
        _check_purse_unpaid(layout)
    _check_remainder(pairs[-1][1].outputs[-1], user_inputs, user_outputs)
    return pairs


def _check_listed_apps(whole: SpellCase, stage_list: StageList) -> None:
    """So D0 covers each contract of each stage, and hosts and anchors find them in the spell."""
    coins = (*whole.prevouts, *whole.outputs)
    present = {app for coin in coins for app in coin.charms}
    present.update(app for port in stage_list.passed_ports for app in port.charms)
    listed = set(list_real_apps(whole.spell))
    if missing := present - listed:
        refuse("AppMissing", "an app on a coin is not listed", got=min(missing), expected="listed")
    if extra := listed - present:
        refuse(
            "AppExtra", "an app without a charm is listed", got=min(extra), expected="not listed"
        )


def _check_unguarded(whole: SpellCase, user_coins: Iterable[Prevout]) -> None:
    """No rule would see a guarded coin that is in no stage (threat G28)."""
    scripts = {coin.script for coin in user_coins}
    for contract in whole.contracts:
        if not scripts.isdisjoint(whole.record.guarded(contract, whole.network)):
            refuse(
                "ProofMissing",
                f"a guarded coin of {contract} is in no stage",
                got="no stage",
                expected="one stage",
            )


def _check_no_credit(layout: StageLayout, stage: TxStage) -> None:
    """A stage gives out no more than it takes in and mints, like any transaction (threat G27)."""
    debts = sum_tokens(stage.outputs)
    debts.subtract(sum_tokens(stage.prevouts))
    debts.subtract({action.contract.token: action.minted for action in layout.actions})
    sats = sum(coin.sats for coin in stage.outputs) - sum(coin.sats for coin in stage.prevouts)
    for asset, debt in (("sats", sats), *debts.items()):
        if debt:
            refuse(
                "NotKept",
                f"stage {stage.index + 1} spends on credit",
                got=f"a debt of {debt} {asset}",
                expected="no debt after any stage",
            )


def _check_purse_unpaid(layout: StageLayout) -> None:
    """Later stages spend the purse, so a payment to it would reach nobody (threat G28)."""
    for vout in (vout for action in layout.actions for vout in action.x.pays):
        if vout >= len(layout.outs):
            refuse(
                "PayInvalid",
                f"output {vout} of a stage is no output of the transaction",
                got="the purse, or a later output",
                expected="an output that the stage lists",
            )


def _check_remainder(
    purse: Prevout, user_inputs: Sequence[Prevout], user_outputs: Sequence[Prevout]
) -> None:
    """The users' outputs hold the last purse's tokens, and the states of the users' inputs."""
    is_kept = sum_tokens([purse]) == sum_tokens(user_outputs)
    if not is_kept or _count_states(user_inputs) != _count_states(user_outputs):
        refuse(
            "NotKept",
            "the outputs outside the stages do not hold what the stages leave",
            got="other charms",
            expected="the charms of the last purse, and the users' states",
        )


def _count_states(coins: Iterable[Prevout]) -> Counter[tuple[App, bytes]]:
    charms = (pair for coin in coins for pair in coin.charms.items())
    return Counter((app, canonical(data)) for app, data in charms if app.tag != TOKEN)


def check_stage(layout: StageLayout, case: SpellCase) -> None:
    """Check a stage that has passed the rules of a transaction. Raises `SpellIncorrect`."""
    signed = sorted(place.index for classes in case.classes.values() for place in classes.signed)
    if signed != [*range(1, 1 + len(layout.ins))]:
        invalid("stages: a stage lists a coin that it does not guard", expected="guarded coins")
    for classes, _ in case.actions:
        bundle = case.bundle(classes.contract)
        # A mint of a backed token needs deep inputs, and a stage does not show the users' inputs.
        if classes.contract == case.zkbtc or (bundle is not None and bundle.backed):
            invalid("stages: a backed token acts in a stage", got=classes.contract, expected="none")
