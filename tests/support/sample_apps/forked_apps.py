"""Small apps for the tests of forks and of impersonation."""

# ruff: noqa: ARG002 -- every action takes `tx`, and every invariant `step`

from typing import NamedTuple

import grail
from grail import U64, Guarded, Hash, Map, Note, Owner, Token, action

ADDRESS = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
"""An address whose key no wallet has."""


class Savings(grail.PooledApp):
    usd: Token
    credit: Map[Owner, U64] = Map(capacity=3)

    class Ticket(Guarded):
        owner: Owner
        label: grail.Bytes32

    @action
    def put(self, tx, n: U64, to: Owner):
        tx.pay_in(self.usd, n)
        self.credit[to] += n
        tx.open(self.Ticket(owner=to, label=b"\xfe" * 32))

    @action
    def take(self, tx, n: U64):
        self.credit[tx.sender] -= n
        tx.pay_out(self.usd, n)

    @action
    def leak(self, tx, ticket: Ticket):
        tx.close(ticket)
        tx.pay_out(self.usd, 1)

    def credit_of(self, who: Owner) -> U64:
        return self.credit[who]

    @grail.invariant
    def is_solvent(self, step):
        return self.holds(self.usd) >= sum(self.credit.values())


class Permit(NamedTuple):
    value: U64


class Notary(grail.PooledApp):
    oracle: grail.OracleKey
    signer: grail.PublicKey
    value: U64 = 0
    digest: Hash = grail.hash(0)

    @action
    def mark(self, tx, price: grail.Price):
        price.require_signed(self.oracle, within=6)
        self.value = price.value

    @action
    def permit(self, tx, permit: grail.Signed[Permit]):
        permit.require_signed(self.signer)
        self.value = permit.value

    @action
    def commit(self, tx, note: Note):
        self.digest = grail.hash(note, tx.sender)
