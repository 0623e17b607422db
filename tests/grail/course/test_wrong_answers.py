"""Each check refuses the wrong answers that students try, and accepts right ones in any form."""

from __future__ import annotations

import json
import math
from fractions import Fraction

import pytest

import grail
from grail import U64, Owner, PooledApp, Token, action, course
from grail.course.bank import Bank
from grail.course.exercise import Exercise
from grail.course.results import RESULTS_FILE

SLOW = pytest.mark.nightly


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


class Overdrawn(Bank):
    @action
    def take(self, tx, book: Bank.Book, amount: U64):
        tx.require(tx.sender == book.owner, "this is somebody else's book")
        tx.require(book.saved > 0, "your book is empty")
        tx.pay_out(self.money, amount)
        book.saved = max(book.saved, amount) - amount


class MinusOne(Bank):
    @action
    def take(self, tx, book: Bank.Book, amount: U64):
        tx.require(tx.sender == book.owner, "this is somebody else's book")
        tx.require(amount <= book.saved, "you never saved so much")
        tx.pay_out(self.money, amount)
        book.saved -= 1


class AnyBook(Bank):
    @action
    def take(self, tx, book: Bank.Book, amount: U64):
        tx.pay_out(self.money, amount)
        book.saved -= amount


class PaysNothing(Bank):
    @action
    def take(self, tx, book: Bank.Book, amount: U64):
        tx.require(tx.sender == book.owner, "this is somebody else's book")
        book.saved -= amount


class FixedSum(PooledApp):
    keeper: Owner
    money: Token
    goods: Token

    @action
    def fill(self, tx, amount: U64):
        tx.pay_in(self.goods, amount)

    @action
    def buy(self, tx, amount: U64):
        tx.pay_in(self.money, 5 * amount)
        tx.pay_out(self.goods, amount)

    @action
    def collect(self, tx):
        tx.require(tx.sender == self.keeper, "only the keeper may")
        tx.pay_out(self.money, 35)


class Raises(PooledApp):
    owner: Owner
    money: Token

    @action
    def fill(self, tx, amount: U64):
        tx.pay_in(self.money, amount)

    @action
    def smash(self, tx):
        if tx.sender != self.owner:
            raise ValueError("not yours")


def amount_at(raw, at):
    return int.from_bytes(raw[at : at + 8], "little")


def two_coins(raw):
    return [amount_at(raw, 1), amount_at(raw, 10 + raw[9])] if len(raw) > 50 else [0, 0]


def fixed_length(raw):
    return [amount_at(raw, 1 + 43 * at) for at in range(raw[0])]


def largest_first(coins, amount):
    ordered = sorted(coins, reverse=True)
    return tuple(coin for at, coin in enumerate(ordered) if sum(ordered[:at]) < amount)


LOCKS = {
    "pool": "ProofInvalid",
    "pool_without_proof": "ProofMissing",
    "deposit": "RowPayee",
    "half_a_deposit": ("RowShort", "ProofInvalid"),
    "vault": {"TurnstileBroken", "ProofInvalid"},
}
BELIEFS = {
    "one_operator_steals": False,
    "eleven_operators_steal": False,
    "twelve_operators_steal": True,
    "five_switched_off_stop_it": True,
}


def case(name, why, answer, said="", marks=()):
    return pytest.param(name, answer, said, id=f"{name}: {why}", marks=marks)


