"""False invariants that a careless proof would accept, each beside a true one that it must prove."""

import false_proofs
import pytest
from generators.random_expressions import NUMBERS, compared, expressions
from sample_apps.proved_apps import Boxes, Exchange, Lender, induction, proved, written

from grail.verification import samples
from grail.verification.counterexamples import build_plain_step
from grail.verification.failing_state import explain_failure

MAP, LOANS = "m: Map[U64, U64] = Map()", "m: Map[U64, Loan] = Map()"
BUYS, BACKED = (
    "cost = n // 3\n{}\ntx.pay_in(SATS, cost)\ntx.mint(n)",
    "3 * self.holds(SATS) >= self.shares",
)
LEMMA = "@invariant\ndef lemma(self, step):\n    return "
RECORD = "@dataclasses.dataclass\nclass R:\n    x: int\n"
TICKS = "def before(self, tx):\n    self.b += tx.blocks_since_last\n    "
MEMBERS = "class E(enum.IntEnum):\n    A = 1\n"
ECHO = "def _echo(self, x):\n    return x"
FEE = "FEE = fractions.Fraction(2, 6)"
CURVE = RECORD + "    def __call__(self, n):\n        return n % self.x\n"
HOOK = "class Hook(Interface):\n    @action\n    def ask(self, tx): ...\nhook: Hook\ngold: Token"
PAPER = "paper: Token = OwnToken()"

