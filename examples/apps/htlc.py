"""A hashed timelock contract (HTLC), with the SHA-256 hash of Bitcoin scripts and Lightning.

For an atomic swap, both parties lock coins under one digest. A claim publishes the preimage, with
which the other party claims in turn. So the party who chose the preimage must lock for longer. As
in Bitcoin, the receiver can still claim after the deadline, until the sender has taken a refund.

Two rules keep a swap safe:

- The Bitcoin script must check the preimage's length, as Lightning's does: `OP_SIZE 32
  OP_EQUALVERIFY`. A longer or shorter preimage would open that script, but no lock here.
- Claim many blocks before the deadline. The operators see the preimage before a block has the
  claim, and all locks share one pool, which a stranger can keep busy for as long as he pays fees.
"""

import hashlib
import secrets
from typing import Annotated

import grail
from grail import SATS, U64, Bytes32, Call, Owner, Step, action, invariant

YEAR = 52_560
"""In blocks. Without a limit, a date passed as `blocks` would lock the sats for good."""

Sats = Annotated[U64, grail.AmountOf("sats")]
Blocks = Annotated[U64, grail.AmountOf(None)]


class Htlc(grail.PooledApp):
    """The receiver gets the sats for the preimage. From the deadline on, the sender may refund."""

    class Lock(grail.Guarded):
        """Sats that wait for a preimage."""

        sender: Owner
        receiver: Owner
        digest: Bytes32
        until: U64

    @action
    def lock(self, tx: Call, receiver: Owner, digest: Bytes32, sats: Sats, blocks: Blocks) -> None:
        """Lock sats under a SHA-256 digest, for a number of blocks."""
        tx.require(blocks <= YEAR, "a lock lasts a year at most")
        until = tx.height + blocks
        lock = self.Lock(sender=tx.sender, receiver=receiver, digest=digest, until=until)
        tx.open(lock, {SATS: sats})

    @action
    def claim(self, tx: Call, lock: Lock, preimage: Bytes32) -> None:
        """Take the sats, and publish the preimage."""
        tx.require(tx.sender == lock.receiver, "only the receiver claims")
        tx.require(grail.sha256(preimage) == lock.digest, "another preimage")
        tx.emit("Claimed", preimage=preimage)  # without the event, an argument is not on chain
        tx.close(lock)

    @action
    def refund(self, tx: Call, lock: Lock) -> None:
        """Take the sats back."""
        tx.require(tx.sender == lock.sender, "only the sender takes a refund")
        tx.require(tx.height >= lock.until, "it is too early")
        tx.close(lock)

    @invariant
    def owners_keep_their_coins(self, step: Step) -> bool:
        """A lock goes to its receiver for the preimage, or back to its sender from the deadline."""
        if step.action == "claim":
            lock, found = step.args.lock, hashlib.sha256(bytes(step.args.preimage)).digest()
            return bool(step.sender == lock.receiver and found == lock.digest)
        if step.action == "refund":
            lock = step.args.lock
            return bool(step.sender == lock.sender and self.height >= lock.until)
        return True

    @invariant
    def a_lock_holds_its_sats_until_it_ends(self, step: Step) -> bool:
        """A new lock has the stated sats. A claim or a refund ends its lock."""
        locks = step.coins(self.Lock)
        if step.action in ("claim", "refund"):
            return all(lock.serial != step.args.lock.serial for lock in locks)
        return step.action != "lock" or any(
            lock.serial == self.opened and lock.holds(SATS) == step.args.sats for lock in locks
        )

    @invariant
    def a_claim_publishes_the_preimage(self, step: Step) -> bool:
        """The sender of a claimed lock can read the preimage from the chain."""
        if step.action != "claim":
            return True
        published = [grail.sha256(event.preimage) for event in step.events("Claimed")]
        return published == [step.args.lock.digest]

    @invariant
    def a_lock_lasts_its_blocks(self, step: Step) -> bool:
        """The receiver has the stated number of blocks, counted from the call."""
        if step.action != "lock":
            return True
        return all(lock.until - step.height == step.args.blocks for lock in step.opened(self.Lock))

    @invariant
    def the_deadline_is_near(self, step: Step) -> bool:
        """A new lock can be refunded within a year."""
        return all(lock.until <= step.height + YEAR for lock in step.opened(self.Lock))


def main(net: grail.Connection) -> Htlc:
    """Bob claims with his secret, and Alice reads it from the chain."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    htlc = alice.deploy(Htlc())
    net.mine()
    preimage = secrets.token_bytes(32)
    alice.use(htlc.lock(bob, hashlib.sha256(preimage).digest(), 50_000, blocks=10))
    net.mine()
    print("bob claims:", bob.use(htlc.claim(htlc.positions[0], preimage)).gets)
    net.mine()
    [claimed] = htlc.history()[-1].events
    print("alice has learnt the secret:", claimed.preimage == preimage)
    return htlc


if __name__ == "__main__":
    with grail.local() as network:
        main(network)
