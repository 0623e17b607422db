"""What hosts do by themselves: they finish what a user left, and free what he took away."""

from __future__ import annotations

import pytest
from harness.waiting import until

from grail.apps.zkbtc.peg_in import draft_peg_in
from grail.apps.zkbtc.peg_out import draft_peg_out
from grail.bitcoin.tx import Tx, TxIn
from grail.connection.blocking_wallet import Wallet
from grail.connection.connection import Connection
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.errors import Refused
from grail.protocol.requests import frames
from grail.types import TxOut
from grail.wallet.coins import Coin
from grail_devnet.networks_for_tests import QUORUM

pytestmark = pytest.mark.devnet


def test_S17_a_user_who_keeps_his_signatures_is_not_waited_for(net: Connection) -> None:
    """A quorum's signatures collected, nothing published: the operators' hosts do it, once."""
    carol = net.wallet("carol")
    pending = carol.deposit(300_000)
    net.mine(6)
    session, call = net.session, net.portal.call
    call(session.refresh)
    coin = session.ledger.get_coin(pending.coin.outpoint)
    assert coin is not None
    context, app = session.context(), session.apps.zkbtc
    proven = draft_peg_in(context, app, pending.deposit, coin, session.rate).prove()
    collected = call(session.sign, call(session.request, proven))
    assert len(collected.signers) == QUORUM
    until(lambda: proven.tx.txid in call(session.node.getrawmempool), "no host published it")
    net.mine()
    assert call(session.node.transaction_status, proven.tx.txid).confirmations == 1


def test_S23_a_user_who_double_spends_freezes_the_vault_for_one_block(net: Connection) -> None:
    """His peg-out is decided, then his own input goes elsewhere: a block later others are served.

    Nobody tells the operators: their hosts find the block, and show it to their enclaves.
    """
    mallory, victim = net.wallet("mallory"), net.wallet("victim")
    session, call, token = net.session, net.portal.call, net.zkbtc
    for wallet in (mallory, victim):
        wallet.deposit(200_000)
    net.mine(6)
    for wallet in (mallory, victim):
        for waiting in wallet.deposits():
            wallet.peg_in(waiting)
        net.mine()
    call(session.refresh)
    vault = [next(coin for coin in session.list_vault_coins() if coin.height is not None)]

    def asked(wallet: Wallet) -> tuple[Coin, bytes, Assembled]:
        held = next(coin for coin in session.usable(wallet.script) if token in coin.charms)
        purse = Purse([held], wallet.script, session.rate)
        built = draft_peg_out(
            session.context(), session.apps.zkbtc, vault, purse, burn=50_000, pay_to=wallet.script
        ).prove()
        return held, call(session.request, built, wallet.inner.account), built

    own, first, decided = asked(mallory)
    _, second, served = asked(victim)
    assert {i.outpoint for i in decided.tx.inputs} & {i.outpoint for i in served.tx.inputs}
    elsewhere = Tx(2, (TxIn(own.outpoint),), (TxOut(own.output.sats - 300, mallory.script),), 0)
    elsewhere = mallory.inner.account.sign(elsewhere, [own.output], 0)

    signed = call(session.sign, first)
    assert len(signed.signers) == QUORUM
    signer = next(key for key in signed.signers if key in session.scope().keys)
    reply = call(session.open_transport([signer]).ask, 0, frames.vote_frame(second))
    assert reply.refusal is not None  # the vault's output is mallory's by decision
    assert reply.refusal.rule in {"OutpointTaken", "RivalVoted"}
    # A miner takes it, though the hosts may have sent what was decided by now.
    reward = f"raw({mallory.script.hex()})"
    call(session.node.call, "generateblock", reward, [elsewhere.serialize().hex()])
    assert call(session.node.transaction_status, elsewhere.txid).confirmations == 1

    collected = call(session.sign, second)
    assert len(collected.signers) == QUORUM
    call(session.publish, collected.tx)
    net.mine()
    assert call(session.node.transaction_status, served.tx.txid).confirmations == 1
    with pytest.raises(Refused) as caught:
        call(session.sign, first)
    assert caught.value.rule == "InputSpent"
