"""A block whose data exceeds a transaction is rejected, in a simulation and on a chain."""

import pytest

import grail
from grail import U64, U128, Bytes32, Owner, action
from grail.bitcoin.tx import Tx
from grail.errors import InvalidInput
from grail.node.node import NodeSync
from grail.simulation.guards.block_size import measure_block

LARGE = 2**127


class Log(grail.PooledApp):
    count: U64 = 0

    @action
    def write(self, tx, n: U128):
        self.count += 1
        for _ in range(9):
            tx.emit("Row", a=n, b=n, c=n, d=n, e=n, f=n, g=n, h=n, i=n, j=n, k=n, m=n)


class Table(grail.PooledApp):
    apps_may_read = True
    cells: list[U128] = [LARGE] * 24

    @action
    def clear(self, _tx):
        self.cells[0] = 0


class Registry(grail.PooledApp):
    """Has each kind of data that a stage repeats."""

    table: Table
    last: Bytes32 = Bytes32(bytes(32))
    digests: grail.Map[Owner, Bytes32] = grail.Map(capacity=7)

    class Ticket(grail.Guarded):
        owner: Owner
        cell: U128

    @action
    def write(self, tx, digest: Bytes32):
        self.last = digest
        self.digests[tx.sender] = digest
        tx.open(self.Ticket(owner=tx.sender, cell=self.table.cells[0]))
        tx.emit("Written", by=tx.sender, digest=digest)


def send_block(wallet, call, count):
    with wallet.together() as block:
        for _ in range(count):
            block.use(call)
    return block.receipt


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False) as net:
        yield net


@pytest.mark.parametrize(("where", "fitting_count"), [("simulation", 30), ("chain", 2)])
def test_a_block_with_too_much_data_is_rejected_and_a_shorter_one_is_sent(
    request, where, fitting_count
):
    net = grail.simulate() if where == "simulation" else request.getfixturevalue("chain")
    alice = net.wallet("alice")
    log = alice.deploy(Log)
    net.mine()
    with pytest.raises(InvalidInput) as caught:
        send_block(alice, log.write(LARGE), 32)
    assert "65,536" in str(caught.value)
    assert caught.value.hint
    assert log.state.count == 0

    send_block(alice, log.write(LARGE), fitting_count)
    assert log.state.count == fitting_count


@pytest.mark.parametrize("digest", [b"\xff" * 32, b"a" + bytes(31)], ids=["full", "padded"])
def test_a_simulation_counts_most_bytes_of_a_chain_and_no_more(chain, digest):
    def send(net):
        alice = net.wallet("alice")
        table = alice.deploy(Table)
        net.mine()
        registry = alice.deploy(Registry(table=table))
        net.mine()
        return send_block(alice, registry.write(digest), 6)

    node = NodeSync(chain.session.node, chain.portal)
    tx = Tx.parse(node.getrawtransaction(send(chain).txid))
    actual = sum(len(output.script) for output in tx.outputs if not output.sats)
    measured = measure_block([step.plan for step in send(grail.simulate()).steps])
    assert 0.75 * actual < measured <= actual
