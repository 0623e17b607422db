"""The facts about other apps, against a builder whose proofs all pass."""

import hashlib
from dataclasses import replace

import pytest
from generators import spellbook as book
from generators.spellbook import TOKEN, ZKBTC, Draft, coin, guard, label, outpoint, person
from hypothesis import given
from hypothesis import strategies as st

from grail.codec import encode
from grail.errors import SpellIncorrect
from grail.native import R
from grail.protocol.charms import call_rules
from grail.protocol.charms.app import Contract, identity_of, script_fe
from grail.protocol.charms.bundle import Bundle, vk_of
from grail.protocol.charms.case import SpellCase
from grail.protocol.charms.fact_list import Action, Fact, FieldRef, Name, NextRef, automatic, width
from grail.protocol.charms.spell import Inputs
from grail.protocol.charms.state import Kind
from grail.runtime.lru import Bounded
from grail_enclave.state.caches import RequestBundles

GOLD, HASH = TOKEN.token, (1, 2, 3, 4)
FIELDS = (("token", "id"), ("other", "id"))
HELD, NEXT = ["field", 0, 0, 0], ["next", 0, 0, 1]


def plain_data(actions, children=(), version=2):
    """A bundle whose pool names a token and an app. Action 0 deploys, and the others follow."""
    listed = {}
    for number, (facts, more) in enumerate([([[6]], {"ports_in": ()}), *actions]):
        shape = {"ports_in": ((0, 1),), "ports_out": ((0, 1),), "plain": False, "rows": 0}
        shape |= {"terms": 0, "pays": 0, "signers": 0, "args": 0, "changes": ("n", "t")} | more
        refs = ["t", FieldRef(0, 0, 0), *shape.pop("refs", ())]
        action = Action(number, f"a{number}", **shape, facts=(), vk=book.verifying_key("key0"))
        own = [fact.to_cbor() for fact in automatic(action, {0: Kind(False, FIELDS)}, refs)]
        listed[number] = action.to_cbor() | {"facts": sorted(own + facts, key=encode)}
    setup = {"ptau": label("ptau"), "contributions": [], "single_party": True}
    kinds = {0: [False, *map(list, FIELDS)]}
    found = {"v": version, "kinds": kinds, "actions": listed, "setup": setup, "readable": True}
    return found | ({"children": list(children)} if children else {})


def bundle(*given, **named):
    return Bundle.parse(encode(plain_data(*given, **named)))


OLD = bundle([([], {"args": 4, "signers": 1})], version=1)
START = sum(width(fact, OLD.actions[0]) for fact in OLD.actions[0].facts)
TWINS = bundle([([], {}), ([], {})], version=1)
TWIN = sum(width(fact, TWINS.actions[1]) for fact in TWINS.actions[1].facts)
ACTIONS = {
    "external": ([[19]], {"args": 4, "signers": 1}),
    "invokes": ([[17, 0, 2]], {"args": 1}),
    "invokes one token": ([[17, 0, 1]], {"args": 1}),
    "invokes twice": ([[17, 0, 2], [17, 1, 2]], {"args": 2}),
    "both": ([[19], [17, 4, 2]], {"args": 5}),
    "pays": ([[19], [8, 0, HELD]], {"args": 4, "pays": 1}),
    "creates": ([[18, 0, START, 0]], {}),
    "creates and keeps": ([[18, 0, START, 0]], {"refs": [NextRef(0, 0, 1)]}),
    "creates with another width": ([[18, 0, START + 1, 0]], {}),
    "creates for a caller": ([[19], [18, 0, START, 0]], {"args": 4}),
    "reads": ([[19], [15, 1, OLD.class_id, 6]], {"args": 4}),
    "internal": ([], {"args": 4}),
    "calls": ([[14, 1, TWINS.class_id, TWIN, 1]], {}),
    "reads with another width": ([[15, 1, OLD.class_id, 7]], {"args": 4}),
    "invokes and reads": ([[17, 0, 2], [15, 1, OLD.class_id, 6]], {"args": 1}),
    "has two signers": ([[19]], {"args": 4, "signers": 2}),
    "collects gold": ([[19], [16, HELD]], {"args": 4}),
    "settles": ([[19], [Name.ROWS.value, "t", HELD]], {"args": 4, "rows": 1, "terms": 1}),
}
NEW = bundle([*ACTIONS.values()], [OLD.vk])
A, B, C = (Contract(label(name), NEW.vk) for name in "abc")
RELEASED = Contract(label("released"), OLD.vk)
CHILD = Contract(identity_of(outpoint("pool 0")), OLD.vk)


