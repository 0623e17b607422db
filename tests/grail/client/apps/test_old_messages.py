"""An app opens with its class, although 0.9.0 formatted a number in its messages as a formula."""

import pytest

import grail
from grail import U64, PooledApp, action, ceil_div
from grail.errors import InvalidInput

MESSAGE = f"at least {ceil_div(7, 2)} votes"
OLD_MESSAGE = "at least (3 + (1 - 0)) votes"


def define_apps(message, minimum=4):
    class Ballot(PooledApp):
        votes: U64 = 0

        @action
        def close(self, tx, votes: U64):
            tx.require(votes >= minimum, message)
            self.votes = votes

        def margin(self):
            assert self.votes >= minimum, message
            return self.votes - minimum

    class Chair(PooledApp):
        ballot: Ballot

        @action
        def close(self, tx, votes: U64):
            tx.call(self.ballot.close(votes))

    class Factory(PooledApp):
        @action
        def create(self, tx) -> Ballot:
            return tx.deploy(Ballot())

    return {"BALLOT": Ballot, "CHAIR": Chair, "FACTORY": Factory}


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        classes = define_apps(OLD_MESSAGE)
        ballot = alice.deploy(classes["BALLOT"], name="BALLOT")
        alice.deploy(classes["CHAIR"], ballot=ballot, name="CHAIR")
        alice.deploy(classes["FACTORY"], name="FACTORY")
        yield net


@pytest.mark.parametrize(("name", "votes"), [("BALLOT", 5), ("CHAIR", 6)])
def test_an_old_app_opens_and_takes_a_call(chain, name, votes):
    app = chain.app(name, define_apps(MESSAGE)[name])
    chain.wallet("alice").use(app.close(votes))
    assert chain.app("BALLOT").state.votes == votes


def test_an_old_factory_opens_and_deploys_its_old_child(chain):
    factory = chain.app("FACTORY", define_apps(MESSAGE)["FACTORY"])
    child = chain.wallet("alice").use(factory.create()).returned
    assert chain.app(child).contract.vk == chain.app("BALLOT").contract.vk


@pytest.mark.parametrize("name", ["BALLOT", "CHAIR", "FACTORY"])
@pytest.mark.parametrize("edit", [(MESSAGE, 3), ("at most 4 votes", 4)])
def test_another_rule_or_another_word_is_rejected(chain, name, edit):
    with pytest.raises(InvalidInput):
        chain.app(name, define_apps(*edit)[name])