WRONG = [
    case("fee", "the other way round", lambda s, m: sum(m) - sum(s), "returns -", SLOW),
    case("fee", "first coin only", lambda s, m: s[0] - sum(m), "right answer", SLOW),
    case("choose", "all coins", lambda coins, _: coins, "not needed"),
    case("choose", "the amount", lambda _, amount: [amount], "not in the wallet"),
    case("choose", "no return", lambda *_: None, "`return`"),
    case("depth", "counts from 0", lambda block, newest: newest - block, "returns 0"),
    case("survives", "more than", lambda n, q, off: n - off > q, "they signed", SLOW),
    case("survives", "a text", lambda *_: "yes", "True or False", SLOW),
    case("mend", "more than was saved", Overdrawn, "he took 1,001"),
    case("mend", "minus one", MinusOne, "he took 1", SLOW),
    case("mend", "any book", AnyBook, "he took 1,000", SLOW),
    case("mend", "pays nothing", PaysNothing, "the bank paid 0", SLOW),
    case("promise", "never true", lambda _self, _step: False, "false already", SLOW),
    case("trust", "11 suffice", BELIEFS | {"eleven_operators_steal": True}, "cannot", SLOW),
    case("design", "always 16", lambda *_: (16, 12), "fewer operators", SLOW),
    case("design", "one number", lambda off, thieves: off + thieves, "two whole numbers"),
    case("quote", "no fee", lambda x, y, paid: y * paid // (x + paid), "returns 3960", SLOW),
    case("quote", "not rounded", lambda x, y, p: y * p * 997 / (x * 1000 + p * 997), "3948.", SLOW),
    case("double", "doubles the sats", lambda sats: sats, "times as high", SLOW),
    case("double", "no return", lambda _: None, "`return`"),
    case("locks", "a typo", LOCKS | {"pool": ["ProofInvalide"]}, "ProofInvalid?"),
    case("locks", "too many", LOCKS | {"pool": ["ProofInvalid", "RowShort"]}, "stay on", SLOW),
    case("fewest", "lower case", ["proofmissing", "ProofInvalid", "RowPayee"], "ProofMissing?"),
    case("fewest", "one rule", "ProofInvalid", "succeeded", SLOW),
    case("sats", "big-endian", lambda raw: int.from_bytes(raw, "big"), "51000", SLOW),
    case("sats", "four bytes", lambda raw: int.from_bytes(raw[:4], "little"), "4500000000"),
    case("amounts", "fixed length", fixed_length, "right answer"),
    case("amounts", "always two", two_coins, "right answer", SLOW),
    case("witness", "x alone is right", {"x": 3, "a": 3, "b": 27}, "3 * 3 is 9"),
    case("forge", "a is not x * x", {"x": 2, "a": 2, "b": 998}, "2 * 2 is 4"),
    case("falls_at", "no 80 %", lambda owed, pledged: owed * 1e8 / pledged, "8,750,000"),
    case("falls_at", "nan", lambda *_: math.nan, "nan"),
    case("safe", "no return", lambda *_: None, "`return`", SLOW),
    case("join", "no remainder", lambda shares, _: sum(shares), "not below order", SLOW),
    case("liars", "the rest", lambda count, quorum: count - quorum, "too few votes"),
    case("liars", "a quorum", lambda _, quorum: quorum, "are enough"),
    case("jar", "raise", Raises, "tx.require"),
    case("stall", "a fixed sum", FixedSum, "alice has 10,070"),
]

RIGHT = [
    case("choose", "a tuple", largest_first),
    case("quote", "by the hints", lambda x, y, p: y * (p * 997 / 1000) // (x + p * 997 / 1000)),
    case("double", "not rounded", lambda sats: sats * (2**0.5 - 1), marks=SLOW),
    case(
        "design",
        "a list",
        lambda o, t: [max(t + 1, 2 * o + 1) + o, max(t + 1, 2 * o + 1)],
        marks=SLOW,
    ),
    case("locks", "a rule without a list", LOCKS, marks=SLOW),
    case("falls_at", "a fraction", lambda owed, pledged: Fraction(owed * 125_000_000, pledged)),
    case("liars", "a float", lambda count, quorum: 2 * (quorum - count / 2)),
]


def checked(name, answer):
    exercise = getattr(course, name)
    return exercise.check(**answer) if isinstance(answer, dict) else exercise.check(answer)


@pytest.mark.parametrize(("name", "answer", "said"), WRONG)
def test_a_wrong_answer_is_refused_with_its_reason(name, answer, said):
    result = checked(name, answer)
    assert not result.solved
    assert not result
    assert any(said in each.wrong for each in result.tried if each.wrong), str(result)
    assert f"course.{name}.hint()" in str(result)


@pytest.mark.parametrize(("name", "answer", "said"), RIGHT)
def test_a_right_answer_is_accepted_in_another_form(name, answer, said):  # noqa: ARG001
    result = checked(name, answer)
    assert result.solved, str(result)


def test_every_exercise_has_wrong_answers():
    on_a_network = {"vanish", "dark", "withdraw", "rob"}  # in the tests below
    exercises = {name for name in course.__all__ if isinstance(getattr(course, name), Exercise)}
    assert {each.values[0] for each in WRONG} | on_a_network == exercises


def test_withdrawals_with_alices_wallet_do_not_count():
    with grail.local(4, 3, proofs=False) as net:
        alice, mallory = net.wallet("alice"), net.wallet("mallory")
        gold = alice.issue(6_000, "GOLD").token
        alice.transfer(gold, 1_000, mallory)
        net.mine()
        bank = alice.deploy(Bank, money=gold, name="BANK")
        net.mine()
        alice.use(bank.save, 5_000)
        mallory.use(bank.save, 1_000)
        hers, _ = bank.positions
        alice.use(bank.take, hers, 400)
        assert "alice signed" in str(course.withdraw.check(bank, mallory))
        assert "5,600 are still in it" in str(course.rob.check(net, bank, mallory))
        for amount in (5_000, 600):
            [hers] = [book for book in bank.positions if book.owner == "alice"]
            alice.use(bank.take, hers, amount)
        assert "alice signed" in str(course.rob.check(net, bank, mallory))


def test_a_payment_has_not_vanished_unless_it_was_in_a_block_and_is_in_none():
    with grail.local(4, 3, proofs=False) as net:
        payment = net.wallet("alice").pay(50_000, net.wallet("bob"))
        assert "never in a block" in str(course.vanish.check(net, payment))
        net.mine()
        net.reorg(1)
        assert "blocks deep" in str(course.vanish.check(net, payment))


@pytest.mark.parametrize(
    ("part", "count", "said"), [("host", 1, "still sign"), ("enclave", 3, "fewer are enough")]
)
def test_too_few_or_too_many_operators_are_switched_off(part, count, said):
    with grail.local(4, 3, proofs=False) as net:
        for operator in list(net.network.operators)[:count]:
            net.network.kill(f"{operator.name}/{part}")
        assert said in str(course.dark.check(net))


def test_a_result_gives_the_hints_of_its_exercise(capsys):
    course.liars.check(lambda *_: 0).hint()
    said = capsys.readouterr().out
    assert any(hint in said for hint in course.liars.hints)


def test_a_student_has_one_row_whatever_his_subfolders(tmp_path):
    for place, exercise, solved, encoding in (
        ("ana/course", "1a fee", True, "utf-8-sig"),
        ("ana/course/homework", "4b rob", True, "utf-16"),
        ("ana/old copy", "1a fee", False, "utf-8"),
    ):
        (tmp_path / place).mkdir(parents=True)
        result = {exercise: {"solved": solved, "tries": 1}}
        (tmp_path / place / RESULTS_FILE).write_text(json.dumps(result), encoding)
    solved = {"solved": True, "tries": 1}
    assert course.collect(tmp_path).students == {"ana": {"1a fee": solved, "4b rob": solved}}
