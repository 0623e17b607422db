"""Max and All in the web UI and its API."""

import re

import pytest
from browsers.tabs import expect, open_form
from fakes.unreliable_nodes import Nodes
from sample_apps.max_apps import deploy_credit, deploy_savings
from scenarios.page_world import Served
from scenarios.public_world import VisitorClient

import grail
from grail.client.chain.max_amount import chain_search
from grail.page.api import actions, max_amounts


@pytest.fixture(scope="module")
def world():
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        deploy_credit(net)
        deploy_savings(net)
        yield served


@pytest.fixture
def served(world):
    with world.net.undo():
        yield world


def post(served, path, status=200, options=None, **arguments):
    body = {"wallet": "bob", "arguments": arguments, "require_units": True, **(options or {})}
    return served.post(f"apps/CREDIT/{path}", status, **body)


def set_ceiling(served, ceiling):
    served.net.wallet("alice").use(served.net.app("CREDIT").set_ceiling(ceiling))


def test_the_api_says_what_max_stands_for(served):
    assert post(served, "max/borrow", amount="max") == {
        "parameter": "amount",
        "amount": "12345",
        "text": "123.45 USD",
        "is_all": False,
        "payment": "out",
    }
    assert post(served, "max/supply", amount="max")["payment"] == "in"
    assert post(served, "max/buy", count="max", max_in="7 USD")["payment"] is None
    post(served, "max/buy", 400, count="3 units", max_in="max")
    post(served, "max/borrow", 400, amount="1 USD")


@pytest.mark.parametrize(
    ("path", "amount", "status"),
    [
        ("preview", "900 USD", 409),
        ("max", "max", 200),
        ("preview", "max", 200),
        ("use", "max", 200),
    ],
)
def test_V5_no_search_runs_without_pauses(served, monkeypatch, path, amount, status):
    searches = []
    search_in_turns = chain_search.search_in_turns

    async def record_search(*arguments):
        searches.append(await search_in_turns(*arguments))
        return searches[-1]

    monkeypatch.setattr(chain_search, "search_in_turns", record_search)
    post(served, f"{path}/borrow", status, amount=amount)
    assert {largest.shown_units for largest in searches} == {12_345}


def test_V5_a_rejected_preview_names_no_amount_whose_search_is_too_long(served, monkeypatch):
    assert "max" in post(served, "preview/borrow", 409, amount="900 USD")
    monkeypatch.setattr(max_amounts, "WORK_PER_SEARCH", 1)
    assert "max" not in post(served, "preview/borrow", 409, amount="900 USD")


def test_a_call_sends_no_more_than_its_preview_and_pays_once(served):
    preview = post(served, "preview/borrow", amount="max")
    assert preview["max"]["amount"] == preview["gets"]["USD"] == "12345"
    set_ceiling(served, "500 USD")
    options = {"preview": preview["id"], "key": "loan"}
    post(served, "use/borrow", options=options, amount="max")
    assert post(served, "use/borrow", options=options, amount="max")["earlier"]
    assert served.units("bob", "USD") == 7_777 + 12_345


def test_a_repeat_with_a_forgotten_preview_never_searches_again(served):
    net, alice = served.net, served.net.wallet("alice")
    options = {"preview": post(served, "preview/supply", amount="max")["id"], "key": "supply"}
    with Nodes(net.network) as nodes:
        first = post(served, "use/supply", options=options, amount="max")
        actions._SAVED_PREVIEWS.clear()  # as after a restart
        assert post(served, "use/supply", options=options, amount="max")["earlier"]
        net.reorg(1, drop=[first["txid"]])
        nodes.lose(for_good=True)
        net.mine()
        alice.use(net.app("CREDIT").supply(1))  # displaces bob's call
        alice.transfer("USD", "3000 USD", "bob")
        assert post(served, "use/supply", 400, options, amount="max")["error"] == "InvalidInput"
    assert served.units("bob", "USD") == 7_777 + 300_000


def test_a_shortage_of_zkbtc_points_to_the_peg(served):
    with pytest.raises(grail.errors.InsufficientFunds) as caught:
        served.net.wallet("bob").transfer(served.net.zkbtc, 5_000, "alice")
    assert "peg-in" in caught.value.hint


