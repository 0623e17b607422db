"""Each member has one ballot, whose transaction shows neither a sender nor a leaf."""

import pytest
from adversaries.public_bytes import Seen, circuits
from merkle_vote import FEE_ALLOWANCE, SEATS, MerkleVote, build_path, compute_root

import grail
from grail.errors import Unsatisfied

NOTES = [grail.Note(3**150 + index) for index in range(6)]
LEAVES = [grail.hash(note) for note in NOTES]
ROOT = compute_root(LEAVES[0], build_path(LEAVES, 0))
BLOCKS = 10


def test_a_ballot_has_no_sender_and_does_not_show_its_leaf():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        vote = net.wallet("alice").deploy(MerkleVote, root=ROOT, organizer="alice", blocks=BLOCKS)
        booth = net.wallet("booth")
        assert booth.balance().sats > FEE_ALLOWANCE  # it could pay the fee
        ballots = []
        for index in (2, 5):  # their paths differ at every level
            with net.undo():
                receipt = booth.use(vote.vote(NOTES[index], build_path(LEAVES, index), yes=True))
                assert [call.sender for call in vote.history()] == ["alice", None]
                ballots.append(Seen(net, vote, receipt))
        for ballot in ballots:
            assert len(ballot.spent) == 1
            assert not any(map(ballot.shows, LEAVES))
        assert ballots[0].differences(ballots[1]) == {"_used_root", "_journal_0", "_journal_1"}
        assert circuits(vote, "vote") == 1


def test_members_vote_once_and_the_organizer_gets_the_unused_fees():
    sim = grail.simulate()
    alice, booth = sim.wallet("alice"), sim.wallet("booth")
    vote = alice.deploy(MerkleVote, root=ROOT, organizer="alice", blocks=BLOCKS)
    booth.use(vote.vote(NOTES[0], build_path(LEAVES, 0), yes=False))
    empty_seat = build_path([*LEAVES, LEAVES[0]], len(LEAVES))
    with pytest.raises(Unsatisfied, match="has voted"):
        booth.use(vote.vote(NOTES[0], empty_seat, yes=False))
    with pytest.raises(Unsatisfied, match="not a member"):
        booth.use(vote.vote(grail.Note(), build_path(LEAVES, 1), yes=True))
    with pytest.raises(Unsatisfied, match="not over"):
        alice.use(vote.reclaim())
    sim.mine(BLOCKS)
    with pytest.raises(Unsatisfied, match="is over"):
        booth.use(vote.vote(NOTES[1], build_path(LEAVES, 1), yes=True))
    assert alice.use(vote.reclaim()).gets == {"sats": (SEATS - 1) * FEE_ALLOWANCE}
    assert (vote.state.yes, vote.state.no, vote.history()[1].sender) == (0, 1, None)
