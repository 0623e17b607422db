"""The work of a call does not grow with coins and apps that the call has nothing to do with.

These tests count calls of functions. `benchmarks/growth.py` measures the time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest
from harness.call_counts import count_calls

import grail
from grail import Call, Guarded, Owner, PooledApp, Seal, Secret, Token, action
from grail.client.chain import merging
from grail.draft.draft import CARRIER, Draft
from grail.errors import InvalidInput
from grail.payments.outbox import Outbox
from grail.protocol.charms.app import script_fe
from grail.protocol.charms.index import MempoolCharms
from grail.quorum.pool_queue import _QueuePlace
from grail.storage.store import CLAIMS, MemoryStore
from grail.types import OutPoint, Txid
from grail.wallet.ledger import Ledger, Tokens
from grail_devnet.bootstrap.faucet import Faucet
from grail_devnet.local.connection import LocalConnection


class Lockers(PooledApp):
    """Keeps tokens in coins of their own."""

    token: Token

    class Locker(Guarded):
        owner: Owner

    @action
    def lock(self, tx: Call, amount: int) -> None:
        tx.open(self.Locker(owner=tx.sender), {self.token: amount})


@pytest.fixture
def local() -> Iterator[LocalConnection]:
    with grail.local(proofs=False) as net:
        yield net


@pytest.fixture
def app(local: LocalConnection) -> Any:
    alice = local.wallet("alice")
    gold = alice.issue(1_000, "GOLD").token
    local.mine()
    deployed = alice.deploy(Lockers, token=gold, name="LOCK")
    local.mine()
    return deployed


def coins_read(call: Callable[[], object]) -> list[Any]:
    """The coins that a call reads from the index of unspent outputs, each as often as it is read."""
    read, left = list[Any](), MempoolCharms._iter_unspent

    def counted(view: MempoolCharms, *found: Any) -> Iterator[Any]:
        for outpoint, coin in left(view, *found):
            read.append(coin)
            yield outpoint, coin

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(MempoolCharms, "_iter_unspent", counted)
        call()
    return read


def test_a_use_reads_no_more_coins_in_an_app_with_more_guarded_coins(
    local: LocalConnection, app: Any
) -> None:
    alice, counts = local.wallet("alice"), list[int]()
    for _ in range(6):
        counts.append(len(coins_read(lambda: alice.use(app.lock, 10))))
        local.mine()
    assert counts[-1] == counts[1]


def test_a_use_reads_no_more_coins_beside_more_apps(local: LocalConnection, app: Any) -> None:
    alice, bob = local.wallet("alice"), local.wallet("bob")
    alice.use(app.lock, 10)
    local.mine()
    before = len(coins_read(lambda: alice.use(app.lock, 10)))
    for number in range(3):
        bob.deploy(Lockers, token="GOLD", name=f"LOCK{number}")
        local.mine()
    assert len(coins_read(lambda: alice.use(app.lock, 10))) == before


def test_tokens_are_those_of_the_contracts_and_a_found_one_stays(local: LocalConnection) -> None:
    ledger = local.session.ledger
    with local.undo():
        gold = local.wallet("alice").issue(1_000, "GOLD").token
        local.mine()
        tokens = Tokens(ledger)
        assert dict(tokens) == {each.token.fe: each.token for each in ledger.list_contracts()}
    assert tokens[gold.fe] == gold
    assert dict(Tokens(ledger)) == {local.session.zkbtc.token.fe: local.session.zkbtc.token}


def test_a_wallet_in_a_queue_watches_only_the_pool(
    local: LocalConnection, app: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    alice, seen, queue = local.wallet("alice"), list[Any](), _QueuePlace._wait_in_host_queue

    async def looking(place: _QueuePlace, *, parked: bool) -> None:
        seen.append(await place.fetch_main_utxo())
        await queue(place, parked=parked)

    monkeypatch.setattr(_QueuePlace, "_wait_in_host_queue", looking)
    for _ in range(3):
        alice.use(app.lock, 10)
    assert [len(outpoints) for outpoints in seen] == [1, 1, 1]
    assert len({outpoints[0] for outpoints in seen}) == 3  # it notices each use


def test_an_app_with_two_pools_is_refused(local: LocalConnection, app: Any) -> None:
    ledger = local.session.ledger
    [pool] = ledger.holders(app.contract.nft, kind=0)
    coins = ledger._mempool_view.coins
    coins.add(replace(pool.outpoint, vout=99), coins.all[pool.outpoint])
    made = ledger._transactions[pool.outpoint.txid]
    ledger._transactions[made.txid] = replace(made, outputs=(pool.output,) * 100)
    with pytest.raises(InvalidInput, match="LOCK is not on this network"):
        local.wallet("alice").use(app.lock, 10)


def test_each_transaction_of_a_merge_handles_only_its_own_coins(
    local: LocalConnection, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Counts how often the coins are looked up in any set or dict, with 20 coins a transaction."""
    monkeypatch.setattr(merging, "MOST_COINS", 20)
    faucet, plain_hash = Faucet(local.network.node, local.session.load_faucet()), OutPoint.__hash__

    def lookups(name: str, many: int) -> int:
        wallet, hashed = local.wallet(name), list[OutPoint]()
        local.portal.call(faucet.pay, [(wallet.address, 20_000)] * (many - 1))
        local.mine(local.session.network.k)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(OutPoint, "__hash__", lambda at: hashed.append(at) or plain_hash(at))
            assert len(wallet.merge()) == many // 20
        return len(hashed)

    few, many = lookups("alice", 100), lookups("bob", 400)
    assert (
        many <= 4.5 * few
    )  # a little over 4, since a merge reads all its transactions but the last