# The action, the invariant and other members; what fills their gap to make it true, and false.
TRAPS = {
    "an unproved lemma": ("self.b, self.a = self.a, {}", "self.b == 0", LEMMA + "self.a == 0", 0, 1),
    "a slice beyond the end is empty": ("self.a = 9 - sum((2, 3, 4)[n:])", "self.a in (0, 2, 5, {})", "", 9, 8),
    "a negative end": ("self.a = sum(self.v[:-n:-1])", "self.a <= {}", "v: list[U64] = [2, 3]\n" + LEMMA + "sum(self.v) == 5", 5, 4),
    "Python's root goes below 0": ("x = {}.isqrt(n) - 2\nself.a = 1 if n < 4 else 0", "self.a == 0", "", "grail", "math"),
    "the value of a root": ("self.a = math.isqrt(int(n) % {})", "self.a < 3", "", 9, 10),
    "an int is not rounded up": (BUYS, BACKED, "", "", "cost = int(cost)"),
    "setdefault keeps a value": ("self.m[{}] = 0\nself.a = self.m.setdefault(n, 5)", "self.a == 0", MAP, "n", 1),
    "the bits of a number": ("self.a = {}", "self.a < 64", "", "n % 64", "n.bit_length()"),
    "the length of a string": ("assert len(self.s) >= {}\nself.a = len(self.s)", "self.a != 2", "s: str", 3, 2),
    "a length counts characters": ("self.s = 'café'", "len(self.s) in (0, {})", "s: str = ''", 4, 5),
    "a length is unsigned": ("x = {}(len(self.s)) - 3\nself.a = len(self.s)", "self.a != 2", "s: str", "", "int"),
    "update writes": ("self.m{}", "not any(self.m.values())", MAP, "[n] = 0", ".update([(n, 1)])"),
    "the deployer's field": ("self.c //= 2", "self.c != 2**64 - 77", "c: U64{}", " = 5", ""),
    "the deployer's entries": ("self.m[n] = 0", "not any(self.m.values())", "m: Map[U64, U64]{}", " = Map()", ""),
    "the 500th call": ("self.a = (self.a + 1) % {}", "self.a != 500", "", 500, 501),
    "an event uses a quotient": (BUYS, BACKED, "", "print(cost)", "tx.emit('Paid', cost=cost)"),
    "a search uses a quotient": (BUYS, BACKED, "", "same = +cost", "assert cost not in [5]"),
    "a signed quotient": (BUYS, BACKED, "", "", "cost = I64(n) // 3"),
    "a print refuses nothing": ("{}\nself.a = n", "self.a < 6", "", "self.b = 5 - n", "print(5 - n)"),
    "nor does its if": ("if 5 - n > 1:\n    {}\nself.a = n", "self.a < 6", "", "self.b = 1", "print(n)"),
    "Python's int goes below 0": ("x = {} - 1\nself.a = n", "self.a < 6", "", "where(n < 6, 1, 0)", "(n < 6)"),
    "a height goes back": ("self.a = {}", "self.a >= step.before.a", LEMMA + "self.a <= step.height", "max(self.a, tx.height)", "tx.height"),
    "an untouched key": ("self.m[n] = self.a = {}", "all(v <= self.a for v in self.m.values())", MAP, "self.a + n", "n"),
    "equal keys": ("x = self.m[7]\nself.m[n] += 1\nself.m[7] = {} + 1\nself.a += 2", "sum(self.m.values()) == self.a", MAP, "self.m[7]", "x"),
    "one record, two names": ("x, y = self.m[n], self.m[{}]\nold = y.debt\nx.debt += 1\nself.a = y.debt - old", "self.a == 0", LOANS, "n + 1", "2 * n"),
    "one list, two fields": ("self.v = self.w{}\nself.v[0] = n", "self.w[0] == 0", "v: list[U64] = [0]\nw: list[U64] = [0]", "[:]", ""),
    "a negative rest": ("self.m[n] = {}", "sum(v - 1 for v in self.m.values()) >= 0", f"{MAP}\n{LEMMA}all(self.m.values())", 1, 0),
    "an error is false": ("self.a = n", "10 // (self.a {} 2) <= 10", "", "+", "-"),
    "also for one key": ("self.m[n] = n", "all(1 // (v + {}) < 2 for v in self.m.values())", MAP, 1, 0),
    "hashes may collide": ("assert {0}(n) == {0}(0)\nself.a = n", "self.a == 0", "", "U64", "grail.hash"),
    "a gift has any size": ("self.a += tx.collect(SATS)", "self.holds(SATS) == {}", "", "self.a", 0),
    "`before` alone": ("self.b = 0", "self.b < 9", TICKS + "{}", "self.b %= 9", ""),
    "`before` refuses": ("self.a = n", "self.b >= step.before.b", "def before(self, tx):\n    self.b = max(self.b, tx.height)\n    {}", "", "assert tx.height != 5"),
    "`before` runs again": ("self.b = 0", "not step.action or self.b == 0", TICKS + "{}", "", "self.b += 1"),
    "a used generator is empty": ("self.a = n", "sum(g := {}) == sum(g)", "", "[self.a]", "(x for x in [self.a])"),
    "a closure binds late": ("self.a = [lambda {}: i for i in (0, n)][0]()", "self.a == 0", "", "i=i", ""),
    "~ on a bool": ("self.a = 0", "not ({}(self.a == 0))", "", "not ", "~"),
    "a type's test": ("self.a = n", "not {}", "", "self.a is None", "isinstance(self.a, int)"),
    "a missing member refuses `before`": ("self.a = n", "self.b == step.height", "m: Map[U64, Stage] = Map()\ndef before(self, tx):\n    self.b = tx.height\n    {}", "", "stage = self.m[1]"),
    "an error only ends map()": ("def f(x):\n    if x:\n        raise self.Enough\n{}\nself.a = n", "self.a == 0", "Enough = StopIteration", "f(n)", "x = list(map(f, [n]))"),
    "a library's member": ("x = {} - n\nself.a = n", "self.a < 3", "", 2, "signal.SIGINT"),
    "a rounded quotient's digits": ("q = n // 3\ntx.pay_in(SATS, q)\nself.a += {} * q", "self.a == self.holds(SATS)", "", 1, True),
    "bytes hash in their own way": ("h = sha256(b'')\nassert h == bytes(32)\nself.a = 0 if h in {} else 1", "self.a == 0", "", "[bytes(32)]", "{bytes(32)}"),
    "a token named SATS": ("tx.pay_in({}, n)", "self.holds(SATS) == 0", "SATS: Token", "self.SATS", "SATS"),
    "a hidden operator": ("assert self.R(n) == self.R(0)\nself.a = n", "self.a == 0", RECORD + "{} = functools.partialmethod(lambda *_: True)", "R.other", "R.__eq__"),
    "a check that never runs": ("r = self.R(n)\nself.a = n", "self.a == 0", RECORD + "{}__post_init__ = lambda r: 0 - r.x", "    ", "R."),
    "an SDK function gives an int": ("self.m[2] = n", "self.m[ceil_div({}, 2)] == 0", MAP, 5, 4),
    "a method gets a copy": ("self._add([])", "(x := []) or {} or len(x)", "def _add(self, x):\n    x.append(1)", "x.append(1)", "self._add(x)"),
    "so does a static one": ("self._add([])", "(x := []) or {} or len(x)", "@staticmethod\ndef _add(x):\n    x.append(1)", "x.append(1)", "self._add(x)"),
    "a condition's product stays signed": (BUYS, BACKED, "", "", "cost = -(-((n != None) * n)) // U64(3)"),
    "an unreadable action": ("self.a = n.bit_length()", "{} or self.a == step.before.a", MAP, "step.action", "False"),
    "a missing member is an error": ("self.m[n] = Stage.OPEN", "[self.m{}]", "m: Map[U64, Stage] = Map()", ".get(1)", "[1]"),
    "a print empties an iterator": ("x = {}\nprint(sum(x) / 2)\nself.a = 1 - sum(x)", "self.a == 0", "", "[1]", "map(abs, [1])"),
    "a print's helper extends a list": ("x = []\nprint(self._f(x))\nself.a = len(x)", "self.a == 0", "def _f(self, x):\n    n = 0\n    {}", "n += len(x)", "x += [1]"),
    "a print pays under another name": ("f = {}\nprint(self, tx.sender, f(SATS, 1))", "self.holds(SATS) == 0", "", "max", "tx.pay_in"),
    "a print calls a library": ("x = [0]\nprint({}(x, 0, 1))\nself.a = x[0]", "self.a == 0", "", "", "operator.setitem"),
    "a print changes a set": ("x = set([1])\nprint(x.{}([1]))\nself.a = 1 - len(x)", "self.a == 0", "", "difference", "difference_update"),
    "a print calls __repr__": ("r = self.R(0)\nprint(r)\nself.a = r.x", "self.a == 0", RECORD + "    def __repr__(self):\n        {} = 1\n        return ''", "x", "self.x"),
    "a member and its copy": ("self.a = 0 if self.G.X is self.E.A else 1", "self.a == 0", MEMBERS + "class G({}):\n    __slots__ = ()\nG.X = E.A", "", "fractions.Fraction"),
    "a record and its copy": ("self.a = 0 if self.G.X == self.R(1) else 1", "self.a == 0", RECORD + "class G({}):\n    __slots__ = ()\nG.X = R(1)", "", "fractions.Fraction"),
    "a copied member's value": ("self.a = self.E.A.value - {}", "self.a == 0", MEMBERS + "E.A._value_ = {}", 1, 0),
    "a copied member's text": ("self.a = len('%s' % {}) - 1", "self.a == 0", MEMBERS, 1, "self.E.A"),
    "an enum's own value": ("e = self.E(n)\nself.a = n", "self.a != 1", "class E(enum.Enum):\n    {}", "A = 2", "A = 1\n    value = property(lambda _: 2)"),
    "an annotation runs": ("def f(x: {}):\n    pass", "self.shares == 0", "", "list[U64]", "tx.mint(1)"),
    "a text comes back as a number": ("self.a = self._echo(n)", "{0}('aa') < {0}('b')", ECHO, "(lambda x: x)", "self._echo"),
    "hashlib takes no field": ("self.a = n", "[hashlib.sha256({}(self.h))]", "h: Bytes32", "bytes", ""),
    "Python's bytes give a bool": ("h = {}(sha256(b''))\nself.a = 1 if ~(h == h) else 0", "self.a == 0", "", "", "bytes"),
    "two readers of an iterator": ("self.m[n] = n", "[g := map(abs, [0, *{}]), h := map(abs, g), next(h), any(g), sum(h)][-1] == 0", MAP, "[1]", "self.m.values()"),
    "a misuse refuses `before`": ("self.a = n", "self.b == step.height", "def before(self, tx):\n    self.b = tx.height\n    self.a = {}", 1, "self.a > 0"),
    "a count of zero": ("self.m[n] = n", "step.height < 0 or sum({} for v in self.m.values()) or not any(v > 5 for v in self.m.values())", MAP, "v > 5", "(v > 5) - (v < 5)"),
    "a fraction is reduced": ("self.a = self.FEE.denominator + self.FEE.numerator", "self.a in (0, {})", FEE, 4, 8),
    "arithmetic of fractions": ("self.a = math.{}((1 - self.FEE) / fractions.Fraction(1, 10))", "self.a < 7", FEE, "floor", "ceil"),
    "a fraction is no integer": ("self.a = 1", "self.a * {} == 0", FEE, "int(self.FEE)", "self.FEE"),
    "the ratio of a float": ("self.a = {}('0.1').as_integer_ratio()[0]", "self.a < 2", "", "fractions.Fraction", "(lambda _: 0.1)"),
    "the ratio of a decimal": ("self.a = self.D.as_integer_ratio()[0]", "self.a < 2", "D = decimal.Decimal({})", "'0.1'", 0.1),
    "common factors": ("self.a = math.{}(4, 6)", "self.a < 3", "", "gcd", "lcm"),
    "a callable object": ("self.a = self.F(n)", "self.a < 5", CURVE + "F = R({})", 5, 6),
    "only its class makes it callable": ("self.a = self.F(n)", "self.a == 0", CURVE + "F = R(5)\n{}.__call__ = lambda *_: 0", "R", "F"),
    "a callable that counts": ("self.a = self.F() - self.F()", "self.a == 0", RECORD + "    def __call__(self):\n        {}\n        return self.x\nF = R(9)", "pass", "self.x -= 1"),
    "a callable metaclass": ("self.a = self.R(0).x", "self.a == 0", "class M(type):\n    def {}(cls, x):\n        return type.__call__(cls, 1)\n" + RECORD.replace("R:", "R(metaclass=M):"), "other", "__call__"),
    "a search may find its own key": ("self.a = 1 if self.m.{}(n, n + 1) == n else 0", "self.a == 0", "m: Map[U64, U64]", "after", "up_to"),
    "a search may find nothing": ("self.m[n % 5] = 1\nself.a = self.m.after(n, {})", "self.a < 5 and all(k < 5 for k in self.m)", MAP, 4, 5),
    "a search sees a write": ("x = self.m.after(0, 0)\nself.m[n] = 1\nself.a = 0 if x == {} else 1", "self.a == 0", MAP, "x", "self.m.after(0, 0)"),
    "a search finds the lowest key": ("self.a = 1 if self.m.up_to(0, 1) {} -2**63 else 0", "self.a == 0", "m: Map[I64, U64]", "<", "=="),
    "an invariant's search": ("self.m[n] = 1", "self.m.{}(0, 0) < 2 and all(v == 1 for v in self.m.values())", MAP, "get", "after"),
    "a callee takes sats": ("tx.pay_in(SATS, n)\nself.a += n\n{}", "self.a == self.holds(SATS)", "other: Boxes", "", "tx.call(self.other.fill(n))"),
    "an app is no token": ("self.a = n", "self.holds(self.other) >= 0", "other: {}", "Token", "Boxes"),
    "nor in a list": ("self.a = n", "self.holds(self.others[0]) >= 0", "others: list[{}] = [...] * 2", "Token", "Boxes"),
    "an open app takes any token": ("assert self.m[n] != self.gold\ntx.pay_in(self.m[n], 0)\nself.a = 1", "self.a == 0", "m: Map[U64, Token]\n{}", "gold: Token", HOOK),
    "an OwnToken has a supply": ("tx.mint(n{})", "self.paper_supply == 0", PAPER, "", ", token=self.paper"),
    "which a burn lowers": ("tx.burn(n{})", "self.paper_supply >= step.before.paper_supply", PAPER, "", ", token=self.paper"),
}  # fmt: skip


