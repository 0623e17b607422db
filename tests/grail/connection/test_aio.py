"""`grail.aio`: other tasks run during a call, and a cancelled call pays at most once."""

from __future__ import annotations

import asyncio
import threading
import warnings

import anyio
import pytest
from sample_apps.map_apps import PrivatePool

import grail
from grail.calls import open_payments
from grail.calls.user_warnings import PrivacyWarning
from grail.connection.aio import AWAITED_PROPERTIES, NON_BLOCKING_METHODS
from grail.errors import InsufficientFunds, WrongArguments
from grail.payments import steps


class Jar(grail.PooledApp):
    owner: grail.Owner
    given: grail.U64 = 0

    def total(self):
        return self.given

    @grail.action
    def give(self, tx, sats: grail.U64, to: grail.Owner):
        tx.require(to == self.owner)
        tx.pay_in(grail.SATS, sats)
        self.given += sats


@pytest.fixture(scope="module")
def started():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        net.wallet("alice"), net.wallet("bob")
        yield net


@pytest.fixture
def run(started):
    """Runs `main(net, alice, bob)` in an event loop, and undoes it."""

    async def undone(main):
        net = grail.aio(started)
        async with net.undo():
            await main(net, await net.wallet("alice"), await net.wallet("bob"))

    return lambda main: asyncio.run(undone(main))


def held_at(monkeypatch, name, *, after):
    """Let calls wait at a step until `go` is set. `there` is set when one has arrived."""
    step, there, go = getattr(steps, name), threading.Event(), threading.Event()

    async def wait():
        there.set()
        while not go.is_set():  # noqa: ASYNC110 -- another thread sets it
            await anyio.sleep(0.005)

    async def waiting(*given, **named):
        if not after:
            await wait()
        result = await step(*given, **named)
        await wait()
        return result

    monkeypatch.setattr(steps, name, waiting)
    return there, go


def test_other_tasks_and_calls_run_while_a_call_waits(run, monkeypatch):
    there, go = held_at(monkeypatch, "prove_transaction", after=False)

    async def main(_net, alice, bob):
        before = (await bob.balance()).sats
        payments = asyncio.gather(alice.pay(5_000, bob), alice.pay(5_000, bob))
        assert await asyncio.to_thread(there.wait, 30)
        assert (await bob.balance()).sats == before
        go.set()
        assert len({receipt.txid for receipt in await payments}) == 2
        assert not (await alice.pay(5_000, bob)).earlier
        assert (await bob.balance()).sats == before + 15_000

    run(main)


@pytest.mark.parametrize("step", ["prove_transaction", "broadcast_transaction"])
def test_a_cancelled_call_and_its_repeat_pay_once(run, monkeypatch, step):
    there, go = held_at(monkeypatch, step, after=True)

    async def main(_net, alice, bob):
        before = (await bob.balance()).sats
        task = asyncio.create_task(alice.pay(5_000, bob))
        assert await asyncio.to_thread(there.wait, 30)
        task.cancel()
        with pytest.raises(asyncio.CancelledError) as caught:
            await task
        go.set()
        is_paid = step == "broadcast_transaction"
        assert (caught.value.__notes__ == [open_payments.NOTHING_PAID_HINT]) != is_paid
        assert (await bob.balance()).sats == before + 5_000 * is_paid
        assert (await alice.pay(5_000, bob)).earlier == is_paid
        assert (await bob.balance()).sats == before + 5_000

    run(main)


def test_apps_are_awaited_too(run):
    async def main(net, alice, bob):
        jar = await alice.deploy(Jar(owner=alice), name="JAR")
        await bob.use(await jar.preview(bob, jar.give(2_000, alice)))
        async with bob.together() as t:
            await t.use(jar.give, 3_000, to=alice)
        assert t.receipt.gets == {"sats": -3_000}
        assert (await jar.state).given == await jar.total() == 5_000
        assert len(await jar.history()) == 3
        assert await jar.height == await net.height
        assert (await net.wallets())[0] == alice
        assert len(await net.balances(alice, bob)) == 2
        with pytest.raises(InsufficientFunds):
            await bob.pay(10**12, alice)

    run(main)


def test_a_transaction_is_not_sent_without_a_step_whose_await_was_forgotten(run):
    async def main(_net, alice, bob):
        jar, forgotten = await alice.deploy(Jar, owner=alice), []

        async def block(*, sends):
            async with bob.together() as t:
                await t.use(jar.give, 3_000, to=alice)
                forgotten.append(t.use(jar.give, 4_000, to=alice))
                if sends:
                    await t.send()

        for sends in (False, True):
            with pytest.raises(WrongArguments):
                await block(sends=sends)
            forgotten.pop().close()
        assert await jar.total() == 0

    run(main)


def test_a_warning_names_the_line_of_the_call(run):
    async def main(_net, alice, _bob):
        pool = await alice.deploy(PrivatePool)
        await alice.use(pool.deposit(alice.note(pool, 0)))
        with warnings.catch_warnings(record=True, action="default") as shown:
            await asyncio.gather(pool.preview(alice, pool.withdraw(alice.note(pool, 0))))
        assert [(w.category, w.filename) for w in shown] == [(PrivacyWarning, __file__)]

    run(main)


def test_a_forgotten_await_or_async_is_named(started):
    net = grail.aio(started)
    with pytest.warns(RuntimeWarning, match="mine"):
        net.mine()
    with pytest.raises(AttributeError, match="await"):
        net.roster.quorum  # noqa: B018
    with pytest.raises(WrongArguments), net.undo():
        pass


def test_the_listed_names_exist(started):
    from grail.client.deployed_app import DeployedApp
    from grail.client.together.block import Together

    kinds = type(started), grail.Wallet, DeployedApp, Together
    assert {
        name for kind in kinds for name in dir(kind)
    } >= AWAITED_PROPERTIES | NON_BLOCKING_METHODS
    with pytest.raises(WrongArguments):
        grail.aio("alice")


def test_with_automine_a_receipt_is_in_a_block_at_once(started):
    with started.undo():
        assert started.wallet("alice").pay(5_000, "bob").outlook.now.depth == 1
