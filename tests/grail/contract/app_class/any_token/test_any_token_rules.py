"""Coins of any token mean the same in circuits and in plain Python, whichever tokens are equal."""

from collections import Counter
from itertools import product

import pytest
from adversaries.forging import Gadget, deviations
from reference_models.two_meanings import app_of
from sample_apps.any_token_apps import Baskets, Swaps, Vaults

import grail
from grail.contract.app_class.any_token import rejections
from grail.contract.app_class.any_token.traced import AnyToken
from grail.contract.audit.circuits import Circuits
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import CoinRef, StepInput, StepRejected
from grail.contract.datatypes.declarations.chosen_tokens import Units
from grail.contract.datatypes.values import Number
from grail.contract.pipeline import pooled_compiler
from grail.errors import InvalidInput, Unsatisfied
from grail.zk.gadgets.bits import equal
from grail.zk.gadgets.integers import UInt

ALICE, BOB, *_ = OWNERS

BOX = """
    class Box(Guarded):
        token: Token
    @action
    def go(self, tx, a: Token, b: Token, n: U64, to: Owner):
"""


def traced(source):
    """All that the compiler finds before it makes keys."""
    return pooled_compiler._Compilation(app_of(source))


def test_a_prover_finds_no_second_result_whichever_tokens_are_equal():
    def build(named, *given):
        units = Units()
        units["pool's"] = Number(UInt.constant(100))
        a, b, asked = (
            AnyToken(frozenset(each.terms.items()), (("pool's", equal(each, named)),), each)
            for each in given
        )
        units[a] += 5
        units[b] += 20
        return units[asked].element, units[a].element, units["pool's"].element

    def plain(named, a, b, asked):
        units = Counter({named: 100})
        units[a] += 5
        units[b] += 20
        return units[asked], units[a], units[named]

    assert deviations(Gadget(build, plain, [(0, *t) for t in product(range(4), repeat=3)])) == []


def test_circuits_and_plain_python_agree_for_every_pattern_of_equal_tokens():
    chain = AuditChain(Baskets)
    circuits, tokens, seen = Circuits(chain), chain.tokens, Counter()
    deployed = chain.execute(StepInput(ALICE, "deploy", {"fee": tokens[0]}), None).state

    def agreed(state, action, **given):
        deed = StepInput(ALICE, action, given)
        try:
            done = chain.execute(deed, state)
        except StepRejected as exc:
            done = refusal = exc
        if isinstance(done, StepRejected):
            with pytest.raises(Unsatisfied) as error:
                circuits._run_circuit(deed, state)
            assert refusal.message in str(error.value)
            assert error.value.line == refusal.line
            seen[refusal.message] += 1
            return None
        assert circuits._has_same_effects(circuits._run_circuit(deed, state), deed, state, done), (
            deed
        )
        held = [coin.holds for coin in (done.state.main_utxo, *done.state.coins)]
        assert not any(map(sum, zip(*held, *done.state.net_flows.values(), strict=True)))
        seen[action] += 1
        return done.state

    one, other = CoinRef(1, 1), CoinRef(1, 2)
    for a, b in product(tokens[:3], repeat=2):
        state = agreed(deployed, "make", a=a, b=b, x=10, y=200)
        assert Counter(dict(zip(tokens, state.coins[0].holds[1:], strict=False))) == Counter(
            [a] * 10 + [b] * 200 + [tokens[0]]
        )
        for token, n in product(tokens, (0, 1, 11, 211)):
            agreed(state, "send", basket=one, token=token, n=n, to=BOB)
            agreed(state, "renew", old=one, token=token, n=n)
            agreed(state, "tip", basket=one, token=token, n=n, to=BOB)
        for c, token in product(tokens, repeat=2):
            two = agreed(state, "make", a=c, b=tokens[1], x=3_000, y=0)
            agreed(two, "pour", one=one, other=other, token=token)
    assert seen.keys() == {
        *("make", "send", "renew", "tip", "pour", "more than is there"),
        *(
            rejections.format_unnamed_token("the pool"),
            rejections.format_unnamed_token("the Basket"),
        ),
        *(rejections.format_replaced_coin("the Basket"), rejections.UNNAMED_PAYMENT),
    }


