"""Receipts and headings say what a call did, with records and keys as their author writes them."""

import html
import pickle
import re
from dataclasses import fields

import pytest
from sample_apps.job_board import Board, Job, Phase, Skill, Slot, Terms
from scenarios.page_world import Served

import grail

JOB = Job("logo, in blue", Terms(20_000, False), Phase.OPEN, Skill.DRAW | Skill.CODE, None)


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        net.wallet("alice").deploy(Board(), name="BOARD")
        yield net


@pytest.fixture(params=["simulation", "chain"])
def deployed(request):
    if request.param == "simulation":
        alice = grail.simulate().wallet("alice")
        yield alice, alice.deploy(Board(), name="BOARD")
        return
    net = request.getfixturevalue("chain")
    with net.undo():
        yield net.wallet("alice"), net.app("BOARD", Board)


def list_changes(receipt):
    return [text for label, text in receipt._rows() if label == "changes"]


def test_a_receipt_shows_only_the_fields_that_changed(deployed):
    alice, board = deployed
    call = board.post(Job("x", Terms(1_500)))
    receipt = alice.use(call, once="post")
    alice.use(board.post(JOB))
    repeat = alice.use(call, once="post")
    for result in (receipt, repeat, pickle.loads(pickle.dumps(receipt))):
        assert list_changes(result) == ["job.title '' -> 'x'", "job.terms.pay 0 -> 1,500"]
    names = [*receipt.as_dict(), *(field.name for field in fields(receipt))]
    assert not [name for name in names if "changes" in name or "labels" in name]


def test_a_step_shows_the_changed_fields_of_a_coin(deployed):
    alice, board = deployed
    [poll] = alice.use(board.propose()).opened
    batch = alice.together()
    batch.use(board.vote(poll))
    assert list_changes(batch.send()) == [f"Poll {poll.serial}: votes 0 -> 1"]


def test_a_record_prints_as_its_dataclass(deployed):
    alice, board = deployed
    receipt = alice.use(board.post(JOB))
    assert repr(board.state.job) == repr(JOB)
    assert repr(pickle.loads(pickle.dumps(board.state.job))) == repr(JOB)
    assert repr(JOB.terms) in repr(receipt.events[0])
    assert board.state._rows()[0] == ("job", repr(JOB))


def test_a_nested_key_prints_as_subscripts_and_keeps_its_name_in_data(deployed):
    alice, board = deployed
    preview = board.preview(alice, board.rate(1, 4))
    receipt = alice.use(preview)
    for result in (preview, receipt, board.history(), board.state.stars):
        assert "stars[alice][1]" in str(result)
    assert "[alice][1]: 4" in str(board.state)
    assert str(board.state.stars[alice]).startswith("stars[alice]:")
    assert receipt.wrote == {"stars[alice, 1]": 4}
    assert list(board.state.stars.to_frame()) == ["key 0", "key 1", "value"]


def test_a_record_as_a_key_keeps_its_name_in_data(deployed):
    alice, board = deployed
    receipt = alice.use(board.book(Slot(1, 9), "tea"))
    assert "notes[Slot(day=1, hour=9)]" in str(receipt)
    assert receipt.wrote == {"notes[(day 1, hour 9)]": "tea"}
    assert board.state.as_dict()["notes"] == {"1, 9": "tea"}


def test_a_key_cannot_reverse_the_html_after_it(deployed):
    alice, board = deployed
    receipt = alice.use(board.bid("x\u202e\u2067", 1_009))
    for result in (receipt, board.history(), board.state, board.state.bids):
        markup = result._repr_html_()
        assert r"x\u202e\u2067" in markup
        assert "\u202e" not in markup


def test_the_web_ui_names_the_caller_the_action_and_the_changes(chain):
    with chain.undo(), Served(chain) as served:
        board = chain.app("BOARD", Board)
        receipt = chain.wallet("alice").use(board.post(JOB))
        assert str(receipt).startswith("BOARD post: called by alice")
        page = served.http.get(f"{served.url}transactions/{receipt.txid}").text
        assert re.search(r"<h1[^>]*>BOARD: Post</h1><p[^>]*>alice called BOARD\.post<", page)

        arguments = {"job": "1", "stars": "4"}
        rated = served.post("apps/BOARD/use/rate", wallet="alice", arguments=arguments)
        assert rated["summary"] == "BOARD rate"
        assert [name for name, _ in rated["change_rows"]] == ["stars[alice][1]"]
        page = html.unescape(served.http.get(f"{served.url}apps/BOARD").text)
        assert re.search(r">Deploy</a></td><td[^>]*><a[^>]*>alice<", page)
        assert "Terms(pay=20000, urgent=False)" in page
        assert "stars[alice][1]</td>" in page
