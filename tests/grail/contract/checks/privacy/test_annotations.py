"""A `Private` that protects nothing stops a deploy, and each hint leads to a class that deploys."""

import pytest
from generators.written_modules import import_source
from sample_apps.private_actions import find_marked_place, make_app

import grail
from grail.contract.checks import review
from grail.errors import InvalidInput

HELPER = "def _double(self, value: Private[U64]):  # here\n    return 2 * value"
LIST_HELPER = "def _add(self, values: Private[list[U64]]):  # here\n    return sum(values)"
BOTH = "pin: Private[U64], bid: U64"


def deploy_and_run(app, *arguments):
    alice = grail.simulate().wallet("alice")
    deployed = alice.deploy(app, boss=alice)
    alice.use(deployed.run(*arguments))
    return deployed


@pytest.mark.parametrize("pin_type", ["Private[U64]", "U64"])
@pytest.mark.parametrize(
    ("body", "members"),
    [
        ("self.total = self._double(bid)", HELPER),
        ("self.total = self._double(value=bid + 1) if bid > 3 else 0", HELPER),
        ("self.total = sum(map(self._double, [bid]))", HELPER),
        ("self.total = self._add([1, bid])", LIST_HELPER),
        ("def keep(n: Private[U64]):  # here\n    self.total = n\nkeep(bid)", ""),
        ("secret: grail.Private[U64] = bid  # here\nself.total = secret", ""),
    ],
)
def test_a_public_argument_cannot_pass_as_private(body, members, pin_type):
    app = make_app(f"assert pin > 5\n{body}", f"pin: {pin_type}, bid: U64", members)
    with pytest.raises(InvalidInput, match=find_marked_place(app)):
        deploy_and_run(app, 9, 21)


@pytest.mark.parametrize("value", ["pin", "pin + bid", "self.total + 6", "6"])
def test_a_helper_may_get_private_values_constants_and_state(value):
    body = f"assert pin < self._double({value})\nself.total = bid"
    assert deploy_and_run(make_app(body, BOTH, HELPER), 9, 21).state.total == 21


def test_a_helper_of_a_private_and_a_public_action_deploys_without_its_annotation():
    members = f"{HELPER}\n@action\ndef show(self, tx, n: U64):\n    self.total = self._double(n)"
    body = "assert self._double(n) > 5"
    with pytest.raises(InvalidInput) as rejected:
        deploy_and_run(make_app(body, members=members), 9)
    assert "delete" in rejected.value.hint
    deploy_and_run(make_app(body, members=members.replace("Private[U64]", "U64")), 9)


def test_declaring_the_argument_private_is_a_way_out():
    body = "assert pin < self._double(bid)"
    with pytest.raises(InvalidInput) as rejected:
        deploy_and_run(make_app(body, BOTH, HELPER), 9, 21)
    assert "bid" in rejected.value.hint
    deploy_and_run(make_app(body, "pin: Private[U64], bid: Private[U64]", HELPER), 9, 21)


def make_override(name, type_, value):
    return import_source(f"""
class Base(PooledApp):
    boss: Owner
    total: U64 = 0
    @action
    def run(self, tx, bid: grail.Private[U64]):
        assert bid > 5
class App(Base):
    @action
    def run(self, tx, {name}: {type_}):
        self.total = {value}
""").App


@pytest.mark.parametrize("name", ["bid", "offer"])
def test_an_override_must_keep_private_and_reveal_the_value(name):
    with pytest.raises(InvalidInput, match=r"Base\.run"):
        deploy_and_run(make_override(name, "U64", name), 9)
    fixed = make_override(name, "grail.Private[U64]", f"grail.reveal({name})")
    assert deploy_and_run(fixed, 9).state.total == 9


def test_a_private_value_of_a_constructor_moves_to_start():
    alice = grail.simulate().wallet("alice")
    constructor = "def __init__(self, boss, pin: Private[U64]):\n    self.boss = boss"
    with pytest.raises(InvalidInput, match="__init__"):
        alice.deploy(make_app("assert n > 5", members=constructor)(alice, 7))
    start = "def start(self, tx, pin: Private[U64]):\n    assert pin > 5"
    alice.deploy(make_app("assert n > 5", members=start), boss=alice, pin=7)


def test_a_chain_rejects_a_new_app_and_still_opens_an_old_one(monkeypatch):
    app = make_app("assert pin > 5\nself.total = self._double(bid)", BOTH, HELPER)
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        with pytest.raises(InvalidInput, match=find_marked_place(app)):
            alice.deploy(app, boss=alice)
        with monkeypatch.context() as patch:
            patch.setattr(review, "raise_flaws", lambda _: None)
            contract = alice.deploy(app, boss=alice).contract
        with pytest.warns(grail.PrivacyWarning):
            opened = net.app(contract, app)
        alice.use(opened.run(9, 21))
        assert opened.state.total == 42
