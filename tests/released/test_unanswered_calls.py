"""The web UI lists an unanswered call that 0.11.0 stored in a browser tab, and pays it only once."""

import json

import pytest
from browsers.tabs import expect, open_form
from released_pickles import RECORDS, apps_of
from scenarios.page_world import Served

import grail

RECORD = json.loads((RECORDS / "3244796/unanswered.json").read_text())


@pytest.fixture
def served():
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        alice = net.wallet("alice")
        usd, eth = (alice.issue(f"1000 {name}", name, decimals=6).token for name in ("USD", "ETH"))
        lender = apps_of("3244796").Lender(usd=usd, eth=eth, oracle=alice)
        alice.set_price(alice.deploy(lender, cash="1000 USD", name="LENDER"), "2000 USD per ETH")
        yield served


def adapt_storage(served):
    """Return the recorded storage, with the ids of this network and of its app."""
    [app_id] = (app["id"] for app in served.get("apps") if app["name"] == "LENDER")
    text = json.dumps(RECORD["storage"]).replace(RECORD["path"].split("/")[1], app_id)
    return json.loads(text.replace(RECORD["network"], served.net.session.network.id.hex()))


@pytest.mark.ext
def test_a_stored_call_is_listed_and_its_repeat_does_not_pay_again(served, tab):
    storage = adapt_storage(served)
    [key] = (name.split()[-1] for name in storage if name.startswith("grail call "))
    arguments = {"collateral": "1 ETH", "amount": "100 USD"}
    served.post("apps/LENDER/use/borrow", key=key, wallet="alice", arguments=arguments)

    tab.goto(served.url + "apps/LENDER")
    tab.evaluate("items => void Object.assign(sessionStorage, items)", storage)
    tab.reload()
    expect(tab.locator("#unanswered")).to_contain_text("has paid")

    form = open_form(tab, "use-borrow")
    form.get_by_label("collateral").fill("1")
    form.get_by_label("amount").fill("100")
    form.get_by_role("button", name="Preview").click()
    form.get_by_role("button", name="Send again").click()
    expect(form.locator("output.done, output.failed")).to_be_visible()
    assert "not paid again" in form.inner_text()
    assert len(served.net.app("LENDER").positions) == 1
