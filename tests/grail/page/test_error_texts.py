"""The web UI's errors have the view's units, and only advice that their reader can follow."""

import re

import pytest
import uniswap_v2
from scenarios.page_world import Served
from scenarios.public_world import VisitorClient, deploy_apps

import grail
from grail.errors import InsufficientFunds, NodeError, Unavailable
from grail.web.error_texts import ONLY_AUTHOR_MINES, ErrorReader, describe_error
from grail.web.hints import select_page_hint

IN_BTC = {"Grail-Display": "BTC"}

DEVELOPER_TEXT = re.compile(r"grail|devnet|Python|\.py|POST|min_out|pass |[0-9a-f]{64}|sats of")


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        deploy_apps(net)
        alice = net.wallet("alice")
        net.mint(net.zkbtc, "3 BTC", to=alice)
        alice.create_pool("zkBTC", "2 BTC", "USD", "120_000 USD", name="BTCUSD")
        yield net


@pytest.fixture(scope="module")
def visitor(net):
    faucet = {"faucet_tokens": ["100000 USD", "0.1 BTC", "1 GOLD"], "faucet_wallet": "alice"}
    page = net.public_page(play_wallets=True, faucet=1_000_000, **faucet)
    visitor = VisitorClient(page, headers=IN_BTC).play()
    visitor.post("faucet")
    yield visitor
    page.close()


SWAP = {"give": "USD", "pools": ["BTCUSD"]}
BORROW = {"arguments": {"collateral": "1 GOLD", "amount": "9000 USD"}}


@pytest.mark.parametrize(
    ("path", "body", "code", "facts"),
    [
        ("swap", {**SWAP, "amount": "5 USD", "min_out": "9000"}, "limit_missed", ["0.00009 BTC"]),
        ("swap", {**SWAP, "amount": "100000 USD"}, "unfair_price", ["100,000.00 USD", " BTC"]),
        ("swap", {**SWAP, "amount": "5 USD", "deadline": 1}, "deadline_passed", []),
        ("peg-out", {"amount": "1 BTC"}, "insufficient_funds", ["1.00 BTC", "0.10 BTC"]),
        ("peg-out", {"amount": "400"}, "peg_out_too_small", ["miners' fee", " BTC"]),
        ("pay", {"to": "my-wallet", "amount": "2000000"}, "insufficient_funds", ["Fund"]),
        ("apps/LOANS/preview/borrow", BORROW, "rule_failed", ["collateral", "9,000.00 USD"]),
    ],
)
def test_a_visitor_reads_an_error_in_btc_and_without_advice_for_developers(
    visitor, path, body, code, facts
):
    error = visitor.http.post(f"api/{path}", json={"wallet": "my-wallet", **body}).json()
    text = " | ".join(error["display"].values())
    assert error["error_code"] == code
    assert [fact for fact in facts if fact not in text] == []
    assert not DEVELOPER_TEXT.search(text), text


def test_a_quote_without_a_route_names_its_amount_in_btc(visitor):
    error = visitor.get("quote", 400, give="zkBTC", get="USD", amount="1 units")
    assert error["error_code"] == "no_route"
    assert "0.00000001 BTC" in error["display"]["message"]


def test_a_warning_of_a_low_minimum_names_no_argument(visitor):
    receipt = visitor.send("swap", **SWAP, amount="60 USD", min_out="2000")
    [warning] = receipt["warnings"]
    assert "0.00002 BTC" in warning
    assert not DEVELOPER_TEXT.search(warning)


def test_the_author_reads_the_line_of_a_rule_and_a_program_gets_no_display(net):
    with Served(net) as served:
        request = {"json": {"wallet": "alice", **BORROW}}
        error = served.http.post("apps/LOANS/preview/borrow", headers=IN_BTC, **request).json()
        assert "tx.require" in error.pop("display")["source"]
        assert served.http.post("apps/LOANS/preview/borrow", **request).json() == error


