"""The shortcuts of plain numbers agree with the general path, and a call does little work."""

import operator
import sys
from contextlib import suppress
from itertools import product
from types import SimpleNamespace

import pytest

import grail
from grail.contract.execution.plain import numbers
from grail.contract.execution.plain.numbers import LIMIT, MAX_UINT, Quotient, Signed, Unsigned
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.language.running import current_plain_call
from grail.errors import Unsatisfied

OPERANDS = [
    *product((Unsigned, Quotient, int), (0, 1, 7, LIMIT - 1, LIMIT, MAX_UINT)),
    *product((Signed, int), (-LIMIT, -7, -1, 0, 2, LIMIT - 1)),
]


def results(compute):
    for (left, a), (right, b) in product(OPERANDS, repeat=2):
        try:
            if (left, right) != (int, int):
                result = compute(left(a), right(b))
                yield type(result), int(result)
        except Refusal as refusal:
            yield refusal.message


@pytest.mark.parametrize("name", ["add", "sub", "mul", "floordiv", "mod", "and_", "or_", "xor"])
def test_an_operator_gives_what_the_general_path_gives(name, monkeypatch):
    op = getattr(operator, name)
    token = current_plain_call.set(SimpleNamespace(is_looking=False, on_underflow=None))
    try:
        quick = [*results(op)]
        monkeypatch.setattr(numbers, "_SIGNED_TYPE_PAIRS", ())
        monkeypatch.setattr(numbers, "_UNSIGNED_TYPE_PAIRS", ())
        assert quick == [*results(lambda a, b: numbers._apply_arithmetic(op, a, b))]
    finally:
        current_plain_call.reset(token)


class Till(grail.PooledApp):
    @grail.action
    def change(self, tx, sats: grail.U64):
        tx.pay_in(grail.SATS, sats)
        tx.pay_out(grail.SATS, sats // 3)


def test_a_call_a_refusal_a_read_and_a_block_take_few_calls_of_python():
    sim, events, outer = grail.simulate(), [], sys.getprofile()
    till = (alice := sim.wallet("alice")).deploy(Till)
    for profile in (outer, lambda _, event, __: events.append(event)):
        sys.setprofile(profile)
        try:
            alice.use(till.change(10))
            with suppress(Unsatisfied):
                alice.use(till.change(2))
            state = till.state
            sim.mine()
        finally:
            sys.setprofile(outer)
    assert state.holds == {"sats": 14}
    assert events.count("call") < 240
