"""The checks that an enclave makes only before it signs hold for each stage."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from generators import spellbook as book
from generators.spellbook import OTHER_POOL, POOL, POOL_BUNDLE, coin, guard, label, outpoint, person
from generators.staged_spells import (
    BOB,
    GOLD,
    SWAP,
    StagedDraft,
    reserves,
    two_payments,
    zap,
)

from grail.errors import Refused, SpellIncorrect
from grail.protocol.charms import proof_rules, spell
from grail.protocol.charms.app import Contract
from grail.protocol.charms.fact_list import pool_facts, width
from grail.protocol.charms.rules import CheckedTx
from grail.protocol.charms.stage_format import PassedPort, StageAction, StageLayout
from grail_enclave.rules import final_rules, signing_rules


def answer(draft, *, tip=150, single_party=True):
    """The rule of steps 8 to 13 and 15 by which an enclave refuses, or "". Proofs all pass."""
    tx = draft.tx()
    history = SimpleNamespace(unconfirmed=lambda _: set())
    shown = SimpleNamespace(tx=tx, prevouts=draft.prevouts, bundles=draft.bundles, history=history)
    policy = SimpleNamespace(network=book.NETWORK, single_party=single_party, places=lambda _: 16)
    trusted = SimpleNamespace(
        record=draft.record, configuration=policy, tip=SimpleNamespace(height=tip)
    )
    results = {spell.Spell: spell.parse(tx)}
    case = SimpleNamespace(got=lambda kind: results.get(kind, shown), trusted=trusted)
    listed = spell.vks([tx])
    shown.bundles = {vk: bundle for vk, bundle in draft.bundles.items() if vk in listed}
    rules = [rule for rule in signing_rules.SPELL_RULES if rule is not proof_rules.proof_invalid]
    try:
        results[CheckedTx] = signing_rules.spell_correct(rules).check(case)
        final_rules.output_forbidden.check(case)
        final_rules.height_stale.check(case)
    except (Refused, SpellIncorrect) as refusal:
        return refusal.rule
    return ""


def test_an_honest_zap_is_signed():
    assert answer(zap()) == ""


@pytest.mark.parametrize("script", [BOB, person("carol")], ids=["a known script", "a new one"])
def test_G30_each_users_input_has_its_witness(script):
    draft = zap()
    draft.inputs.append((outpoint("more"), coin(9_000, script)))
    assert (answer(draft), answer(replace(draft, unsigned=(2,)))) == ("", "UnknownGuard")


def test_G30_no_builder_adds_to_a_payment_of_a_later_stage():
    described = replace(POOL_BUNDLE, about=label("a description"))
    app = Contract(POOL.identity, described.vk)
    [action] = two_payments().layouts[0].actions
    actions = (replace(action, contract=app),)

    def pay(sats):
        draft = two_payments()
        draft.bundles = book.BUNDLES | {described.vk: described}
        draft.inputs[0] = outpoint("port"), coin(1_000, guard(app), reserves(1_000, 2_000, app))
        draft.outs[0] = 1_000, guard(app), reserves(980, 2_000, app)
        draft.outs[3] = sats, person("carol"), {GOLD: 10}
        draft.edit(0, outs=(PassedPort(1_000, reserves(990, 2_000, app)), 2), actions=actions)
        return draft.edit(1, actions=actions)

    assert (answer(pay(1_000)), answer(pay(1_001))) == ("", "PayInvalid")


@pytest.mark.parametrize(("sats", "expected"), [(330, ""), (329, "OutputForbidden")])
def test_G30_a_passed_port_is_no_dust(sats, expected):
    assert answer(zap().edit(0, outs=(PassedPort(sats, reserves(1_100, 1_820)),))) == expected


def test_G30_the_height_that_a_stage_reads_is_recent():
    draft = zap().edit_action(0, number=3)
    assert [answer(replace(draft, locktime=at)) for at in (149, 148)] == ["", "HeightStale"]


def test_G30_the_keys_of_a_stages_apps_are_checked():
    assert answer(zap(), single_party=False) == "SingleParty"


def test_G20_G30_the_reads_of_a_later_stage_fit_some_order():
    """Each of two apps reads one pool and calls the other, so each must come first."""
    swap = POOL_BUNDLE.actions[SWAP]
    read = [15, 0, POOL_BUNDLE.class_id, len(pool_facts(POOL_BUNDLE.main_kind))]
    call = [14, 1, POOL_BUNDLE.class_id, sum(width(fact, swap) for fact in swap.facts), SWAP]
    kinds = {0: [False, ["read", "id"], ["called", "id"]]}
    caller = book.bundle(kinds, {0: {**book.PORT_1_1, "changes": ["n"], "facts": [read, call]}})
    first, second = (Contract(label(name), caller.vk) for name in ("first", "second"))

    def cross(read_by_second):
        def name(*pools):
            return [0, *(pool.token.fe.to_bytes(32) for pool in pools)]

        held = {pool: reserves(5, 5, pool) for pool in (POOL, OTHER_POOL)}
        held[first] = {first.nft: name(POOL, OTHER_POOL)}
        held[second] = {second.nft: name(read_by_second, POOL)}
        outs = [(1_000, guard(app), charms) for app, charms in held.items()]
        inputs = [(outpoint("ports", i), coin(*out)) for i, out in enumerate(outs)]
        actions = tuple(StageAction(app, int(app.vk == POOL.vk)) for app in sorted(held))
        layouts = [
            StageLayout((0,), (PassedPort(1_000, held[POOL]),), (StageAction(POOL, SWAP),)),
            StageLayout((-1, 1, 2, 3), (0, 1, 2, 3), actions),
        ]
        return StagedDraft(inputs, outs, layouts, bundles=book.BUNDLES | {caller.vk: caller})

    assert (answer(cross(POOL)), answer(cross(OTHER_POOL))) == ("", "NoSerialOrder")
