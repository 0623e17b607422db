"""What the SDK reads out of a node's words, codes and statuses: the real node says each of them."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterator
from decimal import Decimal
from pathlib import Path

import pytest
from generators.payer import PAYER, owned, split

from grail.bitcoin import psbt_file
from grail.bitcoin.network import REGTEST, Network
from grail.bitcoin.tx import Tx
from grail.errors import NodeError, NodeUnfit, Unavailable
from grail.node.mining import MISC_ERROR
from grail.node.node import (
    NOT_FOUND,
    OUT_OF_RANGE,
    VERIFY_ERROR,
    VERIFY_REJECTED,
    Node,
    NodeSync,
)
from grail.node.node_errors import (
    NO_ROOM,
    OVERLOADED,
    PRUNED,
    TOO_LITTLE,
    WORDINGS,
    least_fee,
    reports_error,
)
from grail.protocol.charms.app import Contract
from grail.types import BlockHash, OutPoint, Txid
from grail.wallet.ledger import Ledger
from grail_devnet.backend import bitcoind_process
from grail_devnet.backend.processes import ProcessBackend

pytestmark = pytest.mark.devnet

OPTIONS = [
    *("-txindex=0", "-prune=1", "-fastprune"),  # files of blocks are small, and soon deleted
    *("-rpcworkqueue=1", "-rpcthreads=1", "-rpcservertimeout=1"),
    *("-rpcuser=me", "-rpcpassword=p@ss", "-rpcwhitelistdefault=0"),
    "-rpcwhitelist=guest:getblockcount",
    # share/rpcauth: the user `guest` with the password `guest`
    "-rpcauth=guest:73616c74$5fab16bf49273dfdf1cf5c5a53114d537d9e3e1827c4aed33b92d861a974b0d1",
]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, binary: Path) -> Iterator[NodeSync]:
    """A node as people set theirs up: pruned, with a name and a password, few calls at once."""
    folder = tmp_path_factory.mktemp("n")
    backend = ProcessBackend(folder)
    with bitcoind_process.reserve_free_ports(1) as (port,):
        command = [*bitcoind_process.build_command(binary, folder / "node", port), *OPTIONS]
        client = NodeSync(Node(f"http://me:p%40ss@127.0.0.1:{port}", "no cookie"))
        backend.start(bitcoind_process.NAME, {"bitcoind": command})
        client.portal.call(
            bitcoind_process.wait_until_up,
            client.inner,
            backend,
        )
    yield client
    client.close()
    backend.stop()
    backend.close()


@pytest.fixture(scope="module")
def said(node: NodeSync) -> dict[str, NodeError | Unavailable]:
    """What the node says, by what was asked of it."""
    found: dict[str, NodeError | Unavailable] = {}

    def ask(what: str, call: Callable[..., object], *arguments: object) -> None:
        with pytest.raises((NodeError, Unavailable)) as caught:
            call(*arguments)
        found[what] = caught.value

    node.generatetodescriptor(110, PAYER.script)
    coin, other = (owned(node.blocks(n, n)[0][1][0])[0] for n in (1, 2))
    ask("no fee", node.sendrawtransaction, split([coin], 0).serialize())
    first = split([coin], 1_000)
    node.sendrawtransaction(first.serialize())
    ask("a rival waits", node.sendrawtransaction, split([coin], 900).serialize())
    node.generatetodescriptor(1, PAYER.script)
    ask("a rival is in a block", node.sendrawtransaction, split([coin], 2_000).serialize())
    chain = [other]
    with contextlib.suppress(NodeError):
        while len(chain) < 200:
            (made,) = owned(split(chain[-1:], 1_000))
            node.sendrawtransaction(split(chain[-1:], 1_000).serialize())
            chain.append(made)
    ask("a long chain", node.sendrawtransaction, split(chain[-1:], 1_000).serialize())
    ask("no such height", node.getblockhash, 9_999)
    ask("no such block", node.getblockheader, BlockHash(bytes(32)))
    node.generatetodescriptor(700, PAYER.script)
    node.call("pruneblockchain", 400)
    ask("a block of long ago", node.getblock, node.getblockhash(5))
    node.call("setmocktime", int(time.time()) - 7_200)
    ask("a clock that is behind", node.generatetodescriptor, 1, PAYER.script)
    node.call("setmocktime", 0)
    return found


def test_each_wording_of_this_version_is_heard(
    node: NodeSync, said: dict[str, NodeError | Unavailable]
) -> None:
    version = node.version()[0] // 10_000
    heard = [str(error) for error in said.values()]
    for wording in WORDINGS:
        if wording.meaning == OVERLOADED or "mempool min fee" in wording.text.pattern:
            continue  # the one is below, the other in test_same_answers.py
        known = wording.first <= version and (wording.last is None or version <= wording.last)
        assert any(map(wording.text.search, heard)) == known, wording


def test_what_is_heard_means_what_it_says(said: dict[str, NodeError | Unavailable]) -> None:
    meanings = {
        what: {
            meaning for meaning in (NO_ROOM, TOO_LITTLE, PRUNED) if reports_error(error, meaning)
        }
        for what, error in said.items()
    }
    assert {what: found for what, found in meanings.items() if found} == {
        "no fee": {TOO_LITTLE},
        "a long chain": {NO_ROOM},
        "a block of long ago": {PRUNED},
    }
    assert (least_fee(said["no fee"]) or 0) > 0
    assert least_fee(said["a long chain"]) is None


def test_codes_tell_the_rest(said: dict[str, NodeError | Unavailable]) -> None:
    codes = {what: error.code for what, error in said.items() if isinstance(error, NodeError)}
    assert codes == {
        "no fee": VERIFY_REJECTED,
        "a rival waits": VERIFY_REJECTED,
        "a rival is in a block": VERIFY_ERROR,
        "a long chain": VERIFY_REJECTED,
        "no such height": OUT_OF_RANGE,
        "no such block": NOT_FOUND,
        "a block of long ago": -1,
        "a clock that is behind": MISC_ERROR,
    }


def test_a_line_that_the_node_closed_is_opened_again(node: NodeSync) -> None:
    """It does after 30 idle seconds, and other clients end in a broken pipe then."""
    before = node.getblockcount()
    time.sleep(1.5)
    assert node.getblockcount() == before


def test_numbers_without_end_are_read(node: NodeSync) -> None:
    """Such as 3.385206289794399E+20, which `getnetworkhashps` said of the main network."""
    rate = node.call("getnetworkhashps", -1)
    assert isinstance(rate, int | Decimal)


def test_a_guest_hears_what_he_may_not_call(node: NodeSync) -> None:
    url = node.inner.url.replace("//", "//guest:guest@")
    with NodeSync(Node(url, "no cookie"), node.portal) as guest:
        assert guest.getblockcount() == node.getblockcount()
        with pytest.raises(Unavailable, match="uptime is not allowed") as caught:
            guest.uptime()
    assert "-rpcwhitelist" in caught.value.hint


def test_too_many_calls_at_once_are_called_so(node: NodeSync) -> None:
    tip, refused = node.getbestblockhash(), list[str]()

    def ask() -> None:
        try:
            node.waitfornewblock(tip, 0.5)
        except Unavailable as exc:
            refused.append(str(exc))

    threads = [threading.Thread(target=ask) for _ in range(12)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert refused
    assert all("too many requests at once" in each for each in refused)


def test_a_pruned_node_is_named_as_unfit(node: NodeSync) -> None:
    network = Network(REGTEST, OutPoint(Txid(bytes(32)), 0))
    ledger = Ledger(node.inner, network, Contract(bytes(32), bytes(32)), [])
    with pytest.raises(NodeUnfit, match="it has deleted old blocks"):
        node.portal.call(ledger.follow_node)


def test_psbts_of_the_node_are_read(node: NodeSync) -> None:
    """With its fields in its own order, and what wallets add for themselves."""
    account = "tprv8ZgxMBicQKsPd7Uf69XL1XwhmjHopUGep8GuEiJDZmbQz6o58LninorQAfcKZWARbtRtfnLcJ5MQ2AtHcQJCCRUcMRvmDUjyEmNUWwx8UbK"
    leaves = ",".join(f"pk({account}/{n}/*)" for n in (1, 2))
    described = node.call("getdescriptorinfo", f"tr({account}/0/*,{{{leaves}}})")
    descriptor = f"tr({account}/0/*,{{{leaves}}})#{described['checksum']}"
    (address,) = node.call("deriveaddresses", descriptor, [0, 0])
    held = node.call("generatetoaddress", 1, address)[0]
    coin = Tx.parse(node.getblock_transactions(BlockHash.from_hex(held))[0])
    node.generatetodescriptor(100, PAYER.script)
    spent = [{"txid": str(coin.txid), "vout": 0}]
    made = node.call("createpsbt", spent, [{address: "0.1"}, {PAYER.address: "0.05"}])
    ranged = [{"desc": descriptor, "range": 1}]
    for text in (
        made,
        node.call("utxoupdatepsbt", made, ranged),
        node.call("descriptorprocesspsbt", made, ranged, "DEFAULT", True, False)["psbt"],
        node.call("descriptorprocesspsbt", made, ranged, "ALL", True, False)["psbt"],
    ):
        read = psbt_file.read(text)
        assert [output.sats for output in read.tx.outputs] == [10_000_000, 5_000_000]
    assert read.inputs[0].tap_key_sig
    done = node.call("descriptorprocesspsbt", made, ranged)
    final = psbt_file.read(done["psbt"]).extract()
    assert final.serialize().hex() == done["hex"]
