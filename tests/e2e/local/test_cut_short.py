"""What was asked of too few operators is kept: asked for again it is the same, and done once."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import anyio
import pytest
from drivers.programs import another, keeping_in
from scenarios.chain_life import Life
from wallet_campaign import CUT_WHEN_SENT, cutting_when_sent

from grail import U64, Guarded, PooledApp, action
from grail.connection.connection import Connection
from grail.errors import QuorumNotReached
from grail.payments.receipt import Receipt
from grail.protocol.requests.frames import VOTE, Frame, Reply
from grail.quorum.transport import Host, HostTransport
from grail.types import Txid
from grail_devnet.networks_for_tests import Faults

pytestmark = pytest.mark.devnet


class Diary(PooledApp):
    """Entries with their dates, which are heights."""

    written: U64 = 0

    class Entry(Guarded):
        """What somebody wrote, and when."""

        text: U64
        when: U64

    @action
    def write(self, tx, text: U64):
        """Add an entry."""
        tx.open(self.Entry(text=text, when=tx.height))
        self.written += 1


def test_S18_a_request_is_on_disk_before_an_operator_hears_of_it(
    net: Connection, tmp_path: Path
) -> None:
    user, found = keeping_in(tmp_path, net), set[int]()
    connect, folder = user.session.connect, tmp_path / "unfinished"

    def looking(hosts: Sequence[Host]) -> HostTransport:
        """Notes what lies on the user's disk when an operator first hears of something."""
        transport = connect(hosts)
        ask = transport.ask

        async def noted(operator: int, frame: Frame) -> Reply:
            if frame.kind == VOTE:
                found.add(len(list(folder.iterdir())))
            return await ask(operator, frame)

        transport.ask = noted  # type: ignore[method-assign]
        return transport

    user.session.connect = looking
    user.session._transports.clear()
    frank = user.wallet("frank")
    user.faucet(frank, 1_000_000)
    deposit = frank.deposit(300_000)
    user.mine(6)
    frank.peg_in(deposit)
    assert found == {1}
    assert not list(user.session.unfinished)


def test_S18_a_wish_cut_short_is_finished_and_not_done_twice(life: Life, operators: Faults) -> None:
    """What was asked of too few is kept: asked again by another program, it is the same."""
    net, alice = life.net, life.alice
    deposit = alice.deposit(300_000)
    net.mine(6)

    def cut_short_and_finished(wish: str, about: object) -> None:
        operators.kill("operator-01/host")
        operators.kill("operator-02/host")
        ask: Callable[[object], Receipt] = getattr(alice, wish)
        with pytest.raises(QuorumNotReached):
            ask(about)
        (txid,) = net.session.unfinished
        with pytest.raises(QuorumNotReached):
            ask(about)
        assert list(net.session.unfinished) == [txid]
        operators.restart("operator-01/host")
        assert getattr(another(net).existing("alice"), wish)(about).txid == txid
        net.mine()
        assert not list(net.session.unfinished)
        operators.restart("operator-02/host")

    cut_short_and_finished("peg_in", deposit)
    units = alice.balance().units(net.zkbtc)
    cut_short_and_finished("peg_out", 50_000)
    assert alice.balance().units(net.zkbtc) == units - 50_000
    alice.peg_out(50_000)  # another wish, though the same words: the first one was granted
    net.mine()
    assert alice.balance().units(net.zkbtc) == units - 100_000


@pytest.mark.parametrize("heard", [0, 2])
def test_S18_a_wish_cut_short_that_is_too_late_by_now_is_granted_once(
    life: Life, operators: Faults, heard: int
) -> None:
    """Its height was fresh for a block, whether an operator voted for it or none heard of it.

    Refused for ever, it kept the coins of its user from all that he wanted of operators.
    """
    net, alice = life.net, life.alice
    diary = alice.deploy(Diary)
    net.mine()
    away = [f"{operator.name}/host" for operator in net.session.file.operators][heard:]
    for host in away:
        operators.kill(host)
    with pytest.raises(QuorumNotReached):
        alice.use(diary.write, 7)
    for host in away:
        operators.restart(host)
    net.mine(4)
    alice.use(diary.write, 7)
    net.mine()
    assert diary.state.written == 1
    assert not alice.retry()
    assert not list(net.session.unfinished)


@pytest.mark.parametrize("late", [True, False])
def test_S18_what_ctrl_c_did_not_stop_any_more_is_not_done_twice(
    net: Connection, monkeypatch: pytest.MonkeyPatch, *, late: bool
) -> None:
    """Nobody heard that it was done, so the same call again finds it, and the one after pays."""
    # A shell's background jobs ignore SIGINT; what somebody types into a terminal does not.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    alice, bob = net.wallet("alice"), net.wallet("bob")
    before, send = bob.balance().sats, net.session.node.sendrawtransaction

    async def interrupted(raw: bytes) -> Txid:
        signal.raise_signal(signal.SIGINT)
        if late:
            time.sleep(0.1)  # noqa: ASYNC251 -- the loop has no moment to stop it in
        return await send(raw)

    with monkeypatch.context() as patch:
        patch.setattr(net.session.node, "sendrawtransaction", interrupted)
        with pytest.raises(KeyboardInterrupt):
            alice.pay(50_000, bob)
    for paid in (50_000, 100_000):
        alice.pay(50_000, bob)
        net.mine()
        assert bob.balance().sats == before + paid


@pytest.mark.parametrize("at_once", [True, False])
def test_S18_a_swap_that_is_cancelled_inside_a_longer_call_is_not_done_twice(life, at_once):
    """The longer call returns, but its caller has not got the swap's receipt."""
    net, alice = life.net, life.alice
    asked, before = (life.pool, net.zkbtc, 12_345), alice.balance().units(net.zkbtc)

    async def interrupted():
        await alice.inner.swap(*asked)
        raise TimeoutError

    async def impatient():
        with anyio.CancelScope() as scope:  # a repeat awaits the ledger after it has found the swap
            CUT_WHEN_SENT.set(scope)
            await alice.inner.swap(*asked)
        assert scope.cancelled_caught
        return await alice.inner.swap(*asked) if at_once else None

    with pytest.raises(TimeoutError):
        net.portal.call(interrupted)
    with cutting_when_sent():
        receipt = net.portal.call(impatient) or alice.swap(*asked)
    net.mine()
    assert alice.balance().units(net.zkbtc) == before - 12_345
    assert receipt.earlier
    assert not alice.retry()
