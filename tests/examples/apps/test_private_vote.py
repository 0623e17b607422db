"""Each member has one ballot, and the transactions show what the app's docstring says."""

import pytest
from adversaries.public_bytes import Seen, circuits
from private_vote import PrivateVote
from scenarios.risks import send_despite_risk

import grail
from grail import Hash, Owner, Set
from grail.errors import Unsatisfied

BLOCKS = 10


class Small(PrivateVote):
    members: Set[Owner] = Set(..., capacity=7)
    registered: Set[Owner] = Set(capacity=7)
    notes: Set[Hash] = Set(capacity=7)
    used: Set[Hash] = Set(capacity=7)


@pytest.fixture(scope="module")
def registered():
    """Alice and bob have registered. Carol is a member too."""
    with grail.local(operators=1, quorum=1, proofs=False) as net:
        *members, booth = map(net.wallet, ("alice", "bob", "carol", "booth"))
        vote = members[0].deploy(Small, members=members, blocks=BLOCKS)
        net.mine()
        receipts = {each: each.use(vote.register(each.note(vote, 0))) for each in members[:2]}
        net.mine()
        yield net, vote, receipts, booth


@pytest.fixture
def world(registered):
    with registered[0].undo():
        yield registered


def refused(wallet, call, why):
    with pytest.raises(Unsatisfied, match=why):
        wallet.use(call)


def test_each_registered_member_votes_once(world):
    net, vote, (alice, bob), booth = world
    carol, hers = net.wallet("carol"), alice.note(vote, 0)
    refused(alice, vote.register(alice.note(vote, 1)), "registered already")
    refused(booth, vote.register(booth.note(vote, 0)), "not a member")
    refused(booth, vote.vote(hers, yes=True), "not open")
    net.mine(BLOCKS)
    refused(carol, vote.register(carol.note(vote, 0)), "registration is over")
    refused(booth, vote.vote(carol.note(vote, 0), yes=True), "not registered")
    booth.use(vote.vote(hers, yes=True))
    refused(booth, vote.vote(hers, yes=False), "has voted")
    with net.undo():
        net.mine(BLOCKS)
        refused(booth, vote.vote(bob.note(vote, 0), yes=False), "not open")
    # The app pays the same address for both ballots.
    send_despite_risk(booth, vote, vote.vote(bob.note(vote, 0), yes=False))
    assert (vote.state.yes, vote.state.no, vote.state.holds) == (1, 1, {})


def test_a_ballot_shows_its_choice_and_not_its_voter(world):
    net, vote, receipts, booth = world
    net.mine(BLOCKS)

    def ballot(member, *, yes):
        with net.undo():
            return Seen(net, vote, booth.use(vote.vote(member.note(vote, 0), yes)))

    seen = {member: ballot(member, yes=True) for member in receipts}
    for member, cast in seen.items():
        note, registration = member.note(vote, 0), Seen(net, vote, receipts[member])
        for link in (grail.hash(note), member.script):
            assert (registration.shows(link), cast.shows(link)) == (True, False)
        nullifier = grail.hash(note, "voted")
        assert (registration.shows(nullifier), cast.shows(nullifier)) == (False, True)
        assert (registration.shows(note.secret), cast.shows(note.secret)) == (False, False)
        assert len(cast.spent) == 1  # only the pool: the postage pays the fee
    alice, bob = seen
    assert seen[alice].differences(seen[bob]) == {"_used_root", "_journal_0", "_journal_1"}
    assert seen[alice].differences(ballot(alice, yes=False)) == {"yes", "no"}
    assert circuits(vote, "vote") == 1
