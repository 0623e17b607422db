"""After thefts, the operators' audit halts them. The web UI says so wherever a call fails."""

import pytest
from harness.waiting import until
from scenarios.page_world import Served

import grail
from grail.errors import InvalidInput
from grail.quorum.readiness import HALTED_REASON, HALTED_RULE
from grail.quorum.report import REFUSED, SILENT, Report
from grail.web.error_texts import ErrorReader, describe_error


def test_halted_operators_are_not_said_to_sign_or_to_have_stopped_a_theft():
    with grail.local(1, 1, proofs=False) as net, Served(net) as served:
        alice, mallory = net.wallet("alice"), net.wallet("mallory")
        net.mint(net.zkbtc, 2_000_000, alice)
        deposit = alice.deposit(100_000)
        net.mine(6)
        net.corrupt(1)
        txid = str(mallory.steal(net.zkbtc).receipt.txid)
        view = served.http.get(served.url + "apps/zkBTC").text
        assert f'href="transactions/{txid}">Theft<' in view
        assert "short" in served.post("card/deposit", wallet="alice", amount="50000")["warnings"][0]
        mallory.steal(deposit, "half")
        mallory.steal(net.zkbtc)  # it builds on the unconfirmed theft, so the audit checks that

        def has_halted():
            net.mine()
            return served.get("zones")["available"] == 0

        until(has_halted, seconds=30)
        assert "have halted" in served.http.get(served.url + "operators").text
        with pytest.raises(InvalidInput, match="halted"):
            mallory.steal(net.zkbtc)
        body = {"wallet": "alice", "amount": "10000"}
        error = served.http.post("peg-out", json=body, headers={"Grail-Display": "sats"}).json()
        assert "halted" in error["display"]["message"]


@pytest.mark.parametrize(("halted_count", "is_hopeless"), [(1, False), (2, True)])
def test_a_retry_is_called_useless_only_if_the_halted_operators_block_a_quorum(
    halted_count, is_hopeless
):
    report = Report()
    for operator in range(4):
        answer = (REFUSED, f"{HALTED_RULE}: alarm") if operator < halted_count else (SILENT, "down")
        report.add("voted", operator, *answer, seconds=0)
    error = report.failure("voted", good=0, quorum=3)
    text = describe_error(error, ErrorReader(is_visitor=False))
    assert (HALTED_REASON in text.message) is is_hopeless