@pytest.mark.parametrize("trap", TRAPS)
def test_only_the_true_twin_is_proved(trap):
    *texts, true, false = TRAPS[trap]
    twins = [written(*(text.format(gap) for text in texts)) for gap in (true, false)]
    assert ["promise" in proved(induction(each)) for each in twins] == [True, False]


@pytest.mark.parametrize(
    "error",
    [
        "where(1, 1, 0)",
        "U64(True)",
        "mul_div(1, True, 1)",
        "(NOBODY == NOBODY) - 2",
        "f'{self.a:s}'",
        "print(1, sep=5)",
        "max(1, 2, default=0)",
        "abs(value=self.a)",
        "sum(['a'], '')",
        "sorted([1], reverse=SATS)",
    ],
)
def test_an_invariant_that_may_raise_is_not_proved(error):
    assert not proved(induction(written("self.a = n", f"[{error}]")))


@pytest.mark.parametrize(
    ("expression", "members", "parameters"),
    [
        ("v[1][0]", "", "v: typing.Annotated[list[tuple[U64, U64]], Length(2)]"),
        ("self.m[n]", "m: Map[U64 | None, U64] = Map()", "n: U64"),
        ("self.m[None, n]", "m: Map[tuple[U64 | None, U64], U64] = Map()", "n: U64"),
        ("self.m[n, (1, 2)]", "m: Map[tuple[U64, tuple[U64, U64]], U64] = Map()", "n: U64"),
    ],
)
def test_a_failing_value_is_named_as_the_code_reads_it(expression, members, parameters):
    proof = induction(written(f"self.a = {expression}", "self.a != 7", members, parameters))
    failure = proof.prove()["promise"]["go"]
    assert explain_failure(proof, "go", failure)[expression].number == 7


