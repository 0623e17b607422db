"""What a call tells its caller: answers, return values, texts, warnings and tracebacks."""

from __future__ import annotations

import json
import pickle
import traceback

import pytest
from hypothesis import given
from hypothesis import strategies as st

import grail
from grail import I64, U64, Call, Guarded, Owner, PooledApp, Token, action, where
from grail.client import async_app
from grail.contract.compiled import app_bytes
from grail.contract.language.texts import encode_text_as_number, text_of
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, Unsatisfied, escaped
from grail.page.app_state import render_stale_warning
from grail.payments import steps


class Pieces(PooledApp):
    money: Token
    height: U64 = 0
    text: str = ""

    class Piece(Guarded):
        owner: Owner
        what: U64

    def check(self, piece: Piece):
        assert piece.what > 3, "too small"

    def owner_of(self, piece: Piece):
        return piece.owner

    def beyond(self, piece: Piece):
        return piece.what - 5

    def asset(self):
        return self.money

    def any_made(self):
        return self.opened > 0

    def made_or_not(self):
        return where(self.opened > 0, 1, 0)

    def title(self):
        return self.text

    def below(self):
        return I64(self.height) - 2

    @action
    def make(self, tx: Call, size: U64):
        """Makes one \x1b[8mhidden."""
        piece = self.Piece(owner=tx.sender, what=size)
        tx.require(size < 100, "too large \x1b[2J")
        self.check(piece)
        tx.open(piece)
        tx.mint(1 + where(size == 7, 0, 0))
        self.height += 3
        return self.opened - 1

    @action
    def write(self, _tx: Call, text: str):
        self.text = text
        return self.height > 3


@pytest.fixture(scope="module")
def network():
    with grail.local(proofs=False, operators=4, quorum=3) as net:
        alice = net.wallet("alice")
        gold = alice.issue(1_000, "GOLD").token
        net.mine()
        with pytest.warns(UserWarning, match=r"Piece.what: .*fields"):
            app = alice.deploy(Pieces, money=gold)
        net.mine()
        first = alice.use(app.make(4), once="first")
        net.mine()
        yield net, app, alice, first


@pytest.fixture
def played(network):
    with network[0].undo():
        yield network


def typed(*values):
    return [(type(value), value) for value in values]


def test_a_method_that_only_checks_a_coin_has_no_answer(played) -> None:
    _, app, _, first = played
    assert app.check(1) is None
    assert "check" not in {*first.opened[0].fields, *app.positions[0].fields}


def test_a_question_that_refuses_a_coin_keeps_its_column(played) -> None:
    assert played[1].positions[0].beyond is None


