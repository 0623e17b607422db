"""What maps cost: the proofs of their actions, and opening an app with many writes.

    python benchmarks/maps.py proofs
    python benchmarks/maps.py opening 1000 10000

All times are CPU seconds of this process, over all its threads.
"""

from __future__ import annotations

import gc
import hashlib
import sys
import time
import tracemalloc
from collections.abc import Callable
from statistics import median
from typing import Any, cast

import grail
from grail import SATS, U64, Hash, Map, Note, Owner, PooledApp, Set, action
from grail.contract import shipped_cache
from grail.contract.circuits.compiler import KnownFiles
from grail.contract.circuits.zkapp import fact_chain
from grail.contract.datatypes.maps.tree import Tree
from grail.draft.assembled import Act, Assembled
from grail.draft.draft import Draft
from grail.protocol.charms.spell import public_halves
from grail.storage.store import MemoryStore
from grail.zk import groth16
from grail.zk.circuit import Circuit, Field

PER_CALL = 4
"""Writes in each transaction of the long history."""


class Counter(PooledApp):
    """An app without a map, for comparison."""

    count: U64 = 0

    @action
    def add(self, tx: Any, amount: U64) -> None:
        """Change a field."""
        tx.require(tx.sender != grail.NOBODY)
        self.count += amount


class Ledger(PooledApp):
    """One read, and one write."""

    balances: Map[Owner, U64] = Map()

    @action
    def write(self, tx: Any, amount: U64) -> None:
        """Write one entry."""
        self.balances[tx.sender] += amount

    @action
    def read(self, tx: Any, least: U64) -> None:
        """Read one entry."""
        tx.require(self.balances[tx.sender] >= least)


class SmallLedger(Ledger):
    """The same with a tree of four levels."""

    balances: Map[Owner, U64] = Map(capacity=4_095)


class PrivatePool(PooledApp):
    """The pool of docs/how-to/privacy.md."""

    notes: Set[Hash] = Set()
    spent: Set[Hash] = Set()

    @action
    def deposit(self, tx: Any, note: Note) -> None:
        """Pay in."""
        self.notes.add(grail.hash(note))
        tx.pay_in(SATS, 100_000)

    @action
    def withdraw(self, tx: Any, note: Note) -> None:
        """Take a deposit, without showing which."""
        tx.require(grail.hash(note) in self.notes)
        tx.require(grail.hash(note, "spent") not in self.spent)
        self.spent.add(grail.hash(note, "spent"))
        tx.pay_out(SATS, 100_000)


class Register(PooledApp):
    """Each write adds a key. Keys are hashed, as owners are."""

    entries: Map[tuple[U64, U64], U64] = Map()

    @action
    def add(self, _: Any, batch: U64) -> None:
        """Add `PER_CALL` keys."""
        for i in range(PER_CALL):
            self.entries[batch, i] = batch


def proofs() -> None:
    """Print constraints, the median time of five proofs, and the transaction's size."""
    seconds: list[float] = []
    prove = Assembled.prove

    def timed(built: Assembled) -> Assembled:
        start = time.process_time()
        proven = prove(built)
        seconds.append(time.process_time() - start)
        return proven

    def measure(what: str, call: Callable[[int], Any]) -> None:
        receipt = [call(n) for n in range(6)][-1]
        cost = f"{median(seconds[-5:]):.3f} s, the first {seconds[-6]:.1f} s"
        print(f"{what:26} {receipt.constraints:7,} constraints  {receipt.vsize} vB  {cost}")
        net.mine()

    Assembled.prove = timed  # type: ignore[method-assign,assignment]
    with grail.local() as net:
        alice = net.wallet("alice")
        counter, ledger, small, pool = map(
            alice.deploy, (Counter, Ledger, SmallLedger, PrivatePool)
        )
        net.mine()
        measure("no map", lambda n: alice.use(counter.add(n + 1)))
        measure("a write", lambda n: alice.use(ledger.write(n + 1)))
        measure("a read", lambda n: alice.use(ledger.read(n)))
        measure("a write, capacity 4,095", lambda n: alice.use(small.write(n + 1)))
        measure("a private deposit", lambda n: alice.use(pool.deposit(alice.note(pool, n))))
        net.funds = 0
        # A wallet rejects a private call that pays an address again, so each gets a new wallet.
        fresh = [net.wallet(f"fresh{n}") for n in range(6)]
        measure("a private withdrawal", lambda n: fresh[n].use(pool.withdraw(alice.note(pool, n))))


