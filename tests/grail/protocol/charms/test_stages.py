"""Spells in stages, against a builder whose proofs all pass, or hold for one statement each."""

from collections import Counter
from dataclasses import replace
from random import Random

import pytest
from generators import spellbook as book
from generators.spellbook import OTHER_POOL, POOL, TOKEN, ZKBTC, coin, guard, outpoint, person
from generators.staged_spells import (
    ADD,
    BOB,
    CASH,
    GOLD,
    SHARE,
    SWAP,
    StagedDraft,
    draw_random,
    reserves,
    spoil_randomly,
    too_rich,
    two_payments,
    zap,
)
from guards import guards, without
from harness.scale import scale_cases, scale_count
from harness.seeds import read_seed
from model_sample import Sample, ideal, proof_of
from reference_models import slow_rules, slow_stages
from reference_models.slow_reading import No

from grail.bitcoin import script
from grail.codec import decode, encode
from grail.errors import SpellIncorrect
from grail.protocol.charms import rules, spell, stages
from grail.protocol.charms.app import Contract, identity_of, script_fe
from grail.protocol.charms.history import Coin, Validator
from grail.protocol.charms.public_inputs import Inputs
from grail.protocol.charms.roster_record import Record, roster_state
from grail.protocol.charms.stage_format import PassedPort, StageAction, StageLayout
from grail.protocol.requests.apps import checked_with
from grail.types import TxOut


def verdict(draft, tx=None, **options):
    """The name of the broken rule, or "correct"."""
    try:
        draft.check(tx, **options)
    except SpellIncorrect as refusal:
        return refusal.rule
    return "correct"


def list_stages(draft):
    tx = draft.tx()
    return [*stages.iter_stages(tx, spell.parse(tx), draft.prevouts, draft.record, book.NETWORK)]


def prove(draft):
    acting = [entry for entry in draft.check().contracts if entry.action]
    draft.proofs = [proof_of(entry.action.vk, entry.public_inputs) for entry in acting]
    return draft


def with_output(draft, at, output):
    outputs = [*draft.tx().outputs]
    outputs[at : at + 1] = [output] if output else []
    return replace(draft.tx(), outputs=tuple(outputs))


def test_the_quorum_signs_only_the_real_port_and_the_outputs_get_their_charms():
    draft = prove(zap())
    checked = draft.check(verify=ideal)
    rules.outputs_allowed(checked)
    assert checked.guarded == (outpoint("port"),)
    assert checked.charms == (reserves(1_150, 1_910), {CASH: 90, SHARE: 7}, {}, {}, {})
    assert [stage.contract(POOL).action.name for stage in checked.stages] == ["swap", "add"]


def test_a_later_stage_spends_a_passed_port_by_the_outpoint_that_its_maker_gives():
    draft = zap()
    first, second = list_stages(draft)
    assert {first.txid, second.txid} == {draft.tx().txid}
    assert second.tx.inputs[1].outpoint == first.outpoints[0]
    assert second.outpoints[0] == draft.tx().outpoint(0)
    assert (first.real_inputs, second.real_inputs) == ((None, 0, None), (None, None, None))
    assert first.outputs[-1] == second.prevouts[0] == coin(5_000, b"", {GOLD: 50, CASH: 180})
    assert (first.actions, second.actions) == ({POOL: SWAP}, {POOL: ADD})


def test_a_transaction_without_stages_is_its_own_only_stage():
    draft = book.swap()
    tx, prevouts = draft.tx(), [prevout for _, prevout in draft.inputs]
    [stage] = stages.iter_stages(tx, draft.spell, prevouts, draft.record, book.NETWORK)
    assert (stage.is_whole, stage.tx, stage.spell) == (True, tx, draft.spell)
    assert stage.outpoints == (tx.outpoint(0), tx.outpoint(1))
    checked = draft.check()
    assert checked.stages == (checked,)


# ---- credit


def borrow_shares():
    """Bob burns 7 shares that only the second stage mints."""
    draft = zap().edit_action(0, number=ADD, minted=-7)
    draft.outs[1] = 1_000, BOB, {CASH: 90}
    return draft


