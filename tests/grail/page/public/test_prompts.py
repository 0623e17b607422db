"""What a visitor learns before they fund an address or sign a call."""

import json
import re

import pytest
from btclib_wallet import bip322
from btclib_wallet.psbt import Psbt
from scenarios.public_world import FAUCET_SATS, Club, VisitorClient

import grail
from grail.bitcoin import addresses, psbt_file


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        club = alice.deploy(Club(), name="CLUB")
        alice.use(club.join())
        alice.use(club.credit(1, 5))
        yield net


@pytest.fixture(scope="module")
def page(net):
    return net.public_page()


@pytest.fixture
def visitor(net, page):
    visitor = VisitorClient(page).connect()
    net.faucet(visitor.address, FAUCET_SATS)
    return visitor


def list_warnings(needed):
    return [text for label, text in needed["rows"] if label == "warning"]


def test_the_challenge_spends_from_the_visitors_address_and_has_its_message(visitor):
    issued = visitor.post("challenge", descriptor=visitor.key.descriptor)
    [spent] = psbt_file.read(issued["psbt"]).inputs
    assert addresses.to_address(spent.witness_utxo.script, "bcrt") == visitor.address
    assert bip322.signed_message(Psbt.b64decode(issued["psbt"])).decode() == issued["message"]


def test_bitcoin_cores_answer_connects(visitor):
    answer = visitor.answer_challenge()
    answer["psbt"] = json.dumps({"result": {"psbt": answer["psbt"], "complete": True}})
    assert visitor.post("connect", **answer)["address"] == visitor.address


def test_the_challenge_rejects_a_descriptor_without_steps(visitor):
    descriptor = visitor.key.descriptor.replace("/0/*", "")
    hint = visitor.post("challenge", 400, descriptor=descriptor)["hint"]
    assert "/0/*" in hint
    assert visitor.post("challenge", descriptor=hint.split()[-1])["challenge"]


def test_a_prompt_has_its_call_and_the_previews_warnings_and_the_receipt_its_metrics(visitor):
    body = {"arguments": {"account": "1", "points": "5"}}
    preview = visitor.post("apps/CLUB/preview/credit", wallet="my-wallet", **body)
    body["preview"] = preview["id"]
    needed = visitor.prepare("apps/CLUB/use/credit", "k", **body)
    assert {("app", "CLUB"), ("action", "credit")} <= set(map(tuple, needed["rows"]))
    assert list_warnings(needed) == preview["notices"] != []
    visitor.submit(needed)
    receipt = visitor.post("apps/CLUB/use/credit", key="k", wallet="my-wallet", **body)
    assert receipt["metric_rows"] == preview["metric_rows"] != []


@pytest.mark.parametrize(("blocks", "status"), [(1, 200), (2, 409)])
def test_a_psbt_expires_when_its_prompt_says(net, visitor, blocks, status):
    needed = visitor.prepare("apps/CLUB/use/join", "k")
    assert needed["deadline"] == net.height + 2
    assert "2 blocks" in dict(needed["rows"])["expires"]
    net.mine(blocks)
    visitor.submit(needed, status)


def test_a_prompt_has_the_warning_that_python_gives(net, visitor):
    with pytest.warns(UserWarning, match="peg-out") as caught:
        net.wallet("alice").deposit(3_000)
    assert list_warnings(visitor.prepare("deposit", sats="3000")) == [str(caught[0].message)]


def test_a_prompt_counts_zkbtc_as_the_form_does(net, visitor):
    alice = net.wallet("alice")
    deposit = alice.deposit(500_000)
    net.mine(6)
    alice.peg_in(deposit)
    alice.transfer("zkBTC", 200_000, visitor.address)
    assert alice.balance().carriers == 1_000
    for in_btc, text in ((True, "0.001 BTC"), (False, "100,000 sats")):
        needed = visitor.prepare("peg-out", sats="100000", in_btc=in_btc)
        assert dict(needed["rows"])["you pay"].startswith(text)


def test_a_visitor_starts_on_an_action_that_needs_no_third_partys_account(visitor):
    def find_open_tab():
        html = visitor.http.get("apps/CLUB").text
        return re.search(r'id="tab-use-(\w+)"[^>]*><input[^>]*checked', html)[1]

    assert find_open_tab() == "join"
    visitor.submit(visitor.prepare("apps/CLUB/use/join", "k"))
    assert find_open_tab() == "credit"
