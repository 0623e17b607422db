"""The API lists a wallet's pending calls, and retries or cancels only those that a request names."""

import re
import warnings
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from fakes.unreliable_nodes import Nodes
from scenarios.page_world import Served, furnish

import grail
from grail.errors import QuorumNotReached, Unavailable


@pytest.fixture(scope="module")
def network():
    with grail.local(1, 1, proofs=False) as net:
        furnish(net)
        net.wallet("alice").transfer("TOK", 10_000, "bob")
        net.mine()
        yield net


@pytest.fixture
def served(network):
    with network.undo(), Served(network) as server:
        yield server


@contextmanager
def outage(served):
    served.post("operators/operator-01/stop")
    try:
        yield
    finally:
        served.post("operators/operator-01/start")


def swap(served, key, status=200, wallet="bob"):
    return served.post(
        "swap", status, key, wallet=wallet, give="TOK", amount="1000", pools=["POOL"]
    )


def list_pending(served):
    return {call["key"]: call for call in served.get("wallets/bob/pending")}


def list_states(served):
    return {key: call["state"] for key, call in list_pending(served).items()}


def interrupt_swaps(served, *keys):
    with outage(served):
        for key in keys:
            swap(served, key, 503)
    return [list_pending(served)[key] for key in keys]


def press(served, button, call, status=200):
    return served.post(button, status, wallet="bob", **call[button])


def press_at_once(served, call, *buttons):
    def post(button):
        return served.http.post(button, json={"wallet": "bob", **call[button]})

    with ThreadPoolExecutor() as threads:
        return list(threads.map(post, buttons))


def add_coins_for_a_second_swap(served):
    served.net.wallet("alice").transfer("TOK", 10_000, "bob")
    served.net.faucet("bob", 1_000_000)


def test_a_retry_pays_once_and_an_equal_swap_after_it_is_a_second_one(served):
    [call] = interrupt_swaps(served, "first")
    assert (call["state"], call["may_still_pay"]) == ("pending", True)
    assert "1,000 TOK" in call["summary"]
    hint = swap(served, "after a reload", 400)["hint"]
    assert "POST retry" in hint
    assert "`grail" not in hint

    receipts = [answer.json() for answer in press_at_once(served, call, "retry", "retry")]
    assert {receipt["txid"] for receipt in receipts} == {call["txid"]}
    assert sorted(receipt["earlier"] for receipt in receipts) == [False, True]
    assert swap(served, "first")["earlier"]
    assert press(served, "cancel", call, 409)["error"] == "AlreadyPaid"
    assert (served.units("bob", "TOK"), list_pending(served)) == (9_000, {})

    swap(served, "second")
    served.net.mine(7)  # the outbox forgets a final transaction, but a stale page does not
    assert press(served, "retry", call)["earlier"]
    assert served.units("bob", "TOK") == 8_000


def read_newest_name(served):
    """Return the name of the newest transaction in bob's view."""
    view = served.http.get(served.url + "wallets/bob").text
    return re.search(r'class="action">.*?<a [^>]*>(.*?)</a>', view)[1]


@pytest.mark.parametrize(
    ("call", "name"),
    [
        (lambda bob, _: bob.swap("POOL", "TOK", 1_000), "POOL: Sell TOK"),
        (lambda bob, fund: bob.use(fund.pledge(1_000)), "FUND: Pledge"),
    ],
    ids=["swap", "action"],
)
def test_a_pending_call_has_the_name_that_its_history_will_have(served, call, name):
    with outage(served), pytest.raises(QuorumNotReached):
        call(served.net.wallet("bob"), served.net.app("FUND"))
    [pending] = list_pending(served).values()
    assert f"“{name}”" in pending["summary"]
    press(served, "retry", pending)
    assert read_newest_name(served) == name


def test_a_pending_call_in_stages_has_all_its_steps_and_their_sum(served):
    net = served.net
    with outage(served), pytest.raises(QuorumNotReached), net.wallet("bob").together() as t:  # noqa: PT012
        bought = sum(t.swap("POOL", "TOK", units).gets["GOLD"] for units in (1_000, 2_000))
        t.use(net.app("FUND").pledge(500))
    [pending] = list_pending(served).values()
    name = pending["summary"].partition("“")[2].partition("”")[0]
    # Within a stage, the apps are in the order of their random ids.
    assert sorted(name.split(", ")) == ["FUND: Pledge", "POOL: Swap", "POOL: Swap"]
    assert pending["summary"].endswith(f"(pays 3,500 TOK; gets {bought} GOLD)")
    assert "pays 3,500 TOK" in served.http.get(served.url + "apps/POOL").text
    card = served.post("card/cancel", wallet="bob", txid=pending["txid"])
    assert ["cancels", pending["summary"]] in card["rows"]
    assert press(served, "retry", pending)["gets"] == {"TOK": "-3500", "GOLD": str(bought)}
    assert read_newest_name(served) == name