def borrow_gold():
    return zap().edit(0, outs=(PassedPort(1_000, reserves(1_151, 1_820)),))


def borrow_sats():
    return zap().edit(0, outs=(PassedPort(6_001, reserves(1_100, 1_820)),))


@pytest.mark.parametrize("borrow", [borrow_shares, borrow_gold, borrow_sats])
def test_G27_no_stage_spends_what_only_a_later_one_gives(borrow):
    with pytest.raises(SpellIncorrect) as caught:
        borrow().check()
    assert caught.value.rule == "NotKept"
    assert caught.value.got.startswith(("a debt of 1 ", "a debt of 7 "))


def test_G27_a_stage_may_spend_all_that_the_users_have():
    assert verdict(zap().edit(0, outs=(PassedPort(6_000, reserves(1_150, 1_820)),))) == "correct"


@pytest.mark.parametrize("charms", [{CASH: 91, SHARE: 7}, {CASH: 89, SHARE: 7}, {CASH: 90}])
def test_G27_the_users_get_exactly_what_the_last_stage_leaves(charms):
    draft = zap()
    draft.outs[1] = 1_000, BOB, charms
    assert verdict(draft) == "NotKept"


def test_G27_a_stage_mints_only_by_an_action_that_may():
    assert verdict(zap().edit_action(1, number=SWAP)) == "NotKept"


@pytest.mark.parametrize(
    ("after", "expected"), [(b"note", "correct"), (b"another", "NotKept"), (None, "NotKept")]
)
def test_G27_a_state_on_a_users_coin_is_kept(after, expected):
    draft = zap()
    draft.inputs.append((outpoint("note"), coin(1_000, BOB, {POOL.nft: [1, b"note"]})))
    draft.outs.append((1_000, BOB, {} if after is None else {POOL.nft: [1, after]}))
    assert verdict(draft) == expected


# ---- each coin in one stage

SECOND_PORT = PassedPort(1_000, reserves(1_150, 1_910))
MISPLACED_COINS = {
    "the real port is spent twice": lambda: zap().edit(1, ins=(0, -1)),
    "the passed port is spent twice": lambda: zap().edit(1, ins=(-1, -1)),
    "the passed port is never spent": lambda: zap().edit(1, ins=()),
    "a port is spent that nobody makes": lambda: zap().edit(1, ins=(-1, -2)),
    "an input does not exist": lambda: zap().edit(1, ins=(-1, 2)),
    "a port is spent before it is made": lambda: replace(zap(), layouts=zap().layouts[::-1]),
    "a stage spends its own port": lambda: zap().edit(1, ins=(-1, -2), outs=(SECOND_PORT, 0)),
    "a stage lists a user's coin": lambda: zap().edit(0, ins=(0, 1)),
    "a payment counts in two stages": lambda: two_payments().edit(1, outs=(0, 2)),
    "a stage makes the spell's output": lambda: zap().edit(1, outs=(0, 2)),
}


@pytest.mark.parametrize("forge", MISPLACED_COINS.values(), ids=MISPLACED_COINS)
def test_G28_each_coin_is_made_once_and_spent_once(forge):
    draft = forge()
    draft.inputs[1] = outpoint("bob's"), coin(50_000, BOB, {GOLD: 150})
    assert verdict(draft) == "SpellInvalid"


@pytest.mark.parametrize(
    "held",
    [
        coin(500_000, guard(ZKBTC)),
        coin(1_000, guard(ZKBTC), {ZKBTC.nft: roster_state(book.ROSTERS[0])}),
        coin(1_000, guard(OTHER_POOL), reserves(5, 5, OTHER_POOL)),
        coin(9_000, guard(POOL)),
    ],
    ids=["the vault", "the roster", "another pool", "the app's sats"],
)
def test_G28_no_guarded_coin_is_a_users_input(held):
    draft = zap()
    draft.inputs.append((outpoint("loot"), held))
    draft.outs.append((held.sats, BOB, held.charms))
    assert verdict(draft) == "ProofMissing"


