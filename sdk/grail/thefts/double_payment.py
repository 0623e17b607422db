"""Takes back an unconfirmed payment: `alice.spend_twice(payment)`.

The second transaction spends the payment's coins again, with a higher fee (BIP 125). It leaves out
coins with tokens, which it would burn. One shared input is enough for a conflict.
"""

from __future__ import annotations

from collections.abc import Mapping

from grail.bitcoin.network import REGTEST
from grail.bitcoin.script import dust_limit
from grail.bitcoin.tx import Tx, TxIn
from grail.errors import InsufficientFunds, InvalidInput
from grail.node.rpc_answer import RpcFields
from grail.payments.block_state import get_output_charms
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing, encode_signed_request
from grail.payments.session import Session
from grail.payments.status import CONFIRMED, WAITING
from grail.types import OutPoint, Sats, Txid, TxOut
from grail.wallet.account import Account


async def spend_payment_twice(session: Session, account: Account, txid: Txid) -> Receipt:
    """Pay a payment's coins back to its sender. Raises `InvalidInput` or `InsufficientFunds`."""
    if session.network.chain != REGTEST:
        raise InvalidInput("a double-spend can be tried only on networks of play money")
    await _check_unconfirmed(session, txid)
    coins = await _fetch_plain_inputs(session, account, txid)
    # It must pay for all that it evicts, such as the receiver's child, and for its own size.
    entry = RpcFields("getmempoolentry", await session.node.call("getmempoolentry", str(txid)))
    evicted_fees = RpcFields("getmempoolentry", entry.get("fees")).sats("descendant")
    fee = evicted_fees + session.rate * _build_refund(account, coins, 0).vsize
    total = sum(output.sats for output in coins.values())
    if total - fee < dust_limit(account.script):
        raise InsufficientFunds(
            f"the coins of {txid} have {total:,} sats, but a double-spend needs a fee of {fee:,}",
            hint="try a payment from a larger coin",
        )
    refund = _build_refund(account, coins, fee)
    job = Outgoing("double spend", encode_signed_request(refund), fee, accounts=(account.script,))
    with session.outbox.reserve([*coins]):
        return await session.submit(job)


async def _check_unconfirmed(session: Session, txid: Txid) -> None:
    status = await session.fetch_tx_status(txid)
    if status.state == WAITING:
        return
    if status.state == CONFIRMED and not session.automine:
        hint = f"undo its block first: net.reorg({status.depth}, drop=[payment])"
    else:
        hint = "make a new payment, on a network without automine"
    raise InvalidInput(
        f"{txid} is {status.state}: only a payment that waits for a block can be spent twice",
        hint=hint,
    )


async def _fetch_plain_inputs(
    session: Session, account: Account, txid: Txid
) -> dict[OutPoint, TxOut]:
    """Return a payment's inputs that have no tokens. All inputs must be the wallet's own."""
    coins = {}
    for txin in (await session.ledger.fetch_transaction(txid)).inputs:
        parent = await session.ledger.fetch_transaction(txin.outpoint.txid)
        output = parent.outputs[txin.outpoint.vout]
        if output.script != account.script:
            raise InvalidInput(
                f"{txid} spends a coin that wallet {account.name!r} does not own",
                hint="only the sender can spend a payment twice. For a coin that the operators "
                "guard, try spend_twice(deposit)",
            )
        if not get_output_charms(session, txin.outpoint):
            coins[txin.outpoint] = output
    if not coins:
        raise InvalidInput(
            f"cannot double-spend: all coins of {txid} have tokens", hint="try a payment of sats"
        )
    return coins


def _build_refund(account: Account, coins: Mapping[OutPoint, TxOut], fee: int) -> Tx:
    total = sum(output.sats for output in coins.values())
    output = TxOut(Sats(total - fee), account.script)
    return account.sign_all(Tx(2, tuple(map(TxIn, coins)), (output,)), [*coins.values()])