def test_the_faucet_lists_its_coins_once_for_many_wallets(local: LocalConnection) -> None:
    local.wallet("first")
    assert coins_read(lambda: [local.wallet(f"user{number}") for number in range(5)]) == []


def test_the_faucet_pays_more_than_its_largest_coin(local: LocalConnection) -> None:
    alice = local.wallet("alice")
    local.mine(5)
    largest = max(coin.sats for coin in local.session.usable(local.session.load_faucet().script))
    local.faucet(alice, 2 * largest)
    assert alice.balance().sats == local.funds + 2 * largest


def test_the_faucet_leaves_a_listed_coin_to_the_call_that_claimed_it(
    local: LocalConnection,
) -> None:
    alice = local.wallet("alice")
    [claimed] = local._faucet_coins.largest(local.session.ledger)
    with local.session.outbox.reserve([claimed]):
        local.faucet(alice, 1_000)
    assert local.session.ledger.get_coin(claimed) is not None


def scatter(net: LocalConnection, wallet: Any, many: int) -> Any:
    """Issue a token, and put each of its units on a coin of its own."""
    token, session = wallet.issue(many, f"T{wallet.name}").token, net.session
    net.mine()
    draft, purse = Draft(session.context()), session.purse(wallet.script)
    draft.spend_units(purse, token, many)
    for _ in range(many):
        draft.pay(wallet.script, CARRIER, {token: 1})
    draft.fund(purse)
    net.portal.call(session.complete, "scatter", draft.assemble(), wallet.inner.account)
    net.mine()
    return token