def test_G28_no_state_gets_to_a_guarded_address_outside_the_stages():
    draft = zap()
    draft.inputs.append((outpoint("note"), coin(1_000, BOB, {POOL.nft: [1, b"note"]})))
    draft.outs.append((1_000, guard(POOL), {POOL.nft: [1, b"note"]}))
    assert verdict(draft) == "ProofMissing"


@pytest.mark.parametrize(
    ("pays", "signers", "expected"),
    [
        ((1,), (2,), "correct"),
        ((2,), (2,), "PayInvalid"),  # the purse
        ((0,), (2,), "PayInvalid"),  # the passed port
        ((1,), (0,), "SignerSighash"),  # the purse
        ((1,), (1,), "SignerInvalid"),  # the port
        ((1,), (3,), "SignerInvalid"),
    ],
)
def test_G28_only_real_outputs_are_paid_and_only_users_sign(pays, signers, expected):
    assert verdict(two_payments().edit_action(0, x=Inputs((7,), (), pays, signers))) == expected


def test_G28_a_passed_port_is_no_signer():
    assert verdict(two_payments().edit_action(1, x=Inputs((7,), (), (1,), (1,)))) == "SignerInvalid"


def test_each_stage_shows_the_users_script_as_its_signer():
    for stage in two_payments().check().stages:
        assert script_fe(BOB) in stage.contract(POOL).facts


# ---- proofs


def change_passed_state(draft):
    charms = reserves(1_100, 1_820) | {POOL.nft: book.pool_state(1)}
    return draft.edit(0, outs=(PassedPort(1_000, charms),))


def change_passed_reserve(draft):
    return draft.edit(0, outs=(PassedPort(1_000, reserves(1_100, 1_820) | {CASH: 1_819}),))


def mint_one_more(draft):
    draft.outs[1] = 1_000, BOB, {CASH: 90, SHARE: 8}
    return draft.edit_action(1, minted=8)


def redirect_the_rest(draft):
    draft.outs[1] = 1_000, person("mallory"), draft.outs[1][2]
    return draft


def swap_the_proofs(draft):
    return replace(draft, proofs=draft.proofs[::-1])


@pytest.mark.parametrize(
    "forge",
    [change_passed_state, change_passed_reserve, mint_one_more, redirect_the_rest, swap_the_proofs],
)
def test_G29_proofs_cover_the_stages_and_the_users_outputs(forge):
    draft = forge(prove(zap()))
    assert (verdict(draft), verdict(draft, verify=ideal)) == ("correct", "ProofInvalid")


def test_G29_equal_stages_need_different_proofs():
    draft = ticks(4)
    digests = [stage.contract(POOL).digest for stage in draft.check().stages]
    assert len(set(digests)) == 4


def test_G29_the_marker_commits_to_the_stages():
    other = change_passed_state(zap()).tx()
    assert verdict(zap(), with_output(zap(), 3, other.outputs[3])) == "SpellInvalid"


def test_G29_no_stage_deploys():
    """Input 0 of the transaction gives an identity, and that of a stage gives none."""
    new_token = Contract(identity_of(outpoint("port")), TOKEN.vk)
    draft = zap()
    draft.layouts.append(StageLayout((), (), (StageAction(new_token, 0, 5),)))
    draft.outs.append((1_000, BOB, {new_token.token: 5}))
    assert verdict(draft) == "NotFresh"


def test_G29_the_spell_lists_exactly_the_apps_of_its_coins():
    listed = zap().list_apps()
    assert verdict(replace(zap(), apps=tuple(sorted((*listed, OTHER_POOL.token))))) == "AppExtra"
    draft = replace(zap(), apps=listed)
    draft.inputs.append((outpoint("more"), coin(1_000, BOB, {OTHER_POOL.token: 1})))
    assert verdict(draft) == "AppMissing"