def test_a_repeat_that_finishes_a_pending_call_does_not_claim_to_have_paid_nothing(served):
    [call] = interrupt_swaps(served, "first")
    receipts = [swap(served, "first") for _ in range(2)]
    assert [receipt["earlier"] for receipt in receipts] == [False, True]
    assert {receipt["txid"] for receipt in receipts} == {call["txid"]}


def test_a_balance_and_a_shortfall_name_the_reserved_coins(served):
    served.http.headers["Grail-Display"] = "auto"
    assert served.get("wallets/bob")["display"]["reserved"] == ""
    interrupt_swaps(served, "first")
    reserved = served.get("wallets/bob")["display"]["reserved"]
    assert reserved.startswith("10,000 TOK and ")
    assert reserved in swap(served, "second", 400)["display"]["message"]


def test_a_cancelled_call_may_still_pay_until_the_cancellation_is_final(served):
    sats = int(served.get("wallets/bob")["sats"])
    [call] = interrupt_swaps(served, "first")
    with outage(served):
        assert press(served, "retry", call, 503)["error"] == "QuorumNotReached"
        answers = press_at_once(served, call, "cancel", "cancel")
    [receipt] = filter(None, (answer.json()["receipt"] for answer in answers))
    for blocks in (1, 4, 1):
        cancelled = list_pending(served)["first"]
        assert (cancelled["state"], cancelled["may_still_pay"]) == ("cancelling", True)
        assert press(served, "retry", call, 409)["error"] == "PendingChanged"
        served.post("dismiss", 409, wallet="bob", txid=call["txid"])
        served.net.mine(blocks)
    cancelled = list_pending(served)["first"]
    assert (cancelled["state"], cancelled["may_still_pay"]) == ("cancelled", False)
    assert served.post("dismiss", wallet="bob", txid=call["txid"]) == []
    assert int(served.get("wallets/bob")["sats"]) == sats - int(receipt["fee"])
    swap(served, "second")
    assert served.units("bob", "TOK") == 9_000


def test_a_cancellation_has_a_card_and_keeps_to_its_fee(served):
    [call] = interrupt_swaps(served, "first")
    request = {"wallet": "bob", **call["cancel"]}
    card = served.post("card/cancel", **request)
    assert list_states(served) == {"first": "pending"}
    dearer = served.post("cancel", 409, **card["terms"], fee_rate=50)
    assert (dearer["error_code"], list_states(served)) == ("limit_missed", {"first": "pending"})
    receipt = served.post("cancel", **card["terms"])["receipt"]
    assert receipt["balance_changes"] == card["balance_changes"]
    assert card["rows"][1:] == [["miners' fee", f"{int(receipt['fee']):,} sats"]]
    assert served.post("card/cancel", 409, **request)["error"] == "PendingChanged"


def test_of_a_simultaneous_retry_and_cancel_only_one_succeeds(served):
    [call] = interrupt_swaps(served, "first")
    retried, cancelled = press_at_once(served, call, "retry", "cancel")
    assert {retried.status_code, cancelled.status_code} == {200, 409}
    assert served.units("bob", "TOK") == (9_000 if retried.is_success else 10_000)


def test_cancelling_one_of_two_equal_swaps_leaves_the_other(served):
    add_coins_for_a_second_swap(served)
    first, second = interrupt_swaps(served, "first", "second")
    assert first["cancel"]["affects"] == []
    press(served, "cancel", first)
    assert list_states(served) == {"first": "cancelling", "second": "pending"}
    press(served, "retry", second)
    assert served.units("bob", "TOK") == 19_000


def test_a_retry_must_name_the_call_that_it_displaces(served):
    add_coins_for_a_second_swap(served)
    [stale] = interrupt_swaps(served, "first")
    [second] = interrupt_swaps(served, "second")
    assert second["txid"] in press(served, "retry", stale, 409)["message"]
    press(served, "retry", list_pending(served)["first"])
    assert list_states(served) == {"second": "conflicted"}
    assert list_pending(served)["second"]["retry"] is None
    swap(served, "second")
    assert (served.units("bob", "TOK"), list_pending(served)) == (18_000, {})