def test_a_merge_of_tokens_lists_the_wallet_once(
    local: LocalConnection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(merging, "MOST_COINS", 4)
    alice = local.wallet("alice")
    token = scatter(local, alice, 24)
    read = [coin for coin in coins_read(lambda: alice.merge(token)) if coin.script == alice.script]
    assert len(read) == 24 + 1  # and the coin of sats
    assert [coin.units(token) for coin in alice.coins() if coin.charms] == [4] * 6


def with_coins(net: LocalConnection, name: str, many: int) -> Any:
    wallet, faucet = net.wallet(name), Faucet(net.network.node, net.session.load_faucet())
    net.portal.call(faucet.pay, [(wallet.address, 20_000)] * (many - 1))
    return wallet


def test_a_merge_writes_the_claim_of_each_coin_once(
    local: LocalConnection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(merging, "MOST_COINS", 100)
    alice, written, write = with_coins(local, "alice", 600), list[int](), MemoryStore.write

    def counted(store: MemoryStore, name: str, data: bytes, *, lasting: bool = False) -> None:
        if name == CLAIMS:
            written.append(data.count(b":") // 2)  # the number of coins
        write(store, name, data, lasting=lasting)

    monkeypatch.setattr(MemoryStore, "write", counted)
    assert len(alice.merge()) == 6
    assert local.session.outbox.locks.read_locked_coins() == set()
    # Each write also has one coin of each earlier transaction, and the lock of the whole call.
    assert 600 <= sum(written) < 720


def calls_of(owner: Any, name: str, call: Callable[[], object]) -> int:
    """How often a call uses a function of a module or of a class."""
    uses, plain = list[None](), getattr(owner, name)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(owner, name, lambda *a, **k: uses.append(None) or plain(*a, **k))
        call()
    return len(uses)


def test_a_refresh_does_not_examine_payments_that_only_wait_for_blocks(
    local: LocalConnection,
) -> None:
    alice, session = local.wallet("alice"), local.session
    for _ in range(5):
        alice.pay(1_000, alice)
    alice.balance()
    assert len(list(session.outbox)) == 6
    for owner, name in ((Outbox, "get_status"), (Ledger, "is_live"), (Txid, "from_hex")):
        only_mempool = 5 if owner is Txid else 0  # the node names its transactions as text
        assert calls_of(owner, name, lambda: local.height) <= only_mempool + 2


def test_a_payment_leaves_the_outbox_exactly_when_it_is_final(local: LocalConnection) -> None:
    alice, session = local.wallet("alice"), local.session
    txid = alice.pay(1_000, alice).txid
    local.mine(session.network.k - 1)
    assert session.outbox.get(txid) is not None
    local.mine()
    assert session.outbox.get(txid) is None


def calls_here(call: Callable[[], object], name: str) -> int:
    """How often a call uses functions of this name in this thread, however they were imported."""
    with count_calls() as calls:
        call()
    return calls[name]


def test_other_wallets_are_not_read_to_create_or_to_pay_one(local: LocalConnection) -> None:
    def reads(call: Callable[[], object]) -> int:
        """Leaves out the locks on coins, which the previous call may still be releasing."""
        names, plain = list[str](), MemoryStore.read
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(MemoryStore, "read", lambda *a, **k: names.append(a[1]) or plain(*a, **k))
            call()
        return len(names) - names.count(CLAIMS)

    def work(name: str) -> tuple[int, int, int]:
        shapes = calls_here(lambda: local.wallet(name), "fold_lookalikes")
        paid = reads(lambda: local.wallet(name).pay(1_000, name))
        return shapes, paid, reads(lambda: local.existing(name))

    first = work("first")
    for number in range(5):
        local.wallet(f"user{number}")
    assert work("last") == first


def test_a_known_owner_is_found_without_reading_new_transactions(local: LocalConnection) -> None:
    alice, ledger = local.wallet("alice"), local.session.ledger
    assert ledger.find_owner_script(script_fe(alice.script)) == alice.script
    bob, read = local.wallet("bob"), len(ledger._owner_indexed_txids)
    assert ledger.find_owner_script(script_fe(alice.script)) == alice.script
    assert len(ledger._owner_indexed_txids) == read
    assert ledger.find_owner_script(script_fe(bob.script)) == bob.script


class Envelopes(PooledApp):
    """Keeps seals in coins of their own."""

    class Envelope(Guarded):
        seal: Seal

    @action
    def put(self, tx: Call, seal: Seal) -> None:
        tx.open(self.Envelope(seal=seal))

    @action
    def drop(self, tx: Call, envelope: Envelope) -> None:
        tx.close(envelope)


def test_seals_and_serials_are_found_without_reading_other_coins(local: LocalConnection) -> None:
    alice = local.wallet("alice")
    app = alice.deploy(Envelopes)

    def read(what: Any, *given: object) -> int:
        local.mine()
        return len(coins_read(lambda: alice.use(what, *given)))

    put = [read(app.put, Secret(7)) for _ in range(5)]
    dropped = [read(app.drop, each.serial) for each in app.positions[:4]]
    assert put[-1] == put[1]
    assert dropped[-1] == dropped[0]
    assert len(app.positions) == 1