def test_an_invalid_name_for_a_restore_gets_its_hint_and_no_live_updates(net):
    with Served(net) as served:
        headers = {"Origin": "/".join(served.url.split("/")[:3]), "Sec-Fetch-Site": "same-origin"}
        form = {"wallet": "My Wallet"}
        page = served.http.post(f"{served.url}restore", data=form, headers=headers).text
    assert "a-z" in page
    assert "page.js" not in page  # it would report a lost server


def test_a_visitors_wallet_has_no_sats_of_zkbtc_beside_btc(visitor):
    view = visitor.http.get("wallets/my-wallet").text
    assert "sats of zkBTC" not in re.sub(r"<[^>]*>", "", view)
    assert not re.search(r"<td[^>]*>BTC of zkBTC", view)


def test_a_visitor_is_not_told_to_start_the_network(net):
    stopped = Unavailable("not running", hint="grail devnet start --name x resumes it")
    assert "grail" not in str(describe_error(stopped, ErrorReader(is_visitor=True)))
    assert "grail devnet start" in describe_error(stopped, ErrorReader(is_visitor=False)).hint
    failure = NodeError("127.0.0.1:18443 rejects the call", hint="see debug.log")
    assert "127.0.0.1" not in str(describe_error(failure, ErrorReader(True, net.session.labels)))


def test_only_a_visitor_on_regtest_is_told_who_mines():
    assert ONLY_AUTHOR_MINES in ErrorReader(True, is_regtest=True).advise_waiting("try again")
    assert ONLY_AUTHOR_MINES not in ErrorReader(True).advise_waiting("try again")
    assert ONLY_AUTHOR_MINES not in ErrorReader(False, is_regtest=True).advise_waiting("try again")


@pytest.mark.parametrize(
    ("hint", "for_author", "for_visitor"),
    [
        ("wait; on a devnet: net.mine()", "wait; on a devnet: mine a block", "wait"),
        ("wait; or allow slippage=70 or --slippage 70", "wait", "wait"),
        ("use wallet.merge(), or `grail merge`", "use `grail merge`", ""),
        ("use wallet.recover(deposit), or `grail recover`", "use Take back", "use Take back"),
    ],
)
def test_a_hint_without_a_code_keeps_what_its_reader_can_follow(hint, for_author, for_visitor):
    assert select_page_hint(hint, is_visitor=False) == for_author
    assert select_page_hint(hint, is_visitor=True) == for_visitor


def test_a_visitor_can_pay_the_wallet_that_views_call_you(visitor):
    assert visitor.send("pay", to="you", amount="5000")["txid"]
    error = visitor.http.post("api/pay", json={"wallet": "my-wallet", "to": "bob", "amount": "900"})
    assert "address" in error.json()["display"]["hint"]
    assert "my-wallet" not in str(error.json()["display"])


@pytest.mark.parametrize(
    ("path", "body", "fact"),
    [
        ("apps/LOANS/preview/borrow", {"arguments": {"amount": "9 USD"}}, "for: collateral."),
        ("swap", {**SWAP, "amount": {"$typed": "-5", "unit": "USD", "decimals": 2}}, "negative"),
    ],
)
def test_a_mistake_in_a_form_is_told_in_the_forms_words(visitor, path, body, fact):
    error = visitor.http.post(f"api/{path}", json={"wallet": "my-wallet", **body}).json()
    assert fact in error["display"]["message"]
    assert "(" not in error["display"]["hint"]


def test_max_in_a_pool_names_the_token_that_the_wallet_lacks():
    sim = grail.simulate()
    pair = uniswap_v2.main(sim)
    sim.wallet("alice").transfer("GOLD", 10**6, sim.wallet("dora"))
    with pytest.raises(InsufficientFunds) as rejection:
        sim.wallet("dora").add_liquidity(pair, "max")
    assert rejection.value.token == "USD"
