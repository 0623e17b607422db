"""`net.trace` shows the lines of a call, and what they did."""

from contextlib import closing

import httpx
import pytest
from sample_apps.debugged_apps import on_a_chain, refusal

import grail
from grail.errors import InvalidInput, Unavailable
from grail.web.server import Page


def effects(call):
    return call.fields, call.wrote, call.payments, call.events


def test_a_receipt_and_its_preview_have_lines_fields_entries_payments_and_events(town):
    town.alice.use(town.shop.buy(3, 10))
    preview = town.shop.preview(town.alice, town.shop.buy(1_000, 4_000))
    receipt = town.alice.use(preview)
    town.alice.use(town.shop.buy(6, 20))  # a later call changes the same entry
    [call] = town.net.trace(receipt).calls
    assert [call] == town.net.trace(preview).calls
    assert (call.sender, call.arguments) == ("alice", {"amount": 1_000, "most": 4_000})
    assert [(each.function, each.values) for each in call.lines] == [
        ("buy", "price = 3,334 (rounded up)"),
        *[("buy", "")] * 2,
        ("_check", ""),
        ("buy", "self.points[tx.sender] = 1,003"),
        ("buy", "self.sold = 2"),
        ("buy", ""),
        ("buy", "3,334"),
    ]
    assert effects(call) == (
        {"sold": (1, 2), "holds GOLD": (10, 3_344)},
        {"points[alice]": (3, 1_003)},
        [("alice", "GOLD", -3_334)],
        ["Bought(who alice, amount 1,000)"],
    )
    assert call.returned == 3_334
    assert "points[alice]" in str(call)
    assert town.net.trace(receipt)._repr_html_().count("<details") >= 4


def test_a_trace_has_entries_that_are_read_other_coins_and_orders(town):
    alice, bob, shop = town.alice, town.bob, town.shop
    alice.use(shop.buy(30, 100))
    given = alice.use(shop.give(bob, 8))
    [call] = town.net.trace(given).calls
    assert (call.read, call.payments) == ({"points[bob]": 0}, [("bob", "GOLD", 8)])
    assert call.fields["Voucher 1: worth"] == (None, 8)
    bob.place(shop, {"GOLD": 5}, least=2)
    [call] = town.net.trace(alice.use(shop.redeem(*shop.positions))).calls
    assert call.arguments == {"voucher": "Voucher 1", "order": "Order 1"}
    assert call.fields["Voucher 1: worth"] == (8, None)
    assert call.fields["Order 1: holds GOLD"] == (5, 0)
    assert (call.payments, len(call.lines)) == ([("alice", "GOLD", 5)], 3)


def test_a_refusal_is_traced_up_to_its_line(town):
    error = refusal(town.alice, town.shop.give(town.bob, 8))
    [call] = town.net.trace(error).calls
    assert (call.refusal, call.lines[-1].line) == (str(error), error.line)
    assert (call.read, call.payments) == ({"points[bob]": 0}, [])


def test_each_app_of_a_together_has_its_trace(town):
    with town.alice.together() as t:
        t.use(town.shop.buy(3, 10))
        t.use(town.rules.shrink(2))
        preview = t.preview()
    trace = town.net.trace(t.receipt)
    assert [(call.app, call.action) for call in trace.calls] == [
        ("SHOP", "buy"),
        ("RULES", "shrink"),
    ]
    assert trace.calls[1].fields == {"total": (5, 3)}
    assert trace.calls == town.net.trace(preview).calls == town.net.trace().calls


def test_without_the_class_a_trace_has_all_but_the_lines(town):
    on_a_chain(town)
    preview = town.shop.preview(town.alice, town.shop.buy(3, 10))
    receipt = town.alice.use(town.net.app("SHOP").buy(3, 10))
    [whole], [described] = (town.net.trace(each).calls for each in (preview, receipt))
    assert (described.lines, described.arguments) == ([], whole.arguments)
    assert "net.app(name, Class)" in described.lacks
    town.net.session.recorded.clear()  # as for somebody else's transaction
    [public] = town.net.trace(receipt.txid).calls
    assert effects(whole) == effects(described) == effects(public)
    assert town.net.trace(receipt).steps


def test_the_page_of_a_transaction_links_to_its_trace(town, monkeypatch):
    on_a_chain(town)
    monkeypatch.setattr(Page, "browse", lambda _: True)
    txid = town.alice.use(town.shop.buy(3, 10)).txid
    with closing(town.net.page()) as page, httpx.Client(base_url=page.url, trust_env=False) as web:
        assert f'href="traces/{txid}"' in web.get(f"transactions/{txid}").text
        assert "cost &lt;= limit" in web.get(f"traces/{txid}").text


def test_the_operators_checks_need_no_node(town, monkeypatch):
    on_a_chain(town)
    receipt, payment = town.alice.use(town.rules.shrink(2)), town.alice.pay(5_000, town.bob)
    town.net.session.recorded.clear()  # as for somebody else's transaction
    monkeypatch.setattr(town.net.network.line, "up", False)
    with pytest.warns(UserWarning, match="node"):
        trace = town.net.trace(receipt)
    assert (bool(trace.steps), [*trace.calls]) == (True, [])
    with pytest.raises(Unavailable):
        town.net.trace(payment)


class Listing(grail.PooledApp):
    coin: grail.Token

    class Offer(grail.Guarded):
        wants: grail.Token

    @grail.action
    def offer(self, tx, wants: grail.Token):
        tx.pay_in(self.coin, 1)
        tx.open(self.Offer(wants=wants))


def test_a_trace_has_the_token_that_a_new_coin_names():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    gold, tin = (alice.issue(9, name).token for name in ("GOLD", "TIN"))
    [call] = sim.trace(alice.use(alice.deploy(Listing(coin=gold)).offer(tin))).calls
    assert call.fields["Offer 1: wants"] == (None, "TIN")
    assert "coin" not in call.fields


def test_a_payment_has_no_trace(town):
    with pytest.raises(InvalidInput):
        town.net.trace(town.alice.pay(5_000, town.bob))


def test_an_action_with_del_has_a_trace():
    class Deposits(grail.PooledApp):
        until: grail.Map[grail.Owner, grail.U64] = grail.Map(capacity=3, removes=True)

        @grail.action
        def leave(self, tx):
            self.until[tx.sender] = grace = 6
            rest = [grace, 1, 2]
            del self.until[tx.sender], rest[0], rest[:1]

    sim = grail.simulate()
    alice = sim.wallet("alice")
    assert "del self.until[tx.sender]" in str(sim.trace(alice.use(alice.deploy(Deposits).leave())))