def test_a_stage_that_reads_the_height_needs_the_sequence_on_all_real_inputs():
    draft = replace(zap().edit_action(0, number=3), locktime=150)
    assert verdict(draft) == "correct"
    draft.inputs.append((outpoint("more"), coin(1_000, BOB)))
    assert verdict(replace(draft, sequences={2: 0xFFFFFFFF})) == "HeightStale"


# ---- what no stage may do


def test_G30_no_stage_settles_an_escrow():
    row = replace(book.batch().x[POOL].rows[0], input=2)
    draft = replace(zap().edit_action(1, number=3, minted=0, x=Inputs(rows=(row,))), locktime=150)
    draft.inputs.append((outpoint("order"), coin(5_000, book.escrow(POOL, row))))
    draft.outs[1] = 1_000, BOB, {CASH: 90}
    draft.outs.append((3_000, BOB, {}))
    assert verdict(draft.edit(1, ins=(-1, 2), outs=(0, 2))) == "SpellInvalid"


def test_G30_no_stage_has_an_action_of_a_backed_token():
    """This mint is backed, but by sats whose depth no check for signing would see."""
    draft = zap()
    draft.inputs.append((outpoint("vault"), coin(500_000, guard(ZKBTC))))
    draft.outs[1] = 1_000, BOB, {CASH: 1_090, SHARE: 7}
    draft.outs.append((501_000, guard(ZKBTC), {}))
    draft.layouts.append(StageLayout((2,), (2,), (StageAction(ZKBTC, 1, 1_000),)))
    assert verdict(draft) == "SpellInvalid"


def test_nothing_is_passed_before_the_network_is_deployed():
    assert verdict(replace(zap(), record=Record(ZKBTC))) == "SpellInvalid"


# ---- the two outputs


@pytest.mark.parametrize("sats", [0, 1])
def test_G31_a_copy_of_the_stages_output_is_not_signed(sats):
    draft = zap()
    draft.change = [TxOut(sats, draft.tx().outputs[3].script)]
    with pytest.raises(SpellIncorrect) as caught:
        rules.outputs_allowed(draft.check())
    assert caught.value.rule == "OutputForbidden"


@pytest.mark.parametrize(("excess", "expected"), [(0, "correct"), (1, "SpellInvalid")])
def test_G31_the_two_outputs_share_one_limit(excess, expected):
    def pad(size):
        draft, note = zap(), {POOL.nft: [1, bytes(size)]}
        draft.inputs.append((outpoint("note"), coin(1_000, BOB, note)))
        draft.outs.append((1_000, BOB, note))
        return draft

    size = sum(len(output.script) for output in pad(60_000).tx().outputs[3:5])
    assert verdict(pad(60_000 + 65_536 - size + excess)) == expected


def split_script(draft):
    return [step.data for step in script.read(draft.tx().outputs[3].script[1:])]


BAD_OUTPUTS = {
    "sats": lambda word, body, proofs: TxOut(1, script.op_return(word, body, proofs)),
    "another word": lambda _, body, proofs: TxOut(0, script.op_return(b"stage", body, proofs)),
    "no proofs": lambda word, body, _: TxOut(0, script.op_return(word, body)),
    "a short proof": lambda word, body, proofs: TxOut(0, script.op_return(word, body, proofs[1:])),
    "a proof more": lambda word, body, proofs: TxOut(0, script.op_return(word, body, proofs * 2)),
    "a cut push": lambda *pieces: TxOut(0, script.op_return(*pieces)[:-1]),
    "a long push": lambda word, *rest: TxOut(
        0, b"\x6a\x4c\x06" + word + script.op_return(*rest)[1:]
    ),
    "no OP_RETURN": lambda *pieces: TxOut(0, b"\x51" + script.op_return(*pieces)[1:]),
    "missing": lambda *_: None,
}


@pytest.mark.parametrize("write", BAD_OUTPUTS.values(), ids=BAD_OUTPUTS)
def test_the_stages_output_has_one_form(write):
    draft = replace(zap(), change=[])
    assert verdict(draft, with_output(draft, 3, write(*split_script(draft)))) == "SpellInvalid"


