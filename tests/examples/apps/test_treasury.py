"""The treasury's roles, pause and timelock."""

import pytest
from treasury import Payment, Role, main

import grail
from grail.errors import Unsatisfied


def test_a_payment_needs_its_roles_its_time_and_no_pause():
    treasury = main(net := grail.simulate())
    alice, bob = net.wallet("alice"), net.wallet("bob")
    wage = Payment(bob, 500)

    def refused(wallet, call, why):
        with pytest.raises(Unsatisfied, match=why):
            wallet.use(call)

    refused(bob, treasury.schedule(wage), "PROPOSER")
    refused(bob, treasury.grant(Role.ADMIN, bob), "ADMIN")
    refused(alice, treasury.revoke(Role.ADMIN | Role.PROPOSER, alice), "another admin")
    refused(alice, treasury.execute(Payment(bob, 3_000)), "not in ready")
    [scheduled] = alice.use(treasury.schedule(wage)).events
    refused(alice, treasury.execute(wage), "not the time")
    alice.use(treasury.grant(Role.GUARDIAN, bob))
    net.mine(10)
    bob.use(treasury.pause())
    refused(alice, treasury.execute(wage), "paused")
    bob.use(treasury.pause(False))
    net.mine(100)
    refused(alice, treasury.execute(wage), "not the time")
    bob.use(treasury.cancel(scheduled.key))
    refused(alice, treasury.execute(wage), "not in ready")
    assert treasury.state.holds["USD"] == 7_000
