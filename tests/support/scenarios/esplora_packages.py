"""Packages through Esplora, which must fare alike on a local network and on Bitcoin Core."""

from hashlib import sha256

from grail.bitcoin.addresses import to_address
from grail.bitcoin.script import op_return
from grail.bitcoin.tx import Tx, TxIn
from grail.types import OutPoint, Txid, TxOut

OP_TRUE = b"\x51"
ANYONE = b"\x00\x20" + sha256(OP_TRUE).digest()
ANCHOR = TxOut(0, bytes.fromhex("51024e73"))


def spend(outpoint, *outputs, anchors=()):
    """Return a TRUC transaction (BIP 431), as LDK's commitments without a fee are."""
    return Tx(3, (TxIn(outpoint, witness=(OP_TRUE,)), *map(TxIn, anchors)), outputs)


def check_packages(net, http):
    def submit(*txs, **limits):
        return http.post("txs/package", json=[tx.serialize().hex() for tx in txs], params=limits)

    def is_accepted(*txs, **limits):
        return submit(*txs, **limits).raise_for_status().json()["package_msg"] == "success"

    address = to_address(ANYONE, "bcrt")
    net.faucet(net.wallet("alice"), 200_000)
    net.wallet("alice").pay(100_000, address)
    net.mine()
    [utxo] = http.get(f"address/{address}/utxo").json()
    coin = OutPoint(Txid.from_hex(utxo["txid"]), utxo["vout"])
    parent = spend(coin, TxOut(100_000, ANYONE), ANCHOR)
    child = spend(parent.outpoint(0), TxOut(90_000, ANYONE), anchors=[parent.outpoint(1)])
    burner = spend(parent.outpoint(0), TxOut(90_000, op_return(bytes(20))))

    assert http.post("tx", content=parent.serialize().hex()).status_code == 400
    assert not is_accepted(child)
    assert not is_accepted(spend(coin, TxOut(90_000, ANYONE), ANCHOR))  # dust with a fee
    assert not is_accepted(parent, spend(parent.outpoint(0), TxOut(90_000, ANYONE)))  # dust is left
    assert not is_accepted(parent, parent, child)
    paying = spend(coin, TxOut(90_000, ANYONE))
    assert submit(paying, paying).status_code == 400
    assert not is_accepted(paying, paying, spend(paying.outpoint(0), TxOut(80_000, ANYONE)))
    assert not is_accepted(parent, child, maxfeerate="0.0001")
    assert submit(parent, burner, maxburnamount="0.0001").status_code == 400
    assert not http.get(f"address/{address}/txs/mempool").json()

    result = submit(parent, child).json()
    assert result["package_msg"] == "success"
    txids = {str(parent.txid), str(child.txid)}
    assert {verdict["txid"] for verdict in result["tx-results"].values()} == txids
    assert txids <= set(http.get("mempool/txids").json())
    verdicts = {verdict["txid"]: verdict for verdict in result["tx-results"].values()}
    assert verdicts[str(child.txid)]["vsize"] == child.vsize
    assert [verdicts[str(tx.txid)]["fees"]["base"] for tx in (parent, child)] == [0, 0.0001]
    assert result["replaced-transactions"] == []

    replacement = spend(coin, TxOut(50_000, ANYONE))
    new_child = spend(replacement.outpoint(0), TxOut(40_000, ANYONE))
    assert set(submit(replacement, new_child).json()["replaced-transactions"]) == txids
