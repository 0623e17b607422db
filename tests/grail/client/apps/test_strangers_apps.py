"""A stranger's app passes for no other class, blocks nobody's call, and escapes no limit."""

from __future__ import annotations

import warnings
from dataclasses import replace
from typing import NamedTuple

import pytest
from adversaries import forged_apps

import grail
from grail import SATS, U64, Guarded, Map, Owner, PooledApp, PublicKey, Signed, action, codec
from grail.client.chain.apps import local_trust, related_apps
from grail.client.chain.apps.payee_checks import check_plain_payment
from grail.client.guards.name_clashes import AppWarning
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, LimitMissed
from grail.protocol.charms import fact_list
from grail.protocol.charms.bundle import Setup
from grail.protocol.charms.fact_list import Fact, FieldRef, Name
from grail.wallet.class_names import FILE, ClassNames


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        net.wallet("alice").issue(10**9, "USD")
        net.wallet("bob")
        yield net


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


@pytest.fixture(params=["chain", "simulation"])
def either(request):
    if request.param == "chain":
        return request.getfixturevalue("net")
    sim = grail.simulate()
    sim.wallet("alice").issue(10**9, "USD")
    return sim


class Shop(PooledApp):
    price: U64 = 1
    credits: Map[Owner, U64] = Map(capacity=3)

    class Ticket(Guarded):
        rides: U64

    @action
    def set_price(self, _tx, price: U64):
        self.price = price

    @action
    def credit(self, tx, who: Owner, sats: U64):
        tx.pay_in(SATS, sats)
        self.credits[who] += sats // self.price

    @action
    def ticket(self, tx, sats: U64):
        tx.pay_in(SATS, sats)
        tx.open(self.Ticket(rides=sats // self.price))


class Front(PooledApp):
    shop: Shop

    @action
    def credit(self, tx, sats: U64):
        tx.pay_in(SATS, sats)
        tx.call(self.shop.credit(tx.sender, sats))

    @action
    def ticket(self, tx, sats: U64):
        tx.pay_in(SATS, sats + 1_000)
        tx.call(self.shop.ticket(sats))


def test_slippage_covers_the_maps_and_the_coins_of_a_callee(either):
    alice, bob = either.wallet("alice"), either.wallet("bob")
    shop = alice.deploy(Shop(), name="SHOP")
    front = alice.deploy(Front(shop=shop))
    previews = [front.preview(bob, call(100_000)) for call in (front.credit, front.ticket)]
    alice.use(shop.set_price(2))
    for preview in previews:
        with pytest.raises(LimitMissed) as missed:
            bob.use(preview, slippage=4_999)
        assert (missed.value.got, missed.value.expected) == ("50000", "100000")
    bob.use(previews[0], slippage=5_100)
    assert shop.state.credits[bob] == 50_000


class Lender(PooledApp):
    debts: Map[Owner, U64] = Map(capacity=3)

    @action
    def borrow(self, tx, pledge: U64):
        self.debts[tx.sender] += pledge
        tx.pay_in(SATS, pledge)

    @action
    def liquidate(self, tx, who: Owner):
        rest, self.debts[who] = self.debts[who], 0
        tx.pay_out(SATS, rest, to=who)

    @action
    def tip(self, tx, who: Owner):
        tx.pay_in(SATS, 5_000)
        tx.pay_out(SATS, 5_000, to=who)


class Proxy(PooledApp):
    lender: Lender

    class Wide(Guarded):
        ids: list[Owner] = [...] * 9

    @action
    def borrow(self, tx, pledge: U64):
        tx.pay_in(SATS, pledge)
        tx.call(self.lender.borrow(pledge))

    @action
    def odd(self, tx, wide: Wide):
        tx.close(wide)


def test_a_borrower_cannot_prevent_his_liquidation_by_being_an_app(either):
    alice, bob = either.wallet("alice"), either.wallet("bob")
    lender = alice.deploy(Lender())
    proxy = bob.deploy(Proxy(lender=lender))
    with pytest.raises(InvalidInput):  # here the user alone has chosen the payee
        alice.use(lender.tip(proxy))
    bob.use(proxy.borrow(10_000))
    with pytest.warns(AppWarning):
        alice.use(lender.liquidate(proxy))
    assert lender.state.debts[proxy] == 0


@pytest.mark.parametrize("ref", [FieldRef(1, 0, 8), "t", "zkbtc"], ids=str)
def test_a_payee_with_an_odd_bundle_stops_no_wallet(net, ref):
    def collecting(described):
        bundle = described.compiled.bundle
        odd = bundle.action("odd")
        facts = {*odd.facts, Fact(Name.RECEIVED, (ref,))}
        facts |= fact_list.automatic(odd, bundle.kinds, [ref])
        odd = replace(odd, facts=tuple(sorted(facts, key=lambda f: codec.encode(f.to_cbor()))))
        return forged_apps.with_bundle(described, actions={**bundle.actions, odd.number: odd})

    alice = net.wallet("alice")
    proxy = forged_apps.deploy(alice, Proxy(lender=alice.deploy(Lender())), collecting)
    session, script = net.session, proxy.inner.guarded_script
    with pytest.raises(InvalidInput):  # none of these tokens is sats
        check_plain_payment(session, script, None, 5_000)
    token = {"t": proxy.token, "zkbtc": net.zkbtc}.get(ref, net.token("USD"))
    check_plain_payment(session, script, token, 5)


class Voucher(NamedTuple):
    to: Owner


class Office(PooledApp):
    key: PublicKey
    last: Owner = grail.NOBODY

    @action
    def note(self, _tx, voucher: Signed[Voucher]):
        voucher.require_signed(self.key)
        self.last = voucher.to


def test_a_message_is_signed_with_an_app_as_its_owner(either):
    alice = either.wallet("alice")
    proxy = alice.deploy(Proxy(lender=alice.deploy(Lender())), name="PROXY")
    office = alice.deploy(Office(key=alice.public_key(Office)))
    alice.use(office.note(alice.sign(office, Voucher(to=proxy))))
    assert office.state.last == proxy


class Safe(PooledApp):
    owner: Owner
    apps_may_read = True

    @action
    def put(self, tx, sats: U64):
        tx.pay_in(SATS, sats)

    @action
    def take(self, tx, sats: U64):
        tx.require(tx.sender == self.owner, "only the owner may")
        tx.pay_out(SATS, sats)


class Open(Safe):
    @action
    def take(self, tx, sats: U64):
        tx.require(tx.sender != self.owner, "anybody else may")
        tx.pay_out(SATS, sats)


class Saver(PooledApp):
    safe: Safe

    @action
    def save(self, tx, sats: U64):
        tx.pay_in(SATS, sats)
        tx.call(self.safe.put(sats))

    @action
    def look(self, tx):
        tx.require(self.safe.owner == tx.sender, "not yours")


def with_action(described, **changes):
    take = replace(describe(Open).compiled.bundle.action("take"), **changes)
    actions = {**described.compiled.bundle.actions, take.number: take}
    return forged_apps.with_bundle(described, actions=actions)


@pytest.mark.parametrize(
    "edit",
    [
        pytest.param(with_action, id="another key"),
        pytest.param(lambda d: with_action(d, number=9, name="door"), id="a further action"),
        pytest.param(lambda d: forged_apps.with_bundle(d, readable=False), id="unreadable"),
    ],
)
def test_G16_a_bundle_that_copies_a_descriptions_hash_is_no_app_of_that_class(net, edit):
    alice = net.wallet("alice")
    safe = forged_apps.deploy(alice, Safe(owner=alice), edit)
    with pytest.raises(InvalidInput):
        alice.deploy(Saver(safe=safe))
    saver = forged_apps.deploy(alice, Saver(safe=safe))
    with pytest.warns(UserWarning, match="safe"):
        net.app(saver.contract, Saver)


def test_G16_opening_an_app_warns_of_a_callee_without_a_description(net):
    alice = net.wallet("alice")
    saver = forged_apps.deploy(alice, Saver(safe=net.token("USD").contract))
    with pytest.warns(UserWarning, match="safe"):
        net.app(saver.contract, Saver)


def claims_a_ceremony(described):
    return forged_apps.with_bundle(with_action(described), setup=Setup(bytes(32), (), True))


def test_G16_a_callees_claim_of_a_ceremony_gets_a_warning_until_the_user_names_it(net, monkeypatch):
    alice = net.wallet("alice")
    with monkeypatch.context() as patch:  # on the stranger's own machine
        patch.setattr(local_trust, "record_deploy", lambda *_: None)
        safe = forged_apps.deploy(alice, Safe(owner=alice), claims_a_ceremony).contract
        saver = forged_apps.deploy(alice, Saver(safe=safe)).contract
    with pytest.warns(UserWarning, match="Safe"):  # the class shows the rules, and not the keys
        net.app(safe, Safe)
    with pytest.warns(UserWarning, match="safe"):
        net.app(saver, Saver)
    with pytest.warns(UserWarning, match="safe"):
        net.wallet("bob").deploy(Saver(safe=safe))
    net.labels.store.write(FILE, ClassNames(tokens={"SAFE@eve": safe.token}).serialize())
    net.labels.read_class()
    with pytest.warns(UserWarning, match="safe"):  # the stranger has given this name himself
        net.app(saver, Saver)
    net.labels.give("SAFE", safe.token)
    with warnings.catch_warnings(action="error"):
        net.app(saver, Saver)
        net.app(safe, Safe)


class Club(PooledApp):
    saver: Saver

    @action
    def save(self, tx, sats: U64):
        tx.pay_in(SATS, sats)
        tx.call(self.saver.save(sats))


def test_G16_a_deploy_warns_of_a_lookalike_behind_its_callee(net):
    alice = net.wallet("alice")
    safe = forged_apps.deploy(alice, Safe(owner=alice), with_action)
    saver = forged_apps.deploy(alice, Saver(safe=safe))
    with pytest.warns(UserWarning, match=r"saver\.safe"):
        net.wallet("bob").deploy(Club(saver=saver.contract))


class Fork(PooledApp):
    left: Safe
    right: Safe

    @action
    def look(self, tx):
        tx.require(self.left.owner == self.right.owner, "they differ")


def test_apps_that_each_name_two_others_are_refused_after_few_visits(net, monkeypatch):
    alice = net.wallet("alice")
    left, right = (alice.deploy(Safe(owner=alice)) for _ in range(2))
    with monkeypatch.context() as patch:  # the stranger's own wallet
        patch.setattr(related_apps, "find_peer_contracts", lambda *_: {})
        for _ in range(8):
            left, right = [
                forged_apps.deploy(alice, Fork(left=left, right=right)) for _ in range(2)
            ]
    with pytest.raises(InvalidInput):
        net.app(left.contract)