def test_a_published_action_returns_its_receipt_whatever_fails_then(played, monkeypatch) -> None:
    net, app, alice, _ = played
    monkeypatch.setattr(async_app.AsyncDeployedApp, "_view_coins_after", lambda *_: 1 // 0)
    with pytest.warns(UserWarning, match="is sent"):
        receipt = alice.use(app.make(5))
    assert receipt.txid == net.receipts[-1].txid


@pytest.mark.parametrize("with_class", [True, False])
def test_questions_answer_as_fields_are_shown(played, with_class) -> None:
    net, app, _, _ = played
    app = net.app(app.contract, Pieces if with_class else None)
    got = app.owner_of(1), app.asset(), app.any_made(), app.made_or_not(), app.title(), app.below()
    assert list(got[:2]) == ["alice", "GOLD"]
    assert typed(*got[2:]) == typed(True, 1, "", 1)
    assert app.positions[0].owner_of == "alice"


def test_the_description_alone_tells_owners_tokens_and_new_types(played) -> None:
    net, app, _, _ = played
    known = describe(Pieces)
    bare = app_bytes.parse(app_bytes.serialize(known), known.compiled.bundle)
    assert bare.answer_types()["owner_of"] == [""]  # stating the type would change released ids
    stranger = async_app.AsyncDeployedApp(net.session, bare, app.contract)
    asked = {"owner_of": [1], "asset": [], "title": [], "below": []}
    got = [net.portal.call(stranger.ask, name, each, {}) for name, each in asked.items()]
    assert got == ["alice", "GOLD", "", 1]


def test_an_action_returns_a_comparison_and_json_keeps_false_and_zero(played) -> None:
    _, app, alice, first = played
    receipt = alice.use(app.write("x"))
    values = [json.loads(json.dumps(each.as_dict()))["returned"] for each in (receipt, first)]
    assert typed(*values) == typed(False, 0)
    assert app.preview(alice, app.make(5)).returned == 1


def test_a_comparison_that_no_path_uses_is_still_refused() -> None:
    class Either(PooledApp):
        n: U64 = 0

        @action
        def act(self, tx: Call, x: U64, strict: bool):
            small = x < 5
            if strict:
                tx.require(small, "too large")
            self.n = x

    class Forgets(PooledApp):
        n: U64 = 0

        @action
        def act(self, _tx: Call, x: U64):
            both = x < 5, x
            self.n = both[1]

    assert len(describe(Either).get_method("act").paths) == 2
    with pytest.raises(InvalidInput, match=r"^test_app_results.py:\d+: .* never used"):
        describe(Forgets)


def test_a_repeat_tells_what_the_first_call_did(played) -> None:
    _, app, alice, first = played
    alice.use(app.make(6))
    again = alice.use(app.make(4), once="first")
    assert (again.earlier, again.returned, again.gets["Pieces"]) == (True, 0, 1)
    assert [coin.serial for coin in again.opened] == [coin.serial for coin in first.opened] == [1]


def test_a_repeated_block_of_steps_tells_what_the_first_did(played) -> None:
    _, app, alice, _ = played
    told = []
    for _ in range(2):
        with alice.together(once="block") as block:
            block.use(app.make(8))
        [step] = block.receipt.steps
        told.append((block.receipt.earlier, step.returned, [coin.serial for coin in step.opened]))
    assert told == [(False, 1, [2]), (True, 1, [2])]


def test_a_call_that_finishes_an_interrupted_one_has_its_result(played, monkeypatch) -> None:
    _, app, alice, _ = played

    async def fails(*_, **__):
        raise grail.errors.Unavailable("the node is away")

    with monkeypatch.context() as patch:
        patch.setattr(steps, "broadcast_transaction", fails)
        with pytest.raises(grail.errors.Unavailable):
            alice.use(app.make(9))
    again = alice.use(app.make(9))
    assert (again.earlier, again.returned) == (True, 1)
    assert [coin.serial for coin in again.opened] == [2]


def test_an_app_without_a_name_is_called_by_its_class(played) -> None:
    _, app, _, first = played
    assert first.gets["Pieces"] == first.gets[str(app.token)] == first.gets.get(str(app.token)) == 1
    assert str(app.token) in pickle.loads(pickle.dumps(first.gets))
    assert str(app.token) not in str(first) + first._repr_html_()


def test_fields_do_not_replace_the_sdks_columns(played) -> None:
    net, app, _, first = played
    row = app.history()[-1].as_dict()
    assert (row["height"], row["field height"]) == (net.height, 3)
    [opened] = first.as_dict()["opened"]
    assert (opened["what"], opened["field what"]) == ("Piece", 4)


@given(st.text("a\0\n\u00a0\u200d\ufffd\u5c71\U0001f469", max_size=12))
def test_a_text_is_refused_or_reads_back(text) -> None:
    try:
        number = encode_text_as_number(text)
    except InvalidInput:
        assert "\0" in text or len(text.encode(errors="surrogatepass")) > 31
    else:
        assert text_of(number) == text


def test_half_a_surrogate_pair_is_refused_and_bad_bytes_are_shown() -> None:
    with pytest.raises(InvalidInput):
        encode_text_as_number("\ud800")
    for number in (0x61FF, 0x610062, int.from_bytes(b"\n" * 32)):
        assert text_of(number) == f"{number:064x}"


def test_escaping_keeps_spaces_and_joined_emoji() -> None:
    kept = "10\u00a0EUR \u5c71\u3000\u592a \U0001f469\u200d\U0001f4bb"
    assert escaped(kept + "\x1b\x9b\r\u202e\u2028") == kept + r"\x1b\x9b\r\u202e\u2028"


def test_texts_of_authors_and_users_cannot_control_a_terminal(played) -> None:
    net, app, alice, _ = played
    text = "a\u00a0b\nholds \x1b[2J"
    seen = app.preview(alice, app.write(text))
    alice.use(seen)
    theirs = net.app(app.contract)
    assert theirs.state.text == theirs.title() == text
    with pytest.raises(Unsatisfied) as refusal:
        alice.use(theirs.make(100))
    results = seen, theirs, theirs.state, theirs.history(), theirs.history()[-1], theirs.make
    for shown in map(str, (*results, theirs.make.__doc__, refusal.value)):
        assert "\x1b" not in shown
        assert "\\x1b" in shown
    assert "b\\nholds" in str(theirs.state)
    assert "b\\nholds" in str(theirs.history())


@pytest.mark.parametrize("how", ["use", "preview", "ask"])
def test_a_broken_rule_shows_the_callers_line_and_the_apps(played, how) -> None:
    _, app, alice, _ = played
    calls = {
        "use": lambda: alice.use(app.make(1)),
        "preview": lambda: app.preview(alice, app.make(1)),
        "ask": lambda: app.beyond(1),
    }
    with pytest.raises(Unsatisfied) as refusal:
        calls[how]()
    frames = traceback.extract_tb(refusal.value.__traceback__)
    assert {frame.filename for frame in frames} == {__file__}
    called = ["beyond"] if how == "ask" else ["make", "check"]
    assert [frame.name for frame in frames[1:]] == ["<lambda>", *called]
    assert "piece.what" in frames[-1].line


class Grows(PooledApp):
    per_token: U64 = 0

    class Stake(Guarded):
        size: U64

    def before(self, tx: Call):
        self.per_token += tx.blocks_since_last * 2**62

    def earned(self, stake: Stake):
        return stake.size * self.per_token

    @action
    def stake(self, tx: Call):
        tx.open(self.Stake(size=1))


def test_a_state_whose_before_fails_warns_and_names_the_field(played) -> None:
    net, _, alice, _ = played
    app = alice.deploy(Grows)
    net.mine()
    alice.use(app.stake())
    net.mine(4)
    with pytest.warns(UserWarning, match="refuses every action.*the field per_token"):
        state = app.state
    assert "per_token" in state.as_dict()["stale because"]
    assert "`before` fails" in str(state)
    assert "`before` fails" in render_stale_warning(state)
    with pytest.warns(UserWarning, match="`before` fails"):
        assert app.positions[0].earned is None
    with pytest.raises(Unsatisfied, match="the field per_token"):
        alice.use(app.stake())


def test_a_class_whose_settings_cannot_be_copied_is_deployed_and_used(played) -> None:
    class Settings:
        def __init__(self):
            self.step = 3

        def __copy__(self):
            raise NotImplementedError

    settings = Settings()

    class Counter(PooledApp):
        count: U64 = 0

        @action
        def add(self, _tx: Call):
            self.count += settings.step

    net, _, alice, _ = played
    app = alice.deploy(Counter)
    net.mine()
    alice.use(app.add())
    assert app.state.count == 3
