"""The index against a scan of all transactions, and scripts against rust-bitcoin."""

import random
from dataclasses import asdict

import pytest
from harness.skips import import_peer

from grail.bitcoin.script import op_return, p2tr, p2wpkh, push
from grail.bitcoin.spv import Header
from grail.bitcoin.tx import Tx, TxIn
from grail.esplora.formats import describe_mempool, describe_tx
from grail.esplora.index import ChainIndex, IndexedTx, hash_script
from grail.esplora.scripts import disassemble, name_script_type
from grail.types import OutPoint, Txid, TxOut

SCRIPTS = [p2tr(bytes([n]) * 32) for n in range(3)]
NULL = OutPoint(Txid(bytes(32)), 0xFFFFFFFF)


def scan_unspent(txs):
    spent = {txin.outpoint for tx in txs for txin in tx.inputs}
    outputs = {tx.outpoint(n): out for tx in txs for n, out in enumerate(tx.outputs)}
    return {outpoint: out for outpoint, out in outputs.items() if outpoint not in spent}


def make_txs(rng, earlier, *, has_coinbase):
    def make_outputs():
        return tuple(TxOut(rng.randrange(10**8), rng.choice(SCRIPTS)) for _ in range(3))

    txs = [Tx(2, (TxIn(NULL, rng.randbytes(8)),), make_outputs())] if has_coinbase else []
    for _ in range(rng.randrange(4)):
        spent = rng.sample(list(scan_unspent([*earlier, *txs])), 2)
        txs.append(Tx(2, tuple(map(TxIn, spent)), make_outputs()))
    return txs


def check_history(history, script, txs, earlier):
    outputs = {tx.outpoint(n): out for tx in earlier + txs for n, out in enumerate(tx.outputs)}
    funded = {tx: [out.sats for out in tx.outputs if out.script == script] for tx in txs}
    prevouts = {tx: [outputs[i.outpoint] for i in tx.inputs if i.outpoint != NULL] for tx in txs}
    spent = {tx: [out.sats for out in prevouts[tx] if out.script == script] for tx in txs}
    assert {entry.tx for entry in history.txs} == {tx for tx in txs if funded[tx] or spent[tx]}
    assert asdict(history.totals) == {
        "funded_txo_count": sum(map(len, funded.values())),
        "funded_txo_sum": sum(map(sum, funded.values())),
        "spent_txo_count": sum(map(len, spent.values())),
        "spent_txo_sum": sum(map(sum, spent.values())),
    }


@pytest.mark.parametrize("seed", range(5))
def test_the_index_equals_a_scan_after_any_blocks_and_reorgs(seed):
    rng = random.Random(seed)
    index = ChainIndex()
    blocks = []
    for step in range(14):
        index.replace_mempool([])
        if len(blocks) > 1 and rng.random() < 0.4:
            blocks.pop()
            index.disconnect_block()
        else:
            blocks.append(make_txs(rng, [tx for txs in blocks for tx in txs], has_coinbase=True))
            index.connect_block(Header(1, index.tip_hash, bytes(32), step, 0, 0), blocks[-1])
        confirmed = [tx for txs in blocks for tx in txs]
        unconfirmed = make_txs(rng, confirmed, has_coinbase=False)
        index.replace_mempool(unconfirmed[::-1])  # a node may list children first
        unspent = scan_unspent(confirmed + unconfirmed)
        for script in SCRIPTS:
            key = hash_script(script)
            check_history(index.confirmed.get_history(key), script, confirmed, [])
            check_history(index.mempool.get_history(key), script, unconfirmed, confirmed)
            listed = {entry.tx.outpoint(vout) for entry, vout in index.list_unspent(key)}
            assert listed == {outpoint for outpoint, out in unspent.items() if out.script == script}
        assert all(index.find_spender(outpoint) is None for outpoint in unspent)


def test_a_transaction_whose_parent_is_unknown_is_omitted():
    index = ChainIndex()
    index.replace_mempool([Tx(2, (TxIn(OutPoint(Txid(b"1" * 32), 0)),), (TxOut(1, SCRIPTS[0]),))])
    assert index.mempool.txs == {}


def test_scripts_are_disassembled_as_by_rust_bitcoin():
    bdk = import_peer("bdkpython")
    rng = random.Random(0)
    pieces = [bytes([opcode]) for opcode in (0, *range(0x4F, 0x100))]
    pieces += [push(rng.randbytes(size)) for size in (1, 20, 75, 76, 255, 256)]
    for script in [*pieces, *(b"".join(rng.choices(pieces, k=8)) for _ in range(100))]:
        assert disassemble(script) == str(bdk.Script(script))
    assert disassemble(b"\x51\x05ab") == "OP_PUSHNUM_1 <push past end>"


def test_output_types_have_esploras_names():
    scripts = [b"", push(bytes(33)) + b"\xac", p2wpkh(bytes(20)), SCRIPTS[0], op_return(), b"\x51"]
    names = ["empty", "p2pk", "v0_p2wpkh", "v1_p2tr", "op_return", "unknown"]
    assert list(map(name_script_type, scripts)) == names


P2SH = b"\xa9" + push(bytes(20)) + b"\x87"
P2WSH = b"\x00" + push(bytes(32))


@pytest.mark.parametrize(
    ("script", "script_sig", "witness", "expected"),
    [
        (P2SH, push(b"\x52"), (), {"redeemscript": "OP_PUSHNUM_2"}),
        (P2WSH, b"", (b"", b"\x52"), {"witnessscript": "OP_PUSHNUM_2"}),
        (SCRIPTS[0], b"", (b"\x52", b"\xc0", b"\x50annex"), {"witnessscript": "OP_PUSHNUM_2"}),
        (SCRIPTS[0], b"", (bytes(64), b"\x50annex"), {}),
    ],
)
def test_an_input_shows_the_script_that_it_reveals(script, script_sig, witness, expected):
    txin = TxIn(OutPoint(Txid(b"1" * 32), 0), script_sig, witness=witness)
    entry = IndexedTx(Tx(2, (txin,), (TxOut(1, b""),)), [TxOut(2, script)], None, 0)
    [vin] = describe_tx(entry)["vin"]
    assert {key.split("_")[1]: vin[key] for key in vin if key.startswith("inner_")} == expected


def test_the_fee_histogram_has_bins_of_over_50_000_vbytes_from_the_highest_rate():
    tx = Tx(2, (TxIn(NULL),), (TxOut(0, bytes(30_000)),))
    entries = [IndexedTx(tx, [TxOut(rate * tx.vsize, b"")], None, 0) for rate in (1, 4, 5, 2, 4, 3)]
    histogram = describe_mempool(entries)["fee_histogram"]
    assert histogram == [(4, 3 * tx.vsize), (2, 2 * tx.vsize), (1, tx.vsize)]
