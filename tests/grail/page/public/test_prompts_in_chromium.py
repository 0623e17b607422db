"""The dialog "Check and sign" while blocks come or a wallet acts alone, and wide tables."""

import pytest
from browsers.tabs import expect, open_form
from browsers.wallet_stand_ins import VisitorKey, Xverse
from drivers.outside_wallet import broadcast
from scenarios.public_world import FAUCET_SATS, Club

import grail

pytestmark = pytest.mark.ext


class WideClub(Club):
    @grail.metric
    def low(self, account: Club.Account) -> int:
        return 1 * 10**30 + account.points

    @grail.metric
    def middle(self, account: Club.Account) -> int:
        return 2 * 10**30 + account.points

    @grail.metric
    def high(self, account: Club.Account) -> int:
        return 3 * 10**30 + account.points


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        net.wallet("alice").deploy(Club(), name="CLUB")
        yield net


def connect(net, tab, path):
    key = Xverse(tab, VisitorKey()).key
    tab.goto(net.public_page().url + path)
    tab.locator("#connect").click()
    tab.get_by_role("button", name="Xverse", exact=True).click()
    net.faucet(tab.locator("#toolbar[data-address]").get_attribute("data-address"), FAUCET_SATS)
    return key


def test_a_prompt_counts_blocks_down_and_blames_them_and_not_the_price(net, tab):
    connect(net, tab, "apps/CLUB")
    form = tab.locator("form#use-join")
    form.get_by_role("button", name="Preview").click()
    form.get_by_role("button", name="Send", exact=True).click()
    expect(tab.locator("#signing dd")).to_contain_text(["CLUB", "join"])
    for button in ("Get a new PSBT", "Sign with", "Sign with"):
        for text in ("in 2 blocks", "in 1 block"):
            expect(tab.locator("#expiry")).to_contain_text(text)
            net.mine()
        expect(tab.locator("#expiry")).to_contain_text("has expired")
        tab.get_by_role("button", name=button).click()
    expect(form.locator("output")).to_contain_text("too quickly")
    expect(form.locator("output")).not_to_contain_text("slippage")


def test_a_prompt_says_that_it_is_overtaken_before_anybody_signs(net, tab):
    connect(net, tab, "apps/CLUB")
    form = tab.locator("form#use-join")
    form.get_by_role("button", name="Preview").click()
    form.get_by_role("button", name="Send", exact=True).click()
    expect(tab.locator("#expiry")).to_contain_text("in 2 blocks")
    tab.evaluate("stream.close()")  # another call need not change the view
    net.wallet("alice").use(net.app("CLUB").join())
    expect(tab.locator("#expiry")).to_contain_text("Another call")
    tab.get_by_role("button", name="Get a new PSBT").click()
    expect(tab.locator("#expiry")).to_contain_text("in 2 blocks")
    tab.get_by_role("button", name="Sign with").click()
    expect(form.locator("output")).to_contain_text("Done")


def test_a_payment_that_the_wallet_broadcasts_is_done_and_a_lost_connection_is_named(net, tab):
    key = connect(net, tab, "wallets")
    bob = net.wallet("bob")
    sats = bob.balance().sats
    form = open_form(tab, "pay")

    def prepare_payment():
        form.get_by_label("Amount").fill("7000")
        form.locator("[name=to]").fill(bob.address)
        form.get_by_role("button", name="Pay").click()
        return tab.get_by_label("PSBT to sign").input_value()

    broadcast(net, key.sign_inputs(prepare_payment(), [0]))
    tab.get_by_role("button", name="Close").click()
    expect(form.locator("output")).to_contain_text("Done: ")

    prepare_payment()
    tab.context.clear_cookies()
    tab.evaluate("listen()")  # as after a restart of the server
    expect(tab.locator("#expiry")).to_contain_text("Connect wallet")
    tab.get_by_role("button", name="Sign with").click()
    expect(tab.locator("#signing").get_by_role("alert")).to_contain_text("Connect wallet")
    assert bob.balance().sats == sats + 7_000


def test_connecting_the_same_wallet_again_keeps_what_a_form_holds(net, tab):
    alice = net.wallet("alice")
    for token in ("GOLD", "USD"):
        alice.issue(1_000_000, token)
    alice.create_pool("GOLD", 500_000, "USD", 500_000, name="POOL")
    connect(net, tab, "apps/POOL")
    tab.get_by_label("You pay").fill("1234")
    tab.context.clear_cookies()
    tab.evaluate("listen()")  # as after a restart of the server
    tab.locator("#connect").click()
    tab.get_by_role("button", name="Xverse", exact=True).click()
    expect(tab.locator("#toolbar[data-address]")).to_be_visible()
    expect(tab.locator("#connecting")).to_have_count(0)
    assert tab.get_by_label("You pay").input_value() == "1234"


def test_no_table_of_metrics_is_cut_off(net, tab):
    alice = net.wallet("alice")
    alice.use(alice.deploy(WideClub(), name="WIDE").join())
    tab.goto(f"{net.public_page().url}apps/WIDE")
    tab.locator("#tab-coins-Account").click()
    table = tab.locator("#panel-coins-Account .metric-table")
    expect(table).to_contain_text(f"{10**30:,}")
    assert table.evaluate("box => 0 < box.clientWidth && box.scrollWidth <= box.clientWidth")
