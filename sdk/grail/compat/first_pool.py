"""The contract of the first release's pools. No change is allowed that would change its vk.

The state has both reserves, all shares (`lp`), the locked shares (`minLP`), and the fee in
ten-thousandths. New pools are made of `grail.apps.pool.rules.Pool`.
"""

from __future__ import annotations

from grail.apps.pool.rules import LOCKED, MAX_FEE, SCALE
from grail.contract.circuits.view import Port
from grail.contract.circuits.zkapp import Kind, Transaction, ZkApp, action
from grail.zk.gadgets.integers import select_uint, square_root

CREATE, ADD, REMOVE, SWAP = "create", "add", "remove", "swap"

POOL = Kind(
    0,
    (
        ("assetA", "id"),
        ("assetB", "id"),
        ("a", "u64"),
        ("b", "u64"),
        ("lp", "u64"),
        ("fee", "u64"),
        ("minLP", "u64"),
    ),
)
"""The pool's state; the assets are the tokens' appfe."""

A, B = POOL.token("assetA"), POOL.token("assetB")

MIN_PORT_SATS = 330
"""What an output at a taproot address must hold to be relayed."""


class FirstPool(ZkApp):
    """The pool's contract: its state under tag n, its shares under tag t."""

    POOL = POOL

    @action(0, gives={POOL: 1}, changes="nt", tokens=(A, B), fresh=True)
    def create(self, tx: Transaction) -> None:
        """Take the first reserves; shares are the root of their product."""
        pool = tx.port_out(POOL)
        tx.fresh.assert_true("a pool is created where its identity is, and nowhere else")
        tx.supply_in.assert_equal(0, "there are shares before there is a pool")
        _whole(pool)
        pool.sats.assert_at_least(MIN_PORT_SATS, "the pool's output is too small to relay")
        (pool.id("assetA") - pool.id("assetB")).assert_nonzero("a pool of one token with itself")
        fee, min_lp = pool.uint("fee"), pool.uint("minLP")
        fee.assert_at_least(1, "a pool without a fee")
        fee.assert_at_most(MAX_FEE, "the fee is above 10 %")
        min_lp.assert_at_least(LOCKED, "fewer locked shares than keep a share cheap")
        a, b, lp = pool.uint("a"), pool.uint("b"), pool.uint("lp")
        lp.assert_equal(square_root(a * b), "the shares are not the root of the reserves' product")
        min_lp.assert_less(lp, "the first deposit leaves no share for its owner")
        (tx.supply_out + min_lp).assert_equal(lp, "the shares paid out are not all but the locked")

    @action(1, takes={POOL: 1}, gives={POOL: 1}, changes="nt", tokens=(A, B))
    def add(self, tx: Transaction) -> None:
        """Pay in both tokens; shares in proportion to the scarcer of them, rounded down."""
        old, new = _same_pool(tx)
        paid_a = new.uint("a") - old.uint("a")
        paid_b = new.uint("b") - old.uint("b")
        minted = new.uint("lp") - old.uint("lp")
        minted.assert_nonzero("no share for what is paid in")
        for paid, reserve in ((paid_a, old.uint("a")), (paid_b, old.uint("b"))):
            (minted * reserve).assert_at_most(
                paid * old.uint("lp"), "more shares than the deposit's part of the pool"
            )
        tx.supply_out.assert_equal(tx.supply_in + minted, "the shares made are not the state's")

    @action(2, takes={POOL: 1}, gives={POOL: 1}, changes="nt", tokens=(A, B))
    def remove(self, tx: Transaction) -> None:
        """Burn shares; take out their part of both reserves, rounded down."""
        old, new = _same_pool(tx)
        taken_a = old.uint("a") - new.uint("a")
        taken_b = old.uint("b") - new.uint("b")
        burned = old.uint("lp") - new.uint("lp")
        burned.assert_nonzero("nothing is burned")
        new.uint("minLP").assert_at_most(new.uint("lp"), "locked shares are burned")
        for taken, reserve in ((taken_a, old.uint("a")), (taken_b, old.uint("b"))):
            (taken * old.uint("lp")).assert_at_most(
                burned * reserve, "more is taken out than the shares' part of the pool"
            )
        tx.supply_in.assert_equal(tx.supply_out + burned, "the shares burned are not the state's")

    @action(3, takes={POOL: 1}, gives={POOL: 1}, changes="n", tokens=(A, B), supply=True)
    def swap(self, tx: Transaction) -> None:
        """Pay in one token, take out the other: the product never falls, the fee left aside.

        With x paid into reserve R, y taken from reserve Q, and f the fee in parts of 10,000:
        y <= Q x (1 - f) / (R + x (1 - f)), multiplied out, so that nothing is rounded.
        """
        old, new = _same_pool(tx)
        a_to_b = tx.private_bool("a_to_b")
        reserve_in = select_uint(a_to_b, old.uint("a"), old.uint("b"))
        reserve_out = select_uint(a_to_b, old.uint("b"), old.uint("a"))
        paid = select_uint(a_to_b, new.uint("a"), new.uint("b")) - reserve_in
        taken = reserve_out - select_uint(a_to_b, new.uint("b"), new.uint("a"))
        taken.assert_nonzero("nothing is taken out")
        after_fee = paid * (SCALE - old.uint("fee"))
        (taken * (reserve_in * SCALE + after_fee)).assert_at_most(
            reserve_out * after_fee, "more is taken out than the constant product allows"
        )
        new.uint("lp").assert_equal(old.uint("lp"), "a swap changes the shares")
        tx.supply_out.assert_equal(tx.supply_in, "a swap makes or burns shares")


def _same_pool(tx: Transaction) -> tuple[Port, Port]:
    """The port before and after, with all that no action changes."""
    old, new = tx.port_in(POOL), tx.port_out(POOL)
    for pool in (old, new):
        _whole(pool)
    new.sats.assert_equal(old.sats, "the pool's sats change")
    for asset in ("assetA", "assetB"):
        new.id(asset).assert_equal(old.id(asset), "the pool's tokens change")
    for rule in ("fee", "minLP"):
        new.uint(rule).assert_equal(old.uint(rule), "the pool's terms change")
    return old, new


def _whole(pool: Port) -> None:
    """The state's reserves are the units that lie there, and no shares lie there."""
    pool.uint("a").assert_equal(pool.units(A), "reserve a is not the units at the port")
    pool.uint("b").assert_equal(pool.units(B), "reserve b is not the units at the port")
    pool.units().assert_equal(0, "the pool holds its own shares")