def state(other=A):
    return [0, GOLD.fe.to_bytes(32), other.token.fe.to_bytes(32)]


def transaction(*steps):
    """Each step is a contract, its action, its x and its change of GOLD. Its pool is input i."""
    bundles = book.BUNDLES | {each.vk: each for each in (OLD, NEW, TWINS)}
    draft = Draft([], [], bundles=bundles)
    for at, (app, action, x, gold) in enumerate(steps):
        spent = coin(5_000, guard(app), {app.nft: state(), GOLD: 100})
        draft.inputs.append((outpoint(f"pool {at}"), spent))
        draft.outs.append((5_000, guard(app), {app.nft: state(), GOLD: 100 + gold}))
        draft.acts[app] = 1 + [*ACTIONS].index(action) if app.vk == NEW.vk else 1
        draft.x[app] = x
    draft.inputs.append((outpoint("bob"), coin(50_000, person("bob"), {GOLD: 1_000})))
    draft.outs.append((1_000, person("bob"), {GOLD: 1_000 - sum(step[3] for step in steps)}))
    return draft


def invoking(action="invokes", gold=30):
    return transaction((A, action, Inputs((1,)), -gold), (B, "external", called_by(0), gold))


def called_by(at):
    return Inputs(HASH, signers=(at,))


def naming(draft, other):
    """The first pool has this app in its field."""
    held = coin(5_000, guard(A), {A.nft: state(other), GOLD: 100})
    draft.inputs[0], draft.outs[0] = (outpoint("pool 0"), held), (5_000, guard(A), held.charms)
    return draft


def reading(action="reads", other=RELEASED):
    draft = naming(transaction((A, action, Inputs(HASH), 0), (other, "internal", None, 0)), other)
    del draft.acts[other], draft.x[other]
    return draft


def with_child(draft, child=CHILD, gold=40):
    """Bob pays a new app, and gets its shares."""
    sats, script, held = draft.outs[-1]
    draft.outs[-1] = sats, script, {GOLD: held[GOLD] - gold, child.token: 7}
    draft.outs.append((1_000, guard(child), {child.nft: state(), GOLD: gold}))
    draft.acts[child] = 0
    return draft


def creating(action="creates", child=CHILD):
    return with_child(transaction((A, action, Inputs(), 0)), child)


def elements(draft, number, app=A):
    checked = draft.check().contract(app)
    left = iter(checked.facts)
    found = {f: [next(left) for _ in range(width(f, checked.action))] for f in checked.action.facts}
    return next(values for fact, values in found.items() if fact.number == number)


