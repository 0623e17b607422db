"""A refusal shows its operands and locals, hides secrets, and has frames for a debugger."""

import bdb
import inspect
import io
import pdb  # noqa: T100 -- the subject
import pickle
import re
import sys
import traceback

import pytest
from sample_apps.debugged_apps import SECRET, Rules, Shop, on_a_chain, refusal

import grail
from grail.errors import InvalidInput


def values(error):
    rows = (line.partition("  = ") for line in error.explanation.splitlines())
    return {text.strip(): value for text, _, value in rows if value}


def line_of(function, text):
    lines, first = inspect.getsourcelines(function)
    return first + next(at for at, line in enumerate(lines) if text in line)


def test_a_refusal_has_its_line_operands_and_locals_in_each_frame(town):
    error = refusal(town.alice, town.shop.buy(1_000, 5))
    line = line_of(Shop._check, "require")
    assert (error.line, len(str(error).splitlines())) == (line, 1)
    assert error.explanation == (
        f"debugged_apps.py:{line_of(Shop.buy, '_check')}, in buy\n"
        "  self._check(tx, price, most)\n"
        "    price   = 3,334\n"
        "    most    = 5\n"
        "  other locals\n"
        "    amount  = 1,000\n"
        f"debugged_apps.py:{line}, in _check\n"
        '  tx.require(cost <= limit, "too dear")\n'
        "    cost <= limit  = False\n"
        "      cost         = 3,334\n"
        "      limit        = 5"
    )
    assert error.explanation in "".join(traceback.format_exception(error))
    assert pickle.loads(pickle.dumps(error)).__notes__ == [error.explanation]


@pytest.mark.parametrize(
    ("name", "given", "expected"),
    [
        ("both", (5, 6_789), {"a > 100": "False", "a": "5", "b < 7": "False", "b": "6,789"}),
        ("lazy", (500, 8), {"a > 100": "True", "a": "500", "b < 7": "False", "b": "8"}),
        ("lazy", (5, 8), {"a > 100": "False", "b < 7": "(not evaluated)", "b": "8"}),
        ("either", (5, 8), {"a": "5", "b + self.total": "13", "self.total": "5", "fee": "15"}),
        ("grow", (2**62, 2**30), {"a * a * a * a * b": f"{2**278:,} (refused: 279 bits)"}),
        ("shrink", (6,), {"self.total": "5", "a": "6"}),
    ],
)
def test_a_refusal_shows_each_operand(town, name, given, expected):
    error = refusal(town.alice, town.rules.action(name)(*given))
    assert values(error).items() >= expected.items()


def test_a_pattern_of_pytest_still_matches_the_end_of_the_first_line(town):
    with pytest.raises(grail.errors.Unsatisfied, match=r"expected at most 5$"):
        town.alice.use(town.shop.buy(1_000, 5))


def test_a_payment_that_overflows_names_its_line(town):
    error = refusal(town.alice, town.rules.pay(2**62, 2**30))
    assert isinstance(error, InvalidInput)  # as in release 0.4
    assert error.line == line_of(Rules.pay, "pay_in")
    assert values(error)["a * b"] == f"{2**92:,}"
    frame, line = [*traceback.walk_tb(error.__traceback__)][-1]
    assert (frame.f_locals["b"], line) == (2**30, error.line)


def test_without_the_class_a_refusal_is_its_first_line(town):
    on_a_chain(town)
    error = refusal(town.alice, town.net.app("RULES").both(5, 6))
    assert (error.explanation, error.__notes__) == ("", [])
    assert "Rules pay" in str(refusal(town.alice, town.net.app("RULES").pay(2**62, 2**30)))


def test_a_post_mortem_stops_in_the_app_with_numbers(town):
    error, out = refusal(town.alice, town.shop.buy(1_000, 5)), io.StringIO()
    commands = io.StringIO("p cost / limit\nup\np amount, self.holds(self.coin), tx.sender\nc\n")
    debugger = pdb.Pdb(stdin=commands, stdout=out, nosigint=True, readrc=False)
    debugger.reset()
    debugger.interaction(None, error.__traceback__)
    assert "666.8" in out.getvalue()
    assert "(1000, 3334, alice)" in out.getvalue()


def test_an_editors_breakpoint_stops_in_an_accepted_call(town):
    class Editor(bdb.Bdb):
        def user_line(self, frame):
            if frame.f_code.co_name == "shrink":
                seen.append(frame.f_locals["a"])
            self.set_continue()

    Editor.__module__ = "pydevd"
    seen, editor, before = [], Editor(), sys.gettrace()
    editor.set_break(inspect.getfile(Rules), line_of(Rules.shrink, "-="))
    try:
        editor.runcall(town.alice.use, town.rules.shrink(2))
    finally:
        editor.clear_all_breaks()
        sys.settrace(before)
    assert seen == [2]


def digits(*texts):
    return re.sub(r"[,_]", "", " ".join(map(str, texts)))


@pytest.mark.parametrize("limit", [7, SECRET // 2, SECRET + 9])
@pytest.mark.parametrize("has_class", [True, False])
def test_no_error_or_trace_has_a_secret_or_a_number_computed_from_it(town, limit, has_class):
    if not has_class:
        on_a_chain(town)
    safe = town.safe if has_class else town.net.app("SAFE")
    try:
        result, shown = town.alice.use(safe.open(town.secret, limit)), []
    except grail.errors.Unsatisfied as error:
        info = pytest.ExceptionInfo.from_current()
        result, shown = error, [vars(error), info.getrepr(funcargs=True), pickle.dumps(error)]
        assert not has_class or values(result)["fee"] == f"{3 * limit:,}"
    trace = town.net.trace(result)
    said = digits(trace, trace._repr_html_(), *shown).replace(str(SECRET + 9), "the limit")
    assert str(SECRET // 10) not in said
    assert str(dict(town.secret)["salt"]) not in said


def test_no_error_has_a_holding_that_a_secret_has_changed(town):
    error = refusal(town.alice, town.safe.swap(town.secret, 2**40))
    assert values(error)["out"] == f"{2**40:,}"
    assert str(SECRET // 10**4) not in digits(error, error.values, town.net.trace(error))


@pytest.mark.filterwarnings("ignore:.*private call")
@pytest.mark.parametrize("limit", [1, 9])
def test_no_error_or_trace_has_a_note_or_its_hash(town, limit):
    note = grail.Note()
    try:
        result = town.alice.use(town.safe.enter(note, limit))
    except grail.errors.Unsatisfied as error:
        result = error
        assert values(result)["limit > 5"] == "False"
    said = digits(town.net.trace(result), getattr(result, "explanation", ""))
    for number in (note.secret, int(grail.hash(note))):
        assert str(number)[:12] not in said
        assert f"{number:064x}"[:12] not in said
