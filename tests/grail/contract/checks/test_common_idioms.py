"""Ordinary Python compiles, or gets a warning or a hint that leads to the fix."""

import warnings

import pytest
from sample_apps.written_apps import write_app

from grail.contract.pipeline import pooled_compiler
from grail.contract.pipeline.pooled_compiler import check_class, describe, trace_rules
from grail.errors import InvalidInput


def list_warned_places(app, compile_app=describe):
    with warnings.catch_warnings(record=True, action="always") as caught:
        compile_app(app)
    return [f"{each.filename}:{each.lineno}" for each in caught]


def assert_warns_at_marks(*pieces):
    app, places = write_app(*pieces)
    assert list_warned_places(app) == places


LOSS = "profit = n - 20 #!\nif profit < 0:\n self.total += 1"


@pytest.mark.parametrize(
    "body",
    [
        LOSS,
        LOSS + "\ntx.emit('Sold', price=n)",
        "return max(10, 100 - 5 * n) #!",
        "self.total += max(10, 100 - 5 * n) #!",
        "self.total = n + max(10, 1000 - tx.height) #!",
        "self.total += max(n - 30, 0) #!",
        "late = n - 2 #!\nself.total += late if late > 0 else 0",
        "assert n - self.total <= 10 #!\nself.total = n",
        "gap = n * 2 - self.fee #!\nself.total = gap * gap",
        "tx.require(n <= 50, f'{n - 50} too much') #!",
        "gain = self.fee - n #!\nif gain < 0:\n self.total += 1",
        "left = self.fee - n\nif left == 0:\n self.total += 1",
        "left = self.fee - n\nself.fee = left if left > 5 else 0",
        "self.fee = self.fee - n + self.total",
        "self.total += (10000 - n) * self.fee // 10000",
        "self.total += self.fee * 100 // (self.fee - n)",
        "self.total += min(self.fee - n, 5)",
        "self.total -= n",
        "_ = self.total - n",
        "assert self.total - n >= 5",
        "self.total = (self.total - n) * self.fee",
        "tx.pay_out(SATS, n)\ntx.pay_in(SATS, self.fee)",
        "tx.pay_out(SATS, n - 20)",
        "tx.emit('Left', left=self.total - n)",
        "return self.total - n",
        "self.total += n - n * self.fee // 100",
        "self.total += n * (tx.height - self.fee)",
        "self.total += max(10, I64(100) - 5 * n)",
        "self.total += max(10, U64(100 - 5 * n))",
    ],
)
def test_an_underflow_warns_only_if_python_has_a_valid_result(body):
    assert_warns_at_marks(body, "", "fee: U64 = 3")


@pytest.mark.parametrize("compile_app", [describe, check_class])
def test_cached_samples_warn_at_the_moved_line(compile_app, monkeypatch):
    for above in "", "\n\n":
        monkeypatch.setattr(pooled_compiler, "_compiled_apps", {})
        app, places = write_app(LOSS, above)
        assert list_warned_places(app, compile_app) == places


def test_a_postponed_underflow_warns_at_the_next_compilation():
    app, places = write_app(LOSS)
    describe(app, warns=False)
    assert list_warned_places(app) == places


ITEM = "class Item(NamedTuple):\n price: U64\n stock: U64\n"


@pytest.mark.parametrize(
    ("rule", "method"),
    [
        ("assert self.items[n] #!", ""),
        ("assert self.items.get(n)", ""),
        ("assert self.items[n]", " def __bool__(self):\n  return bool(self.stock)"),
    ],
)
def test_a_named_tuple_is_always_true(rule, method):
    assert_warns_at_marks(
        f"{rule}\nself.items[n] = Item(1, 2)",
        ITEM + method,
        "items: Map[U64, Item] = Map(capacity=1)",
    )


@pytest.mark.parametrize(
    "lines",
    [
        ("try: return self.price // self.stock", "except ZeroDivisionError: return 1 #!"),
        ("try: return self.rest()", "except (KeyError, ArithmeticError): return 1 #!"),
        ("with contextlib.suppress(ZeroDivisionError): return self.rest() #!", "return 1"),
        ("try: return U64(self.price * self.stock)", "except OverflowError: return 1 #!"),
        ("try: return self.price + 5 // 0", "except ZeroDivisionError: return self.price"),
        ("try: return self.price // {}['scale']", "except KeyError: return self.rest()"),
    ],
)
def test_a_handler_in_a_record_warns_if_it_never_runs(lines):
    methods = " def rest(self):\n  return self.price % self.stock\n def unit(self):\n  "
    assert_warns_at_marks(
        "self.total = Item(n, self.total).unit()", ITEM + methods + "\n  ".join(lines)
    )


