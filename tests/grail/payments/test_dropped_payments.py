"""A payment with a receipt is not given up in silence."""

from unreliable_nodes import Nodes

import grail


def test_a_call_that_takes_the_coins_of_a_dropped_payment_says_so(capsys):
    with grail.local(1, 1, proofs=False, funds=0) as net, Nodes(net.network) as nodes:
        alice, bob, carol = map(net.wallet, ("alice", "bob", "carol"))
        for each in alice, bob:
            net.faucet(each, 500_000)
        net.mine()
        first = alice.pay(50_000, bob)
        nodes.lose(for_good=True)
        bob.pay(10_000, carol)
        assert str(first.txid) not in "".join(capsys.readouterr())
        alice.pay(60_000, carol)
        assert str(first.txid) in "".join(capsys.readouterr())
        net.mine()
        assert net.fate(first).state == "lost"
