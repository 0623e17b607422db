"""Previews, limits and receipts cover each app that a call pays, calls or creates."""
# ruff: noqa: ARG002 -- every action takes `tx`

import json
import pickle

import pytest

import grail
from grail import SATS, U64, Interface, Map, Owner, PooledApp, action
from grail.client.guards import callee_outputs
from grail.client.guards.trade_limits import Quoted
from grail.errors import LimitMissed
from grail.page.api import formatting
from grail.payments import block_state


class Cause(Interface):
    @action
    def give(self, tx, sats: U64): ...


class Box(PooledApp, Cause):
    owner: Owner

    def start(self, tx, sats: U64 = 0):
        tx.pay_in(SATS, sats)

    @action
    def give(self, tx, sats: U64):
        tx.pay_in(SATS, sats)
        tx.emit("Given", sats=sats)


class Toll(PooledApp, Cause):
    owner: Owner

    @action
    def give(self, tx, sats: U64):
        tx.pay_in(SATS, sats)
        for _ in range(3):
            tx.pay_out(SATS, 0, to=self.owner)


class Portal(PooledApp):
    cause: Cause
    heir: Owner
    price: U64 = 50_000
    fee: U64 = 0

    @action
    def change(self, tx, cause: Cause, heir: Owner, price: U64 = 50_000, fee: U64 = 0):
        self.cause, self.heir, self.price, self.fee = cause, heir, price, fee

    @action
    def give(self, tx):
        tx.pay_in(SATS, self.price)
        tx.call(self.cause.give(self.price - self.fee), pay={SATS: self.price})

    @action
    def create(self, tx):
        tx.pay_in(SATS, self.price)
        tx.deploy(Box(owner=self.heir), sats=self.price - self.fee)