@pytest.mark.parametrize(
    "body",
    [
        "tx.pay_in(a, n)",
        "tx.pay_in(a, n); tx.pay_out(a, n, to=to)",
        "tx.open(self.Box(token=a), {a: n, b: n})",
    ],
)
@pytest.mark.usefixtures("unchecked_deploys")
def test_what_no_call_could_do_soundly_is_refused_with_its_line(body):
    source = f"{BOX}        {body}\n"
    with pytest.raises(InvalidInput, match=r"written\d+\.py:7"):
        traced(source)
    sim = grail.simulate()
    alice = sim.wallet("alice")
    app, (a, b) = alice.deploy(app_of(source)), (alice.issue(9, name).token for name in "AB")
    with pytest.raises((InvalidInput, Unsatisfied), match=r"written\d+\.py:7"):
        alice.use(app.go(a, b, 1, alice))


def test_G7_no_action_names_a_coins_token_while_it_takes_escrows():
    source = """
    class Box(Guarded):
        token: Token
    class Order(Escrow):
        least: U64
    @action
    def go(self, tx, box: Box, order: Order):
        tx.pay_out(box.token, order.least, out_of=box)
"""
    with pytest.raises(InvalidInput, match="escrows"):
        traced(source)


def test_a_dict_finds_a_token_that_is_equal_to_its_key():
    source = f"{BOX}        tx.require(b in {{a: n}}, 'another token'); return to\n"
    chain = AuditChain(app_of(source))
    state, (gold, salt, _) = chain.build_initial_state(StepInput(ALICE)), chain.tokens
    Circuits(chain)._run_circuit(
        StepInput(ALICE, "go", {"a": gold, "b": gold, "n": 1, "to": BOB}), state
    )
    with pytest.raises(Unsatisfied, match="another token"):
        Circuits(chain)._run_circuit(
            StepInput(ALICE, "go", {"a": gold, "b": salt, "n": 1, "to": BOB}), state
        )


def test_an_app_that_names_tokens_or_moves_none_keeps_its_rules():
    body = (
        "        tx.open(box := self.Box(token=a)); tx.require(a != b); tx.pay_in({}); return to\n"
    )
    assert traced(BOX + body.format("a, n, box")).layout.any_token
    assert not traced(BOX + body.format("SATS, n")).layout.any_token
    assert not traced("    gold: Token" + BOX + body.format("a, n, box")).layout.any_token


def test_a_missing_entry_is_no_token():
    source = """
    last: Map[Owner, Token] = Map(capacity=7)
    class Box(Guarded):
        token: Token
    @action
    def go(self, tx, n: U64):
        tx.open(self.Box(token=self.last[tx.sender]), {self.last[tx.sender]: n})
"""
    sim = grail.simulate()
    alice = sim.wallet("alice")
    with pytest.raises(Unsatisfied, match=rejections.NO_SUCH_TOKEN):
        alice.use(alice.deploy(app_of(source)).go(1))
    sim.check()


def test_a_map_has_tokens_as_keys_and_values():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    app = alice.deploy(Vaults)
    for serial, name in enumerate(("GOLD", "SALT"), 1):
        alice.use(app.create(alice.issue(100, name).token))
        alice.use(app.deposit(serial, 10 * serial))
    assert app.state.last[alice] == "SALT"
    with pytest.raises(Unsatisfied, match="more than is there"):
        alice.use(app.withdraw(1, 5))
    assert alice.use(app.withdraw(2, 5)).gets == {"SALT": 5}
    assert dict(app.state.balances) == {("alice", "GOLD"): 10, ("alice", "SALT"): 15}
    assert app.history().columns()["paid SALT"] == [0, 0, 0, 0, 20, 0]


def test_the_audit_brings_tokens_and_finds_a_missing_rule():
    class Careless(Swaps):
        @grail.action
        def cancel(self, tx, offer: Swaps.Offer):
            tx.close(offer)

    report = Careless.audit(progress=False)
    assert not report.passed
    assert "cancel" in str(report)