def test_the_spell_has_only_the_markers_entry():
    tx = zap().tx()
    outer = spell.parse(tx)
    [entry] = outer.proofs
    pool_entry = replace(entry, contract=outer.contracts.index(POOL), action=SWAP)
    for forged in (
        replace(outer, proofs=(replace(entry, action=1),)),
        replace(outer, proofs=tuple(sorted((entry, pool_entry), key=lambda each: each.contract))),
        replace(outer, x={POOL: Inputs((1,))}),
    ):
        assert verdict(zap(), with_output(zap(), 2, TxOut(0, forged.op_return()))) == "SpellInvalid"


@pytest.mark.parametrize(
    "spoil",
    [
        lambda body: body[:1],
        lambda body: [*body, [[], [], []]],
        lambda body: [body[0], [*body[1][:2], body[1][2] * 2]],
        lambda body: [[[False], *body[0][1:]], body[1]],
        lambda body: [[[0], [[1_000, {}]], body[0][2]], body[1]],
    ],
    ids=["one stage", "no action", "two actions of an app", "a bool", "a port without a state"],
)
def test_the_body_has_one_grammar(spoil):
    body = spoil(decode(zap().encode(), free_keys=True))
    proofs = [bytes(128)] * sum(len(actions) for *_, actions in body)
    assert verdict(replace(zap(), body=encode(body), proofs=proofs)) == "SpellInvalid"


# ---- hosts, work and earlier releases


def test_G32_a_host_needs_the_bundle_of_each_contract_that_acts_in_a_stage():
    """The contract has neither a state nor a guarded coin, and the spell is incorrect."""
    secret = book.stranger(1)
    layouts = [StageLayout((), (), (StageAction(secret, 0, minted),)) for minted in (1, 0)]
    paid = [(outpoint("fee"), coin(9_000, BOB))]
    draft = StagedDraft(paid, [(1_000, BOB, {secret.token: 1})], layouts)
    assert verdict(draft) == "BundleMismatch"
    assert checked_with(draft.tx(), [TxOut(9_000, BOB)], book.FIRST, book.NETWORK) == {secret.vk}
    assert spell.vks([draft.tx()]) == {secret.vk}


def ticks(count, user_scripts=(BOB,)):
    """So many stages, which leave the pool as it is."""
    port = PassedPort(1_000, reserves(1_000, 2_000))
    layouts = [StageLayout((-i,), (port,), (StageAction(POOL, SWAP),)) for i in range(count)]
    inputs = [(outpoint("port"), coin(1_000, guard(POOL), port.charms))]
    inputs += [(outpoint("coins", i), coin(1_000, each)) for i, each in enumerate(user_scripts)]
    return StagedDraft(inputs, [(1_000, guard(POOL), port.charms)], layouts).edit(-1, outs=(0,))


def test_G33_a_stage_has_one_input_for_each_script_of_the_users():
    scripts = [person(str(i % 16)) for i in range(1_550)]
    checked = ticks(32, scripts).check()
    assert {len(stage.tx.inputs) for stage in checked.stages} == {2 + 16}


def test_G33_too_many_scripts_or_actions_are_rejected_without_a_bundle():
    for draft in ticks(2, [person(str(i)) for i in range(17)]), ticks(33):
        assert verdict(replace(draft, bundles={})) == "SpellInvalid"


def judge(draft):
    coins = [Coin(each.sats, each.script, each.charms, 1) for each in draft.prevouts]
    validator = Validator(book.NETWORK, verify=book.yes)
    return validator.judge(draft.tx(), coins, draft.bundles, draft.record, 999)


def test_G34_rules_without_stages_find_the_charms_unknown(monkeypatch):
    assert judge(zap()).checked
    monkeypatch.setattr(rules, "is_staged", lambda _: False)
    assert judge(zap()).unknown
    assert slow_rules.verdict(to_sample(zap())) == "BundleMismatch"


def with_too_many_units():
    draft = zap()
    draft.inputs += [(outpoint("rich", i), coin(1_000, BOB, {GOLD: 2**64 - 1})) for i in range(2)]
    return draft