def released(draft):
    _, _, sats, *pairs = elements(draft, 17)
    found = {"sats": sats, **dict(zip(pairs[::2], pairs[1::2], strict=True))}
    return {key: n - R if n > R // 2 else n for key, n in found.items() if n}


def refusal(draft):
    with pytest.raises(SpellIncorrect) as refused:
        draft.check()
    return refused.value.rule


# ---------------------------------------------------------------------- call, read, received


def test_G16_a_callee_cannot_act_by_another_action_with_the_same_facts():
    twin = Contract(label("twin"), TWINS.vk)
    draft = naming(transaction((A, "calls", Inputs(), 0), (twin, "", Inputs(), 0)), twin)
    draft.check()
    draft.acts[twin] = 2
    assert refusal(draft) == "PortCount"


def test_G18_an_app_that_is_read_has_the_declared_class_and_width():
    reading().check()
    assert refusal(reading(other=B)) == refusal(reading("reads with another width")) == "PortCount"


def test_G18_a_read_mints_nothing_of_the_app_that_is_read():
    draft = reading()
    draft.outs.append((1_000, person("bob"), {RELEASED.token: 9}))
    assert refusal(draft) == "ProofMissing"


def test_G19_an_action_that_collects_a_token_cannot_spend_the_smallest_payment_of_sats():
    draft = transaction((A, "collects gold", Inputs(HASH), 0))
    draft.inputs.append((outpoint("waits"), coin(1_000, guard(A))))
    assert refusal(draft) == "PortCount"


# ---------------------------------------------------------------------- invoke


def test_a_caller_gets_the_callees_id_its_hash_and_what_it_takes():
    draft, number = invoking(), 1 + (2 << 64) + (3 << 128) + (4 << 192)
    assert elements(draft, 17) == [B.token.fe, number, 0, GOLD.fe, R - 30, 0, 0]
    assert elements(draft, 19, B) == [number]


def test_G22_sats_and_minted_units_count_but_not_the_sats_that_carry_a_coin():
    draft = invoking()
    draft.outs[1] = (400, *draft.outs[1][1:])
    draft.outs.append((1_000, person("bob"), {B.token: 9}))
    assert released(draft) == {"sats": 4_000, GOLD.fe: -30, B.token.fe: 9}


def test_G22_a_released_token_for_which_the_fact_has_no_room_is_refused():
    draft = invoking("invokes one token")
    assert released(draft) == {GOLD.fe: -30}
    draft.outs.append((1_000, person("bob"), {B.token: 9}))
    assert refusal(draft) == "PortCount"


@pytest.mark.parametrize("end", [min, max])
def test_released_tokens_are_listed_by_rising_ids(end):
    callee = end(
        (Contract(label(f"callee {n}"), NEW.vk) for n in range(99)), key=lambda c: c.token.fe
    )
    draft = transaction((A, "invokes", Inputs((1,)), -30), (callee, "external", called_by(0), 30))
    draft.outs.append((1_000, person("bob"), {callee.token: 9}))
    assert elements(draft, 17)[3::2] == sorted([GOLD.fe, callee.token.fe])


def test_G22_what_the_callees_callee_takes_counts():
    steps = (B, "both", Inputs((*HASH, 2)), 5), (C, "external", called_by(1), 20)
    draft = transaction((A, "invokes", Inputs((1,)), -25), *steps)
    draft.outs[2] = (5_700, *draft.outs[2][1:])
    assert released(draft) == {"sats": -700, GOLD.fe: -25}


def test_G22_a_payment_that_the_callee_collects_is_not_charged_to_the_caller():
    draft = transaction((A, "invokes", Inputs((1,)), 0), (B, "collects gold", Inputs(HASH), 30))
    draft.inputs.append((outpoint("waits"), coin(1_000, guard(B), {GOLD: 20})))
    draft.outs[2] = (1_000, person("bob"), {GOLD: 990})
    assert released(draft) == {GOLD.fe: -10}


def test_G22_what_the_callee_pays_for_an_escrow_is_not_the_callers():
    row = book.deposit_row(3, 3)
    callee = B, "settles", Inputs(HASH, rows=(row,)), -10
    draft = transaction((A, "invokes", Inputs((1,)), 0), callee)
    draft.inputs.append((outpoint("order"), coin(1_000, book.escrow(B, row))))
    draft.outs[2] = (1_000, person("bob"), {GOLD: 1_004})
    draft.outs.append((1_000, row.owner_script, {GOLD: 6}))
    assert released(draft) == {GOLD.fe: 4}


def test_G22_a_missing_arg_and_a_payment_past_the_outputs_are_refusals():
    draft = invoking()
    draft.x[A] = Inputs()
    assert refusal(draft) == "PortCount"
    draft = transaction((A, "invokes", Inputs((1,)), 0), (B, "pays", Inputs(HASH, pays=(3,)), 0))
    assert refusal(draft) == "PayInvalid"


def test_G22_a_callees_coins_are_added_up_once_however_many_callers_are_above_it(monkeypatch):
    moved, asked = SpellCase._iter_moved_coins, []
    monkeypatch.setattr(
        SpellCase, "_iter_moved_coins", lambda *given: asked.append(given[1]) or moved(*given)
    )
    steps = (B, "both", Inputs((*HASH, 2)), 5), (C, "external", called_by(1), 20)
    transaction((A, "invokes", Inputs((1,)), -25), *steps).check()
    assert sorted(asked) == sorted([B, C])


def test_G22_what_the_callees_child_takes_and_mints_counts():
    draft = transaction(
        (A, "invokes", Inputs((1,)), 0), (B, "creates for a caller", Inputs(HASH), 0)
    )
    assert released(with_child(draft)) == {GOLD.fe: -40, CHILD.token.fe: 7}


def test_G22_another_step_of_the_transaction_does_not_count():
    steps = (B, "external", called_by(0), 30), (C, "internal", Inputs(HASH), -70)
    assert released(transaction((A, "invokes", Inputs((1,)), -30), *steps)) == {GOLD.fe: -30}


def test_G22_a_builder_cannot_charge_the_caller_for_what_he_adds_to_a_payment():
    draft = transaction((A, "invokes", Inputs((1,)), 0), (B, "pays", Inputs(HASH, pays=(3,)), -10))
    draft.inputs.append((outpoint("zkbtc"), coin(1_000, person("bob"), {ZKBTC.token: 50})))
    draft.outs[2] = (1_000, person("bob"), {GOLD: 1_004})
    draft.outs.append((1_000, person("bob"), {GOLD: 6, ZKBTC.token: 50}))
    assert released(draft) == {GOLD.fe: 4}


@pytest.mark.parametrize("at", [0, 2, 3, 2**64 - 1])
def test_G22_the_callee_is_the_pool_of_another_app(at):
    draft = invoking()
    draft.x |= {A: Inputs((at,)), B: called_by(2)}
    assert refusal(draft) == "PortCount"


@pytest.mark.parametrize(("app", "x"), [(B, Inputs(HASH)), (RELEASED, called_by(0))])
def test_G22_an_action_that_is_not_external_cannot_be_invoked_although_it_has_four_args(app, x):
    draft = transaction((A, "invokes", Inputs((1,)), 0), (app, "internal", x, 0))
    assert refusal(draft) == "PortCount"


def test_G22_a_callee_answers_one_call():
    callee = B, "external", called_by(0), 30
    twice = transaction((A, "invokes twice", Inputs((1, 1)), 0), callee)
    by_two = transaction((A, "invokes", Inputs((1,)), 0), callee, (C, "invokes", Inputs((1,)), 0))
    assert refusal(twice) == refusal(by_two) == "OutputClaimedTwice"


@pytest.mark.parametrize("length", [1, 2, 3])
def test_G22_calls_form_no_cycle(length):
    apps = enumerate((A, B, C)[:length])
    steps = ((app, "both", Inputs((*HASH, (at + 1) % length)), 0) for at, app in apps)
    assert refusal(transaction(*steps)) == "PortCount"


def test_G17_a_callee_sees_no_sender_but_its_caller():
    steps = (B, "both", Inputs((*HASH, 2)), 0), (C, "external", called_by(0), 0)
    assert refusal(transaction((A, "invokes", Inputs((1,)), 0), *steps)) == "SignerInvalid"
    draft = invoking()
    draft.x[B] = called_by(2)  # the user
    assert refusal(draft) == "SignerInvalid"
    callee = B, "has two signers", Inputs(HASH, signers=(0, 2)), 0
    assert refusal(transaction((A, "invokes", Inputs((1,)), 0), callee)) == "SignerInvalid"


def test_G17_an_app_is_not_the_sender_of_an_action_that_it_does_not_invoke():
    steps = (B, "external", called_by(0), 0), (C, "external", called_by(0), 0)
    assert refusal(transaction((A, "invokes", Inputs((1,)), 0), *steps)) == "SignerInvalid"


# ---------------------------------------------------------------------- created


def test_a_factory_gets_the_childs_id_its_address_and_its_facts():
    facts = creating().check().contract(CHILD).facts
    assert elements(creating(), 18) == [CHILD.token.fe, script_fe(guard(CHILD)), *facts]


def test_G23_a_child_with_the_same_class_and_other_keys_is_refused():
    actions = {n: replace(a, vk=book.verifying_key("key1")) for n, a in OLD.actions.items()}
    forged = replace(OLD, actions=actions)
    assert forged.class_id == OLD.class_id
    draft = creating(child=replace(CHILD, vk=forged.vk))
    draft.bundles |= {forged.vk: forged}
    assert refusal(draft) == "PortCount"


def test_G23_an_app_that_exists_already_is_no_child():
    steps = (A, "creates", Inputs(), 0), (RELEASED, "", called_by(2), 0)
    assert refusal(transaction(*steps)) == "PortCount"


def test_G23_a_factory_that_makes_no_child_or_expects_other_facts_is_refused():
    assert refusal(transaction((A, "creates", Inputs(), 0))) == "PortCount"
    assert refusal(creating("creates with another width")) == "PortCount"


def test_G23_two_factories_cannot_claim_one_child():
    draft = with_child(transaction((A, "creates", Inputs(), 0), (B, "creates", Inputs(), 0)))
    assert refusal(draft) == "OutputClaimedTwice"


@pytest.mark.parametrize("action", ["creates", "creates and keeps"])
def test_G23_a_pool_holds_a_new_token_only_by_the_field_that_will_name_it(action):
    draft = creating(action)
    del draft.outs[1][2][CHILD.token]
    draft.outs[0] = (5_000, guard(A), {A.nft: state(CHILD), GOLD: 100, CHILD.token: 7})
    if action == "creates":
        assert refusal(draft) == "GuardUndeclaredCharm"
        return
    checked = draft.check().contract(A)
    at = checked.action.facts.index(Fact(3, (1, 0, 0, NextRef(0, 0, 1))))
    assert (
        checked.facts[sum(width(fact, checked.action) for fact in checked.action.facts[:at])] == 7
    )


# ---------------------------------------------------------------------- the order of reads


@pytest.mark.parametrize(
    ("callers", "invoked", "read", "is_refused"),
    [
        ("a:", "", "ax", False),
        ("a: b:a", "b", "bx", False),  # x does not act
        ("a: b:a", "b", "ba", True),  # its caller
        ("a: b:a c:b", "", "ca", True),
        ("a: b:a x:b", "", "ax", False),  # a's circuit runs b again
        ("a: b:a x:b", "b", "ax", True),
        ("a: b:a x:b", "x", "ax", True),
        ("a: b:a x:a", "b", "bx", True),
        ("a: b:a x:a", "x", "bx", True),
        ("a: b:a c:b x:b", "b", "cx", False),  # b's circuit sees both
        ("a: b:a c: x:c", "bx", "bx", False),  # two steps: the first comes first
    ],
)
def test_G20_no_read_depends_on_an_order_that_an_invoke_hides(callers, invoked, read, is_refused):
    tree = {app: caller or None for app, _, caller in (e.partition(":") for e in callers.split())}
    assert bool(call_rules.reads_in_no_order(tree, [tuple(read)], invoked)) == is_refused


@pytest.mark.parametrize(
    ("caller", "callee", "read"),
    [("invokes", "reads", (B, A)), ("invokes and reads", "internal", (A, B))],
)
def test_G20_enclaves_see_the_calls_that_invoke_makes(caller, callee, read):
    draft = naming(transaction((A, caller, Inputs((1,)), 0), (B, callee, Inputs(HASH), 0)), B)
    prevouts = tuple(spent for _, spent in draft.inputs)
    case = SpellCase(draft.tx(), prevouts, draft.bundles, draft.record, draft.network, book.yes)
    assert call_rules.unordered_reads(case) == [read]


# ---------------------------------------------------------------------- bundles


@pytest.mark.parametrize(
    "value",
    [
        plain_data([ACTIONS["external"]], version=1),
        plain_data([([], {"refs": [NextRef(0, 0, 1)]})], version=1),
        plain_data([ACTIONS["internal"]]),
        plain_data([([[19]], {"args": 3})]),
        plain_data([([[19]], {"args": 4, "ports_in": ()})]),
        plain_data([([[19, 0]], {"args": 4})]),
        plain_data([([[17, 1, 0]], {"args": 1})]),
        plain_data([([[17, 0, 255]], {"args": 1})]),
        plain_data([([[17, 0, True]], {"args": 1})]),
        plain_data([([[3, 0, 0, 0, NEXT]], {"ports_out": ()})]),
        plain_data([ACTIONS["creates"]]),
        plain_data([ACTIONS["creates"]], [OLD.vk, NEW.vk]),
        plain_data([ACTIONS["creates"]], [b"short"]),
        plain_data([ACTIONS["external"]], [OLD.vk]),
        plain_data([ACTIONS["external"]]) | {"children": []},
        plain_data([ACTIONS["invokes"]]) | {"backed": "t"},
    ],
)
def test_a_malformed_bundle_of_version_2_is_refused(value):
    with pytest.raises(SpellIncorrect) as refused:
        Bundle.parse(encode(value))
    assert refused.value.rule == "DescriptorInvalid"


def test_C23_software_that_hashes_bundles_as_0_5_does_can_be_shown_no_new_bundle():
    assert OLD.vk == hashlib.sha256(OLD.serialize()).digest()
    plain = int.from_bytes(hashlib.sha256(NEW.serialize()).digest())
    assert int.from_bytes(NEW.vk) == 2**256 - 1 - plain
    assert replace(NEW).vk == NEW.vk
    assert replace(NEW, children=(NEW.vk,)).class_id == NEW.class_id


@given(st.binary(max_size=40))
def test_C23_an_enclave_finds_a_malformed_new_bundle_missing_as_wallets_do(rest):
    raw = NEW.serialize()[:4] + rest
    assert RequestBundles((raw,), Bounded(1_000)).get(vk_of(raw)) is None
