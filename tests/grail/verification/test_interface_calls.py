"""`grail.verify` takes a callee behind an interface to do anything within `pay` and `get`."""

import pytest
from sample_apps.proved_apps import induction, module_of, proved, written

import grail

HOOK = """
class Hook(Interface):
    @action
    def ask(self, tx, n: U64) -> U64: ...
hook: Hook
usd: Token
gold: Token
"""
BUY = (
    "tx.pay_in(self.usd, n)\ntx.call(self.hook.ask(n), pay={{self.usd: n}}, get={{self.gold: n}})\n"
)
SAVE = "tx.call(self.hook.ask(n), get={{self.hook.token: n}})\nself.a += n\n"

# The action and the invariant; what fills their gap to make it true, and false.
TWINS = {
    "it may give more": (BUY + "self.a += n", "self.holds(self.gold) {} self.a", ">=", "=="),
    "it may take less": (BUY + "{}", "self.holds(self.usd) == 0", "tx.leave(self.usd, 0)", ""),
    "it may take all": (BUY + "self.a += {}", "self.holds(self.usd) >= self.a", 0, 1),
    "it moves nothing else": ("tx.call(self.hook.ask(n){})", "self.holds(SATS) == 0", "", ", pay={SATS: 0}"),
    "it may return anything": ("self.a = min(tx.call(self.hook.ask(n)), {})", "self.a < 77", 76, 77),
    "its gift is not the sender's": (BUY, "step.gets(step.sender, self.{}) == 0", "gold", "usd"),
    "its shares are counted": (SAVE, "self.holds(self.hook.token) {} self.a", ">=", "=="),
    "its shares can be paid out": (SAVE + "tx.pay_out(self.hook.token, 1)\n{}", "self.holds(self.hook.token) >= self.a", "self.a -= 1", ""),
}  # fmt: skip


@pytest.mark.parametrize("name", TWINS)
def test_only_the_true_twin_is_proved(name):
    go, promise, *gaps = TWINS[name]
    twins = [written(go.format(gap), promise.format(gap), HOOK) for gap in gaps]
    assert ["promise" in proved(induction(twin)) for twin in twins] == [True, False]


SAVER = """
import grail
from grail import U64, Token, action, invariant

class Strategy(grail.Interface):
    @action
    def deposit(self, tx, amount: U64) -> U64: ...

    @action
    def pause(self, tx, is_paused: bool): ...

class Saver(grail.PooledApp):
    usd: Token
    strategy: Strategy

    @action
    def save(self, tx, amount: U64, least: U64):
        tx.pay_in(self.usd, amount)
        deposit = self.strategy.deposit(amount)
        claim = tx.call(deposit, pay={self.usd: amount}, get={self.strategy.token: least})
        tx.mint(MINTED)

    @action
    def switch(self, tx, strategy: Strategy):
        self.strategy = strategy

    @invariant
    def shares_are_backed(self, step):
        return self.holds(self.strategy.token) >= self.shares

    @invariant
    def only_another_app_backs_shares(self, step):
        return not self.shares or self.strategy.token not in (self.usd, self.token)
"""


def test_a_saver_that_trusts_only_its_bounds_is_proved():
    report = grail.verify(module_of(SAVER.replace("MINTED", "least")).Saver)
    assert report.proved, report
    assert report.samples > 10


@pytest.mark.parametrize("minted", ["claim", "least + grail.where(claim == 7_654_321, 1, 0)"])
def test_a_counterexample_has_a_callee_that_lies(minted):
    saver = module_of(SAVER.replace("MINTED", minted)).Saver
    verdict = grail.verify(saver).invariants["shares_are_backed"]
    assert (verdict.verdict, verdict.note) == ("broken", ""), verdict
    state = verdict.counterexample.replay(grail.simulate()).state
    assert state.shares > sum(units for token, units in state.holds.items() if token != "TOKEN1")


def test_an_undecided_invariant_names_what_the_callee_gives():
    go = BUY.format() + "self.a += self.b"
    verdict = grail.verify(written(go, "self.holds(self.gold) >= self.a", HOOK)).invariants[
        "promise"
    ]
    assert verdict.verdict == "not decided"
    assert "self.hook.ask(...) gives, of self.gold" in verdict.state


FUND = """
import grail
from grail import U64, Token, action, invariant

class Fund(grail.PooledApp):
    usd: Token
    tokens: list[Token] = [...] * 2
    exchanges: list[grail.Exchange] = [...] * 2

    @action
    def buy(self, tx, each: U64, shares: U64):
        tx.pay_in(self.usd, 2 * each)
        for token, exchange in zip(self.tokens, self.exchanges):
            got = tx.swap(exchange, self.usd, each, get=token, min_out=shares, partial=True)
            SURPLUS
        tx.leave(self.usd, 0)
        tx.mint(shares)

    @invariant
    def a_share_is_one_of_each(self, step):
        return all(self.holds(token) == self.shares for token in self.tokens)
"""


def test_a_fund_that_swaps_is_proved_and_its_twin_is_broken():
    pay_surplus = "tx.pay_out(token, got - shares, allow_zero=True)"
    report = grail.verify(module_of(FUND.replace("SURPLUS", pay_surplus)).Fund)
    assert report.proved, report
    verdict = grail.verify(module_of(FUND.replace("SURPLUS", "")).Fund).invariants[
        "a_share_is_one_of_each"
    ]
    assert (verdict.verdict, verdict.note) == ("broken", ""), verdict
    state = verdict.counterexample.replay(grail.simulate()).state
    assert max(state.holds.values()) > state.shares


def test_only_a_partial_swap_strands_a_rest():
    source = FUND.replace("SURPLUS", "pass").replace("tx.leave(self.usd, 0)", "pass")
    source = source.partition("def a_share")[0] + (
        "def keeps_no_dollars(self, step):\n        return self.holds(self.usd) == 0\n"
    )
    whole = grail.verify(module_of(source.replace(", partial=True", "")).Fund)
    assert whole.proved, whole
    verdict = grail.verify(module_of(source).Fund).invariants["keeps_no_dollars"]
    assert (verdict.verdict, verdict.note) == ("broken", ""), verdict


def test_an_app_holds_no_shares_of_nobody():
    members = HOOK.replace("hook: Hook", "hook: Hook = NOBODY")
    app = written("self.a = n", "self.holds(self.hook.token) == 0", members)
    assert grail.verify(app).proved
