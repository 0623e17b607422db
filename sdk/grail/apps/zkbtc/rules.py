"""The rules of zkBTC: there are as many units as sats in the vault.

One coin, the Grail NFT, names the roster: the vault's operators (docs/internals/protocol.md,
section 8). The action `settle` spends escrows such as deposits on their owners' terms, pays out
sats, and moves sats within the vault. Every transaction is also checked in plain integers by
`grail.protocol.charms.vault_rules`. So an error in the circuit is not enough to mint zkBTC (threat
Z26).
"""

from __future__ import annotations

from grail.contract.circuits.zkapp import Kind, Transaction, ZkApp, action
from grail.protocol.charms.app import blob_fe
from grail.protocol.charms.fact_list import OWN
from grail.protocol.charms.roster_record import NO_SUCCESSOR
from grail.zk.circuit import Field, assert_product
from grail.zk.gadgets.bits import Bool, equal, is_zero
from grail.zk.gadgets.integers import UInt

DEPLOY, SETTLE, ROSTER = "deploy", "settle", "roster"

GRAIL = Kind(
    0,
    (
        ("epoch", "u64"),
        ("keys", "blob"),
        ("quorum", "u64"),
        ("internal_key", "blob"),
        ("successor", "blob"),
        ("successor_height", "u64"),
    ),
)
"""The state of the Grail NFT. `keys` are the operators' sorted 32-byte keys, one after the other.
In the first release, `successor` could name a contract to take zkBTC's place. Now it is empty."""

ROWS = 16
"""Maximum number of escrows that one `settle` spends."""

MAX_QUORUM = 16
"""The largest quorum that the circuits allow. They do not limit the number of keys."""

MAX_CARRIER = 1_000
"""Maximum number of sats in the output that gives zkBTC to a deposit's owner."""

MIN_PORT_SATS = 330
"""The dust limit of a taproot output, in sats."""

_EMPTY = blob_fe(b"")
_NO_SUCCESSOR = blob_fe(NO_SUCCESSOR)


class ZkBtc(ZkApp):
    """The token and the Grail NFT."""

    GRAIL = GRAIL
    backed = "t"

    @action(0, gives={GRAIL: 1}, changes="n", fresh=True)
    def deploy(self, tx: Transaction) -> None:
        """Create the Grail NFT with the first roster, epoch 0."""
        grail = tx.port_out(GRAIL)
        tx.fresh.assert_true("the Grail NFT is created where its identity is, and nowhere else")
        grail.uint("epoch").assert_equal(0, "the first roster has epoch 0")
        grail.sats.assert_at_least(MIN_PORT_SATS, "the Grail NFT's output is too small to relay")
        grail.units().assert_equal(0, "the Grail NFT's output holds zkBTC")
        _quorum_in_range(grail.uint("quorum"))
        _not_empty(grail.blob("keys"), grail.blob("internal_key"))
        grail.blob("successor").assert_equal(_NO_SUCCESSOR, "a successor before there is a vault")
        grail.uint("successor_height").assert_equal(0, "a successor before there is a vault")

    @action(1, changes="t", plain=True, rows=ROWS, terms=1, row_tokens=(OWN,))
    def settle(self, tx: Transaction) -> None:
        """Peg in, peg out, or move the vault's sats between its outputs."""
        present = UInt(sum((row.present.field for row in tx.rows), Field.constant(0)), ROWS)
        tx.row_count.assert_equal(present, "the count of rows is not how many are present")
        for row in tx.rows:
            (units_in,), (units_paid,), (max_fee,) = row.units_in, row.units_paid, row.terms
            held = row.sats_in + units_in
            paid = row.sats_paid + units_paid
            (paid + max_fee).assert_at_least(held, "the owner is paid less than his terms allow")
            # none of the five amounts is negative: if their sum is zero, all are zero
            total = (held + paid + max_fee).field
            assert_product(total, 1 - row.present.field, 0, "an absent row that is not all zeros")
            deposit = is_zero(units_in.field)
            carrier = UInt(deposit.field * row.sats_paid.field, row.sats_paid.bound)
            carrier.assert_at_most(MAX_CARRIER, "a deposit's payout holds too many sats")
            assert_product(
                units_in.field, units_paid.field, 0, "a payout for units pays in units again"
            )
        (tx.supply_out + tx.plain_in).assert_equal(
            tx.supply_in + tx.plain_out, "units and vault do not change by the same amount"
        )

    @action(2, takes={GRAIL: 1}, gives={GRAIL: 1}, changes="n", plain=True)
    def roster(self, tx: Transaction) -> None:
        """Pass the Grail NFT to the next roster: the epoch rises by one, and the roster changes.

        The circuit would also let the same roster name a contract to take zkBTC's place. That was
        for an earlier format: every verifier refuses it now (RosterInvalid).
        """
        old, new = tx.port_in(GRAIL), tx.port_out(GRAIL)
        # a new epoch must differ in its keys, quorum or internal key (protocol.md, section 4)
        same = (
            equal(old.blob("keys"), new.blob("keys"))
            & equal(old.uint("quorum").field, new.uint("quorum").field)
            & equal(old.blob("internal_key"), new.blob("internal_key"))
        )
        (new.uint("epoch") + UInt(same.field, 1)).assert_equal(
            old.uint("epoch") + 1, "the epoch does not rise by one, or rises with the old roster"
        )
        new.sats.assert_at_least(old.sats, "the Grail NFT's sats fall")
        old.units().assert_equal(0, "the Grail NFT's output holds zkBTC")
        new.units().assert_equal(0, "the Grail NFT's output holds zkBTC")
        _quorum_in_range(old.uint("quorum"))
        _quorum_in_range(new.uint("quorum"))
        _not_empty(new.blob("keys"), new.blob("internal_key"))
        had = _successor_named(old.blob("successor"), old.uint("successor_height"))
        has = _successor_named(new.blob("successor"), new.uint("successor_height"))
        same.implies(~had & has, "the old roster stays, and no successor is named")
        tx.plain_out.assert_equal(tx.plain_in, "a roster change moves sats of the vault")


def _quorum_in_range(quorum: UInt) -> None:
    quorum.assert_at_least(1, "a quorum of nobody")
    quorum.assert_at_most(MAX_QUORUM, "a quorum larger than any roster")


def _not_empty(keys: Field, internal_key: Field) -> None:
    (keys - _EMPTY).assert_nonzero("a roster without keys")
    (internal_key - _EMPTY).assert_nonzero("a roster without an internal key")


def _successor_named(successor: Field, height: UInt) -> Bool:
    """Whether a successor is named. Its height must be 0 if none is named, and only then."""
    none = equal(successor, _NO_SUCCESSOR)
    none.assert_equal(is_zero(height.field), "a successor without its height, or the reverse")
    return ~none