def test_a_handler_for_a_missing_entry_of_a_map_warns():
    method = (
        " def look(self, table):\n  try: return table[self.price]\n  except KeyError: return 7 #!"
    )
    body = "self.owed[1] = Item(n, 1).look(self.owed)"
    assert_warns_at_marks(body, ITEM + method, "owed: Map[U64, U64] = Map(capacity=1)")


HELPERS = """
STRICT: ClassVar = True
on: bool = True
slots: list[U64] = [0] * 2
def _book(self, n):
    assert n < 9
    self.total += n
    return n
def _deposit(self, n):
    return self._book(n)
def _is_small(self, n):
    return self._book(n) < 5
def _is_valid(self, n):
    tests = []
    tests.append(n < 5)
    return all(tests)
def _need(self, holds, text):
    assert holds, text
def _parts(self, n):
    yield n
    yield from (1, 2)
"""


@pytest.mark.parametrize(
    ("body", "plain"),
    [
        (
            "if n > 9:\n text = f'{n} is large'\n raise ValueError(text)",
            "if n > 9:\n raise ValueError(f'{n} is large')",
        ),
        ("text = 'got ' + str(n)\ntx.require(n < 9, text)", "tx.require(n < 9, f'got {n}')"),
        ("assert n < getattr(self, f'to{\"tal\"}')", "assert n < self.total"),
        ("self._need(n < 9, f'got {n}')", "self._need(n < 9, 'got {}'.format(n))"),
        ("self._deposit(n)", "self._book(n)"),
        ("if self.STRICT is True:\n assert n < 9", "assert n < 9"),
        ("if isinstance(self.STRICT, int):\n assert n < 9", "assert n < 9"),
        ("assert n < int(Decimal('0.09') * 100)", "assert n < 9"),
        ("self.total = sum(self._parts(n))", "self.total = sum([n, 1, 2])"),
        ("match Item(n, 1):\n case Item(price=k):\n  assert k < 9", "assert n < 9"),
    ],
)
def test_correct_syntax_has_the_rules_of_its_plain_form(body, plain):
    rules = [trace_rules(write_app(each, ITEM, HELPERS)[0]) for each in (body, plain)]
    assert rules[0] == rules[1]


@pytest.mark.parametrize(
    "body",
    [
        "text = str(n) #!\nassert len([*text]) < 15",
        "text = str(n) #!\nfirst, *rest = text\nassert len(rest) < 15",
        "text = f'{n}' #!\nassert text.replace('777', '') != ''",
        "assert len({str(n): 1, '777': 2}) == 2 #!",
        "items = []\nitems.extend(str(n)) #!\nassert len(items) < 15",
        "seen = {'777': 1}\nseen[f'{n}'] = 1 #!\nassert len(seen) == 2",
        "assert getattr(self, f'x{n}', n) #!",
        "short(str(n)) #!",
        "assert '7' not in repr([n]) #!",
        "assert format(n, 'b').count('1') < 3 #!",
        "assert str(Item(n, 1)) != 'Item(price=1, stock=1)' #!",
        "assert str(self.on) != 'True' or n #!",
        "text = str(n) #!\nassert len(list(text)) < 12",
        "assert len([*str(n)]) < 12 #!",
        "assert str(n).split('777')[1:] == [] #!",
        "assert sum(map(str.isdigit, f'{n}')) < 15 #!",
        "assert str(n).strip('9') #!",
        "assert str(self.slots) != '[0, 0]' or n #!",
        "self._is_small(n) #!",
        "self._is_valid(n) #!",
        "self._parts(n) #!",
        "assert self.on is not True or n #!",
        "assert not isinstance(self.total, int) or n #!",
        "def rules():\n assert n < 9\n yield n #!\n_ = rules()",
        "match Item(n, 1):\n case Item(price=int()): #!\n  assert n < 9",
    ],
)
def test_syntax_that_would_lose_a_rule_stays_an_error(body):
    app, [place] = write_app(body, ITEM + "def short(text):\n assert len([*text]) < 15", HELPERS)
    with pytest.raises(InvalidInput, match=f"{place}: "):
        trace_rules(app)


