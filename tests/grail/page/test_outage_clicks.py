"""In Chromium, a user finishes or cancels the swaps that an outage has interrupted."""

import re

import pytest
from browsers import tabs
from browsers.tabs import expect
from scenarios.page_world import Served

import grail
from grail.errors import Unavailable

pytestmark = pytest.mark.ext


@pytest.fixture
def served():
    with grail.local(4, 3, proofs=False, automine=True) as net, Served(net) as server:
        alice = net.wallet("alice")
        alice.issue(1_000_000, "GOLD")
        alice.issue(1_010_000, "TOK")
        alice.create_pool("TOK", 1_000_000, "GOLD", 1_000_000, name="POOL")
        yield server


def switch_zone(tab, served, command, zone):
    tab.goto(served.url + "operators")
    tab.get_by_role("button", name=f"{command} {zone}").click()
    opposite = "Start" if command == "Stop" else "Stop"
    expect(tab.get_by_role("button", name=f"{opposite} {zone}")).to_be_focused()


def quote_swap(tab):
    return tabs.quote_swap(tab, "1,000", "TOK")


def send_swap(tab, outcome):
    quote_swap(tab).get_by_role("button", name="Swap 1,000 TOK as alice").click()
    expect(tab.locator("#last-swap")).to_contain_text(outcome)


def test_a_view_resumes_after_a_proxys_error(served, tab):
    def fail_streams(route):
        is_stream = route.request.resource_type == "eventsource"
        route.fulfill(status=502) if is_stream else route.continue_()

    tab.route("**/wallets", fail_streams)
    tab.goto(served.url + "wallets")
    expect(tab.locator("#news")).not_to_be_empty()
    served.net.wallet("newcomer")
    tab.unroute("**/wallets")
    expect(tab.locator("#wallets")).to_contain_text("newcomer")
    expect(tab.locator("#news")).to_be_empty()


def test_an_interrupted_swap_pays_once_and_two_intended_swaps_pay_twice(served, tab, new_tab):
    pending = tab.locator("#pending")
    switch_zone(tab, served, "Stop", "zone-a")
    switch_zone(tab, served, "Stop", "zone-b")
    tab.goto(served.url + "apps/POOL")
    send_swap(tab, "use Retry under Pending calls")
    expect(pending).to_contain_text("may still pay")
    assert served.units("alice", "TOK") == 10_000

    stale_tab = new_tab(width=390)
    stale_tab.add_init_script("window.EventSource = class { close() {} }")  # no live updates
    stale_tab.goto(served.url + "operators")
    for width in (1000, 390):
        stale_tab.set_viewport_size({"width": width, "height": 800})
        for part in ("#pending", "#zones", "#requests"):
            assert stale_tab.locator(part).evaluate("part => part.scrollWidth <= part.clientWidth")
    expect(stale_tab.get_by_role("button", name="Start operator-01")).to_be_visible()

    switch_zone(tab, served, "Start", "zone-a")
    tab.goto(served.url + "apps/POOL")
    tab.get_by_label("Token to pay").select_option("GOLD")
    tab.get_by_label("You pay").fill("1,000")
    expect(tab.locator("#swap > .main")).to_have_text("alice has only 0 GOLD")
    expect(tab.locator("#swap-notices")).to_be_empty()
    tab.get_by_label("Token to pay").select_option("TOK")
    expect(tab.locator("#swap-notices")).to_contain_text("Pending calls have reserved 10,000 TOK")
    pending.get_by_role("button", name="Retry: alice's").dblclick()
    expect(pending).to_contain_text("Done: alice paid 1,000 TOK")
    expect(pending.locator("li")).to_have_count(0)
    expect(tab.locator("#swap-notices")).to_be_empty()
    expect(pending).to_be_focused()
    stale_tab.get_by_role("button", name="Retry: alice's").click()
    expect(stale_tab.locator("#pending")).to_contain_text("not paid again")
    stale_tab.get_by_role("button", name="Cancel: alice's").click()
    expect(stale_tab.locator("#pending")).to_contain_text("Too late to cancel")
    assert served.units("alice", "TOK") == 9_000

    # Without leaving the view, the form still has the key of the interrupted call.
    served.post("zones/zone-a/stop")
    send_swap(tab, "Not signed")
    expect(pending).not_to_contain_text("Done")
    expect(quote_swap(tab)).to_contain_text("This repeats")
    served.post("zones/zone-a/start")
    pending.get_by_role("button", name="Retry: alice's").click()
    expect(pending).to_contain_text("Done: alice paid 1,000 TOK")
    expect(pending.locator("li")).to_have_count(0)  # or Cancel below could hit this call's row
    send_swap(tab, "3 of 4 signed")
    assert served.units("alice", "TOK") == 7_000

    served.post("zones/zone-a/stop")
    send_swap(tab, "Not signed")
    quote_swap(tab).get_by_role("button", name="Make it a second call").click()
    reserved = re.compile("Pending calls have reserved .*7,000 TOK")  # and perhaps a coin of GOLD
    expect(tab.locator("#swap-notices")).to_contain_text(reserved)
    pending.get_by_role("button", name="Cancel: alice's").click()
    fee = tabs.find_row(pending, "miners' fee").inner_text()
    expect(pending).not_to_contain_text("in addition to")
    assert [call["state"] for call in served.get("wallets/alice/pending")] == ["pending"]
    pending.get_by_role("button", name="Cancel the call as alice").click()
    expect(pending.locator("output.done")).to_contain_text(fee)
    expect(pending).to_contain_text("Cancelled, but may still pay")
    served.net.mine(5)
    expect(pending).to_contain_text("never will")
    pending.get_by_role("button", name="Dismiss").click()
    expect(pending.locator("li")).to_have_count(0)
    assert served.units("alice", "TOK") == 7_000


