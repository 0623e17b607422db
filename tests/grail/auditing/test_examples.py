"""`audit(examples=..)` starts from the author's valid calls."""

# ruff: noqa: ARG002 -- actions and invariants have fixed parameters
from typing import Annotated, NamedTuple

import pytest

import grail
from grail import U64, Hash, Length, Note, Owner, PooledApp, Seal, Secret, action, invariant
from grail.auditing.search import Search
from grail.errors import InvalidInput


class Sibling(NamedTuple):
    node: Hash
    is_left: bool


NOTE = Note(987_654_321_987)
PATH = [Sibling(grail.hash(1), True), Sibling(grail.hash(2), False)]
DEPLOY = {"root": grail.hash(NOTE, PATH)}
VOTE = "vote", {"note": NOTE, "path": PATH, "weight": 1}


class Poll(PooledApp):
    root: Hash
    last: U64 = 0

    @action
    def vote(
        self, tx, note: Note, path: Annotated[list[tuple[Hash, bool]], Length(2)], weight: U64
    ):
        assert grail.hash(note, path) == self.root, "not a member"
        assert weight < 10
        self.last = weight

    @invariant
    def only_members_vote(self, step):
        return step.action != "vote" or grail.hash(step.args.note, step.args.path) == self.root

    @invariant
    def weights_are_small(self, step):
        return self.last < 10


class BrokenPoll(Poll):
    @invariant
    def weights_are_small(self, step):
        return self.last < 9


class Ladder(PooledApp):
    boss: Owner
    seal: Seal
    next: Hash = 0
    rung: U64 = 0
    ready_at: U64 = 0

    @action
    def climb(self, tx, word: U64, then: Hash, key: Secret):
        assert tx.sender == self.boss
        assert tx.height >= self.ready_at
        assert key.opens(self.seal)
        assert self.rung == 0 or grail.hash(word, self.rung) == self.next, "wrong word"
        self.next = then
        self.rung += 1
        self.ready_at = tx.height + 20

    @invariant
    def stays_low(self, step):
        return self.rung < 12


def test_the_report_of_an_unreached_action_names_examples_and_a_rejected_one():
    class Closed(PooledApp):
        is_open: bool = False

        @action
        def enter(self, tx):
            assert self.is_open, "not a member"

    audit = Closed.audit(quick=True, progress=False, examples=[("enter", {})])
    assert not audit.passed
    assert "examples=" in str(audit)
    assert "examples[0]" in audit.not_checked[0]
    assert "not a member" in audit.not_checked[0]


def test_examples_reach_an_action_and_test_its_rules():
    audit = Poll.audit(progress=False, deploy=DEPLOY, examples=[VOTE])
    assert audit.passed, str(audit)
    assert sum(bool(finding.breaks) for finding in audit.findings) == 2
    assert "examples" not in str(audit)


def test_a_bug_near_an_example_is_found_and_its_note_stays_secret():
    audit = BrokenPoll.audit(quick=True, progress=False, deploy=DEPLOY, examples=[VOTE])
    assert not audit
    assert "weight=9" in str(audit)
    assert "987654321987" not in str(audit).replace(",", "")


def test_examples_run_first_and_in_order_with_the_sender_and_the_waits_that_they_need():
    key = Secret(77)
    examples = [
        ("climb", {"word": 7**rung, "then": grail.hash(7 ** (rung + 1), rung + 1), "key": key})
        for rung in range(12)
    ]
    violation = next(Search(Ladder, 1, {"seal": key}, examples).play())
    assert violation.invariant.name == "stays_low"


@pytest.mark.parametrize(
    ("examples", "fact"),
    [
        (dict([VOTE]), "dict"),
        (VOTE, r"examples\[0\]"),
        ([VOTE, ("vote", [1])], r"examples\[1\]"),
        ([("veto", {})], "veto"),
        ([("vote", {"wait": 1})], "wait"),
        ([("vote", {"weight": -1})], "weight"),
        ([("vote", {"note": 5})], "grail.Note"),
        ([("vote", {"path": PATH[:1]})], "path"),
    ],
)
def test_a_malformed_example_is_named(examples, fact):
    with pytest.raises(InvalidInput, match=fact):
        Poll.audit(examples=examples)


class Safe(PooledApp):
    lock: Hash = 0
    is_open: bool = False

    def start(self, tx, code: grail.Private[U64], salt: Note):
        self.lock = grail.hash(code, salt)

    @action
    def unlock(self, tx, code: grail.Private[U64], salt: Note):
        assert grail.hash(code, salt) == self.lock
        self.is_open = True

    @invariant
    def stays_shut(self, step):
        return not self.is_open


def test_a_deploy_and_an_example_share_secrets_that_the_report_does_not_show():
    secrets = {"code": 73_519, "salt": NOTE}
    audit = Safe.audit(quick=True, progress=False, deploy=secrets, examples=[("unlock", secrets)])
    assert not audit.doubt
    assert len(audit.counterexample) == 2
    for line in audit.counterexample:
        assert "examples[0]" in line
        assert "example note 1" in line
    assert "73519" not in f"{audit} {audit.as_dict()} {audit._repr_html_()}".replace(",", "")
