"""A rule such as `a > 0 & a <= cap` has no cap, so its class is not deployed."""

import pytest
from sample_apps.private_actions import find_marked_place, make_app

import grail
from grail.contract.any_app import compile_app
from grail.contract.checks import review
from grail.errors import InvalidInput, Unsatisfied


def deploy(net, body, members=""):
    alice = net.wallet("alice")
    return alice.deploy(make_app(f"{body}\nself.total = n", "n: U64", members), boss=alice)


@pytest.mark.parametrize(
    ("body", "members"),
    [
        ("tx.require(n > 0 & n <= 100)  # here", ""),
        ("assert n == 1 | n == 2  # here", ""),
        ("assert n > 5 ^ n < 100  # here", ""),
        ("assert (n + 1) > (0) & (n) <= 100  # here", ""),
        ("assert (n >  # (at least 1)\n    0 & n <= 100)  # here", ""),
        ("if n > 0 & n + 1 <= 100:  # here\n    assert n > 3", ""),
        ("assert all(k > 0 & k <= 100 for k in (n, n + 1))  # here", ""),
        ("assert self._fits(n)", "def _fits(self, n):\n    return n > 0 & n <= 100  # here"),
    ],
)
def test_a_bit_operator_between_comparisons_is_rejected(body, members):
    alice = grail.simulate().wallet("alice")
    app = make_app(f"{body}\nself.total = n", "n: U64", members)
    with pytest.raises(InvalidInput, match=find_marked_place(app)):
        alice.deploy(app, boss=alice)


@pytest.mark.parametrize(
    "body",
    [
        "assert (n > 0) & (n <= 100)",
        "assert 0 < (n & 255) <= 100",
        "assert len('ééé') < (  # the low byte\n    n & 255\n) <= 100",
    ],
)
def test_both_hints_give_a_rule_with_its_cap(body):
    net = grail.simulate()
    app = deploy(net, body)
    net.wallet("bob").use(app.run(100))
    with pytest.raises(Unsatisfied):
        net.wallet("bob").use(app.run(101))


@pytest.mark.parametrize("body", ["assert n & 1 == 0", "print(n > 0 & n <= 100)"])
def test_a_mask_and_a_print_are_accepted(body):
    assert deploy(grail.simulate(), body).state.total == 0


MIXED_OPERANDS = [
    "n <= self.total | self.is_exempt",
    "n <= self.total ^ self.is_exempt",
    "n <= 100 | self.is_exempt",
    "self.is_exempt | n <= 100",
    "self.is_exempt & n <= 100",
    "self.is_exempt ^ n <= 100",
    "(n > 0) & n <= 100",
]


@pytest.mark.parametrize("rule", MIXED_OPERANDS)
@pytest.mark.parametrize("compiles", [False, True])
def test_a_bit_operator_between_a_number_and_a_condition_gets_the_advice_of_parentheses(
    rule, compiles
):
    app = make_app(f"assert {rule}  # here\nself.total = n", "n: U64", "is_exempt: bool = False")
    alice = grail.simulate().wallet("alice")
    with pytest.raises(InvalidInput, match=find_marked_place(app)) as caught:
        compile_app(app) if compiles else alice.use(alice.deploy(app, boss=alice).run(7))
    assert "parentheses" in caught.value.hint


def test_the_advice_for_a_number_and_a_condition_gives_the_intended_rules():
    net = grail.simulate()
    body = "assert (n <= 100) | self.is_exempt\nn = n | grail.where(self.is_exempt, 1, 0)"
    app = deploy(net, body, "is_exempt: bool = True")
    net.wallet("bob").use(app.run(200))
    assert app.state.total == 201


def test_a_chain_rejects_a_new_app_and_still_opens_an_old_one(monkeypatch):
    app = make_app("assert n > 0 & n <= 100\nself.total = n", "n: U64")
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        with pytest.raises(InvalidInput, match="0 & n"):
            alice.deploy(app, boss=alice)
        with monkeypatch.context() as patch:
            patch.setattr(review, "raise_flaws", lambda _: None)
            contract = alice.deploy(app, boss=alice).contract
        with pytest.warns(UserWarning, match="0 & n"):
            opened = net.app(contract, app)
        alice.use(opened.run(7))
        assert opened.state.total == 7
