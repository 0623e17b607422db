"""Publishing the next roster."""

from dataclasses import replace
from functools import partial

import pytest

import grail
from grail.client.chain.rosters import publish_roster
from grail.errors import Refused
from grail.protocol.requests.frames import NEXT_ROSTER_AGREE, Frame, Reply
from grail.protocol.requests.roster import NextRoster


@pytest.mark.parametrize("is_same", [True, False])
def test_a_refused_roster_does_not_hold_the_payers_only_coin(is_same):
    with grail.local(4, 3, proofs=False) as net:
        payer, session = net.wallet("payer"), net.session
        net.portal.call(session.refresh)
        publish = partial(net.portal.call, partial(publish_roster, give_up=not is_same), session)
        first = replace(session.context().roster, epoch=1, quorum=4)
        with pytest.raises(Refused):
            publish(payer.inner.account, first)
        second = first if is_same else replace(first, keys=first.keys[1:], quorum=3)
        agreed = Frame(NEXT_ROSTER_AGREE, NextRoster.gathered(second, {}).fields())
        for operator in net.network.operators:
            Reply.parse(operator.line.enclave.answer(agreed.raw)).unwrap()
        publish(payer.inner.account, second)
        net.mine(session.network.k)
        assert session.ledger.record.rosters[-1] == second
