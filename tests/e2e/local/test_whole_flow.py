"""The product's main job in one test, with real proofs and a quorum's real signatures."""

import grail


def test_a_peg_in_a_swap_a_rejected_theft_and_a_peg_out():
    with grail.local(automine=True) as net:
        alice, mallory = net.wallet("alice"), net.wallet("mallory")
        deposit = alice.deposit(1_000_000)
        net.mine(5)
        alice.peg_in(deposit)
        gold = alice.issue(1_000_000, "GOLD").token
        pool = alice.create_pool(net.zkbtc, 500_000, gold, 500_000, name="POOL").pool

        swap = alice.swap(pool, net.zkbtc, 100_000, min_out=80_000)
        assert swap.signers >= 3
        assert alice.balance().units(gold) >= 580_000

        theft = mallory.steal(pool)
        assert not theft.succeeded
        assert theft.rule == "ProofInvalid"

        units = alice.balance().units(net.zkbtc)
        sats = mallory.balance().sats
        peg_out = alice.peg_out(100_000, mallory.address)
        assert alice.balance().units(net.zkbtc) == units - 100_000
        assert mallory.balance().sats == sats + 100_000 - peg_out.fee