@pytest.mark.parametrize("forge", [too_rich, with_too_many_units])
def test_G33_stages_that_no_transaction_could_be_get_a_verdict(forge):
    """Anybody can publish them. Any other error would stop each wallet at their block."""
    judged = judge(forge())
    assert (judged.refusal.rule, judged.unknown) == ("SpellInvalid", False)


def test_G33_extreme_numbers_anywhere_in_the_stages_get_a_verdict():
    def iter_changes(value):
        if isinstance(value, int):
            yield from (0, -1, 21 * 10**14, 2**32 - 1, 2**64 - 1, 1 - 2**64, 2**64)
        elif isinstance(value, list | dict):
            for key in value if isinstance(value, dict) else range(len(value)):
                for changed in iter_changes(value[key]):
                    copy = value.copy()
                    copy[key] = changed
                    yield copy

    for draft in zap(), too_rich():
        for body in iter_changes(decode(draft.encode(), free_keys=True)):
            assert not judge(replace(draft, body=encode(body))).unknown


def test_a_missing_bundle_leaves_the_charms_unknown():
    assert judge(replace(zap(), bundles={})).unknown


def test_a_reader_gets_stages_even_if_it_does_not_know_the_users_charms():
    draft = zap()
    tx, prevouts = draft.tx(), [draft.prevouts[0], coin(5_000, BOB)]
    read = stages.iter_stages(tx, spell.parse(tx), prevouts, draft.record, book.NETWORK)
    assert [each.outputs[0] for each in read] == [each.outputs[0] for each in list_stages(draft)]


# ---- against the slow model, and against separate transactions


def to_sample(draft):
    raws = {vk: bundle.serialize() for vk, bundle in draft.bundles.items()}
    raw = draft.tx().serialize_unsigned()
    return Sample(raw, tuple(draft.prevouts), raws, draft.record, book.NETWORK)


def draw_drafts(count, first_seed=0):
    for seed in range(first_seed, first_seed + count):
        chance = Random(seed)
        draft = draw_random(chance)
        yield spoil_randomly(draft, chance) if seed % 2 else draft


def list_facts(checked):
    return {bytes(c.contract): (c.facts, c.digest) for c in checked.contracts if c.action}


def run_both_models(draft):
    """Return the facts of each stage by the engine and by the slow model. A rejection is None."""
    try:
        expected = slow_stages.list_facts(to_sample(draft))
    except No:
        expected = None
    got = [*map(list_facts, draft.check().stages)] if verdict(draft) == "correct" else None
    return got, expected


def check_that_the_models_agree(count, first_seed=0):
    correct_count = 0
    for draft in draw_drafts(count, first_seed):
        got, expected = run_both_models(draft)
        assert got == expected
        correct_count += got is not None
    assert count / 8 < correct_count < count * 7 / 8


def test_the_slow_model_of_the_protocol_page_agrees():
    check_that_the_models_agree(24)


MANY_DRAFTS = 30_000
NEVER_DRAWN = ("_check_listed_apps", "a backed token")
"""A random draft lists exactly its apps, and no backed token acts in it."""
DRAWN_GUARDS = [
    name
    for _, name in guards()
    if "stage_rules:" in name and not any(part in name for part in NEVER_DRAWN)
]


@pytest.mark.nightly
def test_G5_the_slow_model_agrees_on_many_stages():
    check_that_the_models_agree(scale_count(MANY_DRAFTS, minimum=300), read_seed())


@pytest.mark.nightly
@pytest.mark.parametrize("name", scale_cases(DRAWN_GUARDS, minimum=2))
def test_G5_the_slow_model_finds_a_missing_rule_of_stages(name):
    with without(name):
        results = map(run_both_models, draw_drafts(MANY_DRAFTS, read_seed()))
        assert any(got != expected for got, expected in results)


