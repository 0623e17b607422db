"""`app.events` and `app.token`, beside the members of an app's own class."""

import pickle

import pytest

import grail
from grail import U64, Token, action
from grail.errors import InvalidInput


class Jar(grail.PooledApp):
    token: Token

    @action
    def give(self, tx, amount: U64):
        tx.pay_in(self.token, amount)
        tx.emit("Gave", who=tx.sender, amount=amount)
        tx.emit("Thanked", height=7)

    @action
    def close(self, tx):
        tx.emit("Closed")


class Vault(grail.PooledApp):
    token: Token

    @action
    def deposit(self, tx, amount: U64):
        tx.pay_in(self.token, amount)
        tx.mint(amount)

    def events(self) -> U64:
        return 42


class Calendar(grail.PooledApp):
    events: U64 = 0

    @action
    def add(self, _tx):
        self.events += 1


@pytest.fixture(scope="module", params=["simulation", "chain"])
def alice(request):
    if request.param == "simulation":
        yield grail.simulate().wallet("alice")
    else:
        with grail.local(1, 1, proofs=False, automine=True) as net:
            yield net.wallet("alice")


@pytest.fixture(scope="module")
def gold(alice):
    return alice.issue(1_000, "GOLD").token


@pytest.fixture(scope="module")
def jar(alice, gold):
    jar = alice.deploy(Jar(token=gold))
    for amount in 1, 2, 3:
        alice.use(jar.give(amount))
    return jar


def test_events_are_selected_by_name_number_and_block(jar):
    def list_amounts(**options):
        return [event.amount for event in jar.events("Gave", **options)]

    assert [event.name for event in jar.events()] == ["Gave", "Thanked"] * 3
    assert jar.events(limit=2) == list(jar.history()[-1].events)
    assert list_amounts() == [1, 2, 3]
    assert list_amounts(limit=2) == [2, 3]
    assert list_amounts(since=jar.history()[-2].height) == [3]
    assert list_amounts(confirmations=1_000) == []
    assert jar.events("Thanked")[0].height == 7
    assert jar.events("Closed") == []


def test_events_show_as_a_table(jar):
    events = jar.events("Gave")
    for text in str(events), events._repr_html_(), str(pickle.loads(pickle.dumps(events))):
        assert "amount 3" in text
        assert str(jar.history()[-1].height) in text


def test_a_misspelt_event_is_an_error(jar):
    with pytest.raises(InvalidInput) as caught:
        jar.events("Give")
    assert "Gave" in caught.value.hint
    for arguments in {"name": 5}, {"limit": 0}, {"limit": "all"}:
        with pytest.raises(InvalidInput):
            jar.events(**arguments)


def test_own_members_win_and_shares_give_no_warning(alice, gold):
    vault = alice.deploy(Vault(token=gold))
    alice.use(vault.deposit(5))
    assert vault.events() == 42
    assert alice.balance()[vault.token] == 5
    with pytest.raises(AttributeError, match=r"state\.events"):
        _ = alice.deploy(Calendar).events


def test_the_frame_of_events_has_their_values_also_after_a_pickle(alice):
    jar = alice.deploy(Jar(token=alice.issue(100).token))
    for amount in (5, 7):
        alice.use(jar.give(amount))
    assert list(jar.events("Gave").to_frame()["amount"]) == [5, 7]
    for events in jar.events(), pickle.loads(pickle.dumps(jar.events())):
        frame = events.to_frame()
        assert list(frame["name"]) == ["Gave", "Thanked"] * 2
        assert (frame["amount"].sum(), frame["Thanked.height"].sum()) == (12, 14)
    assert jar.events("Closed").to_frame().empty


def test_the_shares_of_an_app_that_has_none_do_not_pass_for_its_field(alice, jar):
    with pytest.raises(InvalidInput, match=r"state\.token.*contract\.token"):
        _ = jar.token
    assert jar.state.token != jar.contract.token
    assert alice.balance().units(jar) == 0  # the SDK's own read is accepted