class Book(PooledApp):
    """Orders whose open part is in a map, under a key that has their serial."""

    left: Map[U64, U64] = Map(capacity=15)
    shelf: U64 = 1
    percent: U64 = 100

    class Order(grail.Guarded):
        owner: Owner

    @action
    def place(self, tx) -> U64:
        order = tx.open(self.Order(owner=tx.sender))
        tx.pay_in(SATS, 50_000)
        self.left[self.shelf * 1_000 + order.serial] = 50_000
        return order.serial

    @action
    def take(self, tx, key: U64):
        self.left[key] -= 20_000

    @action
    def change(self, tx, shelf: U64, percent: U64):
        self.shelf, self.percent = shelf, percent

    @action
    def cancel(self, tx, order: Order):
        tx.pay_out(SATS, self.left[1_000 + order.serial] * self.percent // 100)
        self.left[1_000 + order.serial] = 0
        tx.close(order)


@pytest.fixture(scope="module")
def started():
    with grail.local(1, 1, proofs=False) as chain:
        nets = {"chain": chain, "simulation": grail.simulate()}
        for net in nets.values():
            alice = net.wallet("alice")
            net.wallet("bob")
            alice.deploy(Book, name="BOOK")
            alice.deploy(Portal(cause=alice.deploy(Box(owner=alice)), heir=alice), name="PORTAL")
            net.mine()
        yield nets


@pytest.fixture(params=["chain", "simulation"])
def net(started, request):
    with started[request.param].undo():
        yield started[request.param]


on_a_chain = pytest.mark.parametrize("net", ["chain"], indirect=True)


def sent_together(wallet, call, meanwhile=lambda: None, **options):
    with wallet.together(**options) as block:
        block.use(call)
        meanwhile()
    return block.receipt.steps[0]


def test_a_result_has_the_events_and_the_gains_of_a_callee(net):
    bob, portal = net.wallet("bob"), net.app("PORTAL")
    preview = portal.preview(bob, portal.give())
    first, repeat = (bob.use(portal.give(), once="gift") for _ in range(2))
    assert repeat.earlier
    copy = pickle.loads(pickle.dumps(first))
    for result in (preview, first, repeat, copy, sent_together(bob, portal.give())):
        [box] = result.called
        assert (box.action, box.gains, box.state) == ("give", {"sats": 50_000}, None)
        assert box.contract.token == portal.state.cause
        assert ([each.sats for each in box.events], [*result.events]) == ([50_000], [])
        assert "Given" in str(result)
        assert "Given" in json.dumps(result.as_dict()["called"])
    assert ("Box: event Given", "sats 50,000") in formatting.format_callee_rows(first.called)
    assert "called" not in bob.use(portal.change(box.contract.token, bob)).as_dict()


def test_a_result_has_a_child_that_the_action_does_not_return(net):
    bob, portal = net.wallet("bob"), net.app("PORTAL")
    preview = portal.preview(bob, portal.create())
    for result in (preview, *(bob.use(portal.create(), once="box") for _ in range(2))):
        [child] = result.called
        assert (child.state.owner, child.state.holds) == ("alice", {"sats": 50_000})
        assert net.app(result.as_dict()["called"][0]["contract"]).state.owner == "alice"
        assert "owner alice" in str(result)


@pytest.mark.parametrize(
    ("name", "changed"), [("give", "cause"), ("give", "fee"), ("create", "heir"), ("create", "fee")]
)
def test_G26_a_preview_holds_for_callees_and_children(net, name, changed):
    alice, bob, portal = net.wallet("alice"), net.wallet("bob"), net.app("PORTAL")
    value = {"fee": 1_000, "heir": bob}.get(changed) or alice.deploy(Box(owner=bob))
    net.mine()
    preview, block = portal.preview(bob, portal.action(name)()), bob.together()
    block.use(portal.action(name)())
    block.preview()
    alice.use(portal.change(**{"cause": portal.state.cause, "heir": alice, changed: value}))
    for send in (lambda: bob.use(preview), block.send):
        with pytest.raises(LimitMissed):
            send()


def test_a_callee_may_get_less_by_what_the_sender_saves(net):
    alice, bob, portal = net.wallet("alice"), net.wallet("bob"), net.app("PORTAL")
    preview = portal.preview(bob, portal.give())
    alice.use(portal.change(portal.state.cause, alice, price=40_000))
    assert bob.use(preview, slippage=0).gets == {"sats": -40_000}


def test_G26_the_outputs_of_unknown_callees_have_a_limit(net, monkeypatch):
    alice, bob, portal = net.wallet("alice"), net.wallet("bob"), net.app("PORTAL")
    toll = alice.deploy(Toll(owner=alice))
    net.mine()
    alice.use(portal.change(toll, alice))
    net.mine()
    bob.use(portal.give())
    monkeypatch.setattr(callee_outputs, "DEFAULT_OUTPUT_LIMIT", 2)
    for send in (bob.use, lambda call: sent_together(bob, call)):
        with pytest.raises(LimitMissed) as refusal:
            send(portal.give())
        assert (refusal.value.got, refusal.value.expected) == ("3000", "2000")
    bob.use(portal.give(), fee_limit=50_000)
    bob.use(portal.preview(bob, portal.give()))
    alice.use(portal.give())  # she pays herself


def test_a_previewed_key_may_follow_the_serial_of_the_new_coin_and_nothing_else(net):
    alice, bob, book = net.wallet("alice"), net.wallet("bob"), net.app("BOOK")
    preview = book.preview(bob, book.place())
    alice.use(book.place())
    assert bob.use(preview, slippage=0).returned == preview.returned + 1
    alice.use(book.change(2, 100))
    with pytest.raises(LimitMissed):
        bob.use(preview)


@on_a_chain
def test_a_maker_can_cancel_what_others_are_filling_but_a_moved_price_stops_him(net, monkeypatch):
    alice, bob, book = net.wallet("alice"), net.wallet("bob"), net.app("BOOK")
    first, second, third = (bob.use(book.place()).returned for _ in range(3))
    net.mine()
    in_block = block_state.in_block  # as if alice were on another machine
    monkeypatch.setattr(block_state, "in_block", lambda *given, **_: in_block(*given))
    alice.use(book.take(1_000 + first))
    assert bob.use(book.cancel(first)).gets == {"sats": 31_000}
    step = sent_together(bob, book.cancel(second), lambda: alice.use(book.take(1_000 + second)))
    assert step.gets == {"sats": 31_000}
    alice.use(book.take(1_000 + third))
    alice.use(book.change(1, 50))
    with pytest.raises(LimitMissed):
        bob.use(book.cancel(third))


def test_G26_a_gift_of_one_unit_lifts_no_limit():
    def result(own, **more):
        return Quoted(1, {("", token): n for token, n in own.items()}, {}, {}, **more)

    position = {("Position 1", "size"): 5}
    shown, moved = (result(own, closed=position) for own in ({"USD": 900}, {"USD": 9, "sats": 1}))
    assert not shown.is_partly_filled(moved)
    full, skimmed = ({("BOX", "sats"): n, ("BOX", "USD"): -1} for n in (900, 1))
    with pytest.raises(LimitMissed):
        result({"sats": -900}, taken=full).check_all(result({"sats": -900}, taken=skimmed), "", 50)
    result({}, taken=full).check_all(result({}, taken=skimmed), "", 50)  # a fund buys cheaper