def test_a_rebuilt_call_is_listed_once_and_cancelled_whole(served):
    [stale] = interrupt_swaps(served, "first")
    swap(served, "faster", wallet="alice")
    [rebuilt] = interrupt_swaps(served, "first")
    assert rebuilt["txid"] != stale["txid"]
    assert served.get("wallets/bob/pending") == [rebuilt]
    press(served, "cancel", stale)
    assert list_states(served) == {"first": "cancelling"}


def test_cancelling_a_chain_of_dropped_payments_must_name_all_of_them(served):
    with Nodes(served.net.network) as nodes:
        served.post("pay", key="parent", wallet="bob", to="alice", amount="5000")
        child = served.post("pay", key="child", wallet="bob", to="alice", amount="6000")
        nodes.lose(for_good=True)
        parent = list_pending(served)["parent"]
        assert parent["cancel"]["affects"] == [child["txid"]]
        served.post("cancel", 409, wallet="bob", txid=parent["txid"])
        assert list_states(served) == {"parent": "dropped", "child": "dropped"}
        press(served, "cancel", parent)
        assert list_states(served) == {"parent": "cancelling", "child": "cancelling"}


@contextmanager
def lost_answer(served):
    publish = served.net.session.publish

    async def lose_answer(tx):
        await publish(tx)
        raise Unavailable("the connection broke")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(served.net.session, "publish", lose_answer)
        yield


def test_a_call_that_paid_without_a_receipt_cannot_be_cancelled(served):
    with lost_answer(served):
        swap(served, "first", 503)
    call = list_pending(served)["first"]
    assert (call["state"], call["cancel"]) == ("paid", None)
    assert served.post("cancel", 409, wallet="bob", txid=call["txid"])["error"] == "AlreadyPaid"
    assert press(served, "retry", call)["earlier"]
    assert (served.units("bob", "TOK"), list_pending(served)) == (9_000, {})


def test_a_payment_that_takes_the_coins_of_a_pending_call_says_so(served):
    [call] = interrupt_swaps(served, "first")
    [warning] = served.post("pay", wallet="bob", to="alice", amount="5000")["warnings"]
    assert call["txid"] in warning
    assert list_states(served) == {"first": "cancelling"}


def test_only_its_own_wallet_finishes_a_call_from_python(served):
    fund = served.net.app("FUND")
    with outage(served), pytest.raises(QuorumNotReached):
        served.net.wallet("bob").use(fund.pledge, 700)
    call = list_pending(served)[None]
    assert served.get("wallets/alice/pending") == []
    for button in ("retry", "cancel"):
        served.post(button, 409, wallet="alice", txid=call["txid"])
    error = served.post("apps/FUND/preview/pledge", 400, wallet="bob", arguments={"amount": "700"})
    assert "POST retry" in error["hint"]
    assert "second payment" in served.http.get(served.url).text
    press(served, "retry", call)
    assert fund.state.raised == 700


def interrupt_peg_in(served):
    deposit = served.post("deposit", wallet="bob", sats="100000")["txid"] + ":0"
    served.net.mine(6)
    with outage(served):
        served.post("peg-in", 503, "peg", wallet="bob", deposit=deposit)
    return deposit, list_pending(served)["peg"]


def test_a_pending_peg_out_shows_the_payout_that_its_receipt_has(served):
    served.net.mint(served.net.zkbtc, 100_000, served.net.wallet("bob"))
    served.net.mine()
    with outage(served):
        served.post("peg-out", 503, "out", wallet="bob", sats="60000")
    call = list_pending(served)["out"]
    receipt = press(served, "retry", call)
    assert f"gets {int(receipt['balance_changes']['sats']):,} sats" in call["summary"]


def test_a_peg_in_can_be_retried_but_not_cancelled(served):
    _, call = interrupt_peg_in(served)
    assert call["cancel"] is None
    served.post("cancel", 409, wallet="bob", txid=call["txid"])
    receipt = press(served, "retry", call)
    assert served.units("bob", "zkBTC") == int(receipt["gets"]["zkBTC"])
    served.net.mine(7)
    assert press(served, "retry", call)["earlier"]