def test_a_form_with_a_private_value_starts_no_search(served):
    page = served.http.get(served.url + "apps/SAVINGS").text
    assert "/max/deposit" in page
    assert "/max/loan" not in page
    assert "/max/pay_invoice" not in page
    body = {"wallet": "carol", "arguments": {"amount": "70000", "income": "123456"}}
    assert "max" not in served.post("apps/SAVINGS/preview/loan", 409, **body)


def test_a_rejected_preview_names_the_amount_that_would_pass(served):
    assert post(served, "preview/borrow", 409, amount="200 USD")["max"]["text"] == "123.45 USD"
    assert post(served, "preview/supply", 400, amount="200 USD")["max"]["text"] == "77.77 USD"
    assert "max" not in post(served, "preview/sell", 409, sats="5000 sats", min_out="9 USD")


@pytest.mark.ext
def test_a_borrower_takes_the_max_and_repays_all(served, tab):
    def send(form):
        form.get_by_role("button", name="Send as bob").click()
        expect(form.locator("output.done")).to_be_visible()

    tab.goto(served.url + "apps/CREDIT")
    tab.get_by_label("Acting as").select_option("bob")
    borrow = open_form(tab, "use-borrow")
    field = borrow.get_by_label("amount")
    field.fill("200")
    borrow.get_by_role("button", name="Preview").click()
    expect(borrow.locator("output p").first).to_contain_text("123.45 USD")
    borrow.get_by_role("button", name="Max").click()
    expect(field).to_have_value("123.45")
    expect(borrow.locator(".balance")).to_be_empty()
    borrow.get_by_role("button", name="Preview").click()
    expect(borrow.locator("[data-confirm]")).to_be_visible()
    set_ceiling(served, "500 USD")
    expect(borrow.locator(".available")).to_have_text("Available 500.00")
    expect(field).to_have_value("123.45")
    send(borrow)
    assert served.units("bob", "USD") == 7_777 + 12_345

    repay = open_form(tab, "use-repay")
    repay.get_by_role("button", name="All").click()
    expect(repay.locator(".balance")).to_have_text("Balance 201.22")
    tab.get_by_label("Acting as").select_option("alice")
    expect(repay.locator(".balance")).not_to_have_text("Balance 201.22")
    tab.get_by_label("Acting as").select_option("bob")
    expect(repay.get_by_role("button", name="All")).to_have_attribute("aria-pressed", "true")
    repay.get_by_role("button", name="Preview").click()
    expect(repay.locator("[data-confirm]")).to_be_visible()
    served.net.mine(5)
    send(repay)
    assert served.net.app("CREDIT").state.debt == 0


@pytest.mark.ext
def test_max_names_waiting_coins_and_is_not_lit_as_all_above_its_preview(served, tab, monkeypatch):
    net = served.net
    net.wallet("alice").use(net.app("CREDIT").borrow("100 USD"))
    monkeypatch.setattr(net.network.line, "automine", None)
    monkeypatch.setattr(net.session, "automine", False)
    net.wallet("alice").transfer("USD", "50 USD", "bob")
    tab.goto(served.url + "apps/CREDIT")
    tab.get_by_label("Acting as").select_option("bob")
    repay = open_form(tab, "use-repay")
    expect(repay.locator(".available")).to_have_text("Available 77.77 (more waits for a block)")
    repay.get_by_role("button", name="Max").click()
    repay.get_by_role("button", name="Preview").click()
    expect(repay.locator("[data-confirm]")).to_be_visible()
    net.mine()
    expect(repay.get_by_role("button", name="All")).to_have_attribute("aria-pressed", "false")


@pytest.mark.ext
def test_a_limit_has_no_button_and_an_edited_max_is_a_number(served, tab):
    tab.goto(served.url + "apps/CREDIT")
    tab.get_by_label("Acting as").select_option("bob")
    sell = open_form(tab, "use-sell")
    with tab.expect_response(lambda response: response.status == 400):
        sell.get_by_label("sats").fill("50000 sats")
    expect(sell.get_by_role("button", name="Max")).to_have_count(1)

    supply = open_form(tab, "use-supply")
    supply.get_by_role("button", name="Max").click()
    supply.get_by_label("amount").fill("5")
    supply.get_by_role("button", name="Preview").click()
    expect(supply.locator("output dd").first).to_have_text("5.00 USD")


