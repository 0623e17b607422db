"""The web UI names the parties of transactions that another program has sent."""

import grail
from grail.client.chain.transactions.summaries import NamedFlows
from grail.payments.flow import build_flow


def test_the_faucet_and_deposits_have_the_names_that_the_sender_saw():
    with grail.local(1, proofs=False) as net:
        bob = net.wallet("bob")
        deposit = bob.deposit(500_000, max_fee=9_000)
        net.mine(6)
        bob.peg_in(deposit)
        net.mine()
        session = net.session
        txs = list(session.ledger.iter_newest_first())[:3]
        summaries = [build_flow(tx, session.ledger, session.labels).happened for tx in txs]
        assert "faucet" in summaries[-1]
        for tx, summary in zip(txs, summaries, strict=True):
            session.labels.owners.clear()
            session.labels.seen.clear()
            assert NamedFlows(session).build(tx).happened == summary
