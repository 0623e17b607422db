"""Coins of any token on a network, also against builders and provers who cheat."""

from dataclasses import replace
from itertools import permutations

import pytest
from sample_apps.any_token_apps import Baskets, Swaps, Vaults

import grail
from grail.client import async_app
from grail.contract.app_class.any_token import rejections
from grail.contract.compiled import app_bytes
from grail.contract.compiled.execution_paths import Outcome
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InsufficientFunds, InvalidInput, SpellIncorrect, Unsatisfied
from grail.protocol.charms.app import TOKEN
from grail.thefts.attempt import _submit_theft_to_operators

pytestmark = pytest.mark.devnet

TOKENS = ("FEE", "GOLD", "SALT")


def begin(net):
    """Basket 1 has GOLD and SALT, and basket 2 has GOLD under both of its names."""
    alice, _ = net.wallet("alice"), net.wallet("bob")
    fee, gold, salt = (alice.issue(1_000, name).token for name in TOKENS)
    net.mine()
    app = alice.deploy(Baskets(fee=fee), name="B")
    net.mine()
    alice.use(app.make(gold, salt, 10, 20))
    alice.use(app.make(gold, gold, 30, 40))
    net.mine()
    return net


@pytest.fixture(scope="module")
def begun():
    with grail.local(1, 1, proofs=False) as net:
        yield begin(net)


@pytest.fixture
def net(begun):
    with begun.undo():
        yield begun


def built(net, action, *given, app="B", by="alice"):
    """The honest transaction of a call, without proofs."""
    app, plans, draft = net.app(app), [], async_app.draft_app_call
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            async_app, "draft_app_call", lambda *a, **k: plans.append(draft(*a, **k)) or plans[-1]
        )
        app.preview(net.wallet(by), app.action(action)(*given))
    return plans[-1].built


def prove_quickly(cheat):
    [act] = cheat.acts
    found = cheat.check_unproven().contract(act.contract)
    act.app.prove(act.action, found.digest, found.facts, act.private, explain=False)


def moved(honest, token, source, target, units=1):
    outs = [dict(each) for each in honest.spell.outs]
    outs[target][token] = outs[target].get(token, 0) + units
    outs[source][token] -= units
    outs = tuple({app: n for app, n in each.items() if n} for each in outs)
    return honest.with_spell(replace(honest.spell, outs=outs))


@pytest.mark.parametrize(
    "call",
    [
        ("make", "GOLD", "GOLD", 5, 5),
        ("make", "FEE", "SALT", 1, 1),
        ("send", 1, "SALT", 7, "bob"),
        ("send", 2, "GOLD", 7, "bob"),
        ("pour", 1, 2, "GOLD"),
        ("renew", 1, "SALT", 25),
        ("tip", 1, "GOLD", 1, "bob"),
    ],
    ids=str,
)
def test_G7_no_builder_moves_a_unit_into_or_out_of_a_coin_or_out_of_a_payment(net, call):
    honest = built(net, *call)
    prove_quickly(honest)
    outs, contract = honest.spell.outs, honest.acts[0].contract
    guarded = {at for at, each in enumerate(outs) if contract.nft in each}
    tried = 0
    for source, target in permutations(range(len(outs)), 2):
        if guarded & {source, target} or source in honest.acts[0].pays:
            for token in (app for app in outs[source] if app.tag == TOKEN):
                with pytest.raises((Unsatisfied, SpellIncorrect)):
                    prove_quickly(moved(honest, token, source, target))
                tried += 1
    assert tried >= 4


def test_G7_one_payment_does_not_count_for_two_names_of_a_token(net):
    honest, gold = built(net, "make", "GOLD", "GOLD", 5, 5), net.token("GOLD")
    change = max(at for at, each in enumerate(honest.spell.outs) if gold in each)
    cheat = moved(honest, gold, 1, change, 5)
    with pytest.raises(Unsatisfied):
        cheat.prove()
    cheat = cheat.with_proofs(honest.prove().spell.proofs)
    alice = net.wallet("alice").inner
    assert (
        net.portal.call(_submit_theft_to_operators, alice.session, alice.account, "", cheat).rule
        == "ProofInvalid"
    )


def test_G7_no_prover_pays_another_token_than_the_one_that_he_names(net):
    honest = built(net, "tip", 1, "GOLD", 1, "bob")
    [act] = honest.acts
    for token in (0, net.token("SALT").fe, net.token("B").fe, net.zkbtc.fe):
        lying = replace(act, private={**act.private, "token": token})
        with pytest.raises(Unsatisfied):
            replace(honest, acts=(lying,)).prove()


def test_G7_no_prover_opens_a_coin_whose_token_the_operators_do_not_count(net):
    """The new coin would claim zkBTC and hold none, since the closed coin's fields are read."""
    honest, zkbtc = built(net, "renew", 1, "SALT", 0), net.zkbtc.fe
    [act], outs = honest.acts, [dict(each) for each in honest.spell.outs]
    outs[1][act.contract.nft] = [*outs[1][act.contract.nft][:2], *[zkbtc.to_bytes(32)] * 2]
    renamed = honest.with_spell(replace(honest.spell, outs=tuple(outs)))

    def claiming(n):
        return replace(renamed, acts=(replace(act, private={"token": zkbtc, "n": n}),))

    claiming(0).prove().check()
    with pytest.raises(Unsatisfied):
        claiming(5).prove()