def test_a_changed_argument_stays_changed():
    promise = "not step.action or [step.args.v{}.pop(), len(step.args.v)][1] == 1"
    go, v = "assert len(v) == 1", "v: typing.Annotated[list[U64], 1]"
    twins = [written(go, promise.format(gap), parameters=v) for gap in ("[:]", "")]
    assert [proved(induction(each)) for each in twins] == [{"promise"}, set()]


def test_notes_are_not_compared():
    app = written("self.a = 1 if ~(n == n) else 0", "self.a == 0", parameters="n: Note")
    assert not proved(induction(app))


def test_a_later_base_class_may_not_decide_the_height():
    bases = type("Fixed", (), {"height": 0}), written("self.a = self.height", "self.a == 0")
    twins = [type("App", each, {}) for each in (bases, bases[::-1])]
    assert [proved(induction(each)) for each in twins] == [{"promise"}, set()]


def test_the_model_agrees_with_the_audit_on_random_expressions():
    read, wrong = expressions(0)
    assert read > 20
    assert wrong == []


def test_the_model_agrees_with_the_audit_on_what_a_comparison_with_none_gives():
    forms = "({} == None) - 2", "(None != {}) < 2", "not ({} == None)"
    read, wrong = compared([form.format(each) for form in forms for each in NUMBERS.split(";")])
    assert read > 40
    assert wrong == []