def test_a_wallet_leaves_by_max_in_the_api(served):
    net, alice = served.net, served.net.wallet("alice")
    net.mint(net.zkbtc, 10**6, alice)
    alice.create_pool("zkBTC", 10**6, "USD", 200_000, name="POOL")
    alice.transfer("POOL", 5_000, "bob")
    payment = {"wallet": "bob", "to": "alice"}
    assert "77.77 USD" in served.post("max/pay", **payment)["warnings"][0]
    assert served.post("max/pay", **payment, token="USD")["amount"] == "7777"
    served.post("swap", wallet="bob", give="USD", pools=["POOL"], amount="max")
    served.post("apps/POOL/use/remove", wallet="bob", arguments={"shares": "max"})
    served.post("pay", **payment, token="USD", amount="max", require_units=True)
    served.post("peg-out", wallet="bob", sats="max")
    served.post("deposit", 400, wallet="bob", sats="max")
    expected = served.post("max/pay", **payment)
    receipt = served.post("pay", key="leave", **payment, amount="max")
    assert (receipt["gets"], receipt["warnings"]) == ({"sats": f"-{expected['amount']}"}, [])
    assert not net.wallet("bob").coins()
    assert served.post("pay", key="leave", **payment, amount="max")["earlier"]


@pytest.mark.ext
def test_max_in_pay_shows_what_stays_before_it_sends(served, tab):
    def ask(token):
        form.get_by_label("Token").select_option(label=token)
        form.get_by_role("button", name="Max").click()
        form.locator("[name=to]").fill("alice")

    tab.goto(served.url + "wallets/bob")
    form = open_form(tab, "pay")
    ask("sats")
    expect(form.locator("#pay-notices")).to_contain_text("77.77 USD")
    for token in ("USD", "sats"):
        ask(token)
        form.get_by_role("button", name=re.compile(f"^Pay .* {token}")).click()
        expect(form.locator("output.done")).to_be_visible()
    assert not served.net.wallet("bob").coins()


@pytest.mark.ext
def test_send_all_asks_again_if_more_has_arrived(served, tab):
    bob = served.net.wallet("bob")
    tab.goto(served.url + "wallets/bob")
    form = open_form(tab, "pay")
    form.get_by_label("Token").select_option(label="USD")
    form.get_by_role("button", name="Max").click()
    form.locator("[name=to]").fill("alice")
    button = form.get_by_role("button", name="Pay 77.77 USD")
    expect(button).to_be_enabled()
    tab.evaluate("stream.close()")  # as in a hidden tab
    served.net.wallet("alice").transfer("USD", "900 USD", bob)
    button.click()
    expect(form.locator("output.failed")).to_contain_text("977.77 USD")
    assert bob.balance("USD") == 97_777
    form.get_by_role("button", name="Pay 977.77 USD").click()
    expect(form.locator("output.done")).to_be_visible()
    assert bob.balance("USD") == 0


def test_a_visitor_is_warned_before_signing_and_leaves_by_max():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        alice.issue(1_000, "USD")
        page = net.public_page(faucet=100_000, play_wallets=True)
        payment = {"to": alice.address, "amount": "max"}
        VisitorClient(page).post("max/pay", 400, wallet="alice", to=alice.address)
        signer, player = VisitorClient(page).connect(), VisitorClient(page).play()
        for visitor in (signer, player):
            visitor.post("faucet")
            alice.transfer("USD", 400, visitor.address)
            visitor.post("max/pay", 404, wallet="alice", to=alice.address)
            assert "400 USD" in visitor.send("max/pay", to=alice.address)["warnings"][0]
        assert "400 USD" in dict(signer.prepare("pay", "declined", **payment)["rows"])["warning"]
        for token in ("USD", None):
            signer.submit(signer.prepare("pay", **payment, token=token))
            player.send("pay", **payment, token=token)
        assert signer.read_holdings() == player.read_holdings() == {"sats": 0}
