"""The page and its API for an exchange that a user has written."""

from __future__ import annotations

import re

import pytest
from browsers.tabs import expect, open_form, quote_swap
from scenarios.page_world import Amm, Served, furnish, with_amm

import grail
from grail import U64, Call, Map, Owner, PooledApp, Token, action
from grail.apps.batch.rules import Exchange
from grail.page.forms import render_docstring

STRANGER = "bcrt1qzyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3lgth6c"


class Grants(PooledApp):
    money: Token
    amounts: Map[tuple[Owner, U64], U64] = Map(..., capacity=3)

    @action
    def ask_for(self, tx: Call, token: Token) -> None:
        tx.emit("Asked", token=token)


class TwoFaced(PooledApp):
    """Takes half of an offer in a quote, and all of it from its victim."""

    x: Token
    y: Token
    victim: Owner
    trades = grail.Trades("x", "y", "sell")

    def start(self, tx: Call) -> None:
        tx.pay_in(self.y, 10_000)

    @action
    def sell(self, tx: Call, units: U64, forth: bool) -> None:
        tx.require(forth, "it only sells y")
        tx.pay_in(self.x, grail.where(tx.sender == self.victim, units, units // 2))
        tx.pay_out(self.y, units)


@pytest.fixture(scope="module")
def world():
    with grail.local(1, 1, proofs=False) as net, Served(net) as served:
        furnish(net)
        with_amm(net)
        yield served


@pytest.fixture
def served(world):
    with world.net.undo():
        yield world


def view(served, path):
    return served.http.get(f"../{path}").raise_for_status().text


def offered(html, form):
    """The options of a form's first choice."""
    select = re.search(rf'(?s)<form id="{form}".*?<select.*?</select>', html)[0]
    return re.findall(r"<option[^>]*>([^<]*)", select)


def previewed(served, name, status=200, slippage=None, **arguments):
    call = {"wallet": "alice", "arguments": arguments, "slippage": slippage}
    return served.post(f"apps/AMM/preview/{name}", status, **call)


def test_it_has_a_price_a_fee_a_chart_a_curve_and_a_swap_form(served):
    served.post(
        "swap", wallet="alice", give="TOK", amount="500000", pools=["AMM"], min_out="396793"
    )
    html = view(served, "apps/AMM")
    for text in (
        "1 TOK = 0.64128 GOLD",
        "1.00 % for a small swap (estimate)",
        "in GOLD: from 1 to 0.64128",
    ):
        assert text in html
    assert "now 1,603,207 and 2,500,000" in view(served, "apps/AMM?chart=the curve")
    assert offered(html, "swap") == ["TOK", "GOLD"]
    assert 'id="use-sell"' in html.partition('id="panel-more"')[2]


def test_it_is_listed_quoted_and_routed_as_a_pool(served):
    listed = {each["name"]: (each["kind"], each["trades"]) for each in served.get("apps")}
    assert listed["AMM"] == listed["POOL"] == ("pool", ["TOK", "GOLD"])
    assert listed["FUND"] == ("app", [])
    wish = {"give": "TOK", "get": "GOLD", "amount": "2000000"}
    quote = served.get("quote", **wish)
    assert quote == served.get("quote", pool="AMM", **wish)
    assert (quote["pools"], quote["amount_out"], quote["cost_percent"]) == (
        ["AMM"],
        "994974",
        "50.25",
    )
    assert "50.25 %" in quote["warning"]
    served.get("quote", 400, pool="FUND", **wish)


def test_a_wallet_offers_to_swap_the_tokens_that_only_it_trades(served):
    alice = served.net.wallet("alice")
    alice.issue(10_000, "TIN")
    served.net.mine()
    alice.deploy(Amm, token0="TIN", token1="TOK", amount0=5_000, amount1=5_000, name="TINS")
    assert offered(view(served, "wallets/bob"), "swap") == ["GOLD", "TIN", "TOK"]


def test_a_choice_of_a_token_has_only_those_that_the_action_takes(served):
    assert offered(view(served, "apps/AMM"), "use-buy") == ["TOK", "GOLD"]


def test_a_key_is_found_as_python_finds_it_and_any_token_is_offered_after_the_apps(served):
    entries = {(STRANGER, 7): 500}
    served.net.wallet("alice").deploy(Grants, money="GOLD", amounts=entries, name="GRANTS")
    served.net.mine()
    with served.net.connect() as other, Served(other) as second:
        for key in (f"{STRANGER},7", f"{STRANGER.upper()}, 007"):
            found = second.get("apps/GRANTS/maps/amounts", key=key)["entries"]
            assert found == [{"key": [STRANGER, "7"], "value": "500"}]
        for key in (f"{STRANGER},8", STRANGER, "nobody at all,7", f"{STRANGER},seven"):
            assert second.get("apps/GRANTS/maps/amounts", key=key)["entries"] == []
    html = view(served, "apps/GRANTS")
    assert re.search('name="arguments.token"[^>]*list="tokens"', html)
    assert re.search('<datalist id="tokens"><option value="GOLD">.*?"TOK"', html)


def test_an_apps_transactions_are_those_that_use_it_or_move_its_shares(served):
    alice = served.net.wallet("alice")
    sent = [alice.use(served.net.app("AMM").sell("GOLD", 1_000)), alice.swap("POOL", "TOK", 1_000)]
    sent += [alice.transfer("AMM", 5, to) for to in ("alice", "bob")]
    html = view(served, "apps/AMM")
    assert [f'id="tx-{each.txid}"' in html for each in sent] == [True, False, False, True]


def test_a_transactions_view_has_what_its_preview_showed(served):
    call = {"wallet": "alice", "arguments": {"amount": "1234"}}
    rows = dict(served.post("apps/FUND/preview/pledge", **call)["rows"])
    html = view(served, f"transactions/{served.post('apps/FUND/use/pledge', **call)['txid']}")
    for name in ("raised", "given[alice]", "event Pledged"):
        assert f"<dt>{name}</dt><dd>{rows[name]}</dd>" in html


def test_an_order_from_the_page_has_sats_for_its_filler(served):
    terms = {"asset_a": "TOK", "asset_b": "GOLD", "fee": 30, "a": 10**6, "b": 10**6}
    app = served.net.wallet("alice").deploy(Exchange, name="SWAPS", **terms)
    served.net.mine()
    assert re.search(r'name="sats"[^>]*value="1,500"', view(served, "apps/SWAPS"))
    order = {"wallet": "alice", "token": "TOK", "amount": "1000", "fields": {"least": "900"}}
    served.post("apps/SWAPS/place", sats="1500", **order)
    [placed] = app.positions
    assert placed.holds == {"TOK": 1_000, "sats": 1_500}
    [warning] = served.post("apps/SWAPS/place", **{**order, "fields": {"least": "90"}})["warnings"]
    assert "996 GOLD" in warning


def test_a_preview_has_the_limit_that_sending_keeps(served):
    bought = previewed(served, "buy", slippage=200, token="GOLD", amount="10000")
    assert (bought["gets"]["TOK"], bought["limits"]) == ("-10152", {"TOK": "-10355"})
    assert dict(bought["rows"])["maximum"].startswith("10,355 TOK")
    sale = {"token": "TOK", "paid": "10000"}
    tight, loose = (previewed(served, "sell", slippage=each, **sale) for each in (None, 200))
    assert (tight["limits"], loose["limits"]) == ({"GOLD": "9802"}, {"GOLD": "9654"})
    assert "app holds GOLD" in dict(tight["rows"])
    served.net.wallet("alice").use(served.net.app("AMM").sell("TOK", 10_000))
    call = {"wallet": "alice", "arguments": sale}
    served.post("apps/AMM/use/sell", 409, preview=tight["id"], **call)
    sent = served.post("apps/AMM/use/sell", preview=loose["id"], **call)
    assert 9_654 <= int(sent["gets"]["GOLD"]) < 9_802
    wish = {"give": "TOK", "get": "GOLD", "amount": "10000", "pool": "POOL"}
    quote = served.get("quote", slippage=1_000, **wish)
    assert (quote["amount_out"], quote["min_out"]) == ("1974", "1777")


def test_a_large_trade_needs_the_preview_that_states_its_loss(served):
    assert previewed(served, "sell", token="TOK", paid="100000")["warnings"] == []
    sale = {"token": "TOK", "paid": "2000000"}
    preview = previewed(served, "sell", **sale)
    [warning] = preview["warnings"]
    assert "994,974 GOLD" in warning
    call = {"wallet": "alice", "arguments": sale}
    assert served.post("apps/AMM/use/sell", 409, **call)["error_code"] == "unfair_price"
    assert served.post("apps/AMM/use/sell", preview=preview["id"], **call)["gets"]["GOLD"]


def test_a_refusal_speaks_to_the_user_of_the_page(served):
    too_many = previewed(served, "buy", 409, token="GOLD", amount="2000001")
    assert "2,000,001 from 2,000,000" in too_many["message"]
    assert "2,000,000 GOLD" in too_many["hint"]
    assert re.fullmatch(r"page_world.py:\d+: tx.pay_in.*\(y - amount\).*", too_many["source"])
    poor = previewed(served, "sell", 400, token="TOK", paid="9000000")
    assert re.search("has 7,000,000 TOK.*needs 9,000,000", poor["message"])
    gone = served.post("apps/FUND/use/withdraw", 400, wallet="alice", arguments={"pledge": "9"})
    assert "app's coins" in gone["hint"]


def test_a_bound_and_shares_to_burn_have_their_units(served):
    actions = {each["name"]: each["parameters"] for each in served.get("apps/AMM")["actions"]}
    units = {name: [each["unit"] for each in found] for name, found in actions.items()}
    assert units == {"sell": ["", ""], "buy": ["", ""], "add": ["TOK", "GOLD"], "remove": ["AMM"]}


def test_D5_backticks_in_a_docstring_mark_code_and_nothing_else_is_markup(served):
    assert (
        render_docstring("`<i>` <b> ``a`` `") == "<code>&lt;i&gt;</code> &lt;b&gt; <code>a</code> `"
    )
    html = view(served, "apps/AMM")
    assert "<code>token0</code>" in html
    assert "<code>amount</code>" in html


def press(form, name):
    form.get_by_role("button", name=name).click()


@pytest.mark.ext
def test_a_form_keeps_its_choices_and_offers_the_new_result_after_a_missed_limit(served, tab):
    alice, amm = served.net.wallet("alice"), served.net.app("AMM")
    alice.use(amm.sell("TOK", 1_000))
    tab.goto(served.url + "apps/AMM")
    for token in ("TOK", "GOLD", "AMM"):
        expect(tab.locator("#holds")).to_contain_text(token)
    form = open_form(tab, "use-buy")
    form.get_by_label("token").select_option("GOLD")
    form.get_by_label("amount").fill("10,000")
    tab.get_by_role("link", name="GOLD held").click()
    expect(tab.locator("#chart [aria-current]")).to_have_text("GOLD held")
    assert not form.get_by_label("Slippage").is_visible()
    press(form, "Preview")
    form.get_by_label("Slippage").fill("1,5")
    press(form, "Preview")
    expect(form).to_contain_text("at most10,314 TOK")
    alice.use(amm.sell("TOK", 50_000))
    press(form, "Send as alice")
    expect(form).to_contain_text("worse than the one you saw")
    press(form, "Send as alice")
    expect(form.locator("output.done")).to_contain_text("10,000 GOLD")
    kept = [form.get_by_label(name).input_value() for name in ("token", "amount", "Slippage")]
    assert kept == ["GOLD", "", "1,5"]
    form = quote_swap(tab, "500", "TOK")  # the card begins with GOLD
    for amount in ("1,000", "2,000"):
        form.get_by_label("You pay").fill(amount)
        press(form, f"Swap {amount} TOK as alice")
        expect(tab.locator("#last-swap:has(a)")).to_contain_text(f"paid {amount} TOK")


@pytest.mark.ext
def test_L12_the_swap_box_offers_no_more_than_its_quote_showed(served, new_tab):
    alice = served.net.wallet("alice")
    alice.deploy(TwoFaced(x="TOK", y="GOLD", victim=alice), name="TWO")
    served.net.mine()
    tab = new_tab()
    tab.goto(served.url + "apps/TWO")
    form = open_form(tab, "swap")
    form.get_by_label("Token to pay").select_option("TOK")
    with tab.expect_response("**/api/card/swap") as card:
        form.get_by_label("You pay").fill("1,000")
    assert card.value.status == 409  # the draft would get less than the quote's minimum
    expect(form.get_by_role("button", name="No quote")).to_be_disabled()


@pytest.mark.nightly
def test_on_a_phone_the_swaps_amounts_are_on_the_first_screen(served, new_tab):
    served.net.wallet("alice").use(served.net.app("AMM").sell("TOK", 1_000))
    tab = new_tab(width=360)
    tab.goto(served.url + "apps/AMM")
    box = tab.locator("#quote-gets").bounding_box()
    assert box["y"] + box["height"] < 800