def test_a_swap_beside_a_pending_call_says_that_it_is_a_new_one(served, tab):
    # The pending swap reserves one coin of TOK and one of sats, so the next one needs others.
    alice, bob = served.net.wallet("alice"), served.net.wallet("bob")
    for _ in range(2):
        alice.transfer("TOK", 2_000, bob)
    served.net.faucet(bob, 100_000)
    for zone in ("zone-a", "zone-b"):
        served.post(f"zones/{zone}/stop")
    served.post("swap", 503, "first", wallet="bob", give="TOK", amount="1000", pools=["POOL"])
    tab.goto(served.url + "apps/POOL")
    tab.locator("#wallet").select_option("bob")
    form = quote_swap(tab)
    expect(form.get_by_role("button", name="Swap 1,000 TOK as bob")).to_be_enabled()
    notices = tab.locator("#swap-notices")
    expect(notices).to_contain_text("This is a new call, in addition to bob's “POOL: Sell TOK”")
    expect(notices).to_contain_text("finish it under Pending calls instead")


def test_a_form_whose_call_was_finished_elsewhere_does_not_quote_a_new_one(served, tab):
    for zone in ("zone-a", "zone-b"):
        served.post(f"zones/{zone}/stop")
    tab.goto(served.url + "apps/POOL")
    send_swap(tab, "Not signed")
    notices = tab.locator("#swap-notices")
    expect(notices).to_contain_text("which may still pay")
    served.post("zones/zone-a/start")
    [call] = served.get("wallets/alice/pending")
    served.post("retry", wallet="alice", txid=call["txid"])
    expect(notices).to_contain_text(re.compile("This repeats .*, which has paid"))
    notices.get_by_role("button", name="Make it a second call").click()
    send_swap(tab, "3 of 4 signed")
    assert served.units("alice", "TOK") == 8_000


def test_after_a_retry_of_an_unanswered_swap_an_equal_swap_is_a_new_one(served, tab):
    def lose_answer(route):
        route.fetch()
        route.abort()

    for zone in ("zone-a", "zone-b"):
        served.post(f"zones/{zone}/stop")
    tab.goto(served.url + "apps/POOL")
    tab.route("**/api/swap", lose_answer, times=1)
    send_swap(tab, "may have been done")
    served.post("zones/zone-a/start")
    pending = tab.locator("#pending")
    pending.get_by_role("button", name="Retry: alice's").click()
    expect(pending).to_contain_text("Done: alice paid 1,000 TOK")
    expect(pending.locator("li")).to_have_count(0)
    send_swap(tab, "3 of 4 signed")
    assert served.units("alice", "TOK") == 8_000


def test_a_deposit_asks_before_a_second_payment(served, tab, monkeypatch):
    publish = served.net.session.publish

    async def lose_answer(tx):
        await publish(tx)
        raise Unavailable("the connection broke")

    with monkeypatch.context() as patch:
        patch.setattr(served.net.session, "publish", lose_answer)
        served.post("deposit", 503, "before a reload", wallet="alice", sats="100000")
    tab.goto(served.url + "wallets/alice")
    tabs.open_form(tab, "deposit").get_by_label("Amount").fill("100000")
    tab.locator("form#deposit > button").click()
    result = tab.locator("#pegged")
    expect(tab.locator("#deposit-notices")).to_contain_text("100,000 sats")
    assert len(served.get("wallets/alice")["deposits"]) == 1
    tab.get_by_role("button", name="Send anyway").click()
    expect(result).to_contain_text("Done")
    assert len(served.get("wallets/alice")["deposits"]) == 2
