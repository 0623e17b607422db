"""Classes whose attributes and globals are objects of the SDK."""

import grail
from grail import NOBODY, SATS, U64, AgreedPrice, Call, Hash, OracleKey, Owner, PooledApp, Token, action
from grail.contract.circuits import zkapp

TAG = grail.hash(7, "tag")
NOTE = grail.Note(123)
BOX = zkapp.Kind(0, (("token", "id"),))
TOKEN = BOX.token("token")


class Tagged(PooledApp, any_token=True):
    usd: Token
    oracle: OracleKey
    leader: Owner = NOBODY
    tag: Hash = TAG
    example = NOTE

    @staticmethod
    def double(amount: U64) -> U64:
        return 2 * amount

    @action
    def pay(self, tx: Call, amount: U64, to: Owner = NOBODY) -> None:
        tx.require(self.tag == TAG, "another tag")
        tx.pay_in(SATS, self.double(amount))
        self.leader = to

    @action
    def quote(self, tx: Call, price: AgreedPrice) -> U64:
        price.require_signed(self.oracle, within=1)
        return price.value


class Box(zkapp.ZkApp):
    @zkapp.action(0, gives={BOX: 1}, changes="n", tokens=(TOKEN,), fresh=True)
    def fill(self, tx: zkapp.Transaction) -> None:
        box = tx.port_out(BOX)
        tx.fresh.assert_true()
        box.sats.assert_at_least(330)
        box.id("token").assert_nonzero("no token")
        box.units(TOKEN).assert_at_least(1)
        box.units().assert_equal(0)
