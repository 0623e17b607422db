"""A repeat of an unanswered call that the page of 0.14.0 has stored pays only once."""

import json

import pytest
from browsers.tabs import expect, open_form
from scenarios.page_world import Served

import grail

pytestmark = pytest.mark.ext

OLD_TERMS = "contract sender what words position bounds size gets price caps follows kept"
"""The keys of a liquidity call's terms in 0.14.0."""

TYPED = {"require_units": True, "wallet": "alice"}


class OldTab:
    """Alice's tab. Its requests and stored texts are modelled on those recorded from 0.14.0."""

    def __init__(self, served, tab):
        self.served, self.tab = served, tab
        self.pool = served.get("apps/POOL")["id"]
        self.usd, self.zkbtc = (str(served.net.token(name)) for name in ("USD", "zkBTC"))

    def lose_answer(self, view, path, body, fields, *, has_arrived=True, **members):
        key = f"page-{path.replace('/', '-')[-12:]}-{has_arrived}"
        if has_arrived:
            self.served.post(path, key=key, **body)
        text = json.dumps([None if path == "swap" else path, fields], separators=(",", ":"))
        stored = {"text": text, "publicText": text, "key": key, "wallet": "alice", **members}
        stored |= {"label": "alice's call at 7:57:00 PM", "wasSent": True, "unanswered": True}
        self.tab.goto(self.served.url + view)
        name = f"grail call {self.tab.locator('body').get_attribute('data-network')} {key}"
        self.tab.evaluate("item => sessionStorage.setItem(...item)", [name, json.dumps(stored)])
        self.tab.reload()
        outcome = "has paid" if has_arrived else "has not paid"
        expect(self.tab.locator("#unanswered")).to_contain_text(outcome)

    def repeat(self):
        """Press Send again, and return whether that has changed a balance."""
        before = self.served.get("wallets/alice")
        self.tab.get_by_role("button", name="Send again").click()
        expect(self.tab.locator("output.done, #last-swap:has(dl)")).to_be_visible()
        expect(self.tab.locator("#unanswered")).to_be_empty()
        return self.served.get("wallets/alice") != before


@pytest.fixture(scope="module")
def served():
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as server:
        alice, _ = net.wallet("alice"), net.wallet("bob")
        net.mint(net.zkbtc, "3 BTC", to=alice)
        alice.issue("1000000 USD", "USD", decimals=2)
        alice.create_pool("zkBTC", "1 BTC", "USD", "60000 USD", name="POOL")
        grail.OrderDesk.deploy(net, alice, "POOL")
        yield server


@pytest.fixture
def old(served, tab):
    return OldTab(served, tab)


@pytest.mark.parametrize("has_arrived", [True, False])
def test_a_swap(old, tab, has_arrived):
    wish = {"amount": "100 USD", "give": old.usd, "get": old.zkbtc, "pool": old.pool}
    quote = old.served.get("quote", **wish)
    body = {"wallet": "alice", "give": old.usd, "amount": "10000", "min_out": quote["min_out"]}
    body |= {"pools": quote["pool_ids"], "tokens": quote["token_ids"], "in_btc": True}
    offer = {"quote": quote, "wallet": "alice", "give": {"id": old.usd}, "get": {"id": old.zkbtc}}
    old.lose_answer("apps/POOL", "swap", body, wish | TYPED, has_arrived=has_arrived, offer=offer)
    tab.get_by_label("Token to pay").select_option("USD")
    tab.get_by_label("You pay").fill("100")
    assert old.repeat() is not has_arrived


def test_a_payment(old, tab):
    fields = {"wallet": "alice", "amount": "5000", "to": "bob", "require_units": True}
    old.lose_answer("wallets/alice", "pay", fields, fields)
    form = open_form(tab, "pay")
    form.get_by_label("Amount").fill("5,000")
    form.locator("[name=to]").fill("bob")
    assert not old.repeat()


def test_an_order(old, tab):
    fields = {"price": "50000 USD per BTC of zkBTC", "give": old.usd, "amount": "100 USD"}
    fields |= {"blocks": 1008, "tip": "1500", **TYPED}
    old.lose_answer("apps/POOL", f"apps/{old.pool}/orders/place", fields | {"in_btc": True}, fields)
    form = open_form(tab, "limit")
    form.get_by_label("Limit price").fill("50000")
    form.get_by_label("You sell").fill("100")
    assert not old.repeat()


@pytest.mark.parametrize("verb", ["add", "remove"])
def test_a_liquidity_call(old, tab, verb):
    wish = {"amounts": {old.zkbtc: "0.05 BTC of zkBTC"}} if verb == "add" else {"part": "50%"}
    fields = wish | {"price_unit": "USD per BTC"} | TYPED
    path = f"apps/{old.pool}/liquidity"
    quoted = json.loads(old.served.post(f"{path}/quote-{verb}", **fields)["terms"])
    terms = json.dumps({key: quoted[key] for key in OLD_TERMS.split()})
    body = {"wallet": "alice", "slippage_percent": "0.5", "in_btc": True, "terms": terms}
    old.lose_answer("apps/POOL", f"{path}/{verb}", body, fields, preview=terms)
    form = open_form(tab, "liquidity-add")
    if verb == "add":
        form.get_by_label("BTC to add").fill("0.05")
    else:
        tab.get_by_role("button", name="Remove from").click()
        tab.get_by_role("button", name="50 %", exact=True).click()
    assert not old.repeat()