class Chain:
    """Unspent coins, which change only by ordinary transactions that Bitcoin and the rules allow."""

    def __init__(self, coins):
        self.coins = dict(coins)

    def send(self, spent, outs, actions=(), locktime=0):
        inputs = [(each, self.coins.pop(each)) for each in spent]
        assert min(sats for sats, _, _ in outs) >= 0
        assert sum(sats for sats, _, _ in outs) <= sum(held.sats for _, held in inputs)
        numbers = {action.contract: action.number for action in actions}
        x = {action.contract: action.x for action in actions}
        checked = book.Draft(inputs, outs, numbers, x, locktime=locktime).check()
        made = [checked.tx.outpoint(vout) for vout in range(len(outs))]
        self.coins |= {at: coin(*out) for at, out in zip(made, outs, strict=True)}
        return made, checked

    def hold(self, outpoints):
        """The sats and the tokens on these coins."""
        held = Counter()
        for each in map(self.coins.get, outpoints):
            held.update(
                {app: n for app, n in each.charms.items() if app.tag == "t"}, sats=each.sats
            )
        return held


def to_purse(held):
    return held["sats"], person("purse"), {app: n for app, n in held.items() if n and app != "sats"}


def send_separately(draft):
    """Send the stages one by one. Returns the coins that are left, and each stage's verdict."""
    chain = Chain(draft.inputs)
    listed = {index for layout in draft.layouts for index in layout.ins}
    users = {at: held for i, (at, held) in enumerate(draft.inputs) if i not in listed}
    scripts = [*dict.fromkeys(held.script for held in users.values())]
    states = [{app: s} for c in users.values() for app, s in c.charms.items() if app.tag == "n"]
    empty_coins = [(0, each, {}) for _ in draft.layouts for each in scripts]
    first_outs = [to_purse(chain.hold(users)), *empty_coins, *((0, BOB, each) for each in states)]
    (purse, *spare), _ = chain.send(users, first_outs)
    ports, verdicts, made_outputs = [], [], set()
    for layout in draft.layouts:
        spent = [purse, *(draft.inputs[i][0] if i >= 0 else ports[-i - 1] for i in layout.ins)]
        spent += [spare.pop(0) for _ in scripts]
        outs = [
            draft.outs[out] if isinstance(out, int) else (out.sats, guard(out.contract), out.charms)
            for out in layout.outs
        ]
        held = chain.hold(spent)
        held.update({action.contract.token: action.minted for action in layout.actions})
        for sats, _, charms in outs:
            held.subtract({app: n for app, n in charms.items() if app.tag == "t"}, sats=sats)
        outs.append(to_purse(held))
        (*made, purse), checked = chain.send(spent, outs, layout.actions, draft.locktime)
        ports += [at for at, out in zip(made, layout.outs, strict=True) if type(out) is PassedPort]
        made_outputs.update(out for out in layout.outs if isinstance(out, int))
        verdicts.append(checked)
    chain.send([purse, *spare], [out for i, out in enumerate(draft.outs) if i not in made_outputs])
    return [*chain.coins.values()], verdicts


def test_G27_G28_what_the_rule_accepts_separate_transactions_do_too():
    verdicts = Counter()
    for draft in draw_drafts(160):
        verdicts[name := verdict(draft)] += 1
        fee = sum(each.sats for each in draft.prevouts) - sum(sats for sats, _, _ in draft.outs)
        if name != "correct" or fee < 0:  # no block takes the latter
            continue
        checked = draft.check()
        coins, separate = send_separately(draft)
        covered = stages.list_covered_outputs(checked.tx, checked.spell)
        assert sorted(map(describe_coin, coins)) == sorted(map(describe_coin, covered))
        for stage, tx in zip(checked.stages, separate, strict=True):
            assert [c.facts for c in stage.contracts] == [c.facts for c in tx.contracts]
        real_inputs = {at for at, _ in draft.inputs}
        signed = {at for tx in separate for at in tx.guarded}
        assert set(checked.guarded) == signed & real_inputs
    assert min(verdicts[name] for name in ("correct", "NotKept", "SpellInvalid")) > 10, verdicts


def describe_coin(held):
    return held.sats, held.script, sorted((app, encode(data)) for app, data in held.charms.items())
