"""Apps that take signed messages."""

from typing import NamedTuple

import grail
from grail import (
    I64,
    SATS,
    U64,
    U128,
    Guarded,
    Hash,
    Map,
    Owner,
    PooledApp,
    PublicKey,
    Signed,
    Token,
    action,
)


class Voucher(NamedTuple):
    channel: U64
    total: U64


class Channels(PooledApp):
    """The payer signs vouchers off the chain, and the payee cashes only the last one."""

    class Channel(Guarded):
        payer: Owner
        payee: Owner
        key: PublicKey

    @action
    def fund(self, tx, payee: Owner, key: PublicKey, sats: U64):
        tx.open(self.Channel(payer=tx.sender, payee=payee, key=key), {SATS: sats})

    @action
    def cash(self, tx, channel: Channel, voucher: Signed[Voucher]):
        tx.require(tx.sender == channel.payee, "only the payee may")
        voucher.require_signed(channel.key)
        tx.require(voucher.channel == channel.serial, "a voucher of another channel")
        tx.pay_out(SATS, channel.holds(SATS) - voucher.total, to=channel.payer, out_of=channel)
        tx.close(channel)


class Cheque(NamedTuple):
    to: Owner
    sats: U64
    nonce: U64


class Everything(NamedTuple):
    n: U64
    wide: U128
    tick: I64
    yes: bool
    text: str
    owner: Owner
    token: Token
    lock: grail.Bytes32
    digest: Hash
    key: PublicKey

    def total(self):
        return self.n + self.wide + self.tick


class Cheques(PooledApp):
    """Anybody may bring a cheque of the signer, once."""

    signer: PublicKey
    token: Token
    nonces: Map[PublicKey, U64] = Map(capacity=7)

    def start(self, tx):
        tx.pay_in(SATS, 1_000_000)

    @action
    def cash(self, tx, cheque: Signed[Cheque]):
        cheque.require_signed(self.signer)
        tx.require(cheque.nonce == self.nonces[self.signer], "not the next cheque")
        self.nonces[self.signer] += 1
        tx.pay_out(SATS, cheque.sats, to=cheque.to)

    def total(self, message: Signed[Everything], owner: Owner):
        message.require_signed(message.key)
        *_, digest, key = message
        fits = message[3] & (message.text == "café") & (message.owner == owner)
        fits &= (message.token == self.token) & (digest == grail.hash(7)) & (key == self.signer)
        fits &= message.lock == b"\xff" * 31 + b"\1"
        return grail.where(fits, message.total(), 0)