def test_an_oracle_may_sign_any_price():
    go = "p.require_signed(self.key, within=1)\nself.c = p.value"
    fields, promises = "key: OracleKey\nc: U64 = 1", ("self.c > 0", "self.c < 2**63")
    twins = [written(go, each, fields, "p: MedianPrice") for each in promises]
    assert [proved(induction(each)) for each in twins] == [{"promise"}, set()]


SIGNED = "p.require_signed(self.key, within=2)\nq.require_signed(self.key, within=0)\n"
OFFER = "class Offer(Guarded):\n    key: OracleKey"
PRICE_TRAPS = {
    "the last price": (SIGNED + "self.a = {}.value", "step.price(2).value == self.a", "key: OracleKey", "q", "p"),
    "an old price": (SIGNED, "len(step.prices(within={})) == 2", "key: OracleKey", 2, 1),
    "a missing price is NaN": (SIGNED, "step.price({}).value >= 0", "key: OracleKey", 5, -1),
    "the caller's oracle": (SIGNED.replace("self.key", "{0}"), "len(step.prices(2)) == 2", "key: OracleKey", "self.key", "k"),
    "a coin's oracle": (SIGNED.replace("self.key", "k") + "{}", "len(step.prices(2)) == 2", OFFER, "tx.open(self.Offer(key=k))", ""),
    "an unreadable action has prices": (SIGNED + "self.a = p.value.bit_length()", "not {}", "key: OracleKey", "[]", "step.prices(2)"),
}  # fmt: skip


@pytest.mark.parametrize("trap", PRICE_TRAPS)
def test_only_the_true_twin_about_prices_is_proved(trap):
    go, promise, members, *gaps = PRICE_TRAPS[trap]
    promise = f"not step.action or {promise}"
    parameters = "p: Price, q: Price, k: OracleKey"
    twins = [written(go.format(gap), promise.format(gap), members, parameters) for gap in gaps]
    assert [proved(induction(each)) for each in twins] == [{"promise"}, set()]


@pytest.mark.parametrize("app", [Exchange, Lender, Boxes])
def test_products_records_nested_maps_and_coins_are_proved(app):
    proof = induction(app)
    assert proved(proof) == {*proof.invariants}


@pytest.mark.parametrize(
    "promise",
    [
        "sum(v % 3 for k, v in self.m.items() if k > 1) > len(self.m)",
        "any(k != j and self.m[k] > self.m[j] for k in self.m for j in self.m)",
        "self.m == step.before.m",
        "sorted([self.a % 5, 2, -self.a // 7 % 4])[1] in {2, self.a & 6}",
        "{self.a % 2: 1, 0: 2}.get(1, 0) + min(self.a >> 2, 1) == 2",
        "step.has_got(step.sender)[-1] < step.gets(step.sender, SATS)",
    ],
)
def test_a_formula_is_true_just_when_python_says_so(promise):
    app = written("self.m[n % 7] = self.a = n\ntx.pay_in(SATS, n % 9)", promise, MAP)
    proof, answers = induction(app), set()
    for state, deed, done in false_proofs.random_steps(chain := proof.model.chain, 1, 3, 12):
        step = build_plain_step(chain, state, deed, done)
        answers.add(expected := app.promise(step.after, step))
        assert dict(samples.evaluate_invariants(proof, state, deed, done)) == {"promise": expected}
    assert answers == {True, False}


def test_the_model_agrees_with_python_on_random_methods():
    assert false_proofs.methods(range(8))["calls"] > 20
