"""An audit judges a class as it is now, also if an earlier audit has seen it."""

from grail import U64, Call, PooledApp, Token, action, ceil_div
from grail.auditing.search import Search


def test_an_edit_that_locks_shares_is_seen_by_the_next_audit():
    class Vault(PooledApp):
        coin: Token

        def start(self, tx: Call) -> None:
            tx.pay_in(self.coin, 1_000)
            tx.mint(10)

        @action
        def join(self, tx: Call, shares: U64) -> None:
            tx.pay_in(self.coin, ceil_div(shares * self.holds(self.coin), self.shares))
            tx.mint(shares)

        @action
        def leave(self, tx: Call, shares: U64) -> None:
            tx.pay_out(self.coin, shares * self.holds(self.coin) // self.shares)
            tx.burn(shares)

    assert not any(Search(Vault, seed=1).play())
    Vault.locked_shares = 100  # `leave` pays out their part too
    assert any(Search(Vault, seed=1).play())
