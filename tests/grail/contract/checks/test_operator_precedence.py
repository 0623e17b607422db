"""A rule such as `a > 0 & a <= cap` has no cap, so its class is not deployed."""

import pytest
from sample_apps.private_actions import find_marked_place, make_app

import grail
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
    "body", ["assert (n > 0) & (n <= 100)", "low_bits = n & 255\nassert 0 < low_bits <= 100"]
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