def test_a_simulation_shows_and_refuses_what_a_network_does(net):
    def told(net):
        alice, app = net.wallet("alice"), net.app("B", Baskets)
        with pytest.raises(Unsatisfied, match=rejections.OWN_SHARES) as refused:
            alice.use(app.make("B", "GOLD", 1, 1))
        assert "tx.open(" in refused.value.explanation
        assert f".py:{refused.value.line}: " in str(refused.value)
        with pytest.raises(Unsatisfied, match=rejections.format_unnamed_token("the pool")):
            alice.use(app.tip(1, "GOLD", 2, "bob"))
        with pytest.raises(InsufficientFunds, match="SALT"):
            alice.use(app.make("GOLD", "SALT", 1, 990))
        for call in app.send(1, "SALT", 7, "bob"), app.pour(1, 2, "GOLD"):
            receipt = alice.use(seen := app.preview(alice, call))
            [trace] = net.trace(receipt).calls
            yield receipt.gets, seen.paid, receipt.returned, trace.payments, trace.fields
        yield [coin.holds for coin in app.positions]

    real = [*told(net)]
    assert real == [*told(begin(grail.simulate()))]
    assert real[0][1] == {"bob": {"SALT": 7}}
    assert real[-1] == [{"GOLD": 80, "FEE": 1}]


def test_a_call_is_refused_if_a_rival_has_emptied_the_coin_since_its_preview(net):
    alice, app = net.wallet("alice"), net.app("B")
    seen = app.preview(alice, app.pour(1, 2, "GOLD"))
    net.wallet("bob").use(app.send(1, "SALT", 19, "bob"))
    with pytest.raises((grail.errors.Refused, InvalidInput)):
        alice.use(seen)


def test_a_description_alone_tells_the_tokens_and_the_chain_alone_traces_them(net):
    described = describe(Baskets)
    parsed = app_bytes.parse(app_bytes.serialize(described), described.compiled.bundle)
    [ours], [read] = (each.get_method("send").paths for each in (described, parsed))
    assert (read.coins, read.payments) == (ours.coins, ours.payments)
    receipt = net.wallet("alice").use(net.app("B").send(1, "SALT", 7, "bob"))
    net.mine()
    [known], [found] = net.trace(receipt).calls, net.trace(receipt.txid).calls
    assert found.payments == known.payments == [("bob", "SALT", 7)]
    assert found.fields == known.fields
    assert found.fields["Basket 1: holds SALT"] == (20, 13)


def test_costs_bound_the_size_of_a_call(net):
    row = grail.costs(Baskets, timed=False, progress=False).actions["tip"]
    assert 0 <= row.vbytes[1] - built(net, "tip", 1, "GOLD", 1, "bob").vsize < 600


@pytest.mark.nightly
def test_a_history_with_maps_of_tokens_is_replayed(net):
    sim = grail.simulate()
    carol = sim.wallet("carol")
    app = carol.deploy(Vaults, name="V")
    carol.use(app.create(carol.issue(100, "IRON").token))
    carol.use(app.deposit(1, 10))
    carol.use(app.withdraw(1, 4))
    sim.replay(net)
    assert net.app("V").positions[0].holds == {"IRON": 6}


class WithShares(Swaps):
    @grail.action
    def reward(self, tx, offer: Swaps.Offer):
        tx.mint(50, to=offer.maker)


def test_G7_the_apps_own_token_is_paid_on_but_never_stays_in_a_coin(net):
    sim = grail.simulate()
    carol, dave = sim.wallet("carol"), sim.wallet("dave")
    app, iron = carol.deploy(WithShares, name="S"), carol.issue(100, "IRON").token
    carol.use(app.offer(iron, 10, app.token, 20))
    carol.use(app.reward(1))
    carol.transfer(app.token, 30, dave)
    assert dave.use(app.take(1)).gets == {"IRON": 10, "S": -20}
    sim.replay(net)
    net.mine()
    honest, own = built(net, "offer", "S", 0, "IRON", 1, app="S", by="carol"), net.token("S")
    [act] = honest.acts
    claiming = replace(honest, acts=(replace(act, private={**act.private, "amount": 5}),))
    with pytest.raises(Unsatisfied):
        claiming.prove()
    with pytest.MonkeyPatch.context() as patch:  # a wallet that builds it all the same
        patch.setattr(Outcome, "explain_unholdable_token", lambda *_: "")
        holding = built(net, "offer", "S", 5, "IRON", 1, app="S", by="carol")
    assert holding.spell.outs[1][own] == 5
    with pytest.raises(Unsatisfied):
        holding.prove()


@pytest.mark.nightly
def test_an_escrow_swaps_zkbtc_for_a_later_token_with_real_proofs():
    with grail.local(1, 1) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        app = alice.deploy(Swaps)
        deposit = alice.deposit(100_000)
        net.mine(6)
        alice.peg_in(deposit)
        iron = bob.issue(5_000, "IRON").token
        net.mine()
        alice.use(app.offer(net.zkbtc, 30_000, iron, 1_200))
        assert bob.use(app.take(1)).gets == {"zkBTC": 30_000, "IRON": -1_200}
        net.mine()
        assert alice.balance().units(iron) == 1_200