class Writer:
    """Sends calls of `Register.add` without running its circuit, which would take most of the time.

    The test keys' secrets make a valid proof for any public inputs. Operators and wallets check the
    transactions like all others.
    """

    def __init__(self, net: Any, wallet: Any, app: Any) -> None:
        self._net, self._wallet, self._app = net, wallet, app.inner
        compiled = app.inner.description.compiled
        self.bundle, self.circuits = compiled.bundle, compiled.circuits
        self._tree = Tree(app.inner.description.maps[0])
        real, empty = compiled.circuits["add"], Circuit()
        publics = [empty.public(name) for name in ("high", "low", "facts")]
        empty.multiply(publics[0], publics[1])
        self._simulator = groth16.Simulator(
            empty.r1cs().serialize(),
            real.vk,
            empty.program(),
            KnownFiles(real.r1cs, real.program).circuit_seed(real.r1cs),
            sha256=hashlib.sha256(real.r1cs).digest(),
        )

    def prove(self, _: str, digest: bytes, facts: list[int], __: object) -> bytes:
        """Stand in for `CompiledApp.prove`."""
        chain = fact_chain([*map(Field.constant, facts)]).value
        return self._simulator.prove([*public_halves(digest), chain]).proof

    def record(self, batch: int) -> None:
        """Note the writes of a call."""
        for i in range(PER_CALL):
            self._tree.put((batch, i), (batch,))

    async def add(self, batch: int) -> None:
        """Send one call."""
        session, contract, tree = self._net.session, self._app.contract, self._tree
        draft = Draft(await session.refresh())
        pool = self._app.get_chain_state().pool
        self.record(batch)
        words = [word for i in range(PER_CALL) for word in (batch, i, batch)]
        maps = [tree.root.to_bytes(32), len(tree.entries), int.from_bytes(b"\1" * PER_CALL), *words]
        state = [*pool.charms[contract.nft][: -len(maps)], *maps]
        draft.spend_guarded(contract, pool)
        draft.pay_guard(contract, pool.sats, {contract.nft: state})
        draft.act(Act(contract, cast(Any, self), "add"))
        draft.fund(session.purse(self._wallet.script))
        receipt = await session.complete("add", draft.assemble(), self._wallet.inner.account)
        session.outbox.close(receipt.txid)


def opening(sizes: list[int]) -> None:
    """Print what a new program needs to read the app's state, after each number of writes."""
    with grail.local(proofs=False) as net:
        alice = net.wallet("alice")
        app = alice.deploy(Register)
        net.mine()
        done, own, writer = 0, net.network.store, Writer(net, alice, app)

        def opened(store: MemoryStore, *, traced: bool) -> list[float]:
            """The time, or the peak of Python's memory in MB, for the chain, the app, its map."""
            net.network.store, found, held = store, [], []
            shipped_cache.clear_cache()
            gc.collect()
            for step in (
                net.connect,
                lambda: held[0].app(app.contract),
                lambda: held[1].state.entries,
            ):
                if traced:
                    tracemalloc.start()
                start = time.process_time()
                held.append(step())
                spent = time.process_time() - start
                found.append(tracemalloc.get_traced_memory()[1] / 1e6 if traced else spent)
                tracemalloc.stop()
            assert len(held[2]) == done * PER_CALL
            held[0].close()
            net.network.store = own
            return found

        for size in sizes:
            while done * PER_CALL < size:
                done += 1
                if done * PER_CALL < size:
                    net.portal.call(writer.add, done)
                else:  # the real circuit accepts the tree that the writer has left
                    alice.use(app.add(done))
                    writer.record(done)
                if done % 10 == 0:
                    net.mine()
            net.mine()
            print(f"{done * PER_CALL:,} writes in {done:,} transactions: chain, description, map")
            for traced, unit in ((False, "s"), (True, "MB")):
                store = MemoryStore()
                for what in ("a new machine", "with its index"):
                    figures = (f"{each:8.2f} {unit}" for each in opened(store, traced=traced))
                    print(f"  {what:16}", *figures, flush=True)
            saved = [name for name in store.list_names("apps") if name.endswith(".maps")]
            print(f"  the index has {len(store.read(f'apps/{saved[0]}') or b''):,} bytes")


if __name__ == "__main__":
    if sys.argv[1:2] == ["opening"]:
        opening([*map(int, sys.argv[2:])] or [1_000, 10_000])
    else:
        proofs()
