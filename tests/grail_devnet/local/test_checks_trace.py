"""`net.trace` shows what each operator checked, and why it refused."""

from __future__ import annotations

import pytest

import grail
from grail.errors import InvalidInput
from grail.thefts import attacks

pytestmark = pytest.mark.devnet


def test_every_check_of_every_operator_in_order() -> None:
    with grail.local(proofs=False) as net:
        alice = net.wallet("alice")
        deposit = alice.deposit(1_000_000)
        net.mine(6)
        receipt = alice.peg_in(deposit)
        trace = net.trace(receipt)
        assert trace.refusals == {}
        for operator in net.network.operators:
            checks = [each.check for each in trace.steps if each.operator == operator.name]
            assert checks[:4] == ["PsbtInvalid", "TxShape", "PrevoutMismatch", "WitnessInvalid"]
            assert "SpellIncorrect" in checks
        assert "operator-04" in str(trace)
        net.mine()
        with pytest.raises(InvalidInput, match="no operator here checked"):
            net.trace(alice.pay(5_000, net.wallet("bob")))


def test_a_refusal_stands_where_it_was_made() -> None:
    with grail.local(proofs=False) as net:
        alice = net.wallet("alice")
        deposit = alice.deposit(1_000_000)
        net.mine(6)
        session = net.session
        attack = net.portal.call(attacks.inflated_mint, session, deposit)
        hosts = session.open_transport(session.context().roster.keys)
        net.portal.call(attacks.ask, session, attack, hosts, 4)
        trace = net.trace()
        assert set(trace.refusals.values()) == {"TurnstileBroken"}
        assert len(trace.refusals) == 4
        assert trace.steps[-1].check == "SpellIncorrect"