@pytest.mark.parametrize(
    "test", ["len([*digits(n)]) < 15", "len([*alias(n)]) < 15", "digits(n).replace('7', '') != ''"]
)
def test_a_returned_text_that_a_rule_inspects_is_an_error(test):
    app, [place] = write_app(f"assert {test}", "def digits(n):\n return str(n) #!\nalias = digits")
    with pytest.raises(InvalidInput, match=f"{place}: "):
        trace_rules(app)


@pytest.mark.parametrize("text", ["f'{self.total} sats'", "str(self.slots)"])
def test_a_view_that_returns_a_formatted_value_is_an_error_at_its_line(text):
    app, [place] = write_app("self.total = n", "", f"{HELPERS}def label(self):\n return {text} #!")
    with pytest.raises(InvalidInput, match=f"^{place}: "):
        trace_rules(app)


COUNT = "self.total = sum(x == 3 for x in (n, self.total))"
WRAPPER = """
def limited(method):
    @functools.wraps(method)
    def wrapper(self, tx, value):
        assert value < 9
        method(self, tx, value)
    return wrapper
"""

# Each has the pieces of a class, a part of the hint, and the edits that follow the hint.
HINTS = {
    "isinstance": (
        ["assert isinstance(n, int) and n < 9 #!"],
        "leave the test out",
        {"isinstance(n, int) and ": ""},
    ),
    "logging": (
        ["log.info(n) #!\nself.total = n", "log = logging.getLogger()"],
        "print(",
        {"log.info": "print"},
    ),
    "set": (
        ["assert len({n, self.total, 3}) == 3 #!"],
        "a != b and",
        {"len({n, self.total, 3}) == 3": "n != self.total and n != 3 and self.total != 3"},
    ),
    "Counter": (
        ["self.total = Counter((n, self.total))[3] #!"],
        "sum(x == key",
        {"self.total = Counter((n, self.total))[3]": COUNT},
    ),
    "defaultdict": (
        ["seen = defaultdict(int); seen[n] += 1 #!"],
        "sum(x == key",
        {"seen = defaultdict(int); seen[n] += 1": COUNT},
    ),
    "lru_cache": (
        ["self.total = fee(n) #!", "@functools.lru_cache\ndef fee(n):\n return n // 9"],
        "Remove a cache",
        {"@functools.lru_cache": ""},
    ),
    "__bool__": (
        ["assert Item(1, n) #!", ITEM + " def __bool__(self):\n  return self.stock > 0"],
        "return bool(",
        {"self.stock > 0": "bool(self.stock > 0)"},
    ),
    "setter": (
        [
            "self.fee = n #!",
            "",
            "@property\ndef fee(self):\n return self.total\n@fee.setter\ndef fee(self, n):\n self.total = n",
        ],
        "self._set_fee(",
        {"@fee.setter\ndef fee": "def _set_fee", "self.fee = n": "self._set_fee(n)"},
    ),
    "next": (
        [
            "i = next(i for i, x in enumerate(self.slots) if x == 0) #!\nself.slots[i] = n",
            "",
            "slots: list[U64] = [0] * 2",
        ],
        "next((..), None)",
        {"next(": "next((", "== 0)": "== 0), None)\nassert i is not None, 'full'"},
    ),
    "nested list": (
        ["self.grid[n][1] = 5", "", "grid: list[list[U64]] = [[0] * 3] * 3 #!"],
        "row * 3 + column",
        {"list[list[U64]] = [[0] * 3] * 3": "list[U64] = [0] * 9", "[n][1]": "[n * 3 + 1]"},
    ),
    "wrapper": (
        [
            "self.total = n",
            WRAPPER,
            "@action #!\n@limited\ndef add(self, tx, amount: U64):\n self.total += amount",
        ],
        "`amount`",
        {"value": "amount"},
    ),
    "allow_zero": (
        ["tx.pay_in(SATS, n, allow_zero=True) #!"],
        "allow_zero",
        {", allow_zero=True": ""},
    ),
}


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("name", HINTS)
def test_a_class_compiles_after_the_advice_of_its_hint(name):
    pieces, advice, edits = HINTS[name]
    app, [place] = write_app(*pieces)
    with pytest.raises(InvalidInput, match=f"^{place}: ") as error:
        describe(app)
    assert advice in error.value.hint
    for old, new in edits.items():
        pieces = [piece.replace(old, new) for piece in pieces]
    assert "put" in describe(write_app(*pieces)[0]).methods