def test_a_peg_in_with_a_new_key_continues_the_pending_one(served):
    deposit, call = interrupt_peg_in(served)
    receipt = served.post("peg-in", key="after a reload", wallet="bob", deposit=deposit)
    assert (receipt["txid"], list_pending(served)) == (call["txid"], {})


def test_an_outdated_peg_in_leads_to_the_recovery_of_its_deposit(served):
    deposit, call = interrupt_peg_in(served)
    served.net.mine_to(int(served.get("wallets/bob")["deposits"][0]["recoverable_at"]))
    assert "POST recover" in press(served, "retry", call, 503)["hint"]
    served.post("recover", wallet="bob", deposit=deposit)
    for state in ("conflicted", "failed"):
        call = list_pending(served)["peg"]
        assert call["state"] == state
        assert "deposit" in call["status"]
        served.net.mine(6)


def test_another_wallets_transaction_is_no_paid_call(served):
    others = [
        swap(served, "hers", wallet="alice"),
        served.post("pay", wallet="alice", to="bob", amount="5000"),
    ]
    for other in others:
        for button in ("retry", "cancel"):
            error = served.post(button, 409, wallet="bob", txid=other["txid"])
            assert error["error"] == "PendingChanged"


@pytest.mark.parametrize("outcome", ["cancelled", "paid"])
def test_a_dropped_payment_shows_how_its_cancellation_ended(served, outcome):
    with Nodes(served.net.network) as nodes:
        served.post("pay", key="rent", wallet="bob", to="alice", amount="5000")
        nodes.lose(for_good=True)
        press(served, "cancel", list_pending(served)["rent"])
        served.net.mine()
        if outcome == "paid":
            nodes.reorganise(1)
        served.net.mine(6)
        assert list_states(served) == {"rent": outcome}


def test_a_call_whose_cancellation_was_dropped_can_be_cancelled_again(served):
    interrupt_swaps(served, "first")
    with Nodes(served.net.network) as nodes:
        for _ in range(2):
            press(served, "cancel", list_pending(served)["first"])
            nodes.lose(for_good=True)
            assert list_states(served) == {"first": "cancellation_dropped"}
        press(served, "cancel", list_pending(served)["first"])
        served.net.mine(6)
        assert list_states(served) == {"first": "cancelled"}
        assert served.units("bob", "TOK") == 10_000


@pytest.mark.parametrize("has_receipt", [False, True])
def test_a_payment_whose_replacement_was_dropped_has_not_paid(served, has_receipt):
    payment = {"key": "rent", "wallet": "bob", "to": "alice", "amount": "5000"}
    with Nodes(served.net.network) as nodes:
        with lost_answer(served):
            served.post("pay", 503, **payment)
        txid = list_pending(served)["rent"]["txid"]
        if has_receipt:
            served.post("pay", **payment)
        served.net.wallet("bob").raise_fee(txid, 20, by="replacement")
        nodes.lose(for_good=True)
        assert list_states(served)["rent"] == "dropped"
        served.post("retry", 409, wallet="bob", txid=txid)
        press(served, "cancel", list_pending(served)["rent"])
        served.net.mine(6)
        assert set(list_states(served).values()) == {"cancelled"}


@pytest.mark.parametrize(("action", "count"), [("default", 1), ("ignore", 0)])
def test_the_warning_of_a_pending_call_follows_filters_for_the_sdk(served, action, count):
    add_coins_for_a_second_swap(served)
    interrupt_swaps(served, "first")
    with warnings.catch_warnings(record=True) as caught:
        warnings.filterwarnings(action, module=r"grail\.payments")
        for sats in (2_000, 3_000):
            served.net.wallet("bob").pay(sats, "alice")
    assert len(caught) == count


def test_a_call_that_was_dropped_with_its_parent_shows_what_it_pays(network, served):
    bob = network.wallet("bob")
    with Nodes(network.network) as nodes:
        receipts = [bob.transfer("TOK", units, "alice", once=f"{units}") for units in (100, 200)]
        network.mine()
        network.reorg(1, drop=receipts)
        nodes.lose(for_good=True)
        calls = served.get("wallets/bob/pending")
    summaries = {call["txid"]: call["summary"] for call in calls}
    for receipt, units in zip(receipts, (100, 200), strict=True):
        assert f"{units} TOK" in summaries[str(receipt.txid)]
        assert "gets" not in summaries[str(receipt.txid)]
